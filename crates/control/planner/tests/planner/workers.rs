//! Tests workers.

use crate::rollouts::startable;
use ring_state::Command;
use ring_types::{
    Condition, DeploymentStatus, ExitOutcome, Goal, InstanceState, NodeStatus, OnNodeLoss, Reason, Span, Specification,
    StartFailure, UnknownExit,
};

use crate::world::{World, creates, is_jittered, worker};

#[test]
fn replicas_are_created_and_maintained() {
    let mut world = World::with_nodes(3);
    let id = world.create(worker("w", 3));
    world.settle();
    world.run_all(id);
    assert_eq!(world.deployment(id).status, DeploymentStatus::Running);
    let mut nodes: Vec<_> = world.live(id).iter().map(|i| i.node).collect();
    nodes.dedup();
    assert_eq!(nodes.len(), 3, "the instances must run on different nodes");
}

#[test]
fn scaling_down_removes_inactive_slots_then_the_highest() {
    let mut world = World::with_nodes(2);
    let id = world.create(worker("w", 4));
    world.settle();
    for instance in world.live(id).iter().filter(|i| i.slot != 1) {
        world.run(instance.id);
    }
    world.settle();
    world.create(worker("w", 2));
    world.settle();
    let kept: Vec<_> = world.live(id).iter().filter(|i| i.goal == Goal::Run).map(|i| i.slot).collect();
    assert_eq!(kept, [0, 2]);
    world.create(worker("w", 3));
    world.settle();
    assert_eq!(world.live(id).iter().filter(|i| i.goal == Goal::Run).count(), 2, "slot 1 is still stopping");
    let ending = world.live(id).iter().find(|i| i.slot == 1).unwrap().id;
    world.end(ending, ExitOutcome::NotStarted { cause: StartFailure::Cancelled, message: String::new() });
    world.settle();
    let mut kept: Vec<_> = world.live(id).iter().filter(|i| i.goal == Goal::Run).map(|i| i.slot).collect();
    kept.sort_unstable();
    assert_eq!(kept, [0, 1, 2]);
    assert_eq!(world.deployment(id).restart_count, 0);
}

#[test]
fn no_replicas_is_fine() {
    let mut world = World::with_nodes(1);
    let id = world.create(worker("w", 0));
    assert_eq!(creates(&world.settle()), 0);
    assert_eq!(world.deployment(id).status, DeploymentStatus::Running);
}

/// Runs a worker with one replica and crashes it repeatedly. Returns the delay before each restart.
fn crash(world: &mut World, id: ring_types::DeploymentId, times: usize, outcome: &ExitOutcome) -> Vec<u64> {
    let mut pauses = Vec::new();
    for _ in 0..times {
        world.settle();
        let Some(instance) = world.live(id).first().map(|i| i.id) else { break };
        world.run(instance);
        world.settle();
        world.end(instance, outcome.clone());
        let plan = world.settle();
        let Some(wake) = plan.wake_at else { break };
        pauses.push(wake.since(world.now).0);
        world.now = wake;
        let gone: Vec<_> = world.instances(id).iter().filter(|i| i.goal == Goal::Remove).map(|i| i.id).collect();
        gone.into_iter().for_each(|id| world.removed(id));
    }
    pauses
}

#[test]
fn a_crashing_worker_restarts_with_backoff_then_fails() {
    let mut world = World::with_nodes(1);
    let id = world.create(worker("w", 1));
    let pauses = crash(&mut world, id, 10, &ExitOutcome::Code(1));
    let spread = |(n, pause): (usize, &u64)| is_jittered(Span(*pause), Span::seconds(1 << n));
    assert!(pauses.len() == 5 && pauses.iter().enumerate().all(spread), "{pauses:?}");
    let shown = world.deployment(id);
    assert_eq!(
        (shown.status, Reason::word(shown.reason), shown.restart_count),
        (DeploymentStatus::CrashLoopBackOff, "exit_code", 5)
    );
    world.advance(Span::seconds(100_000));
    world.settle();
    assert!(world.live(id).is_empty());
    assert!(world.instances(id).iter().filter(|i| i.goal == Goal::Run).count() == 1, "the last instance is kept for its logs");
}

#[test]
fn a_missing_command_causes_no_restarts() {
    for code in [126, 127] {
        let mut world = World::with_nodes(1);
        let id = world.create(worker("w", 1));
        assert!(crash(&mut world, id, 3, &ExitOutcome::Code(code)).is_empty());
        assert_eq!(world.deployment(id).status, DeploymentStatus::CrashLoopBackOff);
        assert_eq!(world.deployment(id).restart_count, 0);
    }
}

#[test]
fn a_healthy_window_resets_the_restart_count() {
    let mut world = World::with_nodes(1);
    let id = world.create(worker("w", 1));
    crash(&mut world, id, 3, &ExitOutcome::Code(1));
    world.settle();
    world.run_all(id);
    assert_eq!(world.deployment(id).restart_count, 3);
    world.advance(Span::seconds(9));
    let wake = world.settle().wake_at.unwrap();
    assert_eq!(wake.since(world.now), Span::seconds(50), "the instance has already run for ten seconds");
    world.now = wake;
    assert_eq!(world.settle().wake_at, None);
    assert_eq!(world.deployment(id).restart_count, 0);
}

