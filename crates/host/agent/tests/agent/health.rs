//! Health checks: reports, request history and independence from each other.

use ring_proto::agent::v1::question::{About, HealthHistory};
use ring_proto::agent::v1::{ProbeResult, answer};
use ring_runtime::{FakeCall, FakeExec, FakeScript, ImageCheck, NativeHealth, NativeProbe, NativeVerdict};
use ring_types::{
    CheckAction, CheckSpec, Goal, Health, InstanceId, InstanceState, Kind, NetworkMode, Probe, Span, Specification, Timestamp,
};

use crate::host::{Host, job};

/// A readiness check that the fake runtime answers.
pub(crate) fn command() -> CheckSpec {
    CheckSpec {
        kind: Probe::Command { command: "is it well".into() },
        interval: Span(100),
        timeout: Span::seconds(20),
        threshold: 2,
        on_failure: CheckAction::Restart,
        readiness: true,
        min_healthy_time: Span::ZERO,
        start_period: Span::ZERO,
        start_interval: None,
        implicit_readiness: false,
    }
}

fn tcp(port: u16) -> CheckSpec {
    CheckSpec { kind: Probe::Tcp { port }, readiness: false, ..command() }
}

fn worker(health_checks: Vec<CheckSpec>) -> Specification {
    Specification { kind: Kind::Worker, network: NetworkMode::Host, health_checks, ..job() }
}

fn exits(code: i32) -> FakeScript {
    FakeScript { exec: FakeExec::Exits(code, format!("says {code}")), ..FakeScript::default() }
}

async fn started(spec: Specification, script: FakeScript) -> Host {
    let mut host = Host::of(spec).await;
    host.runtime.script_default(script);
    host.start();
    host.plane.wait("the first session", |state| state.sessions > 0).await;
    host
}

/// The probe results that the node has for an instance.
async fn history(host: &Host, stream: u64, instance: InstanceId, limit: u32) -> Vec<ProbeResult> {
    let answer = host.plane.ask(stream, instance, About::HealthHistory(HealthHistory { limit })).await;
    match answer.about {
        Some(answer::About::Probes(probes)) => probes.results,
        other => panic!("{other:?} {}", answer.error),
    }
}

pub(crate) fn calls(host: &Host, wanted: FakeCall) -> usize {
    host.runtime.calls().iter().filter(|call| **call == wanted).count()
}

fn executions(host: &Host, instance: InstanceId) -> usize {
    calls(host, FakeCall::Exec(instance))
}

/// Waits for `more` further calls.
pub(crate) async fn calls_more(host: &Host, wanted: FakeCall, more: usize) {
    let before = calls(host, wanted);
    let mut after = host.runtime.calls().len();
    while calls(host, wanted) < before + more {
        host.calls_after(after, |call| *call == wanted).await;
        after = host.runtime.calls().len();
    }
}

/// Waits for `more` further commands in an instance.
async fn runs_more(host: &Host, instance: InstanceId, more: usize) {
    calls_more(host, FakeCall::Exec(instance), more).await;
}

fn fails(health: &Health) -> Vec<&str> {
    health.failing.iter().map(|failing| failing.message.as_str()).collect()
}

#[tokio::test]
async fn a_change_is_reported_once_and_history_is_sent_on_request() {
    let host = started(worker(vec![command()]), exits(0)).await;
    let instance = host.plane.assign(1);
    host.plane.healthy(instance, |health| health.ready).await;
    runs_more(&host, instance, 3).await;
    host.runtime.script_default(exits(3));
    host.plane.healthy(instance, |health| !health.ready && fails(health) == ["exit code 3"]).await;
    runs_more(&host, instance, 3).await;
    host.runtime.script_default(exits(0));
    host.plane.healthy(instance, |health| health.ready && health.failing.is_empty()).await;
    runs_more(&host, instance, 3).await;
    let told: Vec<_> = host.plane.health(instance).iter().map(|health| (health.ready, health.failing.len())).collect();
    assert_eq!(told, [(true, 0), (false, 1), (true, 0)], "only the three changes are reported");

    let all = history(&host, 1, instance, 0).await;
    assert!(all.len() >= 9, "{all:?}");
    assert!(all.iter().any(|probe| !probe.healthy && probe.message == "exit code 3: says 3"), "{all:?}");
    assert!(all.is_sorted_by_key(|probe| probe.at_ms));
    let last = history(&host, 2, instance, 2).await;
    assert_eq!((last.len(), last[1].check, last[1].healthy), (2, 0, true));
}

