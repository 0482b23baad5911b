//! Tests `stop_on_disconnect`.

use ring_state::{Command, NodeChange};
use ring_types::{
    DeploymentId, DeploymentStatus, ExitOutcome, InstanceId, InstanceState, NodeId, NodeStatus, OnNodeLoss, Reason, Span,
    Specification, StopCause, Timestamp, UnknownExit,
};

use crate::world::{World, job, worker};

/// The time from the last heartbeat until the instance has certainly stopped: `stop_on_disconnect`, `stop_grace` and a margin.
const CERTAIN: Span = Span::seconds(30 + 5 + 15);

fn alone(mut spec: Specification) -> Specification {
    (spec.stop_on_disconnect, spec.stop_grace) = (Some(Span::seconds(30)), Span::seconds(5));
    spec
}

fn lose(world: &mut World, node: NodeId, silent_since: Timestamp) {
    let epoch = world.state.node(node).unwrap().epoch;
    let silent_since = Some(silent_since);
    let change = NodeChange { node, epoch, status: NodeStatus::Lost, held: false, silent_since };
    world.apply(Command::SetNodeStatus { changes: vec![change] });
}

/// Creates a running instance whose node is lost. Returns its ids, its node and the time of the last heartbeat.
fn cut_off(world: &mut World, spec: Specification) -> (DeploymentId, InstanceId, NodeId, Timestamp) {
    let id = world.create(alone(spec));
    world.settle();
    world.run_all(id);
    let instance = world.live(id)[0].clone();
    let silent = world.now;
    world.advance(Span::seconds(20));
    lose(world, instance.node, silent);
    (id, instance.id, instance.node, silent)
}

fn state_of(world: &World, instance: InstanceId) -> InstanceState {
    world.state.instance(instance).unwrap().state
}

#[test]
fn an_instance_is_lost_only_after_its_agent_must_have_stopped_it() {
    for spec in [worker("w", 1), job("j")] {
        let mut world = World::with_nodes(2);
        let (id, first, _, silent) = cut_off(&mut world, spec);
        let plan = world.settle();
        assert_eq!(plan.wakes.get(&id), Some(&(silent + CERTAIN)));
        world.now = silent + Span(CERTAIN.0 - 1);
        world.settle();
        assert_eq!((state_of(&world, first), world.instances(id).len()), (InstanceState::Running, 1));
        world.now = silent + CERTAIN;
        world.settle();
        assert_eq!(
            world.instances(id).iter().find(|i| i.id == first).map_or(InstanceState::Removed, |i| i.state),
            InstanceState::Lost
        );
    }
}

#[test]
fn a_worker_is_replaced_only_after_the_disconnect_timeout() {
    let mut world = World::with_nodes(2);
    let (id, _, node, silent) = cut_off(&mut world, worker("w", 1));
    world.now = silent + CERTAIN;
    world.settle();
    let live = world.live(id);
    assert_eq!(live.len(), 1);
    assert_ne!(live[0].node, node);
}

/// The time from an earlier leader is not used, because its clock was another one.
#[test]
fn a_new_leader_restarts_the_disconnect_timeout() {
    let mut world = World::with_nodes(2);
    let (id, first, _, silent) = cut_off(&mut world, worker("w", 1));
    world.advance(Span::seconds(10));
    world.leading_since = world.now;
    world.now = silent + CERTAIN;
    let plan = world.settle();
    assert_eq!(state_of(&world, first), InstanceState::Running);
    assert_eq!(plan.wakes.get(&id), Some(&(world.leading_since + CERTAIN)));
}

#[test]
fn deletion_waits_for_the_timeout_only_for_claimed_instances() {
    let mut world = World::with_nodes(2);
    let (id, first, _, silent) = cut_off(&mut world, worker("w", 1));
    world.delete(id);
    world.settle();
    assert_eq!(state_of(&world, first), InstanceState::Running);
    world.now = silent + CERTAIN;
    world.settle();
    assert!(world.state.deployment(id).is_none());

    let fresh = world.create(alone(worker("fresh", 1)));
    world.settle();
    let node = world.live(fresh)[0].node;
    let now = world.now;
    lose(&mut world, node, now);
    world.settle();
    assert!(world.live(fresh).iter().all(|i| i.node != node), "an unclaimed instance runs nowhere");
}

#[test]
fn an_instance_on_a_removed_node_counts_as_stopped() {
    let mut world = World::with_nodes(2);
    let (_, first, node, _) = cut_off(&mut world, worker("w", 1));
    world.apply(Command::RemoveNode { node });
    world.settle();
    assert!(world.state.instance(first).is_none_or(|i| !i.state.is_live()));
}

/// The agent has stopped the instance, and the node is connected again before the instance counts as lost.
fn back_in_time(spec: Specification) -> (World, DeploymentId, InstanceId) {
    let mut world = World::with_nodes(2);
    let (id, first, node, _) = cut_off(&mut world, spec);
    world.register(node, 4000, 8000);
    world.end_disconnected(first, ExitOutcome::Signal { signal: 15, oom_killed: false });
    world.settle();
    (world, id, first)
}

#[test]
fn a_worker_stopped_on_disconnect_is_recreated_without_a_crash() {
    let (mut world, id, first) = back_in_time(worker("w", 1));
    world.settle();
    let ended = world.state.instance(first);
    assert!(ended.is_none_or(|i| i.stop_cause == Some(StopCause::Disconnected)), "{ended:?}");
    assert_eq!((world.live(id).len(), world.deployment(id).restart_count), (1, 0));
    world.run_all(id);
    assert_eq!(world.deployment(id).status, DeploymentStatus::Running);
}

#[test]
fn a_job_stopped_on_disconnect_fails_with_the_actual_reason() {
    let (world, id, _) = back_in_time(job("j"));
    let deployment = world.deployment(id);
    let exit = deployment.exit.as_ref().map(|exit| exit.outcome.clone());
    assert_eq!(
        (deployment.status, exit),
        (DeploymentStatus::Failed, Some(ExitOutcome::Signal { signal: 15, oom_killed: false }))
    );
    assert_eq!(deployment.reason, Some(Reason::Disconnected));
    assert!(deployment.message.contains("stop_on_disconnect"), "{}", deployment.message);
}

/// The instance already counts as lost. The later report corrects its exit status.
#[test]
fn a_late_report_corrects_a_lost_instance() {
    let mut world = World::with_nodes(2);
    let (id, first, node, silent) = cut_off(&mut world, job("j"));
    world.now = silent + CERTAIN;
    world.settle();
    let unknown = world.deployment(id).exit.as_ref().map(|exit| exit.outcome.clone());
    assert_eq!(unknown, Some(ExitOutcome::Unknown(UnknownExit::NodeLost)));
    world.register(node, 4000, 8000);
    world.end_disconnected(first, ExitOutcome::Code(3));
    world.settle();
    assert_eq!(world.deployment(id).exit.as_ref().map(|exit| exit.outcome.clone()), Some(ExitOutcome::Code(3)));
}

#[test]
fn a_deployment_waits_for_its_node_when_configured() {
    let mut world = World::with_nodes(2);
    let mut spec = worker("w", 1);
    spec.on_node_loss = OnNodeLoss::Wait;
    let (_, first, ..) = cut_off(&mut world, spec);
    world.advance(Span::seconds(3600));
    world.settle();
    assert_eq!(state_of(&world, first), InstanceState::Running);
}
