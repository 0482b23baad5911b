//! Tests of the checks for attempts, dependencies and autoscaling when a plan is outdated or wrong.

use crate::common::{World, deployment_id, instance_id, job, name, worker};
use ring_state::{Action, ApplyDeployment, AttemptOutcome, Command, EventKind, RefusalCode, Reply, State, dependency_cycle};
use ring_types::{
    Autoscale, Condition, DependencySpec, DeploymentId, DeploymentStatus, ExitOutcome, Goal, InstanceState, NodeId, OnNodeLoss,
    Prerequisite, Reason, Specification, StopCause,
};

fn attempt(world: &mut World, instance: u128, deployment: DeploymentId, attempt: u32, node: NodeId) -> u32 {
    let id = instance_id(instance);
    world.plan(vec![Action::CreateInstance { id, deployment, slot: 0, attempt, node, restart: false, hold: false }])
}

fn end(world: &mut World, instance: u128, node: NodeId, outcome: ExitOutcome) {
    world.claim(node, 1, instance);
    world.report(node, instance, InstanceState::Running, None);
    world.report(node, instance, InstanceState::Exited, Some(outcome));
}

#[test]
fn an_attempt_follows_only_an_end_that_allows_it() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, Specification { retries: 1, ..job("j") });
    assert_eq!(attempt(&mut world, 1, id, 1, node), 0);
    assert_eq!(attempt(&mut world, 2, id, 2, node), 1, "the first attempt may still run");
    end(&mut world, 1, node, ExitOutcome::Code(1));
    assert_eq!(attempt(&mut world, 2, id, 1, node), 1, "the attempt exists already");
    assert_eq!(attempt(&mut world, 2, id, 2, node), 0);
    assert!(world.state.events(id).any(|e| e.kind == EventKind::Retried && e.message == "attempt 2 of 2"));
    end(&mut world, 2, node, ExitOutcome::Code(1));
    assert_eq!(attempt(&mut world, 3, id, 3, node), 1, "the job has no more attempts");
}

#[test]
fn no_attempt_follows_a_success() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, Specification { retries: 5, ..job("j") });
    attempt(&mut world, 1, id, 1, node);
    end(&mut world, 1, node, ExitOutcome::Code(0));
    assert_eq!(attempt(&mut world, 2, id, 2, node), 1);
}

#[test]
fn a_lost_attempt_is_retried_only_when_configured() {
    for (policy, skipped) in [(OnNodeLoss::Fail, 1), (OnNodeLoss::Wait, 1), (OnNodeLoss::Reschedule, 0)] {
        let mut world = World::new();
        let (a, b) = (world.node(1), world.node(2));
        let (id, _) = world.apply(1, Specification { retries: 1, on_node_loss: policy, ..job("j") });
        attempt(&mut world, 1, id, 1, a);
        world.claim(a, 1, 1);
        world.lose_node(a, 1);
        world.plan(vec![Action::LoseInstance { instance: instance_id(1) }]);
        assert_eq!(attempt(&mut world, 2, id, 2, b), skipped, "{policy}");
    }
}

/// A slow leader can make a plan before a job ends that is applied afterwards.
#[test]
fn a_late_plan_neither_times_out_nor_revives_a_completed_job() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, Specification { retries: 1, timeout: Some(ring_types::Span(1)), ..job("j") });
    attempt(&mut world, 1, id, 1, node);
    world.claim(node, 1, 1);
    world.report(node, 1, InstanceState::Running, None);
    let end = |status| Action::SetStatus {
        verdict: None,
        deployment: id,
        status,
        reason: None,
        message: String::new(),
        conditions: Vec::new(),
        exit: None,
    };
    let ended_it = Action::SetGoal { instance: instance_id(1), goal: Goal::Stop, cause: Some(StopCause::TimedOut) };
    let late = vec![ended_it, end(DeploymentStatus::Running)];
    world.report(node, 1, InstanceState::Exited, Some(ExitOutcome::Code(0)));
    assert_eq!(world.plan(vec![end(DeploymentStatus::Completed)]), 0);
    assert_eq!(world.plan(late), 2);
    let spec = world.state.deployment(id).unwrap().spec.clone();
    assert_eq!(world.instance(1).attempt_outcome(&spec), Some(AttemptOutcome::Completed));
    assert_eq!(world.state.deployment(id).unwrap().status, DeploymentStatus::Completed);
}

#[test]
fn a_late_plan_does_not_retry_a_finished_job() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, Specification { retries: 3, ..job("j") });
    attempt(&mut world, 1, id, 1, node);
    end(&mut world, 1, node, ExitOutcome::Code(1));
    let (reason, message, conditions) = (None, String::new(), Vec::new());
    let failed = Action::SetStatus {
        deployment: id,
        status: DeploymentStatus::Failed,
        reason,
        message,
        conditions,
        exit: None,
        verdict: None,
    };
    assert_eq!(world.plan(vec![failed]), 0);
    assert_eq!(attempt(&mut world, 2, id, 2, node), 1, "the failure is final");
}