#[tokio::test]
async fn a_hanging_probe_delays_neither_another_check_nor_another_instance() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let host = started(worker(vec![command(), tcp(port)]), exits(0)).await;
    let (hangs, well) = (host.plane.assign(1), host.plane.assign(2));
    host.runtime.script(hangs, FakeScript { exec: FakeExec::Hangs, ..FakeScript::default() });
    host.plane.healthy(well, |health| health.ready).await;
    runs_more(&host, well, 3).await;
    for stream in 1.. {
        let seen = history(&host, stream, hangs, 0).await;
        assert!(seen.iter().all(|probe| probe.check == 1 && probe.healthy && probe.message == "connected"), "{seen:?}");
        if seen.len() >= 3 {
            break;
        }
        runs_more(&host, well, 1).await;
    }
    assert_eq!((executions(&host, hangs), host.plane.health(hangs)), (1, vec![Health::default()]), "not ready, and not failing");
}

#[tokio::test]
async fn a_probe_that_takes_too_long_has_failed() {
    let check = CheckSpec { timeout: Span(30), ..command() };
    let host = started(worker(vec![check]), FakeScript { exec: FakeExec::Hangs, ..FakeScript::default() }).await;
    let instance = host.plane.assign(1);
    host.plane.healthy(instance, |health| fails(health) == ["no answer within 30ms"]).await;
}

#[tokio::test]
async fn a_runtime_that_hangs_on_one_instance_delays_no_other() {
    let host = started(worker(vec![command()]), exits(0)).await;
    let hangs = InstanceId(uuid::Uuid::from_u128(1));
    host.runtime.script(hangs, FakeScript { hold_inspect: true, ..exits(0) });
    assert_eq!(host.plane.assign(1), hangs);
    host.runtime.called(|call| *call == FakeCall::Inspect(hangs)).await;
    let well = host.plane.assign(2);
    host.plane.healthy(well, |health| health.ready).await;
    host.runtime.script(well, exits(3));
    host.plane.healthy(well, |health| !health.failing.is_empty()).await;
    host.plane.set_goal(well, Goal::Stop);
    host.plane.reaches(well, InstanceState::Exited).await;
    assert_eq!((executions(&host, hangs), host.plane.health(hangs)), (0, vec![]));
    host.runtime.release(hangs);
    host.plane.healthy(hangs, |health| health.ready).await;
}

#[tokio::test]
async fn an_unresponsive_runtime_does_not_change_instance_health() {
    let check = CheckSpec { timeout: Span(50), threshold: 1, ..command() };
    let host = started(worker(vec![check]), exits(0)).await;
    let instance = host.plane.assign(1);
    host.plane.healthy(instance, |health| health.ready).await;
    host.runtime.script_default(FakeScript { exec: FakeExec::Unanswered, ..FakeScript::default() });
    runs_more(&host, instance, 4).await;
    host.runtime.set_problem(Some("daemon is down"));
    // The agent first requests the results of the runtime's own checks.
    calls_more(&host, FakeCall::Health(instance), 4).await;
    let seen = history(&host, 1, instance, 0).await;
    for (message, late) in [("the docker runtime did not answer within 50ms", true), ("daemon is down", false)] {
        assert!(seen.iter().any(|probe| !probe.healthy && probe.message == message && probe.late == late), "{seen:?}");
    }
    host.runtime.set_problem(None);
    host.runtime.script_default(exits(0));
    runs_more(&host, instance, 3).await;
    assert_eq!(host.plane.health(instance), [Health { ready: true, failing: Vec::new(), unproven: None, is_primary: false }]);
}

