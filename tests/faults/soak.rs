//! Runs a cluster under constant load, and checks that no process needs more and more memory, disk space or open files.
//! `scripts/test` does not run this test. See `CONTRIBUTING.md`.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rand::SeedableRng;
use rand::rngs::StdRng;
use ring_testkit::work::{NAMESPACE, Runtime, job, manifest};
use ring_testkit::{Cluster, RingNode, report, wait};
use serde_json::json;

use crate::faults::deployment_clients;
use crate::faults::load::{ChangeRequest, EndOnDrop, RequestResult, Workload};
use crate::faults::register_clients::Registers;

/// The time between two measurements.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);
/// The number of changes before the measurements. They fill the audit log and the stored requests, which have limited sizes.
const FILL: usize = 10_500;
/// The number of clients that make these changes.
const WARMUP_CLIENTS: u64 = 8;
/// The time limit for the end of a job, on a busy machine.
const JOB_TIMEOUT: Duration = Duration::from_mins(5);
/// The number of clients that run jobs.
const JOB_CLIENTS: usize = 4;
/// The allowed growth of memory from the second to the last quarter: a percentage, and additional bytes.
const MEMORY_GROWTH: (u64, u64) = (10, 6 << 20);
/// The allowed growth of disk space. The database grows in steps.
const DISK_GROWTH: (u64, u64) = (25, 48 << 20);
/// The allowed number of additional open files.
const FILE_GROWTH: u64 = 24;

/// Resource usage of one process.
#[derive(Clone, Copy, Debug, Default)]
struct ResourceUsage {
    memory: u64,
    disk: u64,
    files: u64,
}

fn measure(node: &RingNode) -> Result<ResourceUsage> {
    let pid = node.pid().context("the node is not running")?;
    let files = fs::read_dir(format!("/proc/{pid}/fd"))?.count() as u64;
    Ok(ResourceUsage { memory: node.memory()?.resident, disk: directory_size(node.data_dir()), files })
}

/// Returns the size of all files in a directory. Files that disappear during the scan do not count.
fn directory_size(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .map(|entry| if entry.path().is_dir() { directory_size(&entry.path()) } else { entry.metadata().map_or(0, |m| m.len()) })
        .sum()
}

/// Runs jobs one after another. Each job is deleted after its end.
fn run_jobs(load: &Workload<'_>, seed: u64, lives: &AtomicUsize) {
    let mut rng = StdRng::seed_from_u64(seed);
    while load.pause_and_check() {
        let body = manifest([job(&format!("life-{}", load.unique_number()), Runtime::Process, "echo alive; exit 7")]);
        let request = ChangeRequest { method: "POST", path: "/deployments".to_owned(), body: Some(&body) };
        let RequestResult::Done(done, _) = load.send_change(&mut rng, &request, None).0 else { continue };
        let id = done["deployments"][0]["id"].as_str().unwrap_or_default().to_owned();
        let ended = wait::eventually(JOB_TIMEOUT, "the end of a job", || {
            let now = load.cluster.deployment(&id)?;
            Ok(matches!(now["status"].as_str(), Some("completed" | "failed")).then_some(now))
        });
        match ended {
            Ok(ended) if ended["exit_status"]["code"] == 7 => {}
            Ok(other) => load.add_problem(format!("the job must exit with code 7: {other}")),
            Err(error) => load.add_problem(format!("job {id} did not end: {error:#}\n{}", load.cluster.log_tails())),
        }
        let delete = ChangeRequest { method: "DELETE", path: format!("/deployments/{id}"), body: None };
        let _ = load.send_change(&mut rng, &delete, None);
        lives.fetch_add(1, Ordering::Relaxed);
    }
}

/// Changes a small config until all clients together have made enough changes.
fn warm_up(load: &Workload<'_>, client: u64, made: &AtomicUsize) {
    let mut rng = StdRng::seed_from_u64(client);
    let name = format!("fill-{client}");
    let body = |n: usize| json!({ "namespace": NAMESPACE, "name": name, "data": { "n": n.to_string() } });
    let first =
        load.send_change(&mut rng, &ChangeRequest { method: "POST", path: "/configs".to_owned(), body: Some(&body(0)) }, None).0;
    let RequestResult::Done(config, _) = first else { return load.add_problem(format!("cannot create {name}")) };
    let path = format!("/configs/{}", config["id"].as_str().unwrap_or_default());
    while made.fetch_add(1, Ordering::Relaxed) < FILL {
        let body = body(made.load(Ordering::Relaxed));
        let change = ChangeRequest { method: "PUT", path: path.clone(), body: Some(&body) };
        if let RequestResult::Rejected(status, said) = load.send_change(&mut rng, &change, None).0 {
            return load.add_problem(format!("cannot change {name}: {status} {said}"));
        }
    }
}

