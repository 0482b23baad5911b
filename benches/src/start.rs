//! Measures the time from an apply to a running container, compared with plain Docker on the same engine and with the same image.
//!
//! All measurements begin before the command or the first request. They end with the time of the `start` event of the engine. A
//! container of ring is in the cluster network and finds others by name. Docker needs longer for such a network than for
//! its default one, so both are measured.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use hyper::Method;
use ring_testkit::cluster::Options;
use ring_testkit::lab::IMAGE;
use ring_testkit::{Cluster, Docker, Lab, Process, command, wait};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::connection::Connection;
use crate::ring::{NAMESPACE, NO_LIMITS};
use crate::stats::{Times, ms};
use crate::table::Table;
use crate::{docker_api, out};

const DEADLINE: Duration = Duration::from_secs(30);
/// The first process of a container ignores SIGTERM by default. This one stops immediately.
const COMMAND: [&str; 3] = ["sh", "-c", "trap 'exit 0' TERM; sleep 3600 & wait"];

/// The default network of Docker.
const DEFAULT_NETWORK: &str = "bridge";
/// A network in which containers find each other by name.
const NAMED_NETWORK: &str = "figures";
const RESIDENT: &str = "resident";
const SEPARATED_RESIDENT: &str = "separated";

#[derive(Debug, Clone, Copy)]
enum StartMethod {
    DockerRun,
    DockerRunNamed,
    RingApply,
    DockerApi,
    DockerApiNamed,
    RingApi,
    RingApiSeparated,
}

impl StartMethod {
    const ALL: [Self; 7] = [
        Self::DockerRun,
        Self::DockerRunNamed,
        Self::RingApply,
        Self::DockerApi,
        Self::DockerApiNamed,
        Self::RingApi,
        Self::RingApiSeparated,
    ];

    fn title(self) -> &'static str {
        match self {
            Self::DockerRun => "`docker run -d`",
            Self::DockerRunNamed => "`docker run -d --network`",
            Self::RingApply => "`ring apply -f`",
            Self::DockerApi => "Docker API: create, start",
            Self::DockerApiNamed => "the same, with a network",
            Self::RingApi => "ring API: POST /deployments",
            Self::RingApiSeparated => "the same, in an internal network",
        }
    }

    /// The baselines of ring: plain Docker, and Docker with a network.
    fn baselines(self) -> Option<[Self; 2]> {
        match self {
            Self::RingApply => Some([Self::DockerRun, Self::DockerRunNamed]),
            Self::RingApi | Self::RingApiSeparated => Some([Self::DockerApi, Self::DockerApiNamed]),
            _ => None,
        }
    }
}

/// Three control nodes, and an agent with a Docker engine.
struct TestBed<'a> {
    cluster: Cluster,
    docker: &'a Docker,
    events: Process,
    ring: Connection,
    daemon: Connection,
}

/// Starts `count` containers with each method, in turns. Returns the table, or `None` if the host cannot run the lab.
pub fn measure(runtime: &Runtime, count: usize) -> Result<Option<Table>> {
    if let Some(reason) = ring_testkit::lab::unsupported(true) {
        ring_guard::skip(reason);
        return Ok(None);
    }
    let lab = Lab::builder("figures").hosts(["c1", "c2", "c3"]).docker_hosts(["a1"]).start()?;
    let mut site = TestBed::new(runtime, &lab)?;
    let mut times: Vec<Vec<Duration>> = vec![Vec::new(); StartMethod::ALL.len()];
    // ring deletes a network with its last container. These workers keep theirs, as the named network of Docker stays too.
    site.ring_apply(RESIDENT)?;
    site.start_time(RESIDENT)?;
    runtime.block_on(site.ring_api(&separated(SEPARATED_RESIDENT)))?;
    site.start_time(SEPARATED_RESIDENT)?;
    // The first round fills caches. It does not count.
    for round in 0..=count {
        for (way, times) in StartMethod::ALL.into_iter().zip(&mut times) {
            let time = runtime.block_on(site.start(way, round)).with_context(|| site.cluster.log_tails())?;
            if round > 0 {
                times.push(time);
            }
        }
        out::progress(&format!("start {round} of {count}"));
    }
    let times: Vec<Times> = times.into_iter().map(Times::new).collect();
    Ok(Some(table(&times)))
}

fn separated(name: &str) -> Value {
    let mut manifest = manifest(name);
    manifest["deployments"][name]["network"] = json!({ "join_internal": ["back"] });
    manifest
}

/// Starts three control nodes and the agent `a1`. The agent has the cluster network, which is the default outside of the lab.
pub(crate) fn cluster_with_network(lab: &Lab) -> Result<Cluster> {
    let options = Options::default().tls(false).config(NO_LIMITS).node_env("a1", "RING_NETWORK", "true");
    let cluster = Cluster::in_lab_with(lab, &["c1", "c2", "c3"], &["a1"], &options)?;
    wait::eventually(DEADLINE, "the cluster network of the agent", || {
        let node = &cluster.get_any("/network")?["nodes"][0];
        ensure!(node["block"].is_string() && node["problem"].is_null(), "{node}");
        Ok(Some(()))
    })?;
    Ok(cluster)
}

