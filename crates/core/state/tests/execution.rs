//! Tests that an instance runs at most once and that no exit status is lost or invented.

use crate::common::{World, deployment_id, instance_id, job, worker};
use ring_state::{Action, Command, EventKind, InstanceReport, NodeChange, NodeUpdate, RefusalCode, Reply};
use ring_types::{Epoch, ExitOutcome, ExitStatus, Goal, InstanceState, NodeStatus, Span, StartFailure, Timestamp, UnknownExit};

#[test]
fn a_claim_needs_the_right_node_and_the_current_epoch() {
    let mut world = World::new();
    let (a, b) = (world.node(1), world.node(2));
    let (id, _) = world.apply(1, job("j"));
    assert_eq!(world.create(1, id, a), 0);
    assert!(!world.claim(b, 1, 1), "the instance is on another node");
    assert!(!world.claim(a, 0, 1), "the epoch is outdated");
    assert!(world.claim(a, 1, 1));
    assert!(world.claim(a, 1, 1), "a repeated claim is accepted");
    assert_eq!(world.register(a, 2).0, 2);
    assert!(!world.claim(a, 1, 1), "the agent has restarted since");
    assert!(world.claim(a, 2, 1), "the restarted agent can repeat its claim");
}

#[test]
fn a_stopping_instance_cannot_be_claimed() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, job("j"));
    world.create(1, id, node);
    world.plan(vec![Action::SetGoal { instance: instance_id(1), goal: Goal::Stop, cause: None }]);
    assert!(!world.claim(node, 1, 1));
}

#[test]
fn a_job_is_not_started_again_once_it_may_have_run() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, job("j"));
    assert_eq!(world.create(1, id, node), 0);
    assert_eq!(world.create(2, id, node), 1, "the slot has a live instance");
    world.claim(node, 1, 1);
    world.report(node, 1, InstanceState::Running, None);
    world.report(node, 1, InstanceState::Exited, Some(ExitOutcome::Code(7)));
    assert_eq!(world.create(2, id, node), 1, "the job has run");
}

#[test]
fn a_job_that_certainly_never_started_may_be_bound_again() {
    let mut world = World::new();
    let (a, b) = (world.node(1), world.node(2));
    let (id, _) = world.apply(1, job("j"));
    world.create(1, id, a);
    world.lose_node(a, 1);
    assert_eq!(world.plan(vec![Action::LoseInstance { instance: instance_id(1) }]), 0);
    let exit = world.instance(1).exit.clone().unwrap();
    assert!(matches!(exit.outcome, ExitOutcome::NotStarted { cause: StartFailure::NodeGone, .. }));
    assert_eq!(world.create(2, id, b), 0);
    assert!(!world.claim(a, 1, 1), "the claim of a lost node is rejected");
}

#[test]
fn a_late_report_corrects_a_lost_job() {
    let mut world = World::new();
    let (a, b) = (world.node(1), world.node(2));
    let (id, _) = world.apply(1, job("j"));
    world.create(1, id, a);
    world.claim(a, 1, 1);
    world.report(a, 1, InstanceState::Running, None);
    world.lose_node(a, 1);
    world.plan(vec![Action::LoseInstance { instance: instance_id(1) }]);
    assert_eq!(world.instance(1).exit.as_ref().unwrap().outcome, ExitOutcome::Unknown(UnknownExit::NodeLost));
    assert_eq!(world.create(2, id, b), 1, "the job may have run");
    world.register(a, 1);
    world.report(a, 1, InstanceState::Running, None);
    assert_eq!(world.instance(1).state, InstanceState::Lost, "a state never moves back");
    world.report(a, 1, InstanceState::Exited, Some(ExitOutcome::Code(3)));
    assert_eq!(world.instance(1).exit.as_ref().unwrap().outcome, ExitOutcome::Code(3));
    assert!(world.state.events(id).any(|e| e.kind == EventKind::ExitCorrected));
    world.report(a, 1, InstanceState::Exited, Some(ExitOutcome::Code(0)));
    assert_eq!(world.instance(1).exit.as_ref().unwrap().outcome, ExitOutcome::Code(3), "the corrected exit status is final");
}

#[test]
fn a_report_of_another_node_or_without_a_claim_is_dropped() {
    let mut world = World::new();
    let (a, b) = (world.node(1), world.node(2));
    let (id, _) = world.apply(1, job("j"));
    world.create(1, id, a);
    world.report(a, 1, InstanceState::Exited, Some(ExitOutcome::Code(0)));
    assert_eq!(world.instance(1).state, InstanceState::Assigned, "an unclaimed instance cannot have run");
    world.claim(a, 1, 1);
    world.report(b, 1, InstanceState::Exited, Some(ExitOutcome::Code(0)));
    assert_eq!(world.instance(1).state, InstanceState::Claimed);
    world.report(a, 1, InstanceState::Exited, None);
    assert_eq!(world.instance(1).state, InstanceState::Claimed, "an ended instance needs an exit status");
}

