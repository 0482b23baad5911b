//! Tests of host resources with a real daemon: networks, ports, limits, users, volumes, logs and health checks.

use std::path::Path;
use std::sync::Arc;

use crate::common::{Daemon, IMAGE, workload};
use futures::StreamExt;
use futures::future::join_all;
use ring_runtime::conformance::mounts::volume;
use ring_runtime::conformance::{finish, launch, outcome, printed, running, texts};
use ring_runtime::{LogLine, LogRequest, LogSource, NativeHealth, Runtime, RuntimeErrorKind, StoredVolume, Workload};
use ring_types::{
    CheckAction, CheckSpec, Cpu, ExitOutcome, Memory, Name, Permission, Port, Probe, Protocol, Span, StartFailure, VolumeKind,
};

const FOLLOW: LogRequest = LogRequest { tail: None, since: None, follow: true };
/// The time for all lines has no limit, because it depends on the load of the machine.
const LINE_DEADLINE: std::time::Duration = std::time::Duration::from_mins(2);

#[tokio::test(flavor = "multi_thread")]
async fn containers_and_their_host() {
    let Some(daemon) = Daemon::get() else { return };
    networks_go_with_their_last_containers(&daemon).await;
    a_network_is_there_for_whoever_starts(&daemon).await;
    a_network_that_was_removed_is_made_again(&daemon).await;
    unused_networks_of_an_earlier_agent_go(&daemon).await;
    an_occupied_port_is_named(&daemon).await;
    limits_the_engine_would_refuse(&daemon).await;
    the_image_names_the_rest_of_a_user(&daemon).await;
    the_data_of_a_volume_is_its_own(&daemon).await;
    following_returns_the_output_of_all_log_files(&daemon).await;
    deleted_output_is_marked_as_a_gap(&daemon).await;
    log_rotation_has_the_configured_limits(&daemon).await;
    the_output_of_a_pruned_container_is_not_found(&daemon).await;
    probes_run_as_often_as_specified(&daemon).await;
    a_probe_that_cannot_be_executed_says_why(&daemon).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn containers_of_podman_and_their_host() {
    let Some(daemon) = Daemon::podman() else { return };
    networks_go_with_their_last_containers(&daemon).await;
    a_network_is_there_for_whoever_starts(&daemon).await;
    an_occupied_port_is_named(&daemon).await;
    limits_the_engine_would_refuse(&daemon).await;
    the_data_of_a_volume_is_its_own(&daemon).await;
    the_output_of_a_pruned_container_is_not_found(&daemon).await;
    let job = workload(&["true"]);
    daemon.runtime().prepare(&job).await.unwrap();
    daemon.runtime().remove(job.instance).await.unwrap();
}

fn in_namespace(namespace: &str, command: &[&str]) -> Workload {
    let mut job = workload(command);
    Arc::make_mut(&mut job.spec).namespace = Name::new(namespace).unwrap();
    job
}

fn networks(daemon: &Daemon) -> String {
    daemon.docker(&["network", "ls", "--format", "{{.Name}}", "--filter", "label=ring_network=true"])
}

async fn run_and_remove(runtime: &dyn Runtime, job: &Workload) {
    launch(runtime, job).await;
    assert_eq!(outcome(runtime, job.instance).await, ExitOutcome::Code(0));
    runtime.remove(job.instance).await.unwrap();
}

/// Networks must be removed, because an engine has addresses for about 30. `RING_TEST_NAMESPACES` sets the number of namespaces.
async fn networks_go_with_their_last_containers(daemon: &Daemon) {
    let runtime = daemon.runtime();
    let count = std::env::var("RING_TEST_NAMESPACES").map_or(5, |count| count.parse().unwrap());
    for number in 0..count {
        run_and_remove(&runtime, &in_namespace(&format!("ci-{number}"), &["true"])).await;
    }
    assert_eq!(networks(daemon), "", "after {count} namespaces");
    let (first, second) = (in_namespace("two", &["true"]), in_namespace("two", &["true"]));
    for job in [&first, &second] {
        runtime.prepare(job).await.unwrap();
    }
    runtime.remove(first.instance).await.unwrap();
    assert_eq!(networks(daemon), "ring_two", "a container without a start still needs the network");
    runtime.remove(second.instance).await.unwrap();
    assert_eq!(networks(daemon), "");
}

/// Concurrent containers of one namespace never lose their network.
async fn a_network_is_there_for_whoever_starts(daemon: &Daemon) {
    let runtime = daemon.runtime();
    let one_after_the_other = async || {
        for _ in 0..4 {
            run_and_remove(&runtime, &in_namespace("busy", &["true"])).await;
        }
    };
    join_all((0..3).map(|_| one_after_the_other())).await;
    assert_eq!(networks(daemon), "");
}

/// Another agent of the same engine, or a user, can remove the network between creation and start.
async fn a_network_that_was_removed_is_made_again(daemon: &Daemon) {
    let runtime = daemon.runtime();
    let job = in_namespace("pruned", &["true"]);
    runtime.prepare(&job).await.unwrap();
    daemon.docker(&["network", "rm", "ring_pruned"]);
    runtime.start(job.instance).await.unwrap();
    assert_eq!(outcome(&runtime, job.instance).await, ExitOutcome::Code(0));
    runtime.remove(job.instance).await.unwrap();
    assert_eq!(networks(daemon), "");
}

async fn unused_networks_of_an_earlier_agent_go(daemon: &Daemon) {
    let job = in_namespace("kept", &["true"]);
    daemon.runtime().prepare(&job).await.unwrap();
    for name in ["ring_left-1", "ring_left-2"] {
        daemon.docker(&["network", "create", "--label", "ring_network=true", name]);
    }
    daemon.docker(&["network", "create", "ring_of-somebody"]);
    let runtime = daemon.runtime();
    let mut hints = runtime.hints();
    hints.next().await.unwrap();
    // This hint arrives after the clean-up.
    runtime.start(job.instance).await.unwrap();
    while hints.next().await != Some(ring_runtime::Hint::Instance(job.instance)) {}
    assert_eq!(networks(daemon), "ring_kept");
    assert_eq!(outcome(&runtime, job.instance).await, ExitOutcome::Code(0));
    runtime.remove(job.instance).await.unwrap();
    daemon.docker(&["network", "rm", "ring_of-somebody"]);
}

async fn an_occupied_port_is_named(daemon: &Daemon) {
    let runtime = daemon.runtime();
    let with_port = |command: &[&str]| {
        let mut job = workload(command);
        let port = Port { published: 18_081, target: 80, host_ip: "0.0.0.0".to_owned(), protocol: Protocol::Tcp };
        Arc::make_mut(&mut job.spec).ports = vec![port];
        job
    };
    let first = running(&runtime, &with_port).await;
    let second = with_port(&["true"]);
    runtime.prepare(&second).await.unwrap();
    let refused = runtime.start(second.instance).await.unwrap_err();
    assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::Network), "{refused}");
    let id = first.instance.to_string();
    let expected = format!("port 18081/tcp of the host is already in use by container 'shop_job_{}'", &id[id.len() - 8..]);
    assert!(refused.message.contains(&expected), "{refused}");
    finish(&runtime, &first).await;
    runtime.remove(second.instance).await.unwrap();
}

