//! A cluster with a database. Its volume `db` has backups, and its volume `cache` has none.

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use ring_guard::Need;
use ring_testkit::cluster::Options;
use ring_testkit::work::{IN_TIME, Runtime, manifest, worker};
use ring_testkit::{Cluster, Outcome, RingCli, RingNode, wait};
use serde_json::{Value, json};

use crate::cluster::volume_backups::end_snapshots;
use tempfile::TempDir;

pub(crate) struct Shop {
    pub(crate) cluster: Cluster,
    pub(crate) dir: TempDir,
}

impl Shop {
    /// Starts the database with this backup policy, whose target is added.
    pub(crate) fn start(agents: usize, policy: Value) -> Option<Self> {
        if !ring_guard::has(&[Need::Mounts, Need::Program("python3")]) {
            return None;
        }
        let options = Options::default()
            .short_waits()
            .config("[server.webhooks]\nallow_local = true\n[server.ingress]\naddress = \"127.0.0.1\"\n");
        let shop = Self { cluster: Cluster::loopback_with(1, agents, &options).unwrap(), dir: tempfile::tempdir().unwrap() };
        fs::write(shop.path("database.py"), include_str!("database.py")).unwrap();
        fs::create_dir(shop.path("target")).unwrap();
        shop.ok(&format!("backup target create disk --path {}", shop.path("target").display()));
        end_snapshots(&shop.cluster, "disk");
        shop.apply(shop.database(policy)).ok().unwrap();
        shop.wait_rows("");
        Some(shop)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(crate) fn database(&self, mut policy: Value) -> Value {
        let mut database =
            worker("db", Runtime::Process, &format!("exec python3 {0}/database.py {0}", self.dir.path().display()));
        let mount = |name: &str| json!({ "type": "volume", "source": name, "destination": self.path(name) });
        (database["volumes"], database["update"]) = (json!([mount("db"), mount("cache")]), json!({ "stop_delay": "0s" }));
        policy["target"] = json!("disk");
        database["volumes"][0]["backup"] = policy;
        database
    }

    /// Writes a manifest, and returns the command that applies it.
    pub(crate) fn apply_line(&self, deployment: Value) -> String {
        fs::write(self.path("ring.json"), manifest([deployment]).to_string()).unwrap();
        format!("apply --detach -f {}", self.path("ring.json").display())
    }

    pub(crate) fn apply(&self, deployment: Value) -> Outcome {
        self.run(&self.apply_line(deployment))
    }

    pub(crate) fn run(&self, line: &str) -> Outcome {
        self.cluster.cli().line(line).unwrap()
    }

    /// Returns both outputs of a command that must succeed.
    #[track_caller]
    pub(crate) fn ok(&self, line: &str) -> String {
        let outcome = self.run(line);
        assert_eq!(outcome.code, Some(0), "ring {line}: {outcome:?}");
        outcome.stdout + &outcome.stderr
    }

    /// Returns the rows of `db` and of `cache`.
    pub(crate) fn ask(&self, request: &str) -> Result<(String, String)> {
        let (mut stream, mut answer) = (UnixStream::connect(self.path("socket"))?, String::new());
        stream.set_read_timeout(Some(Duration::from_secs(5)))?;
        stream.write_all(request.as_bytes())?;
        stream.read_to_string(&mut answer)?;
        let (db, cache) = answer.split_once('|').context("no answer")?;
        Ok((db.trim().to_owned(), cache.trim().to_owned()))
    }

    /// Waits for the first answer, which must have these rows in `db`. Returns the rows of `cache`.
    #[track_caller]
    pub(crate) fn wait_rows(&self, expected: &str) -> String {
        let answer = wait::eventually(IN_TIME, "an answer of the database", || self.ask("?").map(Some));
        let (db, cache) = answer.with_context(|| self.run("deployment inspect test/db").stdout).unwrap();
        assert_eq!(db, expected);
        // A backup needs the report of the start.
        self.wait_output("deployment list -n test", "running");
        cache
    }

    pub(crate) fn write(&self, row: &str) {
        self.ask(&format!("+{row}")).unwrap();
    }

    #[track_caller]
    pub(crate) fn wait_output(&self, line: &str, part: &str) {
        let found = wait::eventually(IN_TIME, &format!("'{part}' in the output of `ring {line}`"), || {
            let outcome = self.run(line);
            ensure!(outcome.stdout.contains(part) || outcome.stderr.contains(part), "{outcome:?}");
            Ok(Some(()))
        });
        found.unwrap();
    }

    /// Stores a backup of `db`, and returns its id.
    pub(crate) fn back_up(&self, options: &str) -> String {
        self.ok(format!("backup create test/db {options}").trim());
        self.backups().pop().unwrap()
    }

    /// Applies the policy with a schedule for the next second, and waits for that backup. Also returns the output of the apply.
    pub(crate) fn back_up_on_schedule(&self, cli: &RingCli, mut policy: Value) -> (String, Outcome) {
        let (before, at) = (self.backups(), SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() + 1);
        policy["schedule"] = json!(format!("{} {} {} * * *", at % 60, at / 60 % 60, at / 3600 % 24));
        let applied = cli.line(&self.apply_line(self.database(policy))).unwrap();
        assert_eq!(applied.code, Some(0), "{applied:?}");
        let newest = || Ok(self.cluster.backups("db")?.pop().filter(|id| !before.contains(id)));
        let id = wait::eventually(IN_TIME, "a scheduled backup", newest).unwrap();
        self.cluster.wait_transfer(&["succeeded"]).unwrap();
        (id, applied)
    }

    pub(crate) fn backups(&self) -> Vec<String> {
        self.cluster.backups("db").unwrap()
    }

    /// The rows with which each instance has started.
    pub(crate) fn starts(&self) -> Vec<String> {
        fs::read_to_string(self.path("starts")).unwrap().lines().map(|line| line.trim().to_owned()).collect()
    }

    pub(crate) fn holder(&self) -> &RingNode {
        self.cluster.volume("db").unwrap().0
    }

    pub(crate) fn other_node(&self) -> &RingNode {
        let holder = self.holder().name();
        self.cluster.agents().iter().find(|agent| agent.name() != holder).unwrap()
    }

    pub(crate) fn crash_database(&self) {
        assert!(self.ask("crash").is_err());
    }

    /// Switches the host of the database off, and declares its node lost.
    pub(crate) fn lose_host(&self) -> &RingNode {
        let host = self.holder();
        host.kill9().unwrap();
        self.crash_database();
        let lost = || self.run(&format!("node lost {} --yes", host.name())).ok().map(Some);
        wait::eventually(IN_TIME, "an unreachable node", lost).unwrap();
        host
    }

    pub(crate) fn save_snapshot(&self) {
        self.ok(&format!("cluster snapshot save {}", self.path("snapshot").display()));
    }

    /// Replaces the control node by one from `source`. Returns the output of the restore.
    pub(crate) fn restore_control(&self, source: &str) -> Outcome {
        self.restore_control_with(&format!("{source} --keep-access"))
    }

    pub(crate) fn restore_control_with(&self, source: &str) -> Outcome {
        let control = self.cluster.control(0);
        control.kill9().unwrap();
        fs::copy(control.data_dir().join("secret-key"), self.path("key")).unwrap();
        wipe(control.data_dir());
        let place = format!("--advertise {} --api-listen {}", control.cluster_address(), control.api());
        let key = self.path("key");
        let line = format!("cluster snapshot restore {source} {place} --secret-key-file {} --name c1 --no-agent", key.display());
        let restored = control.cli().line(&line).unwrap();
        assert_eq!(restored.code, Some(0), "{restored:?}");
        control.start().unwrap();
        control.wait_ready().unwrap();
        restored
    }

    /// Returns the cluster to the last saved snapshot, while all other hosts keep running.
    pub(crate) fn restore_snapshot(&self) {
        self.restore_control(&self.path("snapshot").display().to_string());
        for agent in self.cluster.agents().iter().filter(|agent| agent.pid().is_some()) {
            // The snapshot shows the node as ready, so only an answer proves its session.
            self.wait_output(&format!("backup list test/db --node {} -o json", agent.name()), "[");
        }
        self.ok("backup target resume disk");
    }
}

/// The supervisor of a process that has just ended can still write a file.
pub(crate) fn wipe(dir: &Path) {
    let remove = |entry: PathBuf| if entry.is_dir() { fs::remove_dir_all(entry) } else { fs::remove_file(entry) };
    let remove_all = || Ok(Some(fs::read_dir(dir)?.try_for_each(|entry| remove(entry?.path()))?));
    wait::eventually(IN_TIME, "an empty folder", remove_all).unwrap();
}

/// The arguments of the first `ring` command in a hint that begins with `start`.
pub(crate) fn hinted(output: &str, start: &str) -> Option<String> {
    let text = output.split_whitespace().collect::<Vec<_>>().join(" ");
    let rest = &text[text.find(&format!("ring {start}"))? + "ring ".len()..];
    rest.split(['`', ',', ';']).next().map(|line| line.split(" hint:").next().unwrap_or(line).trim().to_owned())
}
