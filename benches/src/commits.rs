//! Measures replicated commits of ring and etcd in turns: rates, latencies and their ratio.

use std::net::SocketAddr;

use anyhow::{Context, Result};
use ring_testkit::Cluster;
use ring_testkit::cluster::Options as ClusterOptions;
use tokio::runtime::Runtime;

use crate::etcd::{Etcd, GrpcWriter, JsonWriter};
use crate::load::{self, Load, LoadDurations};
use crate::out;
use crate::ring::{self, ConfigObject, NO_LIMITS, RingWriter};
use crate::stats::{median, ms};
use crate::table::Table;

/// The extent of the measurements.
#[derive(Debug, Clone)]
pub struct Options {
    /// Numbers of concurrent clients, each with its own measurement.
    pub clients: Vec<usize>,
    /// Duration of each measurement.
    pub durations: LoadDurations,
    /// Number of measurements of each case. The table shows the median.
    pub rounds: usize,
    /// Whether to measure etcd too.
    pub etcd: bool,
    /// Whether to measure the slower JSON interface of etcd too.
    pub etcd_json: bool,
    /// Whether the members of etcd encrypt their connections, as those of ring always do.
    pub etcd_peer_tls: bool,
}

/// The servers that get the requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Target {
    Leader,
    All,
}

impl Target {
    fn name(self) -> &'static str {
        match self {
            Self::Leader => "the leader",
            Self::All => "all three",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum System {
    Ring,
    EtcdGrpc,
    EtcdJson,
}

impl System {
    fn name(self) -> &'static str {
        match self {
            Self::Ring => "ring, REST",
            Self::EtcdGrpc => "etcd, gRPC",
            Self::EtcdJson => "etcd, JSON",
        }
    }
}

/// All rounds of a row of the table.
#[derive(Debug)]
struct Line {
    clients: usize,
    target: Target,
    system: System,
    rounds: Vec<Load>,
}

/// The running systems.
struct Systems {
    ring: Cluster,
    /// One config for each client.
    objects: Vec<ConfigObject>,
    etcd: Option<Etcd>,
}

/// Runs all measurements and returns the table.
pub fn measure(runtime: &Runtime, options: &Options) -> Result<Table> {
    let etcd = if options.etcd { Some(Etcd::start(options.etcd_peer_tls)?) } else { None };
    let ring = Cluster::loopback_with(3, 0, &ClusterOptions::default().config(NO_LIMITS))?;
    let most = options.clients.iter().copied().max().unwrap_or_default();
    let objects = runtime.block_on(ConfigObject::make(ring.control(0).api(), ring.token(), most))?;
    // A follower rejects the replacement of a config that it does not know yet.
    ring.wait_same_state()?;
    let systems = Systems { ring, objects, etcd };
    let mut lines = lines(options);
    for round in 1..=options.rounds {
        for line in &mut lines {
            let load = runtime.block_on(systems.load(line, options.durations)).with_context(|| systems.ring.log_tails())?;
            let Line { clients, target, system, .. } = line;
            let (system, target, rate, cpu) = (system.name(), target.name(), load.rate, load.cpu);
            let (others, own) = (100.0 * cpu.others, cpu.own);
            out::progress(&format!(
                "round {round}: {clients} clients of {target}, {system}: {rate:.0}/s, {:.0} µs of server time each, load generator {own:.1} s, other processes {others:.0} %",
                load.server_cpu_us()
            ));
            line.rounds.push(load);
        }
    }
    Ok(table(&lines))
}

/// The rows in the order of measurement. Compared systems follow each other, so that a disturbance of the machine affects all of
/// them.
fn lines(options: &Options) -> Vec<Line> {
    let mut systems = vec![System::Ring];
    if options.etcd {
        systems.push(System::EtcdGrpc);
        systems.extend(options.etcd_json.then_some(System::EtcdJson));
    }
    let mut lines = Vec::new();
    for &clients in &options.clients {
        for target in [Target::Leader, Target::All] {
            lines.extend(systems.iter().map(|&system| Line { clients, target, system, rounds: Vec::new() }));
        }
    }
    lines
}

impl Systems {
    async fn load(&self, line: &Line, durations: LoadDurations) -> Result<Load> {
        let clients = line.clients;
        match (line.system, &self.etcd) {
            (System::Ring, _) => {
                let objects = &self.objects[..clients];
                let writers = RingWriter::many(&self.ring_targets(line.target)?, self.ring.token(), objects).await?;
                load::run(writers, durations, &ring::pids(&self.ring)).await
            }
            (System::EtcdGrpc, Some(etcd)) => {
                let writers = GrpcWriter::many(&etcd_targets(etcd, line.target)?, clients).await?;
                load::run(writers, durations, &etcd.pids()).await
            }
            (System::EtcdJson, Some(etcd)) => {
                let writers = JsonWriter::many(&etcd_targets(etcd, line.target)?, clients).await?;
                load::run(writers, durations, &etcd.pids()).await
            }
            (_, None) => anyhow::bail!("etcd is not running"),
        }
    }

