//! The fault runner. It starts a cluster and clients, causes one fault after another, and checks the replies.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use ring_testkit::cluster::Options;
use ring_testkit::lab::{DockerOptions, Lab};
use ring_testkit::work::new_key;
use ring_testkit::{Cluster, history, postgres, report, wait};
use serde_json::json;

use crate::faults::chain_client::Chain;
use crate::faults::clock;
use crate::faults::databases::Databases;
use crate::faults::deployment_clients;
use crate::faults::fault_kinds::FaultKind;
use crate::faults::inject::FaultInjector;
use crate::faults::job_client::Jobs;
use crate::faults::load::{EndOnDrop, RequestResult, Workload};
use crate::faults::output_host::{OUTPUT_HOST, OutputHost};
use crate::faults::register_clients::{self, FINAL_READER, Registers};

/// The hosts of the control nodes. The disk of the second one fails on request, and the disk of the last one is small.
pub(crate) const CONTROLS: [&str; 3] = ["c1", "c2", "c3"];
pub(crate) const JOB_HOSTS: [&str; 2] = ["a1", "a2"];
/// The host of the databases. It gets no jobs, because some of its faults delete the records of their ends.
pub(crate) const DATA_HOST: &str = "a3";
const AGENTS: [&str; 4] = [JOB_HOSTS[0], JOB_HOSTS[1], DATA_HOST, OUTPUT_HOST];
/// The host of a cloned agent.
pub(crate) const SPARE_HOST: &str = "spare";
const AGENT_DISK_SIZE: u64 = 32 << 20;
/// The size of the small disk. It has space for the state, the log and their compaction.
const SMALL_DISK_SIZE: u64 = 256 << 20;
/// The time limit for the recovery of the cluster after a fault.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(1);
pub(crate) fn seed_from_env() -> u64 {
    let given = std::env::var("RING_FAULT_SEED").ok();
    given.map_or_else(|| rand::rng().random_range(1..1_000_000), |text| text.parse().expect("RING_FAULT_SEED must be a number"))
}

fn min_duration() -> Duration {
    let minutes = std::env::var("RING_FAULT_MINUTES").ok();
    minutes.map_or(Duration::ZERO, |text| Duration::from_mins(text.parse().expect("RING_FAULT_MINUTES must be a number")))
}

#[test]
fn random_faults_lose_no_acknowledged_write_and_every_job_runs_once() {
    if !postgres::is_installed() || !ring_guard::has(&[ring_guard::Need::Device("/dev/fuse")]) {
        return;
    }
    let daemons = DockerOptions { live_restore: true, ..DockerOptions::default() };
    let lab = Lab::builder("faults").hosts(CONTROLS).hosts([SPARE_HOST]).docker_hosts(AGENTS).docker_options(daemons);
    let Some(lab) = lab.start_or_skip() else { return };
    let (small, ailing) =
        (lab.small_disk(CONTROLS[2], "small", SMALL_DISK_SIZE).unwrap(), lab.faulty_disk(CONTROLS[1], "ailing").unwrap());
    let options = Options::default().data_dir(CONTROLS[2], small.path()).data_dir(CONTROLS[1], ailing.path());
    let agent_disk = lab.small_disk(DATA_HOST, "small", AGENT_DISK_SIZE).unwrap();
    let output_host = OutputHost::mount_disks(&lab).unwrap();
    let options = options.data_dir(DATA_HOST, agent_disk.path()).data_dir(OUTPUT_HOST, output_host.agent_disk.path());
    let clocks = clock::is_supported();
    let nodes = [&CONTROLS[..], &AGENTS[..]].concat();
    let options = if clocks { clock::with_own_clocks(&lab, options, &nodes).unwrap() } else { options };
    let cluster = Cluster::in_lab_with(&lab, &CONTROLS, &AGENTS, &options).unwrap();
    OutputHost::prepare(&cluster).unwrap();
    let databases = Databases::deploy(&lab, &cluster).unwrap();
    let seed = seed_from_env();
    report::line(&format!("seed of the faults: {seed}; repeat them with RING_FAULT_SEED={seed}"));
    let rng = StdRng::seed_from_u64(seed);
    let chosen: Vec<_> = FaultKind::from_env().into_iter().filter(|kind| clocks || !kind.needs_clocks()).collect();
    let effects = chosen.iter().map(|kind| (*kind, 0)).collect();
    let faults = FaultInjector {
        kinds: chosen,
        lab: &lab,
        cluster: &cluster,
        small_disk: &small,
        faulty_disk: &ailing,
        agent_disk: &agent_disk,
        databases: &databases,
        output_host: &output_host,
        rng,
        effects,
    };
    if let Err(error) = run_faults(faults, seed) {
        panic!("seed {seed}: {error:?}\n{}", cluster.log_tails());
    }
}

