//! Offers a cluster ten times the changes that it can commit, from clients that never slow down.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;
use hyper::Method;
use ring_testkit::cluster::Options;
use ring_testkit::work::IN_TIME;
use ring_testkit::{Cluster, wait};
use serde_json::{Map, Value, json};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use crate::connection::Connection;
use crate::cpu::{CpuUsage, Reading};
use crate::fleet::agents::Fleet;
use crate::load::{self, LoadDurations, Writer};
use crate::out;
use crate::ring::{self, NAMESPACE, NO_LIMITS};
use crate::stats::{Times, median, ms};
use crate::table::Table;

const AGENTS: usize = 200;
/// One request changes this many configs. The clients share the machine, and could not send ten times as many single changes.
const CONFIGS: usize = 200;
const PEAK_CLIENTS: usize = 48;
const FACTOR: f64 = 10.0;
/// The backlog of the first burst does not count for the throughput.
const SETTLING: Duration = Duration::from_secs(5);
/// All callers have one address, so only the limit of the whole node applies to their connections.
const ONE_ADDRESS: &str = "connections_per_address = 4096\n";

struct Round {
    peak: f64,
    offered: f64,
    committed: f64,
    accepted: Times,
    refused: Times,
    peak_cpu: CpuUsage,
    overload_cpu: CpuUsage,
    failed: usize,
    elections: f64,
    ended_sessions: usize,
}

pub fn measure(runtime: &Runtime, durations: LoadDurations, rounds: usize) -> Result<Table> {
    let all: Vec<Round> = (0..rounds).map(|_| measure_round(runtime, durations)).collect::<Result<_>>()?;
    let middle = |value: fn(&Round) -> f64| median(all.iter().map(value));
    let time = |value: fn(&Round) -> Duration| ms(Times::new(all.iter().map(value).collect()).median());
    let sum = |value: fn(&Round) -> f64| all.iter().map(value).sum::<f64>().to_string();
    let mut table = Table::new(&[&format!("requests with {CONFIGS} changed configs, {AGENTS} agents"), "value"]);
    for (title, value) in [
        ("peak, requests/s", format!("{:.0}", middle(|one| one.peak))),
        ("offered, relative to the peak", format!("{:.1}", middle(|one| one.offered / one.peak))),
        ("committed, relative to the peak", format!("{:.2}", middle(|one| one.committed / one.peak))),
        ("processor time of the callers at the peak, %", format!("{:.0}", middle(|one| callers_percent(one.peak_cpu)))),
        ("the same under overload, %", format!("{:.0}", middle(|one| callers_percent(one.overload_cpu)))),
        ("time of an accepted request, median", time(|one| one.accepted.median())),
        ("time of a refusal, median", time(|one| one.refused.median())),
        ("other errors, in all rounds", sum(|one| one.failed as f64)),
        ("elections, in all rounds", sum(|one| one.elections)),
        ("ended sessions, in all rounds", sum(|one| one.ended_sessions as f64)),
    ] {
        table.row([title.to_owned(), value]);
    }
    Ok(table)
}

/// The rest is the time of the control nodes.
fn callers_percent(cpu: CpuUsage) -> f64 {
    100.0 * cpu.own / (cpu.own + cpu.servers)
}

