//! Compares jobs and services of ring with Docker Swarm and plain Docker, in turns on the same engine.
//!
//! The services of Swarm run in the default bridge network and in an overlay network. Like containers of ring, those in an
//! overlay network find each other by name. The events of the engine show when containers start, end and disappear.
//! The engine is the `dockerd` in `PATH`.

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom};
use std::iter::once;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use futures::future::try_join_all;
use hyper::Method;
use ring_testkit::lab::IMAGE;
use ring_testkit::{Cluster, Docker, Lab, Process, RingNode, wait};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::connection::Connection;
use crate::cpu::Reading;
use crate::ring::NAMESPACE;
use crate::start::cluster_with_network;
use crate::stats::{Times, median, median_interval, ms};
use crate::table::Table;
use crate::{docker_api, out};

const DEADLINE: Duration = Duration::from_mins(2);
const SERVICE: [&str; 3] = ["sh", "-c", "trap 'exit 0' TERM; sleep 3600 & wait"];
const JOB: [&str; 1] = ["true"];
/// A bridge network with name resolution, like the networks of ring.
const NAMED: &str = "figures-named";
const OVERLAY: &str = "figures-overlay";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum System {
    /// The lower bound for each program that starts containers with Docker.
    DockerOffline,
    DockerBridge,
    DockerNamed,
    Ring,
    SwarmBridge,
    SwarmOverlay,
}

impl System {
    const ALL: [Self; 6] =
        [Self::DockerOffline, Self::DockerBridge, Self::DockerNamed, Self::Ring, Self::SwarmBridge, Self::SwarmOverlay];

    const fn title(self) -> &'static str {
        match self {
            Self::DockerOffline => "API, no network",
            Self::DockerBridge => "API, bridge",
            Self::DockerNamed => "API, with names",
            Self::Ring => "ring",
            Self::SwarmBridge => "Swarm's bridge",
            Self::SwarmOverlay => "Swarm's overlay",
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum Case {
    Jobs(usize),
    Replicas(usize),
}

impl Case {
    const ALL: [Self; 5] = [Self::Jobs(1), Self::Jobs(50), Self::Replicas(1), Self::Replicas(20), Self::Replicas(50)];

    const fn count(self) -> usize {
        match self {
            Self::Jobs(count) | Self::Replicas(count) => count,
        }
    }

    const fn command(self) -> &'static [&'static str] {
        match self {
            Self::Jobs(_) => &JOB,
            Self::Replicas(_) => &SERVICE,
        }
    }

    /// The last event of each container before the case is complete.
    const fn last_event(self) -> &'static str {
        match self {
            Self::Jobs(_) => "die",
            Self::Replicas(_) => "start",
        }
    }

    fn title(self) -> String {
        match self {
            Self::Jobs(1) => "1 job".to_owned(),
            Self::Jobs(count) => format!("{count} jobs"),
            Self::Replicas(1) => "1 replica".to_owned(),
            Self::Replicas(count) => format!("{count} replicas"),
        }
    }
}

/// One case on one system.
#[derive(Clone, Copy)]
struct Cost {
    start: Duration,
    removal: Duration,
    /// Processor time of the whole machine during the start.
    busy: Duration,
    /// The part of it in the four nodes of ring, which also run during the turns of other systems.
    nodes: Duration,
}