async fn limits_the_engine_would_refuse(daemon: &Daemon) {
    let runtime = daemon.runtime();
    for (cpu, memory) in [(Cpu(1_000_000), Memory(64 << 20)), (Cpu(1), Memory(1 << 20))] {
        let mut job = workload(&["true"]);
        let limits = &mut Arc::make_mut(&mut job.spec).resources.limits;
        (limits.cpu, limits.memory) = (Some(cpu), Some(memory));
        runtime.prepare(&job).await.unwrap();
        runtime.remove(job.instance).await.unwrap();
    }
}

async fn the_image_names_the_rest_of_a_user(daemon: &Daemon) {
    let runtime = daemon.runtime();
    let image = "localhost/ring-test/user:1";
    daemon.docker(&["create", "--name", "base", IMAGE, "true"]);
    daemon.docker(&["commit", "--change", "USER 1234:5678", "base", image]);
    daemon.docker(&["rm", "base"]);
    for (id, group, expected) in
        [(None, None, "1234 5678"), (None, Some(7), "1234 7"), (Some(6), None, "6 5678"), (Some(6), Some(7), "6 7")]
    {
        let mut job = workload(&["sh", "-c", "echo $(id -u) $(id -g)"]);
        let spec = Arc::make_mut(&mut job.spec);
        image.clone_into(&mut spec.image);
        (spec.config.user.id, spec.config.user.group) = (id, group);
        launch(&runtime, &job).await;
        assert_eq!(texts(&runtime, job.instance, FOLLOW).await, [expected]);
        runtime.remove(job.instance).await.unwrap();
    }
}