#[test]
fn a_claimed_instance_is_not_removed_before_its_exit_is_reported() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, job("j"));
    world.create(1, id, node);
    world.claim(node, 1, 1);
    world.report(node, 1, InstanceState::Removed, None);
    assert_eq!(world.instance(1).state, InstanceState::Claimed, "the instance may have run");
    world.report(node, 1, InstanceState::Running, None);
    world.report(node, 1, InstanceState::Removed, None);
    assert_eq!(world.instance(1).state, InstanceState::Running, "the instance has run");
    world.report(node, 1, InstanceState::Exited, Some(ExitOutcome::Code(7)));
    world.report(node, 1, InstanceState::Removed, None);
    assert_eq!(world.instance(1).state, InstanceState::Removed, "the exit status is stored");
    assert_eq!(world.instance(1).exit.as_ref().unwrap().outcome, ExitOutcome::Code(7));
}

#[test]
fn an_unclaimed_instance_is_removed_without_a_report() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, job("j"));
    world.create(1, id, node);
    world.report(node, 1, InstanceState::Removed, None);
    assert_eq!(world.instance(1).state, InstanceState::Removed);
    assert_eq!(world.instance(1).exit, None);
}

#[test]
fn a_lost_instance_can_still_report_its_exit() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, job("j"));
    world.create(1, id, node);
    world.claim(node, 1, 1);
    world.lose_node(node, 1);
    world.plan(vec![Action::LoseInstance { instance: instance_id(1) }]);
    world.register(node, 1);
    for state in [InstanceState::Exited, InstanceState::Removed] {
        world.report(node, 1, state, None);
        assert_eq!(world.instance(1).state, InstanceState::Lost, "{state} without an exit status");
    }
    world.report(node, 1, InstanceState::Removed, Some(ExitOutcome::Code(3)));
    assert_eq!(world.instance(1).state, InstanceState::Removed);
    assert_eq!(world.instance(1).exit.as_ref().unwrap().outcome, ExitOutcome::Code(3));
}

#[test]
fn a_worker_slot_has_one_live_instance_and_counts_restarts() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, worker("w", 1));
    world.create(1, id, node);
    assert_eq!(world.create(2, id, node), 1);
    world.claim(node, 1, 1);
    world.report(node, 1, InstanceState::Exited, Some(ExitOutcome::Code(1)));
    let again =
        Action::CreateInstance { id: instance_id(2), deployment: id, slot: 0, attempt: 2, node, restart: true, hold: false };
    assert_eq!(world.plan(vec![again]), 0);
    assert_eq!(world.state.deployment(id).unwrap().restart_count, 1);
    let outside =
        Action::CreateInstance { id: instance_id(3), deployment: id, slot: 1, attempt: 1, node, restart: false, hold: false };
    assert_eq!(world.plan(vec![outside]), 1, "the slot exceeds the replicas");
}

#[test]
fn placement_is_checked_again_against_free_capacity() {
    let mut world = World::new();
    let node = world.node(1);
    let mut spec = worker("w", 3);
    spec.resources.requests.memory = Some(ring_types::Memory(5 << 30));
    let (id, _) = world.apply(1, spec);
    let create = |n, slot| Action::CreateInstance {
        id: instance_id(n),
        deployment: id,
        slot,
        attempt: 1,
        node,
        restart: false,
        hold: false,
    };
    assert_eq!(world.plan(vec![create(1, 0), create(2, 1)]), 1, "8 GiB are enough for only one instance");
    world.claim(node, 1, 1);
    world.report(node, 1, InstanceState::Exited, Some(ExitOutcome::Code(0)));
    assert_eq!(world.plan(vec![create(2, 1)]), 0, "the memory is free again");
}

#[test]
fn a_lost_node_comes_back_by_registering_only() {
    let mut world = World::new();
    let node = world.node(1);
    world.lose_node(node, 1);
    let change =
        ring_state::NodeChange { node, epoch: ring_types::Epoch(2), status: NodeStatus::Ready, held: false, silent_since: None };
    world.run(Command::SetNodeStatus { changes: vec![change] });
    assert_eq!(world.state.node(node).unwrap().status, NodeStatus::Lost);
    assert_eq!(world.register(node, 1).0, 3, "a lost node always gets a new epoch");
}

