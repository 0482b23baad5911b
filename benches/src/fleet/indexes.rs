//! Measures how the cost of a parallel job grows with its indexes. Checks all exit codes, also after killed agents and leaders.

use std::collections::BTreeSet;
use std::iter::once;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use hyper::Method;
use ring_runtime::{FakeCall, FakeRuntime, Observed, Runtime as _};
use ring_testkit::cluster::Options;
use ring_testkit::{Cluster, wait};
use ring_types::{ExitOutcome, InstanceId, Parallel};
use serde_json::Value;
use tokio::runtime::Runtime;

use super::agents::Fleet;
use super::write_ahead_log::WriteAheadLog;
use super::{Figure, Run, deployment};
use crate::connection::{Answer, Connection};
use crate::out;
use crate::ring::NO_LIMITS;
use crate::table::Table;

const SIZES: [usize; 4] = [1_000, 2_500, 5_000, 10_000];
const AGENTS: usize = 20;
const PARALLELISM: usize = 500;
/// Number of killed leaders.
const KILLS: usize = 5;
/// Two groups of agents with this size are killed with each leader.
const GROUP: usize = AGENTS / KILLS;
const DEADLINE: Duration = Duration::from_mins(1);
/// Pause between two searches for running instances.
const PAUSE: Duration = Duration::from_millis(20);

/// Returns one table with the costs for each size, and one for the job with faults. Fails if an index has a wrong result.
pub fn measure(runtime: &Runtime) -> Result<Vec<Table>> {
    let mut columns = Vec::new();
    for size in SIZES {
        out::progress(&format!("running {size} indexes"));
        columns.push(with_fleet(runtime, |cluster, fleet| {
            measure_costs(&Run { cluster, runtime, fleet, leader: cluster.leader()? }, size)
        })?);
    }
    let sizes = SIZES.map(|size| format!("{size} indexes"));
    let heading = format!("{AGENTS} agents, parallelism {PARALLELISM}");
    let mut costs = Table::new(&once(&heading).chain(&sizes).map(String::as_str).collect::<Vec<_>>());
    for (row, (title, _)) in columns[0].iter().enumerate() {
        let values = || columns.iter().map(|figures| figures[row].1);
        costs.row(once((*title).to_owned()).chain(values().map(|value| format!("{value:.0}"))));
        let each = values().zip(SIZES).map(|(value, size)| format!("{:.2}", value / size as f64));
        costs.row(once(format!("{title} per index")).chain(each));
    }
    Ok(vec![costs, with_fleet(runtime, |cluster, fleet| run_with_faults(runtime, cluster, fleet))?])
}

pub(super) fn with_fleet<T>(runtime: &Runtime, work: impl FnOnce(&Cluster, &mut Fleet) -> Result<T>) -> Result<T> {
    let cluster = Cluster::loopback_with(3, 0, &Options::default().config(NO_LIMITS))?;
    let mut fleet = runtime.block_on(Fleet::start(&cluster, AGENTS))?;
    let run = Run { cluster: &cluster, runtime, fleet: &fleet, leader: cluster.leader()? };
    run.wait_for_count("ring_nodes", "ready", AGENTS)?;
    let result = work(&cluster, &mut fleet).with_context(|| cluster.log_tails());
    runtime.block_on(fleet.stop());
    result
}

fn measure_costs(run: &Run<'_>, size: usize) -> Result<Vec<Figure>> {
    let mut log = WriteAheadLog::new(run.cluster.control(run.leader).data_dir());
    let (state, entries, bytes) = (state_bytes(run)?, run.log_entries()?, log.written()?);
    let (begin, before) = (Instant::now(), run.readings()?);
    let id = run.cluster.apply_one(parallel_job(size))?;
    end_instances(run.runtime, run.fleet, size, || log.open_new_files())?;
    run.wait_for_count("ring_deployments", "failed", 1)?;
    let figures = vec![
        ("time, ms", begin.elapsed().as_secs_f64() * 1e3),
        ("CPU of the leader, ms", run.used_since(&before)?.leader * 1e3),
        ("log entries", run.log_entries()? - entries),
        ("write-ahead log, bytes", (log.written()? - bytes) as f64),
        ("state, bytes", state_bytes(run)? - state),
    ];
    ensure!(run.cluster.leader()? == run.leader, "the leader changed during the measurement");
    check_results(run, &id, size)?;
    Ok(figures)
}

fn run_with_faults(runtime: &Runtime, cluster: &Cluster, fleet: &mut Fleet) -> Result<Table> {
    let (size, begin) = (Parallel::MAX_COMPLETIONS as usize, Instant::now());
    let id = cluster.apply_one(parallel_job(size))?;
    let mut ended = 0;
    for kill in 0..KILLS {
        let due = size * (kill + 1) / (KILLS + 1);
        ended += end_instances(runtime, fleet, due.saturating_sub(ended), || Ok(()))?;
        out::progress(&format!("{ended} of {size} indexes have ended: killing the leader and {} agents", 2 * GROUP));
        let leader = cluster.leader()?;
        wait::eventually(DEADLINE, "all active indexes to run", || {
            Ok((running(runtime, fleet)?.len() >= PARALLELISM).then_some(()))
        })?;
        // The instances of the first group end without an agent. The second group and the leader die during the reports.
        let [first, second] = [kill, (kill + 1) % KILLS].map(|group| group * GROUP..(group + 1) * GROUP);
        fleet.kill(first.clone())?;
        ended += end_running(runtime, fleet)?;
        std::thread::sleep(PAUSE * kill as u32);
        cluster.control(leader).kill9()?;
        fleet.kill(second.clone())?;
        cluster.leader_after(leader)?;
        fleet.restart(first);
        fleet.restart(second);
        cluster.control(leader).start()?;
        cluster.control(leader).wait_ready()?;
    }
    end_instances(runtime, fleet, size.saturating_sub(ended), || Ok(()))?;
    let run = Run { cluster, runtime, fleet: &*fleet, leader: cluster.leader()? };
    run.wait_for_count("ring_deployments", "failed", 1)?;
    let time = begin.elapsed().as_millis() as usize;
    check_results(&run, &id, size)?;
    cluster.wait_same_state()?;
    let mut table = Table::new(&["killed leaders", "killed agents", "indexes with one start and their exit code", "time, ms"]);
    table.row([KILLS, KILLS * 2 * GROUP, size, time].map(|value| value.to_string()));
    Ok(table)
}