#[test]
fn the_leader_records_the_start_time_once() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, job("j"));
    world.create(1, id, node);
    world.claim(node, 1, 1);
    assert_eq!(world.instance(1).running_since, None);
    world.report(node, 1, InstanceState::Running, None);
    let since = world.instance(1).running_since.unwrap();
    assert_eq!(since.0, world.now);
    world.report(node, 1, InstanceState::Running, None);
    world.report(node, 1, InstanceState::Exited, Some(ExitOutcome::Code(0)));
    assert_eq!(world.instance(1).running_since, Some(since));
}

fn on(spec: Specification, names: &[&str]) -> Specification {
    let one = |name: &&str| DependencySpec { deployment: (*name).to_owned(), condition: Prerequisite::Completed, restart: false };
    Specification { depends_on: names.iter().map(one).collect(), ..spec }
}

#[test]
fn a_cycle_created_by_two_clients_is_rejected() {
    let mut world = World::new();
    world.apply(1, on(job("a"), &["b"]));
    world.apply(2, on(job("b"), &["c", "d"]));
    let closing = on(job("c"), &["a"]);
    let deployments = vec![ApplyDeployment::new(deployment_id(3), std::sync::Arc::new(closing.clone()))];
    let reply = world.run(Command::apply_deployments(deployments));
    let Reply::Refused(refusal) = reply else { panic!("{reply:?}") };
    assert_eq!(refusal.code, RefusalCode::Conflict);
    assert_eq!(dependency_cycle(&world.state, [&closing].into_iter()), ["a", "b", "c"]);
    assert_eq!(dependency_cycle(&world.state, [&on(job("c"), &["d"])].into_iter()), Vec::<String>::new());
    // The new specification counts, not the replaced one.
    assert_eq!(dependency_cycle(&world.state, [&closing, &job("b")].into_iter()), Vec::<String>::new());
}

#[test]
fn dependents_are_indexed_by_name_and_after_a_restart() {
    let mut world = World::new();
    let (a, _) = world.apply(1, on(job("a"), &["b"]));
    world.apply(2, job("b"));
    let found = |state: &State| state.dependents_of(&name("ns"), &name("b")).collect::<Vec<_>>();
    assert_eq!(found(&world.state), [a]);
    let loaded = State::from_rows(world.state.revision(), world.state.rows().collect::<Vec<_>>()).unwrap();
    assert_eq!(found(&loaded), [a]);
    world.run(Command::DeleteDeployments { ids: vec![a] });
    world.plan(vec![Action::ForgetDeployment { deployment: a }]);
    assert!(found(&world.state).is_empty());
}

#[test]
fn applying_a_dependency_again_resets_blocked_dependents() {
    let mut world = World::new();
    let (a, _) = world.apply(1, on(job("a"), &["b"]));
    let (b, _) = world.apply(2, on(job("b"), &["c"]));
    let vain = |deployment| Action::SetStatus {
        verdict: None,
        deployment,
        status: DeploymentStatus::Pending,
        reason: Some(Reason::DependencyFailed),
        message: "in vain".to_owned(),
        conditions: vec![Condition::Waiting],
        exit: None,
    };
    assert_eq!(world.plan(vec![vain(a), vain(b)]), 0);
    world.apply(3, job("other"));
    assert_eq!(world.state.deployment(a).unwrap().reason, Some(Reason::DependencyFailed));
    world.apply(4, job("c"));
    for id in [a, b] {
        let now = world.state.deployment(id).unwrap();
        assert_eq!((now.status, Reason::word(now.reason), now.message.as_str()), (DeploymentStatus::Pending, "", ""));
    }
}

#[test]
fn a_started_deployment_is_released_permanently() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, on(job("a"), &["b"]));
    assert!(!world.state.deployment(id).unwrap().released);
    world.create(1, id, node);
    assert!(world.state.deployment(id).unwrap().released);
}

#[test]
fn instances_beyond_the_scale_are_ignored() {
    let mut world = World::new();
    let node = world.node(1);
    let autoscale = Some(Autoscale { min: 1, max: 3, target_cpu: 50 });
    let (id, _) = world.apply(1, Specification { autoscale, ..worker("w", 1) });
    let create = |slot: u32| Action::CreateInstance {
        id: instance_id(slot.into()),
        deployment: id,
        slot,
        attempt: 1,
        node,
        restart: false,
        hold: false,
    };
    assert_eq!(world.plan(vec![create(1)]), 1);
    let scale = Action::Autoscale { deployment: id, from: 1, replicas: 2, message: "cpu".to_owned() };
    assert_eq!(world.plan(vec![scale.clone(), create(1), create(2)]), 1);
    assert_eq!(world.plan(vec![scale]), 1, "the number has changed since the decision");
    let at = world.state.deployment(id).unwrap().scale.unwrap().at.unwrap();
    assert!(at.0 < world.now, "the time is that of the log entry");
}
