//! Tests jobs.

use ring_types::{
    Condition, DeploymentStatus, EnvValue, ExitOutcome, Goal, InstanceState, KeyId, NodeStatus, OnNodeLoss, Reason, SecretId,
    Span, StartFailure,
};

use crate::world::{World, creates, job, name, worker};

#[test]
fn a_job_runs_once_and_its_exit_status_is_recorded() {
    let mut world = World::with_nodes(2);
    let id = world.create(job("j"));
    world.settle();
    assert_eq!(world.deployment(id).status, DeploymentStatus::Creating);
    world.run_all(id);
    assert_eq!(world.deployment(id).status, DeploymentStatus::Running);
    let instance = world.live(id)[0].id;
    world.end(instance, ExitOutcome::Code(7));
    world.settle();
    let done = world.deployment(id);
    assert_eq!((done.status, Reason::word(done.reason)), (DeploymentStatus::Failed, "exit_code"));
    assert_eq!(done.exit.as_ref().and_then(ring_types::ExitStatus::code), Some(7));
    assert!(done.message.contains("code 7"), "{}", done.message);
    world.advance(Span::seconds(100_000));
    assert_eq!(world.settle().wake_at, None);
    assert_eq!(world.instances(id).len(), 1);
}

#[test]
fn the_exit_status_determines_the_reason() {
    let killed = |oom_killed| ExitOutcome::Signal { signal: 9, oom_killed };
    let cases = [
        (ExitOutcome::Code(0), DeploymentStatus::Completed, ""),
        (ExitOutcome::Code(1), DeploymentStatus::Failed, "exit_code"),
        (killed(false), DeploymentStatus::Failed, "signal"),
        (killed(true), DeploymentStatus::Failed, "oom_killed"),
    ];
    for (outcome, status, reason) in cases {
        let mut world = World::with_nodes(1);
        let id = world.create(job("j"));
        world.settle();
        world.run_all(id);
        let instance = world.live(id)[0].id;
        world.end(instance, outcome);
        world.settle();
        let done = world.deployment(id);
        assert_eq!((done.status, Reason::word(done.reason)), (status, reason));
    }
}

#[test]
fn a_failed_start_is_retried_after_backoff() {
    let mut world = World::with_nodes(1);
    let id = world.create(job("j"));
    let mut pauses = Vec::new();
    for _ in 0..4 {
        world.settle();
        let instance = world.live(id)[0].id;
        world.fail_start(instance, StartFailure::ImageNotFound);
        let plan = world.settle();
        let shown = world.deployment(id);
        assert_eq!((shown.status, Reason::word(shown.reason)), (DeploymentStatus::ImagePullBackOff, "image_not_found"));
        assert_eq!(shown.conditions, [Condition::BackingOff]);
        let wake = plan.wake_at.unwrap();
        pauses.push(wake.since(world.now).0);
        world.now = wake;
        let old = world.instances(id).into_iter().filter(|i| i.goal == Goal::Remove).map(|i| i.id).collect::<Vec<_>>();
        old.into_iter().for_each(|id| world.removed(id));
    }
    assert_eq!(pauses, [1000, 2000, 4000, 8000]);
    world.settle();
    assert_eq!(world.deployment(id).status, DeploymentStatus::ImagePullBackOff, "the status stays until a start succeeds");
    world.run_all(id);
    assert_eq!(world.deployment(id).status, DeploymentStatus::Running);
    assert!(world.live(id).iter().all(|i| i.attempt == 1));
}

#[test]
fn each_failed_step_has_a_status_of_its_own() {
    let cases = [
        (StartFailure::ImagePull, DeploymentStatus::ImagePullBackOff),
        (StartFailure::Create, DeploymentStatus::CreateContainerError),
        (StartFailure::Network, DeploymentStatus::NetworkError),
        (StartFailure::Config, DeploymentStatus::ConfigError),
        (StartFailure::FileSystem, DeploymentStatus::FileSystemError),
        (StartFailure::Other, DeploymentStatus::Error),
    ];
    for (cause, status) in cases {
        for spec in [job("d"), worker("d", 1)] {
            let mut world = World::with_nodes(1);
            let id = world.create(spec);
            world.settle();
            let instance = world.live(id)[0].id;
            world.fail_start(instance, cause);
            world.settle();
            let shown = world.deployment(id);
            assert_eq!((shown.status, Reason::word(shown.reason)), (status, cause.as_str()));
            assert!(shown.message.starts_with("simulated failure; "), "{}", shown.message);
        }
    }
}

