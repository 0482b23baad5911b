//! Measures throughput with thousands of agents. Sessions, ledgers and TLS are real, and the runtimes are simulated.

pub(crate) mod agents;
mod delay;
pub mod indexes;
mod processes;
pub mod status;
mod write_ahead_log;

use std::collections::BTreeMap;
use std::iter::once;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use hyper::Method;
use ring_testkit::cluster::Options;
use ring_testkit::lab::Lab;
use ring_testkit::place::Place;
use ring_testkit::{Cluster, RingNode};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::connection::Connection;
use crate::cpu::Reading;
use crate::failover::write_until_success;
use crate::out;
use crate::ring::{CONTROLS, ConfigObject, NAMESPACE, NO_LIMITS, RingWriter, gauge};
use crate::stats::median;
use crate::table::Table;
use delay::Delay;
use processes::AgentProcesses;
pub use processes::run_agents;

const DEADLINE: Duration = Duration::from_mins(10);
/// A longer recovery from a killed leader counts as infinite. That is a result, so the other values of the round remain valid.
const RECOVERY: Duration = Duration::from_mins(1);
/// Pause between two requests for the progress.
const PAUSE: Duration = Duration::from_millis(20);
/// Round trip between all hosts of a cluster with distant agents.
const ROUND_TRIP: Duration = Duration::from_millis(20);
const AGENT_HOST: &str = "agents";
/// Replicas of one deployment.
const REPLICAS: usize = 1_000;
/// Jobs in one request.
const JOBS: usize = 1_000;

/// The extent of the measurements.
#[derive(Debug, Clone)]
pub struct FleetOptions {
    /// Numbers of agents. Each has its own cluster.
    pub agents: Vec<usize>,
    /// The same, for clusters with a delay between all hosts.
    pub distant_agents: Vec<usize>,
    /// Number of worker instances for each agent.
    pub instances: usize,
    /// Number of jobs.
    pub jobs: usize,
    /// Time for which an idle cluster is measured.
    pub idle: Duration,
    /// Number of clusters for each number of agents. The table shows the medians.
    pub rounds: usize,
}

