//! Measures the time from a failure of the leader to the next successful write, and counts elections without a failure.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ring_testkit::cluster::Options;
use ring_testkit::lab::Lab;
use ring_testkit::{Cluster, RingNode};
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};

use crate::etcd::{Etcd, GrpcWriter};
use crate::load::{self, LoadDurations, Writer};
use crate::out;
use crate::ring::{self, CONTROLS, ConfigObject, NO_LIMITS, RingWriter};
use crate::stats::{Times, ms};
use crate::table::Table;

const DEADLINE: Duration = Duration::from_secs(30);
/// Pause before a client repeats a rejected request.
const PAUSE: Duration = Duration::from_millis(20);
/// etcd loses a write that it has sent to a failed leader, and answers only after seven seconds. So its client retries earlier.
const ETCD_ATTEMPT: Duration = Duration::from_millis(50);
const LOAD_CLIENTS: usize = 1_000;
const LOAD_TIME: Duration = Duration::from_secs(10);
/// Additional time of each sync on all disks, in milliseconds.
const SYNC_DELAYS: [u64; 3] = [0, 200, 700];

/// Causes each failure `count` times. All three members are running again before the next one.
pub fn measure(runtime: &Runtime, count: usize, with_etcd: bool) -> Result<Vec<Table>> {
    let Some(lab) = Lab::builder("failover").hosts(CONTROLS).start_or_skip() else { return Ok(Vec::new()) };
    let cluster = Cluster::in_lab_with(&lab, &CONTROLS, &[], &Options::default().config(NO_LIMITS).tls(false))?;
    let objects = runtime.block_on(ConfigObject::make(cluster.control(0).api(), cluster.token(), 2))?;
    cluster.wait_same_state()?;
    let etcd = with_etcd.then(|| Etcd::start(false)).transpose()?;
    let (mut process, mut host, mut theirs) = (Vec::new(), Vec::new(), Vec::new());
    for round in 1..=count {
        let fail = |failure: &dyn Fn(&RingNode) -> Result<()>| {
            let (leader, time) = fail_leader(runtime, &cluster, &objects, failure).with_context(|| cluster.log_tails())?;
            out::progress(&format!("round {round} of {count}: {}", ms(time)));
            anyhow::Ok((leader, time))
        };
        let (leader, time) = fail(&RingNode::kill9)?;
        process.push(time);
        leader.start()?;
        leader.wait_ready()?;
        cluster.wait_same_state()?;
        let (leader, time) = fail(&|leader| lab.unplug(leader.name()))?;
        host.push(time);
        lab.plug_in(leader.name())?;
        cluster.wait_same_state()?;
        theirs.extend(etcd.as_ref().map(|etcd| fail_etcd_leader(runtime, etcd)).transpose()?);
    }
    drop((etcd, cluster, lab));
    let [process, host, theirs] = [process, host, theirs].map(Times::new);
    let mut table = Table::new(&["failure of the leader, until the next write", "median", "longest", "failures"]);
    for (title, times) in [("ring: process", &process), ("ring: host", &host), ("etcd: host", &theirs)] {
        if times.count() > 0 {
            table.row([title.to_owned(), ms(times.median()), ms(times.max()), times.count().to_string()]);
        }
    }
    if with_etcd {
        table.compare("next write after a failed host", "etcd", theirs.median().div_duration_f64(host.median()));
    }
    table.headline(&format!("Writes continue {} after the host of the leader has failed.", ms(host.median())));
    Ok(vec![table, elections_under_load(runtime)?])
}

fn fail_leader<'a>(
    runtime: &Runtime,
    cluster: &'a Cluster,
    objects: &[ConfigObject],
    failure: &dyn Fn(&RingNode) -> Result<()>,
) -> Result<(&'a RingNode, Duration)> {
    let leader = cluster.control(cluster.leader()?);
    let others: Vec<SocketAddr> = ring::addresses(cluster).into_iter().filter(|&api| api != leader.api()).collect();
    // Like the clients of a production system, these are connected before the leader fails.
    let mut writers = runtime.block_on(RingWriter::many(&others, cluster.token(), objects))?;
    // A failure directly after a message is the worst case, because the timers of the followers have just started.
    runtime.block_on(write_until_success(&mut writers, DEADLINE))?;
    let start = Instant::now();
    failure(leader)?;
    runtime.block_on(write_until_success(&mut writers, DEADLINE))?;
    Ok((leader, start.elapsed()))
}

/// etcd only counts missing heartbeats, so a paused process has the effect of a failed host.
fn fail_etcd_leader(runtime: &Runtime, etcd: &Etcd) -> Result<Duration> {
    let leader = etcd.leader()?;
    let others: Vec<SocketAddr> = etcd.addresses().iter().copied().filter(|address| *address != leader).collect();
    let mut writers = runtime.block_on(GrpcWriter::many(&others, others.len()))?;
    runtime.block_on(write_until_success(&mut writers, ETCD_ATTEMPT))?;
    let (process, start) = (etcd.process(leader)?, Instant::now());
    process.pause()?;
    runtime.block_on(write_until_success(&mut writers, ETCD_ATTEMPT))?;
    let time = start.elapsed();
    process.resume().map(|()| time)
}

fn elections_under_load(runtime: &Runtime) -> Result<Table> {
    let lab = Lab::builder("elections").hosts(CONTROLS).start()?;
    let disks = CONTROLS.iter().map(|host| lab.faulty_disk(host, "slow")).collect::<Result<Vec<_>>>()?;
    let options = Options::default().config(NO_LIMITS).tls(false);
    let options = CONTROLS.iter().zip(&disks).fold(options, |options, (host, disk)| options.data_dir(host, disk.path()));
    let cluster = Cluster::in_lab_with(&lab, &CONTROLS, &[], &options)?;
    let objects = runtime.block_on(ConfigObject::make(cluster.control(0).api(), cluster.token(), LOAD_CLIENTS))?;
    cluster.wait_same_state()?;
    let term = || ring::gauge(cluster.control(0), "ring_raft_term");
    let mut table = Table::new(&["delay of each sync", "commits/s", "quick refusals", "other failures", "elections"]);
    for delay in SYNC_DELAYS {
        let before = term()?;
        for disk in &disks {
            disk.slow_syncs(Duration::from_millis(delay));
        }
        let writers = runtime.block_on(RingWriter::many(&ring::addresses(&cluster), cluster.token(), &objects))?;
        let load = runtime.block_on(load::run(writers, LoadDurations { warm_up: Duration::ZERO, measured: LOAD_TIME }, &[]))?;
        let [refused, failed] = [load.refused, load.failed - load.refused].map(|count| count.to_string());
        table.row([format!("{delay} ms"), format!("{:.0}", load.rate), refused, failed, (term()? - before).to_string()]);
    }
    Ok(table)
}

/// Writes to one member after the other until a write is successful, as the client does with several addresses.
pub async fn write_until_success(writers: &mut [impl Writer], attempt_time: Duration) -> Result<()> {
    let (count, start) = (writers.len(), Instant::now());
    for attempt in 0.. {
        let result = timeout(attempt_time, writers[attempt % count].write(&format!("{start:?}, attempt {attempt}"))).await;
        match &result {
            Ok(Ok(())) => break,
            Ok(Err(_)) => sleep(PAUSE).await,
            Err(_) => {}
        }
        ensure!(start.elapsed() < DEADLINE, "no write was successful: {result:?}");
    }
    Ok(())
}