#[test]
fn a_missing_secret_blocks_creation_until_it_exists() {
    let mut world = World::with_nodes(1);
    let mut spec = job("j");
    spec.environment.insert("URL".to_owned(), EnvValue::Secret("db-url".to_owned()));
    let id = world.create(spec);
    assert_eq!(creates(&world.settle()), 0);
    let shown = world.deployment(id);
    assert_eq!(shown.status, DeploymentStatus::ConfigError);
    assert!(shown.message.contains("secret 'db-url' does not exist"), "{}", shown.message);
    let secret = SecretId(world.new_uuid());
    let (namespace, name) = (name("ns"), name("db-url"));
    world.apply(ring_state::Command::PutSecret { id: secret, namespace, name, sealed: vec![1], key: KeyId(0), create: true });
    world.settle();
    assert_eq!(world.deployment(id).status, DeploymentStatus::Creating);
    assert_eq!(world.deployment(id).message, "");
}

#[test]
fn a_lost_node_fails_a_job_and_a_late_report_corrects_it() {
    let mut world = World::with_nodes(1);
    let id = world.create(job("j"));
    world.settle();
    world.run_all(id);
    let instance = world.live(id)[0].clone();
    world.set_node(instance.node, NodeStatus::Unreachable);
    world.settle();
    let shown = world.deployment(id);
    assert_eq!((shown.status, &shown.conditions[..]), (DeploymentStatus::Running, &[Condition::NodeUnreachable][..]));
    world.set_node(instance.node, NodeStatus::Lost);
    world.settle();
    let shown = world.deployment(id);
    assert_eq!((shown.status, Reason::word(shown.reason)), (DeploymentStatus::Failed, "node_lost"));
    assert_eq!(shown.exit.as_ref().and_then(ring_types::ExitStatus::code), None);
    world.register(instance.node, 4000, 8000);
    world.settle();
    assert_eq!(world.instances(id)[0].goal, Goal::Run, "the instance continues, so its exit status can be recorded");
    world.end(instance.id, ExitOutcome::Code(0));
    world.settle();
    let shown = world.deployment(id);
    assert_eq!((shown.status, Reason::word(shown.reason)), (DeploymentStatus::Completed, ""));
    assert_eq!(world.instances(id).len(), 1);
}

#[test]
fn an_unclaimed_instance_of_a_lost_node_is_placed_again() {
    let mut world = World::with_nodes(2);
    let id = world.create(job("j"));
    world.settle();
    let first = world.live(id)[0].clone();
    world.set_node(first.node, NodeStatus::Lost);
    world.settle();
    let live = world.live(id);
    assert_eq!(live.len(), 1);
    assert_ne!(live[0].node, first.node);
    assert_eq!(live[0].attempt, 1);
    assert_eq!(world.deployment(id).start_failures, 0);
}

/// A slow leader planned before a claim was committed, and the plan is applied afterwards. It must not stop the running instance.
#[test]
fn a_late_plan_that_marks_an_instance_lost_has_no_further_effect() {
    let mut world = World::with_nodes(2);
    let id = world.create(job("j"));
    world.settle();
    let first = world.live(id)[0].clone();
    let claimed_before = world.state.clone();
    world.claim(first.id);
    world.set_node(first.node, NodeStatus::Lost);
    let claimed = std::mem::replace(&mut world.state, claimed_before);
    world.set_node(first.node, NodeStatus::Lost);
    let late = world.plan_all();
    world.state = claimed;
    world.apply(ring_state::Command::Plan { actions: late.actions });
    let now = world.state.instance(first.id).unwrap();
    assert_eq!((now.state, now.goal), (InstanceState::Lost, Goal::Run));
    assert_eq!(world.instances(id).len(), 1);
}

