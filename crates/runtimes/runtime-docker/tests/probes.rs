//! Tests that an ended probe or command leaves no process to the first process of the container.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::common::{Daemon, workload};
use futures::StreamExt;
use ring_runtime::conformance::{exec, launch};
use ring_runtime::{ExecRequest, Runtime, Workload};
use ring_types::{CheckAction, CheckSpec, Probe, Span};

/// Probes that never end in time.
const HANGING: [&str; 6] = [
    "sleep 500 | cat",
    "sleep 500 || true",
    "sleep 500 & sleep 501 & wait",
    "until false; do sleep 500; done",
    "sh -c 'until false; do sleep 500; done'; true",
    "busybox setsid sleep 500 | cat",
];

#[tokio::test(flavor = "multi_thread")]
async fn the_probes_of_docker_end_at_their_timeout() {
    let Some(daemon) = Daemon::get() else { return };
    let runtime = daemon.runtime();
    // The driver learns about probes from the events of the engine.
    let events = tokio::spawn(runtime.hints().for_each(|_| async {}));
    futures::future::join_all(HANGING.map(|script| native_probe(&runtime, script))).await;
    events.abort();
}

async fn native_probe(runtime: &dyn Runtime, script: &str) {
    let mut worker = workload(&["sleep", "1000"]);
    Arc::make_mut(&mut worker.spec).health_checks = vec![CheckSpec {
        // Only the first probe hangs, so that later ones add no processes to the list.
        kind: Probe::Command { command: format!("test -e /probed && exit 7; : >/probed; {script}") },
        interval: Span::seconds(2),
        timeout: Span::seconds(5),
        threshold: 3,
        on_failure: CheckAction::Alert,
        readiness: true,
        min_healthy_time: Span::seconds(1),
        start_period: Span::ZERO,
        start_interval: None,
        implicit_readiness: false,
    }];
    launch(runtime, &worker).await;
    let deadline = Instant::now() + Duration::from_mins(2);
    let probes = loop {
        let probes = runtime.health(worker.instance).await.unwrap().unwrap().probes;
        if probes.iter().any(|probe| probe.code == 7) {
            break probes;
        }
        assert!(Instant::now() < deadline, "{script}: {probes:?}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    };
    assert_eq!(probes[0].code, -1, "{script} must count as a timeout: {probes:?}");
    expect_only_first_process(runtime, &worker, script).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_probes_of_the_agent_end_in_docker_and_podman() {
    for start in [Daemon::get, Daemon::podman] {
        let Some(daemon) = start() else { continue };
        let runtime = daemon.runtime();
        for script in HANGING {
            let worker = workload(&["sleep", "1000"]);
            launch(&runtime, &worker).await;
            let session = exec::begin_probe(&runtime, worker.instance, script).await;
            wait_for_processes(&runtime, &worker, script, |names| names.matches("(sleep)").count() > 1).await;
            drop(session);
            expect_only_first_process(&runtime, &worker, script).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn postgresql_adopts_no_process_of_an_abandoned_command() {
    for start in [Daemon::get, Daemon::podman] {
        let Some(daemon) = start() else { continue };
        let runtime = daemon.runtime();
        // The first process has the name of PostgreSQL, and keeps each adopted process as a zombie.
        let worker = workload(&["sh", "-c", "echo '#!/bin/tail -f' >/postgres; busybox chmod +x /postgres; exec /postgres"]);
        launch(&runtime, &worker).await;
        for script in HANGING.into_iter().chain(["sleep 500 | cat; : >/continued"]) {
            let command = ["sh", "-c", script].map(str::to_owned).into();
            let session = runtime.exec(worker.instance, ExecRequest { command, ..ExecRequest::default() }).await.unwrap();
            wait_for_processes(&runtime, &worker, script, |names| names.contains("(sleep)") && names.contains("(postgres)"))
                .await;
            drop(session);
            wait_for_processes(&runtime, &worker, script, |names| names == "(postgres)\n").await;
        }
        assert_eq!(exec::run(&runtime, worker.instance, &["ls", "/continued"]).await.2, 1);
        runtime.stop(worker.instance, Span::ZERO).await.unwrap();
        runtime.remove(worker.instance).await.unwrap();
    }
}

async fn expect_only_first_process(runtime: &dyn Runtime, worker: &Workload, script: &str) {
    wait_for_processes(runtime, worker, script, |names| names == "(sleep)\n").await;
    runtime.stop(worker.instance, Span::ZERO).await.unwrap();
    runtime.remove(worker.instance).await.unwrap();
}

/// Waits until the names of all processes and zombies in the container are as expected.
async fn wait_for_processes(runtime: &dyn Runtime, worker: &Workload, script: &str, is_expected: impl Fn(&str) -> bool) {
    let list = "for stat in /proc/[0-9]*/stat; do read -r pid name rest <$stat && [ $pid != $$ ] && echo $name; done";
    let deadline = Instant::now() + Duration::from_mins(1);
    loop {
        let (names, ..) = exec::run(runtime, worker.instance, &["sh", "-c", list]).await;
        if is_expected(&names) {
            return;
        }
        assert!(Instant::now() < deadline, "{script}: the container has these processes:\n{names}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
