//! Measures the costs of canary weights, and how long a version that is ready but fails 20 % of its requests gets traffic.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use ring_testkit::command::{command, run};
use ring_testkit::network::with_readiness;
use ring_testkit::traffic::{Reply, Traffic, flood};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use serde_json::{Value, json};

use super::{BAD, NEW, OLD, Options, RING_HOST, Ring, System, Version};
use crate::cpu::Reading;
use crate::out;
use crate::stats::{Times, median, ms};
use crate::table::Table;

/// The speed of a machine varies over seconds. Short measurements in turns see almost the same speed.
const SLICE: Duration = Duration::from_millis(500);
/// The second route equals the first one, so its difference shows the noise of the method.
const ROUTES: [&str; 3] = ["plain", "plain-again", "weighted"];
/// The size of the service with the bad version.
const REPLICAS: usize = 4;

/// Returns the tables of the bad version and of the weights. Returns none if the lab cannot run.
pub fn measure(options: &Options, slices: usize) -> Result<Vec<Table>> {
    let Some(ring) = Ring::start("canary-figures")? else { return Ok(Vec::new()) };
    let options = Options { replicas: REPLICAS, parallelism: 2, ..*options };
    let title = format!("bad version, {} requests/s", options.rate);
    let mut bad = Table::new(&[&title, "first until last reply, median / longest", "failed requests", "failures afterwards"]);
    bad.row(bad_in_ring(&ring, &options).with_context(|| ring.net.cluster.log_tails())?);
    bad.row(bad_in_swarm(&ring, &options)?);
    Ok(vec![bad, weights(&ring, slices).with_context(|| ring.net.cluster.log_tails())?])
}

fn count_failed(replies: &[Reply]) -> usize {
    replies.iter().filter(|reply| reply.has_failed()).count()
}

fn failing_share(traffic: &Traffic) -> Result<String> {
    let replies = traffic.sample(1000)?;
    Ok(format!("{:.0} %", 100.0 * count_failed(&replies) as f64 / replies.len() as f64))
}

fn bad_in_ring(ring: &Ring, options: &Options) -> Result<[String; 4]> {
    ring.create(options)?;
    let traffic = Traffic::start(&ring.target(), options.rate);
    traffic.wait_only(OLD.name)?;
    let (mut times, mut failed) = (Vec::new(), Vec::new());
    for round in 1..=options.rounds {
        let mut web = ring.web(options, BAD);
        web["environment"]["ROUND"] = round.to_string().into();
        web["update"]["canary"] = json!({ "replicas": 1, "weight": 10, "duration": "5m", "max_error_rate": "2%" });
        let start = Instant::now();
        let id = ring.net.cluster.apply_one(web)?;
        ring.net.cluster.wait_deployment(&id, "the failure of the canary", |one| one["rollout"] == "failed")?;
        traffic.wait_only(OLD.name)?;
        let replies = traffic.since(start);
        let sent = || replies.iter().filter(|reply| reply.version == BAD.name).map(|reply| reply.sent);
        let (first, last) = sent().min().zip(sent().max()).context("the canary got no request")?;
        out::progress(&format!("round {round}: the bad canary got requests for {}", ms(last.duration_since(first))));
        times.push(last.duration_since(first));
        failed.push(count_failed(&replies) as f64);
    }
    let (times, afterwards) = (Times::new(times), failing_share(&traffic)?);
    drop(traffic);
    ring.remove()?;
    let time = format!("{} / {}", ms(times.median()), ms(times.max()));
    Ok(["ring, weight 10".to_owned(), time, format!("{:.0}", median(failed)), afterwards])
}

/// Swarm has no canaries. Its automatic rollback depends on the checks, which the bad version passes.
fn bad_in_swarm(ring: &Ring, options: &Options) -> Result<[String; 4]> {
    let swarm = ring.start_swarm(options)?;
    swarm.create(options)?;
    let traffic = Traffic::start(&swarm.target(), options.rate);
    traffic.wait_only(OLD.name)?;
    let start = Instant::now();
    swarm.update(options, BAD)?;
    let state = swarm.wait_update()?;
    let (failed, afterwards) = (count_failed(&traffic.since(start)), failing_share(&traffic)?);
    drop(traffic);
    swarm.remove()?;
    Ok(["Swarm, rollback on failure".to_owned(), format!("update {state}"), failed.to_string(), afterwards])
}