/// A measured value with its title.
type Figure = (&'static str, f64);

/// Runs the measurements. Returns a table with one column for each number of agents.
pub fn measure(runtime: &Runtime, options: &FleetOptions) -> Result<Table> {
    let near = options.agents.iter().map(|&count| (count, false));
    let cases: Vec<_> = near.chain(options.distant_agents.iter().map(|&count| (count, true))).filter(|case| case.0 > 0).collect();
    let mut columns = vec![Vec::new(); cases.len()];
    for _ in 0..options.rounds {
        for (&case, rounds) in cases.iter().zip(&mut columns) {
            rounds.push(measure_cluster(runtime, case, options)?);
        }
    }
    let title = |&(count, distant)| {
        if distant { format!("{count} agents, {} ms", ROUND_TRIP.as_millis()) } else { format!("{count} agents") }
    };
    let titles: Vec<String> = cases.iter().map(title).collect();
    let mut table = Table::new(&once("median").chain(titles.iter().map(String::as_str)).collect::<Vec<_>>());
    let first = columns.iter().flatten().next().context("--agents and --rounds select no measurement")?;
    for (row, (title, _)) in first.iter().enumerate() {
        let values = columns.iter().map(|rounds| median(rounds.iter().map(|figures| figures[row].1)));
        table.row(once((*title).to_owned()).chain(values.map(cell)));
    }
    // The last figure is the recovery, whose median would hide one failure.
    let slowest = columns.iter().map(|rounds| rounds.iter().map(|own| own[own.len() - 1].1).fold(0.0, f64::max));
    table.row(once("the same in the slowest round".to_owned()).chain(slowest.map(cell)));
    // The first two figures of a round are the rates of instances and jobs.
    let scaling = columns.iter().map(|rounds| median(rounds.iter().zip(&columns[0]).map(|(own, first)| own[0].1 / first[0].1)));
    table.row(once(format!("instances/s, relative to {}", titles[0])).chain(scaling.map(|ratio| format!("{ratio:.2}"))));
    let jobs = columns.iter().map(|rounds| median(rounds.iter().map(|own| own[1].1 / own[0].1)));
    table.row(once("jobs/s, relative to instances/s".to_owned()).chain(jobs.map(|ratio| format!("{ratio:.2}"))));
    let near = cases.iter().zip(&columns).filter(|((_, distant), _)| !distant);
    let rates: Vec<_> =
        near.map(|(case, rounds)| format!("{:.0} on {}", median(rounds.iter().map(|own| own[0].1)), title(case))).collect();
    table.headline(&format!("Simulated instances that three control nodes start per second: {}.", rates.join(", ")));
    Ok(table)
}

fn cell(value: f64) -> String {
    if value.is_infinite() { format!("over {}", RECOVERY.as_millis()) } else { format!("{value:.0$}", usize::from(value < 20.0)) }
}

fn measure_cluster(runtime: &Runtime, (count, distant): (usize, bool), options: &FleetOptions) -> Result<Vec<Figure>> {
    out::progress(&format!("starting {count} agents"));
    let settings = Options::default().config(NO_LIMITS).tls(false);
    let lab = distant.then(|| Lab::builder("fleet").hosts(CONTROLS.into_iter().chain([AGENT_HOST])).start()).transpose()?;
    let (cluster, place) = match &lab {
        Some(lab) => (Cluster::in_lab_with(lab, &CONTROLS, &[], &settings)?, lab.host(AGENT_HOST).place()),
        None => (Cluster::loopback_with(3, 0, &settings)?, &Place::Here),
    };
    let _delay = lab.as_ref().map(|lab| Delay::start(lab, ROUND_TRIP)).transpose()?;
    let fleet = AgentProcesses::start(&cluster, place, count)?;
    let mut run = Run { cluster: &cluster, runtime, fleet, leader: cluster.leader()? };
    run.wait_for_count("ring_nodes", "ready", count)?;
    let idle = run.idle(count, options.idle)?;
    let throughput = run.throughput(count, options).with_context(|| cluster.log_tails())?;
    ensure!(cluster.leader()? == run.leader, "the leader changed during the measurement");
    let failover = run.failover().with_context(|| cluster.log_tails())?;
    Ok([throughput, idle, failover].concat())
}

/// A cluster with its agents.
struct Run<'a, F = &'a agents::Fleet> {
    cluster: &'a Cluster,
    runtime: &'a Runtime,
    fleet: F,
    leader: usize,
}

/// Processor time of the leader and of an average follower.
struct Cpu {
    leader: f64,
    follower: f64,
}

/// Processor times of all control nodes.
struct Readings(Vec<Reading>);

impl Run<'_, AgentProcesses> {
    fn throughput(&mut self, count: usize, options: &FleetOptions) -> Result<Vec<Figure>> {
        let instances = options.instances * count;
        let workers: Vec<Value> = (0..instances.div_ceil(REPLICAS))
            .map(|number| deployment(&format!("worker-{number}"), "worker", REPLICAS.min(instances - number * REPLICAS)))
            .collect();
        out::progress(&format!("{count} agents: starting {instances} instances"));
        let first_entry = self.log_entries()?;
        let (begin, before, agents) = (Instant::now(), self.readings()?, Reading::now(&self.fleet.pids())?);
        self.apply(&workers)?;
        self.wait_for_count("ring_instances", "running", instances)?;
        let rate = instances as f64 / begin.elapsed().as_secs_f64();
        let (cpu, agents) = (self.used_since(&before)?, Reading::now(&self.fleet.pids())?.since(&agents));
        out::progress(&format!("{count} agents: {rate:.0} instances/s"));
        let middle_entry = self.log_entries()?;
        self.fleet.end_jobs_at_once()?;
        let begin = Instant::now();
        for first in (0..options.jobs).step_by(JOBS) {
            let last = options.jobs.min(first + JOBS);
            let jobs: Vec<Value> = (first..last).map(|number| deployment(&format!("job-{number}"), "job", 1)).collect();
            self.apply(&jobs)?;
        }
        self.wait_for_count("ring_deployments", "completed", options.jobs)?;
        let jobs = options.jobs as f64 / begin.elapsed().as_secs_f64();
        out::progress(&format!("{count} agents: {jobs:.0} jobs/s"));
        let each = |seconds: f64| seconds * 1e6 / instances as f64;
        Ok(vec![
            ("instances/s", rate),
            ("jobs/s", jobs),
            ("log entries per 1,000 instances", (middle_entry - first_entry) * 1e3 / instances as f64),
            ("log entries per 1,000 jobs", (self.log_entries()? - middle_entry) * 1e3 / options.jobs as f64),
            ("CPU per instance: leader, µs", each(cpu.leader)),
            ("CPU per instance: each follower, µs", each(cpu.follower)),
            ("CPU per instance: agent, µs", each(agents.servers)),
        ])
    }

    fn idle(&self, count: usize, time: Duration) -> Result<Vec<Figure>> {
        // The work of the registrations must not count.
        std::thread::sleep(time / 2);
        let before = self.readings()?;
        std::thread::sleep(time);
        let used = self.used_since(&before)?;
        let percent = |seconds: f64| seconds * 100.0 / time.as_secs_f64();
        let megabytes =
            self.cluster.controls().iter().map(|node| Ok(node.memory()?.own as f64 / 1e6)).collect::<Result<Vec<_>>>()?;
        let (followers, thousands) = (megabytes.len() as f64 - 1.0, count as f64 / 1e3);
        Ok(vec![
            ("idle leader: % of a core", percent(used.leader)),
            ("idle leader: private memory, MB", megabytes[self.leader]),
            (
                "all idle control nodes, per 1,000 agents: % of a core",
                percent(used.leader + followers * used.follower) / thousands,
            ),
            ("all idle control nodes, per 1,000 agents: MB", megabytes.iter().sum::<f64>() / thousands),
        ])
    }

    fn failover(&mut self) -> Result<Vec<Figure>> {
        let index = self.leader;
        let (leader, cluster) = (self.cluster.control(index), self.cluster);
        let others: Vec<SocketAddr> = cluster.controls().iter().map(RingNode::api).filter(|&api| api != leader.api()).collect();
        let objects = self.runtime.block_on(ConfigObject::make(leader.api(), cluster.token(), others.len()))?;
        cluster.wait_same_state()?;
        let mut writers = self.runtime.block_on(RingWriter::many(&others, cluster.token(), &objects))?;
        let gone = leader.cluster_address().to_string();
        let begin = Instant::now();
        leader.kill9()?;
        self.runtime.block_on(write_until_success(&mut writers, DEADLINE))?;
        let written = begin.elapsed();
        let has_recovered = self.fleet.wait_connected_without(&gone, begin + RECOVERY)?;
        let recovery = if has_recovered { begin.elapsed().as_secs_f64() * 1e3 } else { f64::INFINITY };
        out::progress(&format!("leader killed: all sessions open after {} ms", cell(recovery)));
        Ok(vec![
            ("leader killed: next write, ms", written.as_secs_f64() * 1e3),
            ("leader killed: all sessions open, ms", recovery),
        ])
    }
}