async fn the_data_of_a_volume_is_its_own(daemon: &Daemon) {
    let runtime = daemon.runtime();
    let stored = |id: u8| StoredVolume {
        id: (id > 0).then(|| format!("00000000-0000-0000-0000-{id:012}").parse().unwrap()),
        namespace: Name::new("shop").unwrap(),
        name: Name::new("data").unwrap(),
    };
    let says = async |volume: &StoredVolume, script: &str| {
        let mut job = workload(&["sh", "-c", script]);
        let mount = self::volume(VolumeKind::Volume, "data", Path::new("/data"), Permission::ReadWrite);
        Arc::make_mut(&mut job.spec).volumes = vec![mount];
        job.volume_ids = volume.id.map(|id| ("data".to_owned(), id)).into_iter().collect();
        launch(&runtime, &job).await;
        assert_eq!(outcome(&runtime, job.instance).await, ExitOutcome::Code(0));
        let said = texts(&runtime, job.instance, LogRequest::default()).await;
        let used = runtime.delete_volume(volume).await;
        assert!(used.is_err(), "the data of a volume in use must not be deleted");
        runtime.remove(job.instance).await.unwrap();
        said
    };
    let (old, first, second) = (stored(0), stored(1), stored(2));
    says(&old, "echo old > /data/kept").await;
    assert_eq!(says(&first, "ls /data; echo first > /data/kept").await, [""; 0], "it must not see data of an older volume");
    assert_eq!(says(&second, "ls /data").await, [""; 0], "it must not see data of another volume");
    runtime.delete_volume(&first).await.unwrap();
    runtime.delete_volume(&first).await.unwrap();
    assert_eq!(says(&first, "ls /data").await, [""; 0]);
    assert_eq!(says(&old, "cat /data/kept").await, ["old"]);
    for volume in [old, first, second] {
        runtime.delete_volume(&volume).await.unwrap();
    }
    assert_eq!(daemon.docker(&["volume", "ls", "--quiet", "--filter", "label=ring_volume=data"]), "");
}

/// The output of a job that waits for its reader, and then fills log files as fast as it can: source, number, and gap before it.
async fn flood(runtime: &dyn Runtime, wait_for_end: bool) -> Vec<(LogSource, u32, bool)> {
    let dir = tempfile::tempdir().unwrap();
    let script = "echo 0; until [ -e /read/0 ]; do sleep 0.01; done; seq 100000 & seq 100000 >&2; wait";
    let mut job = workload(&["sh", "-c", script]);
    let mount = volume(VolumeKind::Bind, dir.path().to_str().unwrap(), Path::new("/read"), Permission::ReadOnly);
    Arc::make_mut(&mut job.spec).volumes = vec![mount];
    launch(runtime, &job).await;
    let number = |line: LogLine| {
        let text = String::from_utf8(line.line.to_vec()).unwrap();
        (line.source, text.parse::<u32>().unwrap(), line.gap)
    };
    let mut lines = runtime.logs(job.instance, FOLLOW).await.unwrap();
    assert_eq!(number(lines.next().await.unwrap().unwrap()), (LogSource::Stdout, 0, false));
    std::fs::write(dir.path().join("0"), "").unwrap();
    if wait_for_end {
        assert_eq!(outcome(runtime, job.instance).await, ExitOutcome::Code(0));
    }
    // A task shares its thread with the connection, as in the agent. The thread of the test would need two switches for each line.
    let rest = tokio::spawn(async move {
        let mut rest = Vec::new();
        loop {
            match tokio::time::timeout(LINE_DEADLINE, lines.next()).await {
                Ok(Some(line)) => rest.push(number(line.unwrap())),
                Ok(None) => return rest,
                Err(elapsed) => panic!("the output stalled after {} lines: {elapsed}", rest.len()),
            }
        }
    });
    let rest = rest.await.unwrap();
    runtime.remove(job.instance).await.unwrap();
    rest
}

/// Docker skips log files that are filled before it reads them.
async fn following_returns_the_output_of_all_log_files(daemon: &Daemon) {
    let runtime = daemon.runtime_with(|config| (config.log_max_size, config.log_max_files) = (Memory(256 << 10), 200));
    for wait_for_end in [false, true] {
        let lines = flood(&runtime, wait_for_end).await;
        for source in [LogSource::Stdout, LogSource::Stderr] {
            let numbers: Vec<_> = lines.iter().filter(|line| line.0 == source).map(|line| line.1).collect();
            let wrong = numbers.iter().zip(1..).find(|(number, expected)| *number != expected);
            assert_eq!((numbers.len(), wrong), (100_000, None), "{source:?}, read after the end: {wait_for_end}");
        }
        assert!(lines.iter().all(|(.., gap)| !gap));
    }
}

