//! Tests that a job on a full disk keeps its exit status, and that its cut output fails the command that needs it.

use std::fs;
use std::time::{Duration, Instant};

use ring_testkit::cluster::Options;
use ring_testkit::lab::{DockerOptions, IMAGE, Lab, SmallDisk};
use ring_testkit::work::{Gate, IN_TIME, NAMESPACE, Runtime};
use ring_testkit::{Cluster, Outcome, wait};

const DISK_BYTES: u64 = 200 << 20;
const GRACE: Duration = Duration::from_secs(10);
const LINES: usize = 20_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Full {
    Never,
    UntilItsResult,
    BeforeTheAgentRestarts,
    WhileTheAgentIsDown,
    /// The job has printed a line before.
    AmidOutputWhileTheAgentIsDown,
}

#[test]
fn a_process_has_its_whole_output_or_fails() {
    let Some(lab) = Lab::builder("full").hosts(["c1", "a1"]).start_or_skip() else { return };
    let disk = lab.small_disk("a1", "small", DISK_BYTES).unwrap();
    let options = Options::default().data_dir("a1", disk.path()).env("RING_NODE_GRACE", format!("{}s", GRACE.as_secs()));
    let cluster = Cluster::in_lab_with(&lab, &["c1"], &["a1"], &options).unwrap();
    check(&lab, &cluster, &disk, "--runtime process");
    a_migration_keeps_its_group_beyond_the_grace_period(&lab, &cluster, &disk);
}

fn a_migration_keeps_its_group_beyond_the_grace_period(lab: &Lab, cluster: &Cluster, disk: &SmallDisk) {
    let gate = Gate::new(&lab.dir().join("gate")).unwrap();
    let [first, second] = [("first", 9), ("second", 0)].map(|(name, code)| {
        let mut job = gate.job(name, Runtime::Process, code);
        job["concurrency"] = "migrations".into();
        cluster.apply_one(job).unwrap()
    });
    cluster.wait_status(&first, "running").unwrap();
    disk.fill().unwrap();
    check_runtimes_work(cluster);
    let since = Instant::now();
    wait::until(IN_TIME, "the end of the grace period", || {
        assert_eq!((cluster.deployment(&first).unwrap()["status"].as_str(), gate.starts("second")), (Some("running"), 0));
        since.elapsed() > GRACE + Duration::from_secs(2)
    })
    .unwrap();
    gate.open().unwrap();
    assert_eq!(cluster.wait_final(&first).unwrap()["exit_status"]["code"], 9);
    disk.free().unwrap();
    cluster.wait_final(&second).unwrap();
}

#[test]
fn a_container_has_its_whole_output_or_fails() {
    // The containerd store does not record that an image was loaded here, so it would need an answer of Docker Hub.
    let builder = Lab::builder("full-docker").docker_options(DockerOptions { classic_store: true, ..DockerOptions::default() });
    let Some(lab) = builder.hosts(["c1"]).docker_hosts(["a1"]).start_or_skip() else { return };
    let docker = lab.docker("a1");
    docker.stop().unwrap();
    fs::remove_dir_all(lab.host("a1").dir().join("docker/data")).unwrap();
    let disk = lab.small_disk("a1", "docker/data", DISK_BYTES).unwrap();
    docker.up().and_then(|()| docker.load_image("1")).unwrap();
    let cluster = Cluster::in_lab(&lab, &["c1"], &["a1"]).unwrap();
    check(&lab, &cluster, &disk, &format!("-v {0}:{0} {IMAGE}", lab.dir().display()));
}

fn check(lab: &Lab, cluster: &Cluster, disk: &SmallDisk, options: &str) {
    let unwatched = [Full::WhileTheAgentIsDown, Full::AmidOutputWhileTheAgentIsDown];
    for full in [Full::UntilItsResult, Full::BeforeTheAgentRestarts].into_iter().chain(unwatched).chain([Full::Never]) {
        let name = format!("{full:?}").to_lowercase();
        let ran = run(lab, cluster, disk, (&name, options), full);
        let logs = cluster.cli().line(&format!("logs {name} -n {NAMESPACE}")).unwrap();
        let is_whole = ran.stdout.lines().count() == LINES + 1;
        assert_eq!(logs.stderr.contains("disk was full"), full != Full::Never, "{full:?}: {}", logs.stderr);
        // The live output needs no disk, but it ends with the agent.
        if matches!(full, Full::Never | Full::UntilItsResult) {
            assert!(ran.code == Some(0) && is_whole, "{full:?}: {}", ran.stderr);
        } else {
            assert!(ran.code == Some(1) && ran.stderr.contains("has completed, but its output"), "{full:?}: {}", ran.stderr);
            assert!(ran.stderr.contains("disk was full") || ran.stderr.contains("the output stops here"), "{}", ran.stderr);
        }
    }
}

fn run(lab: &Lab, cluster: &Cluster, disk: &SmallDisk, (name, options): (&str, &str), full: Full) -> Outcome {
    let mark = |step: &str| lab.dir().join(format!("{name}.{step}"));
    let reaches = |step: &str| wait::until(IN_TIME, step, || mark(step).exists()).unwrap();
    let pause = |step: &str| format!(": >{0}; while [ -e {0} ]; do sleep 0.1; done", mark(step).display());
    // The engine reads the output with a delay.
    let first = if full == Full::AmidOutputWhileTheAgentIsDown { "echo first; sleep 0.5" } else { ":" };
    let script = format!("{first}; {}; seq {LINES}; sleep 1; {}; echo end", pause("started"), pause("printed"));
    let is_unwatched = matches!(full, Full::WhileTheAgentIsDown | Full::AmidOutputWhileTheAgentIsDown);
    let line = format!("run --name {name} -n {NAMESPACE} {options} -- sh -c");
    std::thread::scope(|scope| {
        let client = scope.spawn(|| cluster.cli().run(line.split(' ').chain([script.as_str()])).unwrap());
        reaches("started");
        if is_unwatched {
            // The agent names a job to its guard before it reports the start.
            cluster.ring(&format!("deployment wait {NAMESPACE}/{name} --for running")).unwrap();
            cluster.agent(0).kill9().unwrap();
        }
        if full != Full::Never {
            disk.fill().unwrap();
        }
        fs::remove_file(mark("started")).unwrap();
        reaches("printed");
        if full == Full::BeforeTheAgentRestarts {
            cluster.agent(0).kill9().and_then(|()| disk.free()).and_then(|()| cluster.agent(0).start()).unwrap();
        } else if is_unwatched {
            disk.free().and_then(|()| cluster.agent(0).start()).unwrap();
        } else if full == Full::UntilItsResult {
            check_runtimes_work(cluster);
        }
        fs::remove_file(mark("printed")).unwrap();
        let ran = client.join().unwrap();
        if full == Full::UntilItsResult {
            disk.free().unwrap();
        }
        ran
    })
}

/// The cluster would give up the instances of a runtime with a problem.
fn check_runtimes_work(cluster: &Cluster) {
    let node = wait::eventually(IN_TIME, "the disk pressure", || {
        let node = cluster.cli().json(["node", "inspect", "a1", "-o", "json"])?;
        Ok(node["problems"].as_array().is_some_and(|all| all.iter().any(|one| one["kind"] == "disk_pressure")).then_some(node))
    });
    let problems = &node.unwrap()["problems"];
    assert!(problems.as_array().unwrap().iter().all(|one| one["kind"] != "runtime_down"), "{problems}");
}