#[test]
fn a_job_that_may_have_run_is_never_recreated() {
    for policy in [OnNodeLoss::Fail, OnNodeLoss::Reschedule] {
        let mut world = World::with_nodes(2);
        let id = world.create(ring_types::Specification { on_node_loss: policy, ..job("j") });
        world.settle();
        let first = world.live(id)[0].clone();
        world.claim(first.id);
        world.set_node(first.node, NodeStatus::Lost);
        world.advance(Span::seconds(1000));
        world.settle();
        assert_eq!(world.instances(id).len(), 1);
        assert_eq!(world.deployment(id).reason, Some(Reason::NodeLost));
    }
}

#[test]
fn a_job_that_waits_for_its_node_continues_when_it_returns() {
    let mut world = World::with_nodes(2);
    let id = world.create(ring_types::Specification { on_node_loss: OnNodeLoss::Wait, ..job("j") });
    world.settle();
    world.run_all(id);
    let first = world.live(id)[0].clone();
    world.set_node(first.node, NodeStatus::Lost);
    world.settle();
    let shown = world.deployment(id);
    assert_eq!((shown.status, &shown.conditions[..]), (DeploymentStatus::Running, &[Condition::NodeUnreachable][..]));
    world.register(first.node, 4000, 8000);
    world.settle();
    assert!(world.deployment(id).conditions.is_empty());
    world.end(first.id, ExitOutcome::Code(0));
    world.settle();
    assert_eq!(world.deployment(id).status, DeploymentStatus::Completed);
}

#[test]
fn a_removed_node_ends_a_job_with_an_unknown_exit() {
    let mut world = World::with_nodes(2);
    let id = world.create(job("j"));
    world.settle();
    world.run_all(id);
    let node = world.live(id)[0].node;
    world.apply(ring_state::Command::RemoveNode { node });
    world.settle();
    let shown = world.deployment(id);
    assert_eq!((shown.status, Reason::word(shown.reason)), (DeploymentStatus::Failed, "node_removed"));
    world.delete(id);
    world.settle();
    assert!(world.state.deployment(id).is_none());
}

#[test]
fn deleting_stops_then_forgets() {
    let mut world = World::with_nodes(1);
    let id = world.create(job("j"));
    world.settle();
    world.run_all(id);
    let instance = world.live(id)[0].id;
    world.delete(id);
    world.settle();
    assert_eq!(world.state.instance(instance).unwrap().goal, Goal::Remove);
    world.end(instance, ExitOutcome::Signal { signal: 15, oom_killed: false });
    world.settle();
    assert!(world.state.deployment(id).is_some(), "the instance is not removed yet");
    world.removed(instance);
    world.settle();
    assert!(world.state.deployment(id).is_none());
    assert!(world.state.instance(instance).is_none());
}

#[test]
fn a_deployment_on_a_lost_node_can_be_deleted() {
    let mut world = World::with_nodes(1);
    let id = world.create(job("j"));
    world.settle();
    world.run_all(id);
    let node = world.live(id)[0].node;
    world.set_node(node, NodeStatus::Lost);
    world.delete(id);
    world.settle();
    assert!(world.state.deployment(id).is_none());
}

#[test]
fn a_successor_waits_until_the_job_has_stopped() {
    let mut world = World::with_nodes(1);
    let old = world.create(job("j"));
    world.settle();
    world.run_all(old);
    let first = world.live(old)[0].id;
    world.delete(old);
    let middle = world.create(job("j"));
    world.settle();
    world.delete(middle);
    let new = world.create(job("j"));
    world.settle();
    assert!(world.live(new).is_empty(), "the first instance still runs");
    assert_eq!(world.deployment(new).reason, Some(Reason::Replacing));
    world.end(first, ExitOutcome::Code(0));
    world.settle();
    assert_eq!(world.live(new).len(), 1);
    assert_eq!(world.deployment(new).status, DeploymentStatus::Creating);
    world.removed(first);
    world.settle();
    assert_eq!(world.state.deployments().count(), 1);
    assert_eq!(world.live(new)[0].state, InstanceState::Assigned);
}
