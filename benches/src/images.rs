//! Deploys a small change of a large image to three nodes, with ring and with `docker-registry`.
//!
//! Each method has its own hosts, because Docker remembers pushed layers. The times exclude the build.

use std::fs::{self, File};
use std::io::{self, Read};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, anyhow, ensure};
use ring_testkit::command::run_within;
use ring_testkit::lab::{Docker, DockerOptions, IMAGE, has_programs};
use ring_testkit::work::{IN_TIME, Runtime, manifest, worker};
use ring_testkit::{Cluster, Lab, wait};
use serde_json::json;

use crate::out;
use crate::stats::median;
use crate::table::Table;

const WORKSTATION: &str = "w";
const NODES: [&str; 3] = ["a1", "a2", "a3"];
const CHANGED_MEGABYTES: u64 = 5;
const SCRIPT: &str = "trap 'exit 0' TERM; sleep 100000 & wait";
const DEADLINE: Duration = Duration::from_mins(10);
const ROWS: [&str; 7] = [
    "ring image push",
    "ring image push and apply, until three new containers run",
    "the same, until --wait ends",
    "docker save",
    "docker push",
    "docker push, and three parallel pulls",
    "docker push, pulls, and replacement of the containers",
];

#[derive(Debug)]
struct Cost {
    seconds: f64,
    /// Sent by the network interface of the workstation.
    bytes: u64,
}

/// The rows of each round. The first round sends the whole image.
type Rounds = Vec<Vec<Cost>>;

/// Returns `None` if the lab cannot run.
pub fn measure(megabytes: u64, rounds: usize) -> Result<Option<Table>> {
    if !has_programs(&["docker-registry"]) {
        return Ok(None);
    }
    let mut table = Table::new(&[&format!("image of {megabytes} MB"), "whole image", "5 MB changed", "sent for the change"]);
    // The seconds for the whole image and for the change, in the order of `ROWS`.
    let mut times: Vec<[f64; 2]> = Vec::new();
    for (names, method) in [&ROWS[..4], &ROWS[4..]].into_iter().zip([Hosts::with_ring, Hosts::with_registry]) {
        let Some(hosts) = Hosts::start(megabytes)? else { return Ok(None) };
        let costs = method(&hosts, rounds)?;
        out::progress(&format!("{}: {costs:.2?}", names[0]));
        for (row, &name) in names.iter().enumerate() {
            let changes = || costs[1..].iter().map(|round| &round[row]);
            let whole = costs[0][row].seconds;
            let changed = median(changes().map(|cost| cost.seconds));
            times.push([whole, changed]);
            table.row([
                name.to_owned(),
                format!("{whole:.2} s"),
                format!("{changed:.2} s"),
                format!("{:.2} MB", median(changes().map(|cost| cost.bytes as f64 / 1e6))),
            ]);
        }
    }
    for (column, subject) in ["whole image, until it runs", "small change, until it runs"].into_iter().enumerate() {
        table.compare(subject, "docker-registry", times[6][column] / times[1][column]);
    }
    Ok(Some(table))
}

struct Hosts {
    lab: Lab,
    context: PathBuf,
}

impl Hosts {
    fn start(megabytes: u64) -> Result<Option<Self>> {
        let options = DockerOptions { arguments: vec!["--insecure-registry=0.0.0.0/0".into()], ..DockerOptions::default() };
        let builder = Lab::builder("image-figures").hosts(["c1"]).docker_hosts(NODES.into_iter().chain([WORKSTATION]));
        let Some(lab) = builder.docker_options(options).start_or_skip() else { return Ok(None) };
        let hosts = Self { context: lab.dir().join("context"), lab };
        fs::create_dir(&hosts.context)?;
        hosts.build(IMAGE, "base", megabytes.saturating_sub(CHANGED_MEGABYTES), 0)?;
        Ok(Some(hosts))
    }

    fn docker(&self) -> &Docker {
        self.lab.docker(WORKSTATION)
    }

    /// Adds one layer of random bytes, which do not compress.
    fn build(&self, base: &str, tag: &str, megabytes: u64, round: usize) -> Result<()> {
        io::copy(&mut File::open("/dev/urandom")?.take(megabytes * 1_000_000), &mut File::create(self.context.join("data"))?)?;
        fs::write(self.context.join("round"), round.to_string())?;
        fs::write(self.context.join("Dockerfile"), format!("FROM {base}\nCOPY data round /\n"))?;
        run(self.docker().command(["build", "--tag", tag, &self.context.to_string_lossy()]))
    }