fn measure_round(runtime: &Runtime, durations: LoadDurations) -> Result<Round> {
    let cluster = Cluster::loopback_with(3, 0, &Options::default().config(NO_LIMITS).config(ONE_ADDRESS).tls(false))?;
    let mut fleet = runtime.block_on(Fleet::start(&cluster, AGENTS))?;
    runtime.block_on(fleet.wait_connected_without(""));
    fleet.changed_sessions();
    let servers: Vec<_> = ring::addresses(&cluster).into_iter().map(|address| Server::new(address, cluster.token())).collect();
    let term = || ring::gauge(cluster.control(0), "ring_raft_term");
    let before = term()?;
    let writers: Vec<_> = servers.iter().cycle().take(PEAK_CLIENTS).cloned().collect();
    let pids = ring::pids(&cluster);
    let load = runtime.block_on(load::run(writers, durations, &pids)).with_context(|| cluster.log_tails())?;
    let (peak, start) = (load.rate, Reading::now(&pids)?);
    let replies = runtime.block_on(offer(&servers, peak * FACTOR, durations.measured));
    let overload_cpu = Reading::now(&pids)?.since(&start);
    // The idle connections would use up the limit of this address.
    drop(servers);
    let elections = wait::eventually(IN_TIME, "the term", || term().map(Some))? - before;
    let of = |wanted: Option<bool>| replies.iter().filter(move |reply| reply.is_committed == wanted);
    let in_window = |at: Duration| at.checked_sub(SETTLING).is_some_and(|at| at < durations.measured);
    let rate = |count: usize| count as f64 / durations.measured.as_secs_f64();
    let times = |wanted| Times::new(of(Some(wanted)).filter(|one| in_window(one.sent)).map(|one| one.took).collect());
    let round = Round {
        peak,
        offered: rate(replies.iter().filter(|one| in_window(one.sent)).count()),
        committed: rate(of(Some(true)).filter(|one| in_window(one.sent + one.took)).count()),
        accepted: times(true),
        refused: times(false),
        peak_cpu: load.cpu,
        overload_cpu,
        failed: of(None).count(),
        elections,
        ended_sessions: fleet.changed_sessions(),
    };
    out::progress(&format!("peak {peak:.0}/s; {:.0}/s of {:.0}/s under overload", round.committed, round.offered));
    runtime.block_on(fleet.stop());
    Ok(round)
}

struct Reply {
    /// Since the start of the load.
    sent: Duration,
    took: Duration,
    /// None for any error but a refusal.
    is_committed: Option<bool>,
}

/// Sends requests at a fixed rate, however many are open.
async fn offer(servers: &[Server], rate: f64, measured: Duration) -> Vec<Reply> {
    let (start, mut requests) = (Instant::now(), JoinSet::new());
    for number in 0..((SETTLING + measured).as_secs_f64() * rate) as usize {
        tokio::time::sleep_until((start + Duration::from_secs_f64(number as f64 / rate)).into()).await;
        let server = servers[number % servers.len()].clone();
        requests.spawn(async move {
            let sent = start.elapsed();
            let reply = server.apply(&number.to_string()).await;
            let is_committed = reply.inspect_err(|error| out::progress(&format!("{error:#}"))).ok();
            Reply { sent, took: start.elapsed().saturating_sub(sent), is_committed }
        });
    }
    requests.join_all().await
}

/// A control node with the idle connections to it.
#[derive(Clone)]
struct Server {
    address: SocketAddr,
    token: Arc<str>,
    /// The manifest, divided where the values go.
    parts: Arc<[String]>,
    idle: Arc<Mutex<Vec<Connection>>>,
}

impl Server {
    fn new(address: SocketAddr, token: &str) -> Self {
        let config = |number| (format!("c{number}"), json!({ "namespace": NAMESPACE, "data": { "value": "@" } }));
        let configs: Map<String, Value> = (0..CONFIGS).map(config).collect();
        let parts = json!({ "configs": configs, "deployments": {} }).to_string().split('@').map(str::to_owned).collect();
        Self { address, token: token.into(), parts, idle: Arc::default() }
    }

    /// Returns false after a refusal.
    async fn apply(&self, value: &str) -> Result<bool> {
        let idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let mut connection = match idle {
            Some(connection) => connection,
            None => Connection::open(self.address).await?.bearer(&self.token),
        };
        let answer = connection.send(Method::POST, "/deployments", Bytes::from(self.parts.join(value))).await?;
        if !answer.closes {
            self.idle.lock().unwrap_or_else(PoisonError::into_inner).push(connection);
        }
        if answer.is_busy() {
            return Ok(false);
        }
        answer.success().map(|()| true)
    }
}

impl Writer for Server {
    async fn write(&mut self, value: &str) -> Result<()> {
        // The start of a value identifies its client and its request.
        self.apply(&value[..20]).await?.then_some(()).context("the request was refused")
    }
}