    fn ring_targets(&self, target: Target) -> Result<Vec<SocketAddr>> {
        match target {
            Target::Leader => Ok(vec![self.ring.control(self.ring.leader()?).api()]),
            Target::All => Ok(ring::addresses(&self.ring)),
        }
    }
}

fn etcd_targets(etcd: &Etcd, target: Target) -> Result<Vec<SocketAddr>> {
    match target {
        Target::Leader => Ok(vec![etcd.leader()?]),
        Target::All => Ok(etcd.addresses().to_vec()),
    }
}

fn table(lines: &[Line]) -> Table {
    let mut table = Table::new(&[
        "clients",
        "sent to",
        "system",
        "commits/s",
        "p50",
        "p99",
        "server CPU per commit",
        "failed",
        "ring is",
        "CPU of others",
    ]);
    for line in lines {
        let typical = line.median_round();
        let ring = lines.iter().find(|other| other.system == System::Ring && other.same_load(line));
        let ratio = ring.filter(|_| line.system != System::Ring).map(|ring| format!("{:.2} times", ring.ratio_to(line)));
        if let (Some(ring), System::EtcdGrpc) = (ring, line.system) {
            let noun = if line.clients == 1 { "client" } else { "clients" };
            table.compare(&format!("{} {noun} of {}", line.clients, line.target.name()), "etcd", ring.ratio_to(line));
        }
        table.row([
            line.clients.to_string(),
            line.target.name().to_owned(),
            line.system.name().to_owned(),
            format!("{:.0}", typical.rate),
            ms(typical.latency.median()),
            ms(typical.latency.percentile(99.0)),
            format!("{:.0} µs", typical.server_cpu_us()),
            line.failures(),
            ratio.unwrap_or_default(),
            format!("{:.0} %", 100.0 * typical.cpu.others),
        ]);
    }
    table
}

impl Line {
    /// Returns the round with the median rate.
    ///
    /// # Panics
    /// If there is no round yet.
    fn median_round(&self) -> &Load {
        let rate = median(self.rounds.iter().map(|load| load.rate));
        self.rounds.iter().min_by(|a, b| (a.rate - rate).abs().total_cmp(&(b.rate - rate).abs())).expect("at least one round")
    }

    fn same_load(&self, other: &Self) -> bool {
        (self.clients, self.target) == (other.clients, other.target)
    }

    /// Returns the median of the ratios within each round.
    fn ratio_to(&self, other: &Self) -> f64 {
        median(self.rounds.iter().zip(&other.rounds).map(|(ours, theirs)| ours.rate / theirs.rate))
    }

    fn failures(&self) -> String {
        let failed: usize = self.rounds.iter().map(|load| load.failed).sum();
        match self.rounds.iter().find_map(|load| load.failure.as_deref()) {
            Some(first) => format!("{failed}, first error: {}", first.replace(['\n', '|'], " ")),
            None => failed.to_string(),
        }
    }
}