    fn with_ring(&self, rounds: usize) -> Result<Rounds> {
        let cluster = Cluster::in_lab(&self.lab, &["c1"], &NODES)?;
        let ring = cluster.cli().clone().at(self.lab.host(WORKSTATION).place()).env("DOCKER_HOST", self.docker().url());
        let (mut web, file) = (worker("web", Runtime::Docker, SCRIPT), self.lab.dir().join("web.json"));
        // Without `update` and health checks, ring replaces all instances at once, as the peer does.
        web["replicas"] = NODES.len().into();
        let measure = |round| {
            let tag = format!("web:{round}");
            self.build("base", &tag, CHANGED_MEGABYTES, round)?;
            web["image"] = format!("ring.internal/{tag}").into();
            fs::write(&file, manifest([web.clone()]).to_string())?;
            let (meter, start) = (self.meter()?, unix_seconds()?);
            run(ring.command(["image", "push", &tag, "-n", "test"]))?;
            let pushed = meter()?;
            run(ring.command(["apply", &file.to_string_lossy(), "--wait"]))?;
            let waited = meter()?;
            let running = Cost { seconds: self.last_container_start(start)? - start, bytes: waited.bytes };
            self.verify(round)?;
            let meter = self.meter()?;
            let save = format!("docker --host {} save {tag} | wc -c", self.docker().url());
            run(self.lab.host(WORKSTATION).command("bash", ["-o", "pipefail", "-c", &save]))?;
            Ok(vec![pushed, running, waited, meter()?])
        };
        (0..=rounds).map(measure).collect::<Result<_>>().with_context(|| cluster.log_tails())
    }

    fn with_registry(&self, rounds: usize) -> Result<Rounds> {
        let host = self.lab.host("c1");
        let (address, file) = (format!("{}:5000", host.ip()), host.dir().join("registry.yml"));
        let storage = json!({ "filesystem": { "rootdirectory": host.dir().join("images") } });
        fs::write(&file, json!({ "version": "0.1", "storage": storage, "http": { "addr": address } }).to_string())?;
        let _registry = host.spawn("registry", host.command("docker-registry", ["serve", &file.to_string_lossy()]))?;
        wait::until(IN_TIME, "the registry", || TcpStream::connect(&address).is_ok())?;
        let measure = |round| {
            let tag = format!("{address}/web:{round}");
            self.build("base", &tag, CHANGED_MEGABYTES, round)?;
            let meter = self.meter()?;
            run(self.docker().command(["push", &tag]))?;
            let pushed = meter()?;
            self.on_nodes(&["pull", &tag])?;
            let pulled = meter()?;
            if round > 0 {
                self.on_nodes(&["rm", "--force", "web"])?;
            }
            self.on_nodes(&["run", "--detach", "--name=web", &tag, "sh", "-c", SCRIPT])?;
            let running = meter()?;
            self.verify(round)?;
            Ok(vec![pushed, pulled, running])
        };
        (0..=rounds).map(measure).collect()
    }

    /// Returns a function that reports the cost since this call.
    fn meter(&self) -> Result<impl Fn() -> Result<Cost>> {
        rustix::fs::sync();
        let (before, start) = (self.sent_bytes()?, Instant::now());
        Ok(move || Ok(Cost { seconds: start.elapsed().as_secs_f64(), bytes: self.sent_bytes()? - before }))
    }

    fn sent_bytes(&self) -> Result<u64> {
        let table = fs::read_to_string(format!("/proc/{}/net/dev", self.docker().pid().context("Docker has ended")?))?;
        // Eight counters of received data come first; see proc(5).
        let sent = table.lines().find_map(|line| line.trim().strip_prefix("eth0:")?.split_whitespace().nth(8));
        Ok(sent.context("the workstation has no eth0")?.parse()?)
    }

    fn on_nodes(&self, arguments: &[&str]) -> Result<()> {
        let threads = NODES.map(|node| self.lab.docker(node).command(arguments)).map(|command| thread::spawn(|| run(command)));
        threads.into_iter().try_for_each(|thread| thread.join().map_err(|_| anyhow!("a thread has panicked"))?)
    }

    /// Reads the events afterwards, because polling would slow down the engines.
    fn last_container_start(&self, since: f64) -> Result<f64> {
        let until = unix_seconds()?;
        let line = format!("events --since={since:.9} --until={until:.9} --filter=event=start --format={{{{.TimeNano}}}}");
        NODES.into_iter().try_fold(since, |last, node| {
            let nanoseconds: f64 = self.lab.docker(node).ok(line.split(' '))?.parse().context("expected exactly one start")?;
            Ok(last.max(nanoseconds / 1e9))
        })
    }

    fn verify(&self, round: usize) -> Result<()> {
        for node in NODES {
            let docker = self.lab.docker(node);
            let found = docker.ok(["exec", &docker.ok(["ps", "--quiet"])?, "cat", "/round"])?;
            ensure!(found == round.to_string(), "{node} runs the image of round {found} in round {round}");
        }
        Ok(())
    }
}

fn run(command: Command) -> Result<()> {
    run_within(command, DEADLINE)?.ok().map(drop)
}

fn unix_seconds() -> Result<f64> {
    Ok(SystemTime::UNIX_EPOCH.elapsed()?.as_secs_f64())
}