#[test]
fn reports_of_an_older_epoch_are_rejected() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, worker("w", 1));
    world.create(1, id, node);
    world.claim(node, 1, 1);
    let outcome = ExitOutcome::NotStarted { cause: StartFailure::Create, message: "no such command".to_owned() };
    let exit = ExitStatus { outcome, started_at: None, finished_at: Timestamp(5), node };
    let report = InstanceReport { exit: Some(exit), ..InstanceReport::new(instance_id(1), InstanceState::Exited) };
    let said = |epoch| Command::Report { node, epoch: Some(Epoch(epoch)), reports: vec![report.clone()] };
    // The agent starts again without its ledger and starts the instance that failed before.
    assert_eq!(world.register(node, 2), Epoch(2));
    world.claim(node, 2, 1);
    let Reply::Refused(refused) = world.run(said(1)) else { panic!("the report was accepted") };
    assert_eq!(refused.code, RefusalCode::Conflict, "{refused}");
    assert_eq!((world.instance(1).state, world.instance(1).exit.is_none()), (InstanceState::Claimed, true));
    assert_eq!(world.run(said(2)), Reply::Done);
    assert_eq!(world.instance(1).state, InstanceState::Exited);
}

#[test]
fn unreachability_does_not_start_before_the_last_contact() {
    let mut world = World::new();
    let node = world.node(1);
    let change = |status, silent_since| NodeChange { node, epoch: Epoch(1), status, held: false, silent_since };
    let mut silence = |change| {
        world.run(Command::SetNodeStatus { changes: vec![change] });
        (world.state.node(node).unwrap().unreachable_since(), world.state.clock())
    };
    let early = Some(Timestamp(1));
    let (first, _) = silence(change(NodeStatus::Unreachable, early));
    assert!(first > early, "the node registered later: {first:?}");
    let (none, back) = silence(change(NodeStatus::Ready, None));
    assert_eq!(none, None);
    // A change of a previous leader. A heartbeat arrived after it.
    let (old, now) = silence(change(NodeStatus::Lost, first));
    assert_eq!(old, Some(back));
    assert!(now > back);
    let mut world = World::new();
    let node = world.node(1);
    let later = world.state.clock() + Span::seconds(100);
    let lost = NodeChange { node, epoch: Epoch(1), status: NodeStatus::Lost, held: false, silent_since: Some(later) };
    world.run(Command::SetNodeStatus { changes: vec![lost] });
    assert_eq!(world.state.node(node).unwrap().unreachable_since(), Some(later));
}

#[test]
fn only_a_node_out_of_contact_is_declared_lost() {
    let mut world = World::new();
    let node = world.node(1);
    let lost = Command::UpdateNode(NodeUpdate {
        node,
        labels: None,
        schedulable: None,
        drain: None,
        lost: true,
        until_return: false,
        shutdown: false,
        admit: false,
    });
    let Reply::Refused(refused) = world.run(lost.clone()) else { panic!("a reachable node was declared lost") };
    assert_eq!(refused.code, RefusalCode::Conflict, "{refused}");
    let silent = NodeChange { node, epoch: Epoch(1), status: NodeStatus::Unreachable, held: true, silent_since: None };
    world.run(Command::SetNodeStatus { changes: vec![silent] });
    assert!(world.state.node(node).unwrap().held);
    world.run(lost.clone());
    let now = world.state.node(node).unwrap().clone();
    assert_eq!((now.status, now.held, now.epoch), (NodeStatus::Lost, false, Epoch(2)));
    world.run(lost);
    assert_eq!(world.state.node(node).unwrap().epoch, Epoch(2), "a repeated request changes nothing");
}

#[test]
fn a_deployment_is_removed_after_its_last_instance() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, worker("w", 1));
    world.create(1, id, node);
    world.claim(node, 1, 1);
    assert_eq!(world.run(Command::DeleteDeployments { ids: vec![id] }), Reply::Deleted(vec![id]));
    let forget = || vec![Action::ForgetDeployment { deployment: id }];
    assert_eq!(world.plan(forget()), 1);
    assert_eq!(world.plan(vec![Action::ForgetInstance { instance: instance_id(1) }]), 1, "the instance still exists on its node");
    world.plan(vec![Action::SetGoal { instance: instance_id(1), goal: Goal::Remove, cause: None }]);
    world.report(node, 1, InstanceState::Exited, Some(ExitOutcome::Signal { signal: 15, oom_killed: false }));
    world.report(node, 1, InstanceState::Removed, None);
    assert_eq!(world.plan(vec![Action::ForgetInstance { instance: instance_id(1) }]), 0);
    assert_eq!(world.plan(forget()), 0);
    assert!(world.state.deployment(deployment_id(1)).is_none());
    assert_eq!(world.state.events(id).count(), 0);
}
