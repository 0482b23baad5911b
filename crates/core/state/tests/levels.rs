//! Tests of the cluster version, and of drains that require version 2.

use crate::common;
use std::sync::Arc;

use crate::common::World;
use ring_state::{ApplyDeployment, Command, Entry, InstanceReport, NodeChange, NodeUpdate, Row, SUPPORTED_VERSION, State};
use ring_types::{
    DataFormat, DeploymentId, Epoch, ExitOutcome, ExitStatus, InstanceId, InstanceState, NodeId, NodeInfo, NodeStatus, RequestId,
    Revision, Span, Timestamp, UnknownExit,
};
use uuid::Uuid;

fn drain(node: NodeId, until_return: bool) -> Command {
    Command::UpdateNode(NodeUpdate { drain: Some(Span::seconds(60)), until_return, ..NodeUpdate::new(node) })
}

fn schedulable(node: NodeId, schedulable: bool) -> Command {
    Command::UpdateNode(NodeUpdate { schedulable: Some(schedulable), ..NodeUpdate::new(node) })
}

/// Whether the node accepts instances, and whether its drain ends with a restart of the agent.
fn drain_state(world: &World, node: NodeId) -> (bool, Option<bool>) {
    let node = world.state.node(node).unwrap();
    (node.schedulable, node.drain.map(|drain| drain.until_return))
}

#[test]
fn a_drain_until_return_ends_with_the_next_run_of_the_agent_and_no_sooner() {
    let mut world = World::new();
    let node = world.node(1);
    world.run(drain(node, true));
    assert_eq!(drain_state(&world, node), (false, Some(true)));
    world.register(node, 1);
    assert_eq!(drain_state(&world, node), (false, Some(true)), "the agent run that requested the drain");
    world.register(node, 2);
    assert_eq!(drain_state(&world, node), (true, None));
}

#[test]
fn an_operator_drain_survives_an_agent_restart() {
    let mut world = World::new();
    let node = world.node(1);
    world.run(drain(node, false));
    world.run(drain(node, true));
    world.register(node, 2);
    assert_eq!(drain_state(&world, node), (false, Some(false)), "an operator drained the node before");
    world.run(schedulable(node, true));
    world.run(schedulable(node, false));
    world.run(drain(node, true));
    world.register(node, 3);
    assert_eq!(drain_state(&world, node), (false, Some(false)), "an operator cordoned the node before");
    world.run(schedulable(node, true));
    world.run(drain(node, true));
    world.run(drain(node, false));
    world.register(node, 4);
    assert_eq!(drain_state(&world, node), (false, Some(false)), "an operator drained the node after");
}

/// Commands that require version 2, with the start of their error messages.
fn version_2_commands() -> [(Command, &'static str); 5] {
    let mut spec = common::worker("w", 1);
    spec.stop_on_disconnect = Some(Span::seconds(30));
    let deployments = vec![ApplyDeployment::new(DeploymentId(Uuid::from_u128(1)), Arc::new(spec))];
    let apply = Command::apply_deployments(deployments);
    let node = NodeId(Uuid::from_u128(1));
    let info = NodeInfo { level: DataFormat(2), ..NodeInfo::default() };
    let (epoch, status, silent_since) = (Epoch(1), NodeStatus::Lost, Some(Timestamp(1)));
    let change = NodeChange { node, epoch, status, held: false, silent_since };
    let report = InstanceReport { cut_off: true, ..InstanceReport::new(InstanceId(Uuid::from_u128(1)), InstanceState::Exited) };
    let outcome = ExitOutcome::Unknown(UnknownExit::VmLost);
    let lost = ExitStatus { outcome, started_at: None, finished_at: Timestamp(1), node };
    [
        (apply, "stop_on_disconnect"),
        (Command::RegisterNode { node, boot: RequestId::NONE, info }, "the level of an agent"),
        (Command::SetNodeStatus { changes: vec![change] }, "the last heartbeat of a node"),
        (Command::Report { node, epoch: None, reports: vec![report.clone()] }, "a stop after a lost connection"),
        (
            Command::Report { node, epoch: None, reports: vec![InstanceReport { cut_off: false, exit: Some(lost), ..report }] },
            "an exit status of a lost virtual machine",
        ),
    ]
}

/// A command that requires version 3.
fn version_3_command() -> Command {
    let report = InstanceReport::new(InstanceId(Uuid::from_u128(1)), InstanceState::Running);
    Command::Report { node: NodeId(Uuid::from_u128(1)), epoch: Some(Epoch(1)), reports: vec![report] }
}

#[test]
fn the_cluster_version_only_rises_and_rejects_newer_features() {
    let mut state = State::default();
    let raise = |state: &mut State, index, level| {
        let command = Command::RaiseLevel { level: DataFormat(level) };
        state.apply(Revision(index), &Entry { at: Timestamp(1), request: RequestId::NONE, command });
    };
    let rows = |state: &State| state.rows().filter(|row| matches!(row, Row::Level(_))).count();
    let needs = drain(NodeId(Uuid::from_u128(1)), true);
    assert_eq!((state.cluster_version(), rows(&state)), (DataFormat::FIRST, 0));
    let early = state.check_version(&needs).unwrap();
    assert!(early.to_string().contains("requires cluster level 2, but the cluster has level 1"), "{early}");
    assert_eq!(state.check_version(&drain(NodeId(Uuid::from_u128(1)), false)), None);
    for (command, what) in version_2_commands() {
        let early = state.check_version(&command).unwrap_or_else(|| panic!("{what} is accepted"));
        assert!(early.to_string().starts_with(what), "{early}");
    }
    raise(&mut state, 1, 2);
    assert!(version_2_commands().iter().all(|(command, _)| state.check_version(command).is_none()));
    assert_eq!((state.cluster_version(), rows(&state), state.check_version(&needs)), (DataFormat(2), 1, None));
    raise(&mut state, 2, 1);
    assert_eq!(state.cluster_version(), DataFormat(2));
    let early = state.check_version(&version_3_command()).unwrap();
    assert!(early.to_string().starts_with("a report with an epoch requires cluster level 3"), "{early}");
    raise(&mut state, 3, 3);
    assert_eq!(state.check_version(&version_3_command()), None);
    let again = State::from_rows(state.revision(), state.rows()).unwrap();
    assert_eq!(again.cluster_version(), DataFormat(3), "the rows contain the version");
    assert_eq!(World::new().state.cluster_version(), SUPPORTED_VERSION, "a new cluster starts with the version of its release");
}

#[test]
fn a_manifest_requires_the_highest_version_of_its_fields() {
    let mut old = common::worker("a", 1);
    old.allow_from = vec!["*".to_owned()];
    let mut new = common::worker("b", 1);
    (new.reschedule_with_data, new.stop_on_disconnect) = (true, Some(Span::seconds(30)));
    for specs in [[old.clone(), new.clone()], [new, old]] {
        let deployments = specs.map(|spec| ApplyDeployment::new(DeploymentId(Uuid::nil()), Arc::new(spec))).to_vec();
        let apply = Command::apply_deployments(deployments);
        assert_eq!(apply.required_version(), DataFormat(5));
    }
}