/// Runs each case `rounds` times on each system, in turns. Returns no tables if the host cannot run the lab.
pub fn measure(runtime: &Runtime, rounds: usize) -> Result<Vec<Table>> {
    let Some(lab) = lab()? else { return Ok(Vec::new()) };
    let bed = TestBed::new(runtime, &lab)?;
    let table = |subject| Table::new(&once(subject).chain(System::ALL.map(System::title)).collect::<Vec<_>>());
    let (mut starts, mut removals, mut work) = (table("start"), table("removal"), table("processor time of the start"));
    for case in Case::ALL {
        let mut times = vec![Vec::<Cost>::new(); System::ALL.len()];
        for round in 1..=rounds {
            for (system, costs) in System::ALL.into_iter().zip(&mut times) {
                let cost = runtime.block_on(bed.run(case, system, round)).with_context(|| bed.cluster.log_tails())?;
                out::progress(&format!("{}, {system:?}: {} / {}", case.title(), ms(cost.start), ms(cost.removal)));
                costs.push(cost);
            }
        }
        for system in [System::SwarmBridge, System::SwarmOverlay] {
            let pairs = times[system as usize].iter().zip(&times[System::Ring as usize]);
            let ratios = pairs.map(|(theirs, ours)| theirs.start.div_duration_f64(ours.start));
            starts.compare(&case.title(), system.title(), median(ratios));
        }
        let row = |title: String, part: fn(&Cost) -> Duration| {
            once(title).chain(times.iter().map(move |rounds| ms(Times::new(rounds.iter().map(part).collect()).median())))
        };
        starts.row(row(case.title(), |cost| cost.start));
        removals.row(row(case.title(), |cost| cost.removal));
        if case.count() == 50 {
            work.row(row(format!("{}, whole machine", case.title()), |cost| cost.busy));
            work.row(row(format!("{}, nodes of ring", case.title()), |cost| cost.nodes));
        }
    }
    Ok(vec![starts, removals, work])
}

/// Starts 50 replicas `rounds` times with ring and with its two closest competitors.
///
/// Single rounds differ by more than these systems do, so the table shows how certain each ratio is.
pub fn measure_batch(runtime: &Runtime, rounds: usize) -> Result<Option<Table>> {
    const SYSTEMS: [System; 3] = [System::Ring, System::DockerNamed, System::SwarmBridge];
    let Some(lab) = lab()? else { return Ok(None) };
    let bed = TestBed::new(runtime, &lab)?;
    let mut costs = SYSTEMS.map(|_| Vec::new());
    for round in 1..=rounds {
        // The kernel still deletes the networks of the previous turn, so each system follows each other one equally often.
        let order = if round % 2 == 0 { [0, 1, 2] } else { [0, 2, 1] };
        for index in order {
            let cost = runtime.block_on(bed.run(Case::Replicas(50), SYSTEMS[index], round));
            let cost = cost.with_context(|| bed.cluster.log_tails())?;
            out::progress(&format!("round {round} of {rounds}, {:?}: {}", SYSTEMS[index], ms(cost.start)));
            costs[index].push(cost);
        }
    }
    let mut table =
        Table::new(&["50 replicas", "start", "time of ring, relative", "95 % interval", "CPU: machine", "CPU: nodes"]);
    for (system, theirs) in SYSTEMS.into_iter().zip(&costs) {
        let middle = |part: fn(&Cost) -> Duration| ms(Times::new(theirs.iter().map(part).collect()).median());
        let ratios = || costs[0].iter().zip(theirs).map(|(ours, theirs)| ours.start.div_duration_f64(theirs.start));
        if system == System::SwarmBridge {
            table.compare("50 replicas", system.title(), median(ratios()).recip());
        }
        let interval = median_interval(ratios()).filter(|_| system != System::Ring);
        table.row([
            system.title().to_owned(),
            middle(|cost| cost.start),
            format!("{:.3}", median(ratios())),
            interval.map_or_default(|(low, high)| format!("{low:.3} to {high:.3}")),
            middle(|cost| cost.busy),
            middle(|cost| cost.nodes),
        ]);
    }
    Ok(Some(table))
}

/// Returns `None` if the host cannot run the lab.
fn lab() -> Result<Option<Lab>> {
    if let Some(reason) = ring_testkit::lab::unsupported(true) {
        ring_guard::skip(reason);
        return Ok(None);
    }
    Lab::builder("swarm").hosts(["c1", "c2", "c3"]).docker_hosts(["a1"]).start().map(Some)
}

/// A cluster, and a Docker engine that is also a one-node Swarm.
struct TestBed<'a> {
    cluster: Cluster,
    /// The search for the leader starts processes, so it must not be part of a measurement.
    leader: SocketAddr,
    docker: &'a Docker,
    events: Process,
    /// Id of the image. For an image name, Swarm would send requests to a registry.
    image_id: String,
}