#[test]
fn a_worker_reports_its_pending_restart() {
    let mut world = World::with_nodes(1);
    let id = world.create(worker("w", 1));
    world.settle();
    world.run_all(id);
    let instance = world.live(id)[0].id;
    world.end(instance, ExitOutcome::Code(3));
    world.settle();
    let shown = world.deployment(id);
    assert_eq!((shown.status, &shown.conditions[..]), (DeploymentStatus::Restarting, &[Condition::BackingOff][..]));
    assert_eq!(shown.message, "exited with code 3; restart 1 of 5 after 1s");
}

#[test]
fn an_exit_caused_by_the_host_is_not_a_crash() {
    let mut world = World::with_nodes(1);
    let id = world.create(worker("w", 1));
    world.settle();
    world.run_all(id);
    let instance = world.live(id)[0].id;
    world.end(instance, ExitOutcome::Unknown(UnknownExit::HostRestarted));
    world.settle();
    assert_eq!(world.live(id).len(), 1);
    assert_eq!(world.deployment(id).restart_count, 0);
}

#[test]
fn lost_instances_are_replaced_and_removed_when_the_node_returns() {
    let mut world = World::with_nodes(2);
    let id = world.create(worker("w", 2));
    world.settle();
    world.run_all(id);
    let first = world.live(id)[0].clone();
    world.set_node(first.node, NodeStatus::Lost);
    world.settle();
    assert_eq!(world.live(id).len(), 2);
    assert!(world.live(id).iter().all(|i| i.node != first.node));
    assert_eq!(world.deployment(id).restart_count, 0);
    world.register(first.node, 4000, 8000);
    world.settle();
    let lost = world.state.instance(first.id).unwrap();
    assert_eq!((lost.state, lost.goal), (InstanceState::Lost, Goal::Remove));
    world.end(first.id, ExitOutcome::Code(0));
    world.settle();
    world.removed(first.id);
    world.settle();
    assert!(world.state.instance(first.id).is_none());
}

#[test]
fn losing_a_node_can_be_waited_for_or_be_a_failure() {
    for (policy, status) in [(OnNodeLoss::Wait, DeploymentStatus::Running), (OnNodeLoss::Fail, DeploymentStatus::Failed)] {
        let mut world = World::with_nodes(2);
        let id = world.create(Specification { on_node_loss: policy, ..worker("w", 1) });
        world.settle();
        world.run_all(id);
        let first = world.live(id)[0].clone();
        world.set_node(first.node, NodeStatus::Lost);
        world.settle();
        assert_eq!(world.deployment(id).status, status);
        assert_eq!(world.instances(id).len(), 1);
        world.register(first.node, 4000, 8000);
        world.settle();
        assert_eq!(world.deployment(id).status, status);
        assert_eq!(world.instances(id).len(), 1);
    }
}

#[test]
fn a_removed_node_cannot_return() {
    for lost_first in [false, true] {
        let mut world = World::with_nodes(2);
        let id = world.create(Specification { on_node_loss: OnNodeLoss::Fail, ..worker("w", 1) });
        world.settle();
        world.run_all(id);
        let node = world.live(id)[0].node;
        if lost_first {
            world.set_node(node, NodeStatus::Lost);
            world.settle();
            let shown = world.deployment(id);
            assert_eq!((shown.status, Reason::word(shown.reason)), (DeploymentStatus::Failed, "node_lost"));
            assert!(shown.message.contains("until the node returns"), "{}", shown.message);
        }
        world.apply(Command::RemoveNode { node });
        world.settle();
        let shown = world.deployment(id);
        assert_eq!((shown.status, Reason::word(shown.reason)), (DeploymentStatus::Failed, "node_removed"), "{lost_first}");
        assert_eq!(shown.message, "its node was removed from the cluster before it reported the result");
        assert!(world.live(id).is_empty());
    }
}

#[test]
fn a_replacement_starts_when_the_old_one_has_stopped() {
    let mut world = World::with_nodes(1);
    let old = world.create(worker("w", 2));
    world.settle();
    world.run_all(old);
    let new = world.change(Specification { image: "other".to_owned(), ..worker("w", 2) }, true).id;
    assert_ne!(old, new);
    world.settle();
    assert_eq!(world.prepare_all(new), 2);
    assert_eq!(startable(&world, new), 0);
    for instance in world.live(old) {
        assert!(instance.goal > Goal::Run);
        world.end(instance.id, ExitOutcome::Code(0));
    }
    world.settle();
    assert_eq!(startable(&world, new), 2);
}

#[test]
fn a_plan_is_limited_and_reports_remaining_work() {
    let mut world = World::with_nodes(1);
    let large = world.create(worker("large", 3000));
    let small = world.create(worker("small", 1));
    let plan = world.step();
    assert!(plan.actions.len() <= ring_state::limits::ACTIONS_PER_PLAN);
    assert!(plan.remaining.contains(&large) && plan.remaining.contains(&small));
    world.settle();
    assert_eq!((world.live(large).len(), world.live(small).len()), (3000, 1));
}
