//! Causes faults of the three database hosts, while a fourth one writes. `RING_POSTGRES_FAULTS` is the number of random faults.

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use ring_testkit::lab::{Server, SmallDisk};
use ring_testkit::s3::{ACCESS_KEY, BUCKET, SECRET_KEY};
use ring_testkit::{Outcome, report, wait};
use serde_json::{Value, json};

use super::Site;
use super::record::Record;
use crate::cluster::webhook_receiver::WebhookReceiver;
use crate::faults::fault_runner::seed_from_env;

const RECOVERY_TIME: Duration = Duration::from_mins(3);
/// The length of a fault that causes no failover.
const FAULT_TIME: Duration = Duration::from_secs(8);
/// The lock of the primary expires after this time.
const LOCK_TIME: Duration = Duration::from_secs(20);
/// PostgreSQL alone may keep 1 GiB of its log.
const DISK_BYTES: u64 = 3 << 30;
/// The ways whose pauses are compared.
const WAYS: [&str; 2] = ["name", "haproxy"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    PowerCut,
    /// A power cut that lasts until its alert.
    DeadHost,
    /// The writer still reaches the host, but the other members do not.
    Partition,
    DeadAgent,
    /// Two hosts lose their power, so neither ring nor etcd has a quorum.
    LostQuorum,
    /// All members of etcd stop, and the primary must stay.
    NoElection,
    FullDisk,
    Reboot,
    RebootAll,
    Update,
}

const FAULTS: [Fault; 8] = [
    Fault::PowerCut,
    Fault::Partition,
    Fault::DeadAgent,
    Fault::LostQuorum,
    Fault::NoElection,
    Fault::FullDisk,
    Fault::Reboot,
    Fault::Update,
];

struct Database {
    disks: Vec<SmallDisk>,
    chat: WebhookReceiver,
    site: Site,
}

#[test]
fn no_fault_loses_an_acknowledged_row() {
    let Some(site) = Site::start("postgres-faults") else { return };
    let database = Database::deploy(site);
    let seed = seed_from_env();
    report::line(&format!("seed of the faults: {seed}; repeat them with RING_FAULT_SEED={seed}"));
    let mut pauses = BTreeMap::<_, Vec<[f64; 2]>>::new();
    let mut is_planned = true;
    for (fault, offset) in plan(seed) {
        let (begun, host) = (now(), (database.primary_host().unwrap() + offset) % 3);
        database.cause(fault, host, offset == 0).and_then(|()| database.wait_recovered()).context(format!("{fault:?}")).unwrap();
        let record = database.judge().context(format!("after {fault:?}")).unwrap();
        // The alert for an accident can arrive after its end.
        is_planned &= matches!(fault, Fault::Update | Fault::RebootAll);
        assert!(!is_planned || database.alerts().is_empty(), "{fault:?}: {:?}", database.alerts());
        let (role, pause) = (if offset == 0 { "primary" } else { "standby" }, WAYS.map(|way| record.longest_pause(way, begun)));
        report::line(&format!("{fault:?} of a {role}: pauses of {pause:.1?} s for {WAYS:?}; {} rows", record.0.len()));
        pauses.entry((fault, role)).or_default().push(pause);
    }
    for ((fault, role), all) in pauses {
        let [name, haproxy] = [0, 1].map(|way| median_and_longest(all.iter().map(|pause| pause[way])));
        report::line(&format!("{} times {fault:?} of a {role}: name {name}; HAProxy {haproxy}", all.len()));
    }
    asynchronous_copies_lose_rows(&database);
}

/// The faults, each with the distance of its host from that of the primary.
fn plan(seed: u64) -> Vec<(Fault, usize)> {
    let Ok(count) = std::env::var("RING_POSTGRES_FAULTS") else {
        return vec![(Fault::Update, 0), (Fault::DeadHost, 0), (Fault::Partition, 0)];
    };
    let mut rng = StdRng::seed_from_u64(seed);
    let mut random = |_| (*FAULTS.choose(&mut rng).unwrap(), [0, 0, 1, 2][rng.random_range(0..4)]);
    let each_once = [Fault::Update, Fault::RebootAll, Fault::DeadHost].into_iter().chain(FAULTS).map(|fault| (fault, 0));
    each_once.chain((0..).map(&mut random)).take(count.parse().expect("RING_POSTGRES_FAULTS must be a number")).collect()
}