impl<'a> TestBed<'a> {
    fn new(runtime: &Runtime, lab: &'a Lab) -> Result<Self> {
        let cluster = cluster_with_network(lab)?;
        let docker = lab.docker("a1");
        docker.ok(["network", "create", NAMED_NETWORK])?;
        let format = "{{.TimeNano}} {{.Actor.Attributes.name}}";
        // The events start before the first container, so that none is missing.
        let events = ["events", "--since", "1", "--filter", "type=container", "--filter", "event=start", "--format", format];
        let events = Process::spawn("events", docker.command(events), &lab.host("a1").dir().join("starts.log"))?;
        let leader = cluster.control(cluster.leader()?).api();
        let ring = runtime.block_on(Connection::open(leader))?.bearer(cluster.token());
        let daemon = runtime.block_on(docker_api::connect(&docker.socket()))?;
        Ok(Self { cluster, docker, events, ring, daemon })
    }

    async fn start(&mut self, way: StartMethod, round: usize) -> Result<Duration> {
        let name = format!("{}-{round}", format!("{way:?}").to_lowercase());
        let (began, id) = match way {
            StartMethod::DockerRun => (self.docker_run(&name, DEFAULT_NETWORK)?, None),
            StartMethod::DockerRunNamed => (self.docker_run(&name, NAMED_NETWORK)?, None),
            StartMethod::DockerApi => (self.docker_api(&name, DEFAULT_NETWORK).await?, None),
            StartMethod::DockerApiNamed => (self.docker_api(&name, NAMED_NETWORK).await?, None),
            StartMethod::RingApply => (self.ring_apply(&name)?, Some(self.id_of(&name).await?)),
            StartMethod::RingApi => self.ring_api(&manifest(&name)).await?,
            StartMethod::RingApiSeparated => self.ring_api(&separated(&name)).await?,
        };
        let started = self.start_time(&name)?;
        match id {
            None => self.docker.ok(["rm", "--force", &name]).map(drop)?,
            Some(id) => self.ring.send(Method::DELETE, &format!("/deployments/{id}"), "").await?.success()?,
        }
        self.wait_gone(&name)?;
        Ok(Duration::from_nanos(started.saturating_sub(began) as u64))
    }

    fn docker_run(&self, name: &str, network: &str) -> Result<u128> {
        let began = now()?;
        self.docker.ok(["run", "-d", "--name", name, "--network", network, IMAGE].into_iter().chain(COMMAND))?;
        Ok(began)
    }

    async fn docker_api(&mut self, name: &str, network: &str) -> Result<u128> {
        let began = now()?;
        docker_api::create_and_start(&mut self.daemon, name, (IMAGE, &COMMAND), Some(network)).await?;
        Ok(began)
    }

    fn ring_apply(&self, name: &str) -> Result<u128> {
        let dir = tempfile::tempdir()?;
        let file = dir.path().join("worker.json");
        std::fs::write(&file, manifest(name).to_string())?;
        let began = now()?;
        command::run(self.cluster.cli().command(["apply".as_ref(), "-f".as_ref(), file.as_os_str()]))?.ok()?;
        Ok(began)
    }

    /// Returns the time of the request, and the id of the deployment.
    async fn ring_api(&mut self, manifest: &Value) -> Result<(u128, Option<String>)> {
        let began = now()?;
        let answer = self.ring.send(Method::POST, "/deployments", manifest.to_string()).await?.json()?;
        Ok((began, answer["deployments"][0]["id"].as_str().map(str::to_owned)))
    }

    async fn id_of(&mut self, name: &str) -> Result<String> {
        let list = self.ring.send(Method::GET, &format!("/deployments?namespace[]={NAMESPACE}"), "").await?.json()?;
        let found = list.as_array().and_then(|list| list.iter().find(|one| one["name"] == name));
        found.and_then(|one| one["id"].as_str()).map(str::to_owned).with_context(|| format!("{name} is not in the list"))
    }

    /// Time when the engine started the container with this name, in nanoseconds of the system clock.
    fn start_time(&self, name: &str) -> Result<u128> {
        let part = format!("{NAMESPACE}_{name}_");
        let line = wait::eventually(DEADLINE, &format!("the start of {name}"), || {
            let log = self.events.log()?;
            let mut lines = log.lines().filter_map(|line| line.split_once(' '));
            Ok(lines.find(|(_, container)| *container == name || container.starts_with(&part)).map(|(time, _)| time.to_owned()))
        })?;
        line.parse().with_context(|| format!("'{line}' is not a time"))
    }

    fn wait_gone(&self, name: &str) -> Result<()> {
        wait::eventually(DEADLINE, &format!("the removal of the container of {name}"), || {
            let left = self.docker.ok(["ps", "-a", "--quiet", "--filter", &format!("name={name}")])?;
            Ok(left.is_empty().then_some(()))
        })
    }
}

fn manifest(name: &str) -> Value {
    json!({ "deployments": { name: {
        "name": name,
        "namespace": NAMESPACE,
        "runtime": "docker",
        "kind": "worker",
        "image": IMAGE,
        "command": COMMAND,
        "config": { "image_pull_policy": "Never" },
    } } })
}

fn now() -> Result<u128> {
    Ok(SystemTime::now().duration_since(UNIX_EPOCH)?.as_nanos())
}

fn table(times: &[Times]) -> Table {
    let titles = ["to a running container", "median", "p99", "n", "added to Docker", "added to Docker with a network"];
    let mut table = Table::new(&titles);
    for (way, own) in StartMethod::ALL.into_iter().zip(times) {
        let more = way.baselines().map(|floors| {
            floors.map(|floor| {
                let difference = own.median().as_secs_f64() - times[floor as usize].median().as_secs_f64();
                format!("{:+.1} ms", difference * 1e3)
            })
        });
        let [plain, named] = more.unwrap_or_default();
        table.row([way.title().to_owned(), ms(own.median()), ms(own.percentile(99.0)), own.count().to_string(), plain, named]);
    }
    table
}