#[tokio::test]
async fn a_flapping_check_is_reported_once_a_second_with_its_final_state() {
    let check = CheckSpec { threshold: 1, ..command() };
    let host = started(worker(vec![check]), exits(0)).await;
    let instance = host.plane.assign(1);
    let begun = std::time::Instant::now();
    for code in [0, 3, 0, 3, 0, 3, 0, 3, 0, 3, 0, 3] {
        host.runtime.script_default(exits(code));
        runs_more(&host, instance, 1).await;
    }
    host.plane.healthy(instance, |health| fails(health) == ["exit code 3"]).await;
    let told = host.plane.health(instance).len() as u64;
    assert!(told <= begun.elapsed().as_secs() + 1, "{told} in {:?}", begun.elapsed());
}

#[tokio::test]
async fn probing_continues_offline_and_is_reported_in_the_next_session() {
    let host = started(worker(vec![command()]), exits(0)).await;
    let instance = host.plane.assign(1);
    host.plane.healthy(instance, |health| health.ready).await;
    host.plane.close();
    for code in [3, 0, 4] {
        host.runtime.script_default(exits(code));
        host.records(instance, |record| record.health.as_ref().is_some_and(|health| health.ready == (code == 0))).await;
    }
    host.plane.open();
    host.plane.healthy(instance, |health| fails(health) == ["exit code 4"]).await;
    let told: Vec<_> = host.plane.health(instance).iter().map(|health| health.ready).collect();
    assert_eq!(told, [true, false], "changes during the disconnection are not reported later");
}

#[tokio::test]
async fn a_change_whose_report_was_lost_on_the_way_back_is_sent_again() {
    let host = started(worker(vec![command()]), exits(0)).await;
    let instance = host.plane.assign(1);
    host.plane.healthy(instance, |health| health.ready).await;
    host.plane.state().faults.lose_report_replies = 1;
    host.runtime.script_default(exits(3));
    host.plane.wait("another session", |state| state.sessions >= 2).await;
    host.runtime.script_default(exits(0));
    host.plane.healthy(instance, |health| health.ready).await;
    let health = host.plane.health(instance);
    assert!(health.iter().any(|health| !health.ready), "{health:?}");
}

#[tokio::test]
async fn readiness_does_not_flap_over_a_restart_of_the_agent() {
    let check = CheckSpec { threshold: 50, min_healthy_time: Span(300), ..command() };
    let mut host = started(worker(vec![check]), exits(0)).await;
    let instance = host.plane.assign(1);
    host.plane.healthy(instance, |health| health.ready).await;
    host.records(instance, |record| record.health.as_ref().is_some_and(|health| health.ready)).await;
    host.kill().await;
    host.runtime.script_default(exits(3));
    host.start();
    host.plane.wait("a session of the new run", |state| state.sessions >= 2).await;
    runs_more(&host, instance, 3).await;
    let seen = history(&host, 1, instance, 0).await;
    assert!(!seen.is_empty() && seen.iter().all(|probe| !probe.healthy), "the history starts empty: {seen:?}");
    host.runtime.script_default(exits(0));
    runs_more(&host, instance, 3).await;
    assert!(host.plane.health(instance).iter().all(|health| health.ready), "{:?}", host.plane.health(instance));
    assert_eq!(host.runtime.starts(instance), 1);
}

#[tokio::test]
async fn an_unreported_change_is_reported_after_a_restart() {
    let mut host = started(worker(vec![command()]), exits(0)).await;
    let instance = host.plane.assign(1);
    host.plane.healthy(instance, |health| health.ready).await;
    host.plane.close();
    host.runtime.script_default(exits(3));
    host.records(instance, |record| record.health.as_ref().is_some_and(|health| !health.ready)).await;
    host.kill().await;
    // No probe can finish, so the reported health comes from the ledger.
    host.runtime.script_default(FakeScript { exec: FakeExec::Hangs, ..FakeScript::default() });
    host.plane.open();
    host.start();
    host.plane.healthy(instance, |health| fails(health) == ["exit code 3"]).await;
}