/// Shows that the judge can fail.
fn asynchronous_copies_lose_rows(database: &Database) {
    database.site.run("ring exec shop/db -- patronictl edit-config --force -s synchronous_mode=false");
    wait::until(RECOVERY_TIME, "asynchronous commits", || {
        database.ask("show synchronous_standby_names").is_ok_and(|names| names.is_empty())
    })
    .unwrap();
    database.cause(Fault::Partition, database.primary_host().unwrap(), true).unwrap();
    let verdict = database.judge().err().expect("the judge must find lost rows").to_string();
    assert!(verdict.contains("rows are lost"), "{verdict}");
    report::line(&format!("with asynchronous replication: {verdict}"));
}

fn now() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64()
}

fn median_and_longest(pauses: impl Iterator<Item = f64>) -> String {
    let mut pauses: Vec<_> = pauses.collect();
    pauses.sort_by(f64::total_cmp);
    format!("{:.1} s, at most {:.1} s", pauses[pauses.len() / 2], pauses[pauses.len() - 1])
}

impl Database {
    fn deploy(site: Site) -> Self {
        let disks = site.servers[..3].iter().map(|one| one.small_disk("var/lib/docker/volumes", DISK_BYTES).unwrap()).collect();
        let variables = format!(
            "POSTGRES_VERSION=17\nPOSTGRES_PASSWORD='it is \"$secret\": #é'\nARCHIVE_ENDPOINT={}\nARCHIVE_BUCKET={BUCKET}\n\
             ARCHIVE_KEY_ID={ACCESS_KEY}\nARCHIVE_KEY={SECRET_KEY}\nARCHIVE_PASSWORD=archive\n",
            site.s3.endpoint()
        );
        let writer = json!({
            "build": { "context": "postgres", "args": { "POSTGRES_VERSION": "17", "POSTGRES_FORMER_VERSION": "" } },
            "entrypoint": ["python3", "-c", include_str!("writer.py")],
            "environment": { "PGUSER": "postgres", "PGPASSWORD": "${POSTGRES_PASSWORD}" },
            "volumes": ["/srv:/srv"],
            "x-ring": { "placement": { "nodes": ["s4"] } },
        });
        let project = json!({ "name": "shop", "include": ["postgres/compose.yaml"], "services": { "writer": writer } });
        fs::write(site.project().join(".env"), variables).unwrap();
        fs::write(site.project().join("compose.yaml"), project.to_string()).unwrap();
        site.run("ring host add s1 s2 s3 --new production --yes && ring namespace create shop");
        site.run("ring namespace security shop privileged && ring apply compose.yaml db db-etcd --wait");
        site.run("ring host add s4 --yes && ring apply compose.yaml --wait");
        let chat = WebhookReceiver::accepting_on(TcpListener::bind((site.lab.own_ip(), 0)).unwrap());
        site.run(&format!("ring webhook create {} --format slack", chat.url()));
        let database = Self { disks, chat, site };
        database.ask("create table acknowledged (id text primary key)").unwrap();
        database.wait_recovered().unwrap();
        database
    }

    fn ask(&self, sql: &str) -> Result<String> {
        self.site.operator.ring.ok(["exec", "shop/db", "--", "psql", "-U", "postgres", "-tAc", sql])
    }

    /// The messages about new problems.
    fn alerts(&self) -> Vec<String> {
        let texts =
            self.chat.texts().into_iter().filter_map(|body| Some(body.parse::<Value>().ok()?["text"].as_str()?.to_owned()));
        texts.filter(|text| text.contains("DOWN ") || text.contains("WARN ")).collect()
    }

    fn wait_for_alert(&self, server: &Server, since: f64) -> Result<()> {
        let alert = wait::eventually(RECOVERY_TIME, "the alert", || Ok(self.alerts().pop()))?;
        report::line(&format!("first alert after {:.0} s:\n{alert}", now() - since));
        ensure!(alert.lines().next().is_some_and(|line| line.contains(server.name())), "{alert}");
        Ok(())
    }

    fn inspect(&self, name: &str) -> Result<Value> {
        self.site.operator.ring.json(["deployment", "inspect", &format!("shop/{name}"), "-o", "json"])
    }

    fn primary_host(&self) -> Result<usize> {
        let node = self.site.operator.ring.ok(["exec", "shop/db", "--", "printenv", "RING_NODE_NAME"])?;
        self.site.servers.iter().position(|server| server.name() == node).context("no server has the primary")
    }

    fn record(&self) -> Result<Record> {
        Record::parse(&fs::read_to_string(self.site.servers[3].path("srv/acknowledged"))?)
    }

    /// Reads the record first, so that the table has had time for each of its rows.
    fn judge(&self) -> Result<Record> {
        let record = self.record()?;
        record.check_rows(&self.ask("table acknowledged")?)?;
        record.check_one_primary().map(|()| record)
    }