fn parallel_job(size: usize) -> Value {
    let mut job = deployment("indexes", "job", 1);
    job["completions"] = size.into();
    job["parallelism"] = PARALLELISM.into();
    job
}

/// Neighbouring indexes have different codes, so that a confused or invented result is visible. The job therefore fails.
fn exit_code(index: usize) -> i32 {
    i32::from((index % 101) as u8)
}

/// The index as the process sees it.
fn index_of(host: &FakeRuntime, instance: InstanceId) -> Result<usize> {
    let index = host.workload(instance).and_then(|workload| workload.environment.get(Parallel::INDEX_VARIABLE)?.parse().ok());
    index.with_context(|| format!("instance {instance} has no valid {}", Parallel::INDEX_VARIABLE))
}

fn running<'f>(runtime: &Runtime, fleet: &'f Fleet) -> Result<Vec<(&'f FakeRuntime, InstanceId)>> {
    let mut all = Vec::new();
    for host in fleet.runtimes() {
        let found = runtime.block_on(host.list())?.into_iter();
        all.extend(found.filter(|one| matches!(one.observed, Observed::Running { .. })).map(|one| (host, one.instance)));
    }
    ensure!(all.len() <= PARALLELISM, "{} instances run, but parallelism is {PARALLELISM}", all.len());
    Ok(all)
}

/// Ends all running instances with the codes of their indexes, and returns their number.
fn end_running(runtime: &Runtime, fleet: &Fleet) -> Result<usize> {
    let all = running(runtime, fleet)?;
    for &(host, instance) in &all {
        let outcome = ExitOutcome::Code(exit_code(index_of(host, instance)?));
        ensure!(host.finish(instance, outcome), "instance {instance} was stopped");
    }
    Ok(all.len())
}

/// Ends at least `wanted` instances soon after their start, and returns their number.
fn end_instances(runtime: &Runtime, fleet: &Fleet, wanted: usize, mut observe: impl FnMut() -> Result<()>) -> Result<usize> {
    let (begin, mut ended) = (Instant::now(), 0);
    while ended < wanted {
        ensure!(begin.elapsed() < DEADLINE, "only {ended} of {wanted} instances started in {DEADLINE:?}");
        std::thread::sleep(PAUSE);
        ended += end_running(runtime, fleet)?;
        observe()?;
    }
    Ok(ended)
}

/// Compares the results in the cluster with the records of the runtimes.
fn check_results(run: &Run<'_>, id: &str, size: usize) -> Result<()> {
    let mut starts: Vec<Vec<String>> = vec![Vec::new(); size];
    for host in run.fleet.runtimes() {
        let calls = host.calls().into_iter();
        let instances = calls.filter_map(|call| if let FakeCall::Start(instance) = call { Some(instance) } else { None });
        for instance in instances.collect::<BTreeSet<_>>() {
            let index = index_of(host, instance)?;
            let started = starts.get_mut(index).with_context(|| format!("the job has no index {index}"))?;
            started.extend((0..host.starts(instance)).map(|_| instance.to_string()));
        }
    }
    let reply = get(run, &format!("/deployments/{id}/indexes"))?.json()?;
    let results = reply.as_array().context("the indexes are not a list")?;
    ensure!(results.len() == size, "the cluster lists {} of {size} indexes", results.len());
    for (index, (result, started)) in results.iter().zip(&starts).enumerate() {
        let once = started.len() == 1 && result["instance_id"] == started[0];
        ensure!(once, "index {index} started as {started:?}, and the cluster reports {result}");
        let code = exit_code(index);
        let status = if code == 0 { "completed" } else { "failed" };
        let correct = result["index"] == index && result["status"] == status && result["exit_status"]["code"] == code;
        ensure!(correct, "index {index} returned {code}, but the cluster reports {result}");
    }
    Ok(())
}

fn get(run: &Run<'_>, path: &str) -> Result<Answer> {
    run.runtime.block_on(async {
        let mut connection = Connection::open(run.leader_api()).await?.bearer(run.cluster.token());
        connection.send(Method::GET, path, "").await
    })
}

/// The size of a snapshot, which contains all rows without compression.
fn state_bytes(run: &Run<'_>) -> Result<f64> {
    let dir = tempfile::tempdir()?;
    run.cluster.cli().clone().in_dir(dir.path()).ok(["cluster", "snapshot", "save", "state"])?;
    Ok(dir.path().join("state").metadata()?.len() as f64)
}
