//! Engines that stop, hang or start late.

use std::sync::Arc;

use ring_runtime::{FakeCall, FakeRuntime, FakeScript, Observed};
use ring_types::{
    CheckAction, CheckSpec, ExitOutcome, Goal, InstanceId, InstanceState, Interruption, Kind, NetworkMode, Probe, RestartOn,
    RuntimeKind, Span, Specification,
};
use tokio::net::TcpListener;

use crate::host::{Host, job};
use crate::plane::State;

#[derive(Clone, Copy, Debug)]
enum Outage {
    Stopped,
    Frozen,
}

impl Outage {
    fn set(self, host: &Host, is_active: bool) {
        match self {
            Self::Stopped => host.runtime.set_problem(is_active.then_some("no socket")),
            Self::Frozen => host.runtime.set_hanging(is_active),
        }
    }
}

fn tcp(port: u16) -> CheckSpec {
    CheckSpec {
        kind: Probe::Tcp { port },
        interval: Span(50),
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

/// A host with a running worker.
async fn running(health_checks: Vec<CheckSpec>) -> (Host, InstanceId) {
    let mut host = Host::of(Specification { kind: Kind::Worker, network: NetworkMode::Host, health_checks, ..job() }).await;
    host.runtime.script_default(FakeScript { visible_process: true, ..FakeScript::default() });
    host.start();
    let instance = host.plane.assign(1);
    host.plane.reaches(instance, InstanceState::Running).await;
    host.records(instance, |record| record.process.is_some()).await;
    (host, instance)
}

fn has_ended(state: &State) -> bool {
    state.reports.iter().any(|report| report.process_ended)
}

/// The latest problem of a runtime. The outer None means that the node does not list the runtime.
#[expect(clippy::option_option, reason = "both levels have a meaning")]
fn problem(state: &State, kind: RuntimeKind) -> Option<Option<&str>> {
    Some(state.infos.last()?.runtimes.iter().find(|report| report.kind == kind)?.problem.as_deref())
}

async fn failed_probes(outage: Outage, restarts: bool) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (mut host, instance) = running(vec![tcp(listener.local_addr().unwrap().port())]).await;
    let server = tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    host.plane.healthy(instance, |health| health.ready).await;
    outage.set(&host, true);
    if restarts {
        host.kill().await;
        host.start();
        host.plane.wait("a session without the engine", |state| state.sessions > 1).await;
    } else {
        // This makes the agent inspect the instance.
        let before = host.runtime.calls().len();
        host.runtime.set_problem(matches!(outage, Outage::Stopped).then_some("no socket"));
        host.calls_after(before, |call| *call == FakeCall::Inspect(instance)).await;
    }
    assert!(host.plane.health(instance).last().unwrap().ready, "{outage:?}: the process still runs");
    server.abort();
    host.plane.healthy(instance, |health| !health.ready).await;
    assert!(!has_ended(&host.plane.state()), "{outage:?}");
}

#[tokio::test]
async fn failed_probes_are_reported_without_the_engine() {
    tokio::join!(
        failed_probes(Outage::Stopped, false),
        failed_probes(Outage::Stopped, true),
        failed_probes(Outage::Frozen, false),
        failed_probes(Outage::Frozen, true),
    );
}

async fn dead_process(outage: Outage, goal: Goal, restarts: bool) {
    let (mut host, instance) = running(Vec::new()).await;
    outage.set(&host, true);
    host.plane.set_goal(instance, goal);
    if restarts {
        host.kill().await;
    }
    host.runtime.finish(instance, ExitOutcome::Code(7));
    if restarts {
        host.start();
    }
    host.plane.wait("the end of the process", has_ended).await;
    assert_eq!(host.plane.known(instance).outcome, None, "{outage:?}: no exit status may be invented");
    outage.set(&host, false);
    host.plane.reaches(instance, InstanceState::Exited).await;
    assert_eq!(host.plane.known(instance).outcome, Some(ExitOutcome::Code(7)), "{outage:?}");
}

#[tokio::test]
async fn a_dead_process_is_reported_without_the_engine_and_its_exit_status_later() {
    tokio::join!(
        dead_process(Outage::Stopped, Goal::Run, false),
        dead_process(Outage::Stopped, Goal::Run, true),
        dead_process(Outage::Frozen, Goal::Run, false),
        dead_process(Outage::Frozen, Goal::Stop, false),
        dead_process(Outage::Frozen, Goal::Run, true),
    );
}

#[tokio::test]
async fn a_hanging_engine_delays_neither_heartbeats_nor_other_runtimes() {
    let (mut host, process) = (Host::new().await, FakeRuntime::new(RuntimeKind::Process));
    host.other_runtimes.push(Arc::new(process.clone()));
    host.runtime.set_hanging(true);
    host.start();
    host.plane.wait("heartbeats", |state| state.heartbeats > 3).await;
    assert!(problem(&host.plane.state(), RuntimeKind::Docker).unwrap().is_some());
    process.set_problem(Some("broken"));
    host.plane.wait("the other runtime", |state| problem(state, RuntimeKind::Process) == Some(Some("broken"))).await;
    host.runtime.set_hanging(false);
    host.plane.wait("the recovery", |state| problem(state, RuntimeKind::Docker) == Some(None)).await;
}

#[tokio::test]
async fn an_engine_that_starts_after_the_agent_is_found_and_its_instances_are_adopted() {
    let mut host = Host::new().await;
    host.runtime.set_present(false);
    host.start();
    host.plane.wait("the first session", |state| state.sessions > 0).await;
    assert_eq!(problem(&host.plane.state(), RuntimeKind::Docker), None);
    host.runtime.set_present(true);
    host.plane.wait("the engine", |state| problem(state, RuntimeKind::Docker) == Some(None)).await;
    let instance = host.plane.assign(1);
    host.plane.reaches(instance, InstanceState::Running).await;

    host.kill().await;
    host.runtime.set_present(false);
    host.start();
    host.plane.wait("a new session", |state| state.sessions > 1).await;
    assert!(problem(&host.plane.state(), RuntimeKind::Docker).unwrap().is_some(), "an engine with instances must be listed");
    host.runtime.set_present(true);
    host.plane.set_goal(instance, Goal::Stop);
    host.plane.reaches(instance, InstanceState::Exited).await;
    assert!(matches!(host.runtime.observed(instance), Observed::Exited { .. }) && host.runtime.starts(instance) == 1);
}

#[tokio::test]
async fn an_exit_after_a_stop_of_the_engine_is_an_interruption() {
    let worker = Specification { kind: Kind::Worker, restart_on: RestartOn::Never, ..job() };
    for (spec, engine_stopped) in [(worker.clone(), false), (worker, true), (job(), true)] {
        let mut host = Host::of(spec).await;
        host.runtime.script_default(FakeScript { engine_stopped, ..FakeScript::default() });
        host.start();
        let instance = host.plane.assign(1);
        host.plane.reaches(instance, InstanceState::Running).await;
        host.runtime.finish(instance, ExitOutcome::Code(0));
        host.plane.reaches(instance, InstanceState::Exited).await;
        let interruption = host.plane.state().reports.iter().find_map(|report| report.interruption);
        assert_eq!(interruption, engine_stopped.then_some(Interruption::EngineRestart));
    }
}