impl<'a> TestBed<'a> {
    fn new(runtime: &Runtime, lab: &'a Lab) -> Result<Self> {
        let cluster = cluster_with_network(lab)?;
        let docker = lab.docker("a1");
        docker.ok(["swarm", "init", "--advertise-addr", &lab.host("a1").ip().to_string()])?;
        docker.ok(["network", "create", "--driver", "overlay", "--attachable", OVERLAY])?;
        docker.ok(["network", "create", NAMED])?;
        // The other systems use existing networks too. That of ring lasts as long as its namespace has a container on the node.
        cluster.apply(&manifest(Case::Replicas(1), "resident"))?;
        let image_id = docker.ok(["image", "inspect", "--format", "{{.Id}}", IMAGE])?;
        let format = "{{.TimeNano}} {{.Action}} {{.Actor.Attributes.name}}";
        let events = ["events", "--since", "1", "--filter", "type=container", "--format", format];
        let events = Process::spawn("events", docker.command(events), &lab.host("a1").dir().join("events.log"))?;
        // The API has to be available before the first measurement.
        runtime.block_on(async { Connection::open(cluster.control(0).api()).await })?;
        let leader = cluster.control(cluster.leader()?).api();
        out::progress(&format!("Docker {}", docker.ok(["version", "--format", "{{.Server.Version}}"])?));
        let bed = Self { cluster, leader, docker, events, image_id };
        // The first container of each system fills caches. It does not count.
        for system in System::ALL {
            runtime.block_on(bed.run(Case::Replicas(1), system, 0))?;
        }
        Ok(bed)
    }

    /// Starts the containers of a case and removes them again.
    async fn run(&self, case: Case, system: System, round: usize) -> Result<Cost> {
        // This text is in the names of all containers of this run, and of no others.
        let name = format!(
            "{}{}r{round}x",
            format!("{system:?}").to_lowercase(),
            format!("{case:?}").replace(['(', ')'], "").to_lowercase()
        );
        let nodes: Vec<_> = self.cluster.controls().iter().chain(self.cluster.agents()).filter_map(RingNode::pid).collect();
        let offset = self.events.log_path().metadata()?.len();
        let (before, start) = (Reading::now(&nodes)?, now()?);
        let ids = self.create(case, system, &name).await?;
        let ready = self.event_time(offset, case.last_event(), &name, case.count())?;
        let (after, removal_start) = (Reading::now(&nodes)?, now()?);
        self.remove(system, &ids).await?;
        if matches!((case, system), (Case::Jobs(_), System::SwarmBridge | System::SwarmOverlay)) {
            // Swarm keeps the containers of completed jobs after the removal of their service.
            self.daemon().await?.send(Method::POST, "/containers/prune", "").await?.success()?;
        }
        let removal = self.event_time(offset, "destroy", &name, case.count())?;
        let span = |from: u128, to: u128| Duration::from_nanos(u64::try_from(to.saturating_sub(from)).unwrap_or(u64::MAX));
        let [busy, nodes] = [after.busy_since(&before), after.since(&before).servers].map(Duration::from_secs_f64);
        Ok(Cost { start: span(start, ready), removal: span(removal_start, removal), busy, nodes })
    }

    /// Returns the ids or names of the objects that the caller has to remove.
    async fn create(&self, case: Case, system: System, name: &str) -> Result<Vec<String>> {
        match system {
            System::DockerOffline | System::DockerBridge | System::DockerNamed => {
                let network = match system {
                    System::DockerNamed => Some(NAMED),
                    System::DockerBridge => Some("bridge"),
                    _ => None,
                };
                let names: Vec<_> = (0..case.count()).map(|number| format!("{name}{number}")).collect();
                try_join_all(names.iter().map(async |name| {
                    let mut daemon = self.daemon().await?;
                    docker_api::create_and_start(&mut daemon, name, (IMAGE, case.command()), network).await
                }))
                .await?;
                Ok(names)
            }
            System::Ring => {
                let mut ring = self.ring().await?;
                let reply = ring.send(Method::POST, "/deployments", manifest(case, name).to_string()).await?.json()?;
                let ids = reply["deployments"].as_array().context("the reply contains no deployments")?;
                Ok(ids.iter().filter_map(|one| one["id"].as_str()).map(str::to_owned).collect())
            }
            System::SwarmBridge | System::SwarmOverlay => {
                let services = match case {
                    Case::Jobs(count) => count,
                    Case::Replicas(_) => 1,
                };
                let mut daemon = self.daemon().await?;
                let mut ids = Vec::new();
                for number in 0..services {
                    let body = self.service(case, system, &format!("{name}{number}")).to_string();
                    let reply = daemon.send(Method::POST, "/services/create", body).await?.json()?;
                    ids.push(reply["ID"].as_str().context("the reply contains no id of the service")?.to_owned());
                }
                Ok(ids)
            }
        }
    }

