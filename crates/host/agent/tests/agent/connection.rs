//! Control nodes that fail and return.

use ring_agent::AgentError;
use ring_proto::agent::v1::{Goodbye, control_message::Message};
use ring_types::{ExitOutcome, InstanceState};

use crate::host::{Host, job};
use crate::plane::Plane;

#[tokio::test]
async fn the_agent_fails_over_from_an_unresponsive_control_node() {
    let mut host = Host::new().await;
    let other = Plane::start(job()).await;
    host.addresses.push(other.address.to_string());
    host.plane.state().faults.silent = true;
    host.start();
    host.plane.wait("a session with the unresponsive control node", |state| state.sessions > 0).await;
    other.wait("a session with the other control node", |state| state.sessions > 0).await;
}

#[tokio::test]
async fn a_goodbye_is_followed_by_another_session() {
    let host = Host::connected().await;
    host.plane.push(Message::Goodbye(Goodbye { reason: "no leader".into(), fatal: false, ..Goodbye::default() }));
    host.plane.wait("another session", |state| state.sessions >= 2).await;
    let instance = host.plane.assign(1);
    host.plane.reaches(instance, InstanceState::Running).await;
}

#[tokio::test]
async fn the_agent_of_a_removed_node_exits_with_the_reason() {
    let mut host = Host::connected().await;
    let instance = host.plane.assign(1);
    host.plane.reaches(instance, InstanceState::Running).await;
    host.plane.push(Message::Goodbye(Goodbye { reason: "the node was removed".into(), fatal: true, ..Goodbye::default() }));
    let error = host.ends().await;
    assert!(matches!(&error, AgentError::NodeRemoved(why) if why == "the node was removed"), "{error}");
    assert_eq!(host.runtime.starts(instance), 1);
}

#[tokio::test]
async fn an_exit_while_disconnected_is_reported_in_the_next_session() {
    let host = Host::connected().await;
    let instances: Vec<_> = (1..=5).map(|number| host.plane.assign(number)).collect();
    for instance in &instances {
        host.plane.reaches(*instance, InstanceState::Running).await;
    }
    host.plane.close();
    for (code, instance) in instances.iter().enumerate() {
        host.runtime.finish(*instance, ExitOutcome::Code(code as i32));
    }
    host.plane.open();
    for (code, instance) in instances.iter().enumerate() {
        host.plane.reaches(*instance, InstanceState::Exited).await;
        assert_eq!(host.plane.known(*instance).outcome, Some(ExitOutcome::Code(code as i32)));
    }
}

#[tokio::test]
async fn the_agent_reports_node_info_and_its_changes() {
    let host = Host::connected().await;
    let first = host.plane.state().infos[0].clone();
    assert_eq!(first.labels["zone"], "a");
    assert!(first.capacity.memory.0 > 0 && first.capacity.cpu.0 >= 1000, "{:?}", first.capacity);
    assert!(first.platform.contains('/') && !first.hostname.is_empty() && !first.agent_version.is_empty());
    assert_eq!(first.runtimes[0].problem, None);
    host.runtime.set_problem(Some("socket is gone"));
    let told = |problem: Option<&'static str>| {
        host.plane.wait("a changed runtime report", move |state| {
            state.infos.len() > 1 && state.infos.last().unwrap().runtimes[0].problem.as_deref() == problem
        })
    };
    told(Some("socket is gone")).await;
    host.runtime.set_problem(None);
    told(None).await;
    assert_eq!(host.plane.state().infos.len(), 3, "the node sends its description only when it changes");
}

#[tokio::test]
async fn a_second_agent_on_the_same_directory_is_refused() {
    let host = Host::connected().await;
    let error = ring_agent::Ledger::open(host.dir.path(), crate::host::NODE).unwrap_err();
    assert!(matches!(error, ring_agent::LedgerError::InUse(_)), "{error}");
}

#[tokio::test]
async fn a_session_without_a_leader_does_not_prevent_a_stop_on_disconnect() {
    let spec = ring_types::Specification { stop_on_disconnect: Some(ring_types::Span::seconds(3)), ..job() };
    let mut host = Host::of(spec).await;
    host.start();
    host.plane.wait("a session", |state| state.sessions > 0).await;
    let instance = host.plane.assign(1);
    host.plane.reaches(instance, InstanceState::Running).await;
    host.plane.state().faults.no_leader = true;
    host.plane.reaches(instance, InstanceState::Exited).await;
}

#[tokio::test]
async fn with_another_format_the_agent_only_sends_heartbeats_and_loses_no_exit() {
    let mut host = Host::new().await;
    host.start();
    let (exits, runs) = (host.plane.assign(1), host.plane.assign(2));
    host.plane.reaches(exits, InstanceState::Running).await;
    host.plane.reaches(runs, InstanceState::Running).await;
    host.plane.state().format = ring_types::DataFormat(ring_types::DataFormat::CURRENT.0 - 1);
    host.plane.cut();
    host.plane.wait("a session with the other format", |state| state.sessions == 2).await;
    host.runtime.finish(exits, ring_types::ExitOutcome::Code(3));
    host.records(exits, |record| record.exit.is_some()).await;
    host.plane.set_goal(runs, ring_types::Goal::Remove);
    let new = host.plane.assign(3);
    let heartbeats = host.plane.state().heartbeats;
    host.plane.wait("more heartbeats", |state| state.heartbeats > heartbeats + 5).await;
    let states = [exits, runs, new].map(|instance| host.plane.known(instance).state);
    assert_eq!(states, [InstanceState::Running, InstanceState::Running, InstanceState::Assigned]);
    assert!(matches!(host.runtime.observed(runs), ring_runtime::Observed::Running { .. }));

    host.plane.state().format = ring_types::DataFormat::CURRENT;
    host.plane.cut();
    host.plane.reaches(exits, InstanceState::Exited).await;
    assert_eq!(host.plane.known(exits).outcome, Some(ring_types::ExitOutcome::Code(3)));
}