async fn deleted_output_is_marked_as_a_gap(daemon: &Daemon) {
    let runtime = daemon.runtime_with(|config| (config.log_max_size, config.log_max_files) = (Memory(256 << 10), 2));
    let lines = flood(&runtime, true).await;
    assert!(lines.len() < 200_000, "Docker has not deleted output");
    let mut last = [0; 2];
    let mut gaps = 0;
    for (source, number, gap) in lines {
        let last = &mut last[usize::from(source == LogSource::Stderr)];
        gaps += u32::from(gap);
        assert!(number == *last + 1 || number > *last && gaps > 0, "{source:?}: {number} after {last} without a gap");
        *last = number;
    }
    // The stream that ended first can be deleted completely.
    assert!(last.contains(&100_000), "the end is missing: {last:?}");
}

async fn log_rotation_has_the_configured_limits(daemon: &Daemon) {
    let runtime = daemon.runtime_with(|config| (config.log_max_size, config.log_max_files) = (Memory(256 << 10), 20));
    let job = workload(&["true"]);
    runtime.prepare(&job).await.unwrap();
    let id = job.instance.to_string();
    let name = format!("shop_job_{}", &id[id.len() - 8..]);
    let options = daemon.docker(&["inspect", "--format", "{{json .HostConfig.LogConfig.Config}}", &name]);
    assert_eq!(options, r#"{"max-file":"20","max-size":"262144"}"#);
    runtime.remove(job.instance).await.unwrap();
}

/// The driver still has the id of the container in its cache.
async fn the_output_of_a_pruned_container_is_not_found(daemon: &Daemon) {
    let runtime = daemon.runtime();
    for request in [LogRequest::default(), FOLLOW] {
        let job = workload(&["echo", "result"]);
        launch(&runtime, &job).await;
        assert_eq!(outcome(&runtime, job.instance).await, ExitOutcome::Code(0));
        daemon.docker(&["container", "prune", "--force", "--filter", &format!("label=ring_instance={}", job.instance)]);
        let error = runtime.logs(job.instance, request).await.err().unwrap();
        assert_eq!(error.kind, RuntimeErrorKind::NotFound, "{error}");
        runtime.remove(job.instance).await.unwrap();
    }
}

fn checked(command: &str, interval: Span) -> Workload {
    let mut job = workload(&["sh", "-c", "trap 'exit 0' TERM; echo ready; while :; do sleep 0.05; done"]);
    Arc::make_mut(&mut job.spec).health_checks = vec![CheckSpec {
        kind: Probe::Command { command: command.to_owned() },
        interval,
        timeout: Span::seconds(20),
        threshold: 3,
        on_failure: CheckAction::Restart,
        readiness: true,
        min_healthy_time: Span::seconds(1),
        start_period: Span::seconds(300),
        start_interval: None,
        implicit_readiness: false,
    }];
    job
}

/// Waits until the engine has run this number of probes.
async fn probed(runtime: &dyn Runtime, job: &Workload, probes: usize) -> NativeHealth {
    let begun = std::time::Instant::now();
    loop {
        let health = runtime.health(job.instance).await.unwrap().unwrap();
        if health.probes.len() >= probes {
            return health;
        }
        assert!(begun.elapsed() < std::time::Duration::from_mins(2), "{health:?}");
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
}

/// The start period must not change the interval.
async fn probes_run_as_often_as_specified(daemon: &Daemon) {
    let runtime = daemon.runtime();
    let job = checked("false", Span(1_000));
    launch(&runtime, &job).await;
    printed(&runtime, job.instance, "ready").await;
    let health = probed(&runtime, &job, 2).await;
    let pause = health.probes[1].started_at.since(health.probes[0].finished_at);
    assert!(pause >= Span(900), "{health:?}");
    assert_eq!(health.probes[0].code, 1);
    finish(&runtime, &job).await;
}

async fn a_probe_that_cannot_be_executed_says_why(daemon: &Daemon) {
    let runtime = daemon.runtime();
    daemon.docker(&["create", "--name", "base", IMAGE, "true"]);
    // An image without /bin/sh, which the engine needs for probes.
    let image = "ring-test/no-shell:1";
    let pipe = "docker -H \"$1\" export base | tar --delete bin/sh | docker -H \"$1\" import - \"$2\"";
    let made = std::process::Command::new("sh").args(["-c", pipe, "sh", &daemon.host, image]).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    daemon.docker(&["rm", "base"]);
    let mut job = checked("true", Span(1_000));
    let spec = Arc::make_mut(&mut job.spec);
    image.clone_into(&mut spec.image);
    spec.command = vec!["/bin/busybox".to_owned(), "sleep".to_owned(), "1000".to_owned()];
    launch(&runtime, &job).await;
    let probe = probed(&runtime, &job, 1).await.probes.remove(0);
    assert_eq!(probe.code, 127, "{probe:?}");
    assert!(probe.output.contains("/bin/sh"), "{probe:?}");
    runtime.stop(job.instance, Span::seconds(1)).await.unwrap();
    runtime.remove(job.instance).await.unwrap();
}