#[tokio::test]
async fn probing_ends_when_a_stop_is_requested() {
    let host = started(worker(vec![command()]), exits(0)).await;
    let (stopped, other) = (host.plane.assign(1), host.plane.assign(2));
    host.plane.healthy(stopped, |health| health.ready).await;
    host.plane.set_goal(stopped, Goal::Stop);
    host.plane.reaches(stopped, InstanceState::Exited).await;
    let before = executions(&host, stopped);
    runs_more(&host, other, 5).await;
    assert_eq!(executions(&host, stopped), before);
    assert!(!history(&host, 1, stopped, 0).await.is_empty(), "the history stays until the instance is removed");
}

#[tokio::test]
async fn an_instance_without_checks_reports_no_health() {
    let host = started(worker(Vec::new()), exits(0)).await;
    let instance = host.plane.assign(1);
    host.records(instance, |record| record.reported == Some(InstanceState::Running)).await;
    assert_eq!((host.plane.health(instance), history(&host, 1, instance, 0).await), (vec![], vec![]));
    let unknown = InstanceId(uuid::Uuid::from_u128(404));
    let answer = host.plane.ask(2, unknown, About::HealthHistory(HealthHistory { limit: 0 })).await;
    assert!(answer.not_found, "{answer:?}");
}

#[tokio::test]
async fn a_native_check_replaces_the_command_probe() {
    let probe = |at, code| NativeProbe { started_at: Timestamp(at), finished_at: Timestamp(at + 7), code, output: "said".into() };
    let native = |verdict, probes| FakeScript {
        exec: FakeExec::Exits(0, String::new()),
        health: Some(NativeHealth { verdict, probes }),
        ..FakeScript::default()
    };
    // Only the first command check belongs to the runtime, because a container has one health check.
    let second = CheckSpec { kind: Probe::Command { command: "another".into() }, readiness: false, ..command() };
    let spec = worker(vec![command(), second]);
    let host = started(spec, native(NativeVerdict::Starting, Vec::new())).await;
    let instance = host.plane.assign(1);
    runs_more(&host, instance, 3).await;
    assert!(host.plane.health(instance).iter().all(|health| !health.ready && health.failing.is_empty()));
    host.runtime.script_default(native(NativeVerdict::Healthy, vec![probe(1_000, 0), probe(2_000, 0)]));
    host.plane.healthy(instance, |health| health.ready).await;
    runs_more(&host, instance, 3).await;
    host.runtime.script_default(native(NativeVerdict::Unhealthy, vec![probe(2_000, 0), probe(3_000, 9)]));
    host.plane.healthy(instance, |health| !health.ready && fails(health) == ["exit code 9"]).await;
    let seen = history(&host, 1, instance, 0).await;
    let of_runtime: Vec<_> = seen.iter().filter(|p| p.check == 0).map(|p| (p.at_ms, p.healthy, p.message.as_str())).collect();
    let (well, bad) = ("exit code 0: said", "exit code 9: said");
    assert_eq!(of_runtime, [(1_000, true, well), (2_000, true, well), (3_000, false, bad)], "each result appears once");
}

#[tokio::test]
async fn the_check_of_the_image_decides_only_if_the_image_has_one() {
    let host = started(worker(vec![CheckSpec { kind: Probe::Image, ..command() }]), exits(3)).await;
    let unchecked = host.plane.assign(1);
    host.plane.healthy(unchecked, |health| health.ready).await;
    let image_check = Some(ImageCheck { test: vec!["CMD".into(), "check".into()], ..ImageCheck::default() });
    host.runtime.script_default(FakeScript { image_check, ..exits(3) });
    let checked = host.plane.assign(2);
    host.plane.healthy(checked, |health| !health.ready && fails(health) == ["exit code 3"]).await;
    assert_eq!(executions(&host, unchecked), 0);
}