fn run_faults(mut faults: FaultInjector<'_>, seed: u64) -> Result<()> {
    let (lab, cluster) = (faults.lab, faults.cluster);
    // The short run shares the processors with all other tests.
    let load = if min_duration().is_zero() { Workload::new(cluster).light() } else { Workload::new(cluster) };
    let (registers, jobs) = (Registers::default(), Jobs::new(lab)?);
    let chain = Chain::deploy(lab, cluster)?;
    let made = thread::scope(|scope| {
        let (load, registers, jobs) = (&load, &registers, &jobs);
        for client in 0..3 {
            scope.spawn(move || registers.run_client(load, client, seed + client as u64));
        }
        for client in 3..5 {
            scope.spawn(move || deployment_clients::run_client(load, client, seed + client as u64));
        }
        scope.spawn(move || jobs.run_client(load, seed + 5));
        let _ends = EndOnDrop(load);
        let made = inject_until_timeout(&mut faults, load);
        let healed = lab.heal();
        load.end(made.is_ok());
        made.and(healed)
    });
    made?;
    wait_recovered(cluster, &load)?;
    chain.check(cluster)?;
    check_results(&faults, &load, (&registers, &jobs))
}

/// Causes each chosen kind of fault once, and repeats this until the requested time is over.
fn inject_until_timeout(faults: &mut FaultInjector<'_>, load: &Workload<'_>) -> Result<()> {
    let (begun, length, chosen) = (Instant::now(), min_duration(), faults.kinds.clone());
    let mut longest = (Duration::ZERO, None);
    loop {
        for kind in FaultKind::shuffled(&chosen, &mut faults.rng) {
            faults.inject(kind, load)?;
            let healed = Instant::now();
            wait_recovered(faults.cluster, load)
                .and_then(|()| faults.databases.check())
                .with_context(|| format!("after {kind:?}"))?;
            longest = longest.max((healed.elapsed(), Some(kind)));
            let problems = load.problems();
            ensure!(problems.is_empty(), "during {kind:?}: {problems:#?}");
        }
        if begun.elapsed() >= length {
            break;
        }
    }
    let (longest, kind) = longest;
    report::line(&format!("{:.0?} of faults; longest recovery: {longest:.1?} after {kind:?}", begun.elapsed()));
    let unfelt: Vec<_> = faults.effects.iter().filter(|(_, count)| **count == 0).collect();
    ensure!(unfelt.is_empty(), "faults without an effect: {unfelt:?}");
    Ok(())
}

/// Waits until the cluster has recovered. All processes must run, all members must vote, and all agents must be ready. Each
/// control node must accept a write, and all must have the same state.
fn wait_recovered(cluster: &Cluster, load: &Workload<'_>) -> Result<()> {
    let begun = Instant::now();
    for node in cluster.controls() {
        node.wait_ready()?;
    }
    cluster.wait_voters()?;
    for control in 0..cluster.controls().len() {
        let (key, body) = (new_key(), json!({ "name": format!("n{}", load.unique_number()) }));
        wait::eventually(RECOVERY_TIMEOUT, "a write", || match load.send(control, "POST", "/namespaces", Some(&body), &key) {
            RequestResult::Done(..) => Ok(Some(())),
            RequestResult::Rejected(status, said) => bail!("{status}: {said}"),
            RequestResult::Unknown => Ok(None),
        })
        .with_context(|| format!("through {}", cluster.control(control).name()))?;
    }
    cluster.wait_agents()?;
    let quiet = load.pause_clients();
    let same = cluster.wait_same_state();
    drop(quiet);
    same?;
    ensure!(begun.elapsed() < RECOVERY_TIMEOUT, "the recovery took {:?}", begun.elapsed());
    Ok(())
}

fn check_results(faults: &FaultInjector<'_>, load: &Workload<'_>, (registers, jobs): (&Registers, &Jobs<'_>)) -> Result<()> {
    let cluster = faults.cluster;
    let ended = jobs.check_all(cluster)?;
    let mut names = load.names();
    names.sort();
    names.dedup();
    for name in &names {
        for control in 0..CONTROLS.len() {
            wait::until(RECOVERY_TIMEOUT, &format!("a reply about {name}"), || {
                deployment_clients::read(load, FINAL_READER, control, name)
            })?;
        }
    }
    (0..CONTROLS.len()).for_each(|control| registers.read_all(load, control));
    let digest = cluster.wait_same_state()?;
    let problems = load.problems();
    ensure!(problems.is_empty(), "{problems:#?}");
    let events = load.events();
    let judged = history::check_history(&events).map_err(|wrong| anyhow!("the history is inconsistent:\n{wrong}"))?;
    let windows = register_clients::check_registers(&events).map_err(|wrong| anyhow!(wrong))?;
    report::line(&format!("requests: {:?}; checked: {judged:?}; registers: {windows}", load.counts()));
    report::line(&format!("{ended} jobs with the right attempts and exit codes; state {digest}"));
    report::line(&format!("effects of each fault: {:?}", faults.effects));
    ensure!(judged.writes > 50 && judged.reads > 50 && windows > 1 && ended > 5, "the clients sent too few requests");
    Ok(())
}