impl<F> Run<'_, F> {
    fn apply(&self, deployments: &[Value]) -> Result<()> {
        let named: BTreeMap<&str, &Value> = deployments.iter().filter_map(|one| Some((one["name"].as_str()?, one))).collect();
        let body = json!({ "deployments": named }).to_string();
        self.runtime.block_on(async {
            let mut connection = Connection::open(self.leader_api()).await?.bearer(self.cluster.token());
            connection.send(Method::POST, "/deployments", body).await?.success()
        })
    }

    /// Waits until the metrics of the leader contain this count.
    fn wait_for_count(&self, figure: &str, label: &str, wanted: usize) -> Result<()> {
        let begin = Instant::now();
        self.runtime.block_on(async {
            let mut connection = Connection::open(self.leader_api()).await?;
            loop {
                let text = connection.send(Method::GET, "/metrics", "").await?.body;
                let found = metric_value(&String::from_utf8_lossy(&text), figure, label);
                if found >= wanted {
                    return Ok(());
                }
                ensure!(begin.elapsed() < DEADLINE, "only {found} of {wanted} are {label} after {DEADLINE:?}");
                tokio::time::sleep(PAUSE).await;
            }
        })
    }

    fn log_entries(&self) -> Result<f64> {
        gauge(self.cluster.control(self.leader), "ring_raft_last_log_index")
    }

    fn leader_api(&self) -> SocketAddr {
        self.cluster.control(self.leader).api()
    }

    fn readings(&self) -> Result<Readings> {
        let pids = self.cluster.controls().iter().map(|node| node.pid().context("a control node is not running"));
        pids.map(|pid| Reading::now(&[pid?])).collect::<Result<_>>().map(Readings)
    }

    fn used_since(&self, before: &Readings) -> Result<Cpu> {
        let leader = self.leader;
        let used: Vec<_> = self.readings()?.0.iter().zip(&before.0).map(|(now, before)| now.since(before)).collect();
        let followers: f64 = used.iter().enumerate().filter(|(index, _)| *index != leader).map(|(_, used)| used.servers).sum();
        let others = used.len().max(2) as f64 - 1.0;
        Ok(Cpu { leader: used[leader].servers, follower: followers / others })
    }
}

fn deployment(name: &str, kind: &str, replicas: usize) -> Value {
    json!({ "name": name, "namespace": NAMESPACE, "runtime": "process", "kind": kind, "replicas": replicas, "command": ["true"] })
}

/// The value of `figure{...="label"}` in the metrics, or 0 if it is missing.
fn metric_value(metrics: &str, figure: &str, label: &str) -> usize {
    let line = metrics.lines().find(|line| line.starts_with(&format!("{figure}{{")) && line.contains(&format!("\"{label}\"")));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missed_recovery_is_shown_with_its_deadline() {
        assert_eq!([1.26, 847.2, f64::INFINITY].map(cell), ["1.3", "847", "over 60000"]);
    }

    #[test]
    fn a_figure_is_found_by_its_label() {
        let metrics = "# TYPE ring_nodes gauge\nring_nodes{status=\"lost\"} 2\nring_nodes{status=\"ready\"} 41\n";
        assert_eq!(metric_value(metrics, "ring_nodes", "ready"), 41);
        assert_eq!(metric_value(metrics, "ring_nodes", "draining"), 0);
    }
}