    async fn remove(&self, system: System, ids: &[String]) -> Result<()> {
        match system {
            System::DockerOffline | System::DockerBridge | System::DockerNamed => {
                let removed = ids.iter().map(async |name| {
                    let mut daemon = self.daemon().await?;
                    daemon.send(Method::DELETE, &format!("/containers/{name}?force=true"), "").await?.success()
                });
                try_join_all(removed).await.map(drop)
            }
            System::Ring => {
                let mut ring = self.ring().await?;
                for id in ids {
                    ring.send(Method::DELETE, &format!("/deployments/{id}"), "").await?.success()?;
                }
                Ok(())
            }
            System::SwarmBridge | System::SwarmOverlay => {
                let mut daemon = self.daemon().await?;
                for id in ids {
                    daemon.send(Method::DELETE, &format!("/services/{id}"), "").await?.success()?;
                }
                Ok(())
            }
        }
    }

    async fn daemon(&self) -> Result<Connection> {
        docker_api::connect(&self.docker.socket()).await
    }

    async fn ring(&self) -> Result<Connection> {
        Ok(Connection::open(self.leader).await?.bearer(self.cluster.token()))
    }

    fn service(&self, case: Case, system: System, name: &str) -> Value {
        let mode = match case {
            Case::Jobs(_) => json!({ "ReplicatedJob": { "MaxConcurrent": 1, "TotalCompletions": 1 } }),
            Case::Replicas(count) => json!({ "Replicated": { "Replicas": count } }),
        };
        let networks = if system == System::SwarmOverlay { json!([{ "Target": OVERLAY }]) } else { json!([]) };
        json!({
            "Name": name,
            "TaskTemplate": {
                "ContainerSpec": { "Image": self.image_id, "Command": case.command() },
                // Swarm may replace a failed task, as ring does. Otherwise one failure ends the whole measurement.
                "RestartPolicy": { "Condition": "on-failure" },
                "Networks": networks,
            },
            "Mode": mode,
            // A virtual address needs IPVS, which some kernels do not have.
            "EndpointSpec": { "Mode": "dnsrr" },
        })
    }

    /// Time of the `count`th event of this kind after `offset` in the log, in nanoseconds of the system clock.
    fn event_time(&self, offset: u64, action: &str, name: &str, count: usize) -> Result<u128> {
        wait::eventually(DEADLINE, &format!("{count} times {action} of {name}"), || {
            // Only ring and Swarm still work while this loop runs, so a search of the whole log would slow down only them.
            let mut file = File::open(self.events.log_path())?;
            file.seek(SeekFrom::Start(offset))?;
            let log = io::read_to_string(file)?;
            let mut times = log.lines().filter_map(|line| {
                let mut words = line.splitn(3, ' ');
                let (time, happened, container) = (words.next()?, words.next()?, words.next()?);
                (happened == action && container.contains(name)).then(|| time.parse::<u128>().ok())?
            });
            Ok(times.nth(count - 1))
        })
    }
}

fn manifest(case: Case, name: &str) -> Value {
    let (kind, replicas, deployments) = match case {
        Case::Jobs(count) => ("job", 1, count),
        Case::Replicas(count) => ("worker", count, 1),
    };
    let one = |name: String| {
        let spec = json!({
            "name": name,
            "namespace": NAMESPACE,
            "runtime": "docker",
            "kind": kind,
            "replicas": replicas,
            "image": IMAGE,
            "command": case.command(),
            "config": { "image_pull_policy": "Never" },
        });
        (name, spec)
    };
    let all: serde_json::Map<String, Value> = (0..deployments).map(|number| one(format!("{name}{number}"))).collect();
    json!({ "deployments": all })
}

fn now() -> Result<u128> {
    Ok(SystemTime::now().duration_since(UNIX_EPOCH)?.as_nanos())
}