/// Returns the median of a range of measurements.
fn median(seen: &[ResourceUsage], part: std::ops::Range<usize>, of: fn(&ResourceUsage) -> u64) -> u64 {
    let mut all: Vec<_> = seen[part].iter().map(of).collect();
    all.sort_unstable();
    all[all.len() / 2]
}

/// Compares the second quarter of the measurements with the last one. Returns a table with the median of each twelfth, or an
/// error if the usage grew too much.
fn check_growth(name: &str, seen: &[ResourceUsage]) -> Result<String> {
    let quarter = seen.len() / 4;
    let (early, late) = (quarter..2 * quarter, seen.len() - quarter..seen.len());
    let both = |of: fn(&ResourceUsage) -> u64| (median(seen, early.clone(), of), median(seen, late.clone(), of));
    let (memory, disk, files) = (both(|n| n.memory), both(|n| n.disk), both(|n| n.files));
    let within = |(before, after): (u64, u64), (percent, more): (u64, u64)| after <= before + before * percent / 100 + more;
    let mb = |bytes: u64| format!("{:.1}", bytes as f64 / 1e6);
    let twelfths = |of: fn(&ResourceUsage) -> u64| {
        let parts = (0..12).map(|n| seen.len() * n / 12..seen.len() * (n + 1) / 12).filter(|part| !part.is_empty());
        parts.map(|part| mb(median(seen, part, of))).collect::<Vec<_>>().join(" ")
    };
    let line = format!(
        "{name}: memory {} then {} MB, disk {} then {} MB, {} then {} open files\n  memory {}\n  disk   {}",
        mb(memory.0),
        mb(memory.1),
        mb(disk.0),
        mb(disk.1),
        files.0,
        files.1,
        twelfths(|n| n.memory),
        twelfths(|n| n.disk),
    );
    ensure!(
        within(memory, MEMORY_GROWTH) && within(disk, DISK_GROWTH) && files.1 <= files.0 + FILE_GROWTH,
        "the usage grows: {line}"
    );
    Ok(line)
}

#[test]
#[ignore = "takes 20 minutes: run it with --ignored, see CONTRIBUTING.md"]
fn resource_use_is_stable_under_constant_load() {
    let minutes = std::env::var("RING_SOAK_MINUTES").map_or(20, |text| text.parse().expect("RING_SOAK_MINUTES must be a number"));
    let cluster = Cluster::loopback(3, 2).unwrap();
    let (load, registers, lives) = (Workload::new(&cluster), Registers::default(), AtomicUsize::new(0));
    let nodes: Vec<_> = cluster.controls().iter().chain(cluster.agents()).collect();
    let mut seen = vec![Vec::new(); nodes.len()];
    let (begun, made) = (Instant::now(), AtomicUsize::new(0));
    thread::scope(|scope| {
        for client in 0..WARMUP_CLIENTS {
            let (load, made) = (&load, &made);
            scope.spawn(move || warm_up(load, client, made));
        }
    });
    report::line(&format!("{FILL} changes before the measurements: {:.0?}", begun.elapsed()));
    thread::scope(|scope| {
        let (load, registers, lives) = (&load, &registers, &lives);
        scope.spawn(move || registers.run_client(load, 0, 1));
        scope.spawn(move || deployment_clients::run_client(load, 3, 2));
        for client in 0..JOB_CLIENTS {
            scope.spawn(move || run_jobs(load, 10 + client as u64, lives));
        }
        let _ends = EndOnDrop(load);
        let end = Instant::now() + Duration::from_mins(minutes);
        while Instant::now() < end && load.problems().is_empty() {
            thread::sleep(SAMPLE_INTERVAL);
            for (node, seen) in nodes.iter().zip(&mut seen) {
                seen.push(measure(node).unwrap());
            }
        }
        load.end(true);
    });
    let problems = load.problems();
    assert!(problems.is_empty(), "{problems:#?}\n{}", cluster.log_tails());
    let digest = cluster.wait_same_state().unwrap();
    report::line(&format!(
        "{minutes} minutes: {} jobs finished, requests {:?}; state {digest}",
        lives.into_inner(),
        load.counts()
    ));
    for (node, seen) in nodes.iter().zip(&seen) {
        report::line(&check_growth(node.name(), seen).unwrap());
    }
}