    /// Waits for a new commit on each way, with at least this timeline.
    fn wait_commits(&self, timeline: u32) -> Result<()> {
        let since = now();
        wait::eventually(RECOVERY_TIME, "new commits", || {
            let record = self.record()?;
            let works = |way: &&str| record.0.iter().any(|one| one.way == *way && one.begun > since && one.timeline >= timeline);
            Ok(WAYS.iter().all(works).then_some(()))
        })
    }

    /// Waits until each member runs and copies, by its own word, and until ring knows that.
    fn wait_recovered(&self) -> Result<()> {
        wait::eventually(RECOVERY_TIME, "all members", || {
            let streaming = self.ask("select count(*) from pg_stat_replication where state = 'streaming'")?;
            ensure!(streaming == "2", "{streaming} standbys copy the primary");
            for name in ["db", "db-etcd"] {
                let worker = self.inspect(name)?;
                ensure!(worker["ready_replicas"] == 3, "{name}: {}", worker["message"]);
            }
            Ok(Some(()))
        })?;
        self.wait_commits(0)
    }

    /// A health check can report a short fault only after its end. ring then refuses the reboot, until the member is ready again.
    fn reboot(&self, hosts: &str) -> Result<()> {
        let is_accepted = |outcome: &Outcome| !outcome.stderr.contains("its other members are not all ready");
        let reboot = || Ok(Some(self.site.operator.run(&format!("host reboot {hosts} --yes"))?).filter(is_accepted));
        wait::eventually(RECOVERY_TIME, "the reboot", reboot)?.ok().map(drop)
    }

    /// Causes a fault and ends it. The writes must resume before its end, if a majority is left.
    fn cause(&self, fault: Fault, host: usize, is_primary: bool) -> Result<()> {
        let (server, others) = (&self.site.servers[host], [1, 2].map(|offset| &self.site.servers[(host + offset) % 3]));
        let timeline = self.record()?.0.iter().map(|commit| commit.timeline).max().unwrap_or(0);
        let outlast = |fails_over: bool| {
            if !fails_over {
                std::thread::sleep(FAULT_TIME);
            }
            self.wait_commits(timeline + u32::from(fails_over))
        };
        match fault {
            Fault::PowerCut => server.cut_power().and_then(|()| outlast(is_primary)).and_then(|()| server.boot()),
            Fault::DeadHost => {
                let since = now();
                server.cut_power()?;
                outlast(is_primary).and_then(|()| self.wait_for_alert(server, since)).and_then(|()| server.boot())
            }
            Fault::Partition => {
                server.ok(&cut_off(others))?;
                outlast(is_primary)?;
                server.ok("nft delete table ip fault").map(drop)
            }
            Fault::DeadAgent => {
                server.ok("systemctl kill --kill-whom=main --signal=KILL ring-server && systemctl stop ring-server")?;
                outlast(false)?;
                server.ok("systemctl start ring-server").map(drop)
            }
            Fault::LostQuorum => {
                [server, others[0]].iter().try_for_each(|one| one.cut_power())?;
                std::thread::sleep(FAULT_TIME);
                [server, others[0]].iter().try_for_each(|one| one.boot())
            }
            Fault::NoElection => {
                self.site.operator.run("stop shop/db-etcd")?.ok()?;
                std::thread::sleep(LOCK_TIME);
                self.wait_commits(timeline)?;
                self.site.operator.run("start shop/db-etcd")?.ok().map(drop)
            }
            Fault::FullDisk => {
                self.disks[host].fill()?;
                // This uses up the prepared segments of the log, so the server on that disk crashes.
                drop(self.ask("select pg_logical_emit_message(false, '', repeat('x', 1 << 20)) from generate_series(1, 100)"));
                std::thread::sleep(FAULT_TIME);
                self.disks[host].free()
            }
            Fault::Reboot => self.reboot(server.name()),
            Fault::RebootAll => self.reboot("s1 s2 s3"),
            Fault::Update => {
                let name = if is_primary { "db" } else { "db-etcd" };
                self.site.operator.run(&format!("deployment restart shop/{name} --wait"))?.ok().map(drop)
            }
        }
    }
}

/// A command that drops the packets from and to these servers.
fn cut_off(servers: [&Server; 2]) -> String {
    let addresses = format!("{{ {}, {} }}", servers[0].ip(), servers[1].ip());
    let chain = |hook, field| format!("chain {hook} {{ type filter hook {hook} priority -400; ip {field} {addresses} drop; }};");
    format!("nft 'table ip fault {{ {} {} }}'", chain("prerouting", "saddr"), chain("postrouting", "daddr"))
}