/// Each route has two instances with equal load. The ingress has its own core, and clients and instances share another one.
fn weights(ring: &Ring, slices: usize) -> Result<Table> {
    let allowed = sched_getaffinity(None)?;
    let mut cores = (0..CpuSet::MAX_CPU).filter(|&core| allowed.is_set(core));
    let (load_core, proxy_core) = cores.next().zip(cores.next_back()).context("the costs of weights need two cores")?;
    let worker = |name: &str, replicas: usize, version: Version| -> Value {
        let mut worker = with_readiness(ring.worker(name, "process", version));
        worker["command"] = json!(["taskset", "-c", load_core.to_string(), ring.program, "--serve"]);
        worker["replicas"] = replicas.into();
        worker["update"] = json!({ "canary": { "replicas": 1, "weight": 50 } });
        worker
    };
    for (name, replicas) in ROUTES.into_iter().zip([2, 2, 1]) {
        ring.deploy(worker(name, replicas, OLD), replicas)?;
    }
    ring.deploy(worker(ROUTES[2], 1, NEW), 1)?;

    // The access log would hide a part of the costs.
    let file = ring.net.lab.host(RING_HOST).dir().join("config/config.toml");
    std::fs::write(&file, std::fs::read_to_string(&file)? + "\n[server.ingress]\nthreads = 1\naccess_log = false\n")?;
    ring.net.replace_ingress(RING_HOST)?;
    let pid = ring.net.ingress_pid(RING_HOST)?;
    run(command("taskset", ["-apc", &proxy_core.to_string(), &pid.to_string()]))?.ok()?;
    let traffic = Traffic::start(&ring.route(ROUTES[2]), 1000);
    let has_both = |replies: Vec<Reply>| [OLD, NEW].iter().all(|version| replies.iter().any(|one| one.version == version.name));
    ring_testkit::eventually(super::DEADLINE, "replies of both versions", || Ok(has_both(traffic.sample(200)?).then_some(())))?;
    drop(traffic);

    // The clients inherit the core of this thread, and later measurements must not.
    let measured = std::thread::scope(|scope| scope.spawn(|| alternate(ring, pid, load_core, slices)).join());
    Ok(weight_table(&measured.map_err(|_| anyhow!("the measurement has panicked"))??))
}

/// The result of one slice.
#[derive(Debug, Clone, Copy, Default)]
struct Slice {
    requests: f64,
    /// Processor seconds of the ingress.
    cpu: f64,
}

fn alternate(ring: &Ring, ingress: i32, core: usize, slices: usize) -> Result<Vec<[Slice; 3]>> {
    let mut cores = CpuSet::new();
    cores.set(core);
    sched_setaffinity(None, &cores)?;
    let mut turns = Vec::new();
    for number in 0..=slices {
        let mut turn = [Slice::default(); 3];
        // Each turn starts with another route.
        for index in (0..ROUTES.len()).cycle().skip(number).take(ROUTES.len()) {
            let before = Reading::now(&[ingress])?;
            let requests = flood(&ring.route(ROUTES[index]), SLICE)? as f64;
            turn[index] = Slice { requests, cpu: Reading::now(&[ingress])?.since(&before).servers };
        }
        // The first turn opens the connections to the instances. It does not count.
        turns.extend((number > 0).then_some(turn));
    }
    Ok(turns)
}

fn weight_table(turns: &[[Slice; 3]]) -> Table {
    let mut table = Table::new(&["route", "requests/s", "difference in the same turn", "CPU per request", "use of its core"]);
    for (index, name) in ROUTES.into_iter().enumerate() {
        let sum = |value: fn(&Slice) -> f64| turns.iter().map(|turn| value(&turn[index])).sum::<f64>();
        let (requests, cpu, seconds) = (sum(|one| one.requests), sum(|one| one.cpu), turns.len() as f64 * SLICE.as_secs_f64());
        let ratio = median(turns.iter().map(|turn| turn[index].requests / turn[0].requests));
        table.row([
            name.to_owned(),
            format!("{:.0}", requests / seconds),
            format!("{:+.1} %", 100.0 * (ratio - 1.0)),
            format!("{:.1} µs", 1e6 * cpu / requests),
            format!("{:.0} %", 100.0 * cpu / seconds),
        ]);
    }
    table
}
