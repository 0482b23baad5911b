//! Tests that workers recover. Each slot restarts after its own backoff, without a limit by default.

use std::collections::BTreeSet;

use ring_state::{Command, DeploymentChange as Done};
use ring_types::{
    DeploymentId, DeploymentStatus, ExitOutcome, Goal, InstanceId, Reason, RestartPolicy, Span, Specification, Timestamp,
};

use crate::world::{World, gated, job, needs, worker};

const KILLED: ExitOutcome = ExitOutcome::Signal { signal: 9, oom_killed: false };

/// Returns a worker with the default restart policy.
fn patient(replicas: u32) -> Specification {
    Specification { restart: RestartPolicy::default(), ..worker("w", replicas) }
}

fn limited(replicas: u32, max: u32) -> Specification {
    Specification { restart: RestartPolicy { max, ..RestartPolicy::default() }, ..worker("w", replicas) }
}

fn running(world: &mut World, spec: Specification) -> DeploymentId {
    let id = world.create(spec);
    world.settle();
    world.run_all(id);
    world.advance(Span::seconds(1));
    world.settle();
    id
}

fn kill_all(world: &mut World, id: DeploymentId) {
    world.live(id).iter().for_each(|i| world.end(i.id, KILLED));
    world.settle();
}

/// Advances the time until every slot has a live instance again, and runs these. Returns the times of their creation.
fn come_back(world: &mut World, id: DeploymentId, replicas: usize) -> Vec<Timestamp> {
    let mut seen: BTreeSet<InstanceId> = BTreeSet::new();
    let mut times = Vec::new();
    while world.live(id).len() < replicas {
        world.now = world.settle().wake_at.expect("the planner must request a restart");
        world.settle();
        for instance in world.live(id).iter().filter(|i| seen.insert(i.id)) {
            times.push(instance.created_at);
        }
    }
    let gone: Vec<_> = world.instances(id).iter().filter(|i| i.goal == Goal::Remove).map(|i| i.id).collect();
    gone.into_iter().for_each(|id| world.removed(id));
    world.run_all(id);
    times
}

#[test]
fn ten_replicas_killed_together_repeatedly_all_return_within_their_backoff_and_are_not_pruned() {
    let mut world = World::with_nodes(3);
    let id = running(&mut world, patient(10));
    for round in 1..=12 {
        let killed_at = world.now;
        kill_all(&mut world, id);
        let times = come_back(&mut world, id, 10);
        let backoff = RestartPolicy::default().pause(round);
        assert_eq!(times.len(), 10, "round {round}");
        assert!(times.iter().all(|at| at.since(killed_at) <= backoff), "round {round}: {times:?} after {killed_at:?}");
        assert!(times.iter().collect::<BTreeSet<_>>().len() > 5, "the restarts must happen at different times: {times:?}");
        let pruned = world.apply(Command::Prune { namespace: crate::world::name("ns"), all: false });
        assert_eq!(pruned, ring_state::Reply::Deleted(Vec::new()), "round {round}");
        assert!(world.instances(id).iter().filter(|i| i.state.is_live()).all(|i| i.restarts == round));
    }
    world.advance(Span::seconds(60));
    world.settle();
    assert!(world.live(id).iter().all(|i| i.restarts == 0), "the healthy time resets the restart counts");
    assert_eq!(world.deployment(id).restart_count, 0);
}

#[test]
fn a_limit_counts_for_each_slot_and_stops_only_that_slot() {
    let mut world = World::with_nodes(1);
    let id = running(&mut world, limited(3, 2));
    for _ in 0..3 {
        let first = world.live(id).into_iter().find(|i| i.slot == 0).unwrap();
        world.end(first.id, ExitOutcome::Code(1));
        let Some(wake) = world.settle().wake_at else { break };
        world.now = wake;
        world.settle();
        world.run_all(id);
    }
    let slots: Vec<_> = world.live(id).iter().map(|i| i.slot).collect();
    assert_eq!(slots, [1, 2]);
    world.advance(Span::seconds(1));
    world.settle();
    let shown = world.deployment(id);
    let expected = "1 of 3 stopped after 2 restarts: exited with code 1; apply the deployment again to start them";
    assert_eq!((shown.status, shown.message.as_str()), (DeploymentStatus::Running, expected));
    assert_eq!(world.change(limited(3, 2), false).outcome, Done::Scaled, "an unchanged apply starts the slot again");
    world.settle();
    assert_eq!(world.live(id).len(), 3);
}

#[test]
fn an_apply_restarts_a_failed_worker() {
    let mut world = World::with_nodes(1);
    let id = running(&mut world, limited(2, 0));
    kill_all(&mut world, id);
    assert_eq!(world.deployment(id).status, DeploymentStatus::CrashLoopBackOff);
    let again = world.change(limited(2, 0), false);
    assert_eq!((again.id, again.outcome), (id, Done::Scaled));
    world.settle();
    assert_eq!((world.live(id).len(), world.deployment(id).restart_count), (2, 0));
    assert_eq!(world.change(limited(2, 0), false).outcome, Done::Unchanged);
}

/// A final status from an older release has no effect while instances run.
#[test]
fn a_running_worker_is_scaled_and_updated_in_any_status() {
    let mut world = World::new();
    world.node("n0", 4000, 8000, &[]);
    let spec = |replicas, image: &str| Specification {
        restart: RestartPolicy { max: 1, ..RestartPolicy::default() },
        ..gated("w", replicas, image)
    };
    let id = running(&mut world, spec(3, "v1"));
    let status = ring_state::Action::SetStatus {
        verdict: None,
        deployment: id,
        status: DeploymentStatus::CrashLoopBackOff,
        reason: Some(Reason::ExitCode),
        message: String::new(),
        conditions: Vec::new(),
        exit: None,
    };
    world.apply(Command::Plan { actions: vec![status] });
    let before: Vec<_> = world.live(id).iter().map(|i| i.id).collect();
    let scaled = world.change(spec(4, "v1"), false);
    assert_eq!((scaled.id, scaled.outcome), (id, Done::Scaled));
    world.settle();
    assert!(before.iter().all(|id| world.state.instance(*id).unwrap().goal == Goal::Run));
    assert_eq!(world.live(id).len(), 4);
    assert_eq!(world.change(spec(4, "v2"), false).outcome, Done::Updated(id));
}

/// The first release stored manifests with its default of 5 restarts.
#[test]
fn another_restart_policy_alone_replaces_nothing() {
    let mut world = World::with_nodes(1);
    let id = running(&mut world, limited(2, 5));
    let before = world.live(id);
    let again = world.change(patient(2), false);
    assert_eq!((again.id, again.outcome), (id, Done::Scaled));
    world.settle();
    let after = world.live(id);
    assert_eq!(after.iter().map(|i| i.id).collect::<Vec<_>>(), before.iter().map(|i| i.id).collect::<Vec<_>>());
    assert!(after.iter().zip(&before).all(|(after, before)| after.generation > before.generation), "the generation must grow");
    assert_eq!(world.change(patient(2), false).outcome, Done::Unchanged);

    let stored = Specification { restart: RestartPolicy { max: 5, ..RestartPolicy::default() }, ..job("j") };
    let id = world.create(stored);
    world.settle();
    world.run_all(id);
    world.end(world.live(id)[0].id, ExitOutcome::Code(0));
    world.settle();
    let again = world.change(job("j"), false);
    assert_eq!((again.id, again.outcome), (id, Done::Unchanged), "a job does not run again");
}

#[test]
fn an_oversized_instance_is_placed_when_a_larger_node_joins() {
    for spec in [needs(worker("w", 1), 9000, 1), needs(job("j"), 9000, 1)] {
        let mut world = World::with_nodes(1);
        let id = world.create(spec.clone());
        world.settle();
        assert_eq!(world.deployment(id).reason, Some(Reason::InsufficientResources), "{spec:?}");
        assert!(!world.deployment(id).status.is_final(), "clients must continue to wait");
        world.node("large", 16_000, 8000, &[]);
        world.settle();
        assert_eq!(world.live(id).len(), 1, "{spec:?}");
    }
}

#[test]
fn a_process_has_to_stay_alive_for_a_moment_to_count_as_running() {
    let mut world = World::with_nodes(1);
    let id = world.create(patient(1));
    world.settle();
    world.run(world.live(id)[0].id);
    world.settle();
    assert_eq!(world.deployment(id).status, DeploymentStatus::Creating);
    let wake = world.settle().wake_at.unwrap();
    assert_eq!(wake.since(world.now), Span::seconds(1));
    let first = world.live(id)[0].id;
    world.end(first, ExitOutcome::Code(1));
    world.settle();
    let shown = world.deployment(id);
    assert_eq!((shown.status, Reason::word(shown.reason)), (DeploymentStatus::Restarting, "exit_code"));
    assert!(shown.message.starts_with("exited with code 1; restart 1 after 1s"), "{}", shown.message);
    come_back(&mut world, id, 1);
    assert_eq!(world.deployment(id).status, DeploymentStatus::Running);
}

#[test]
fn a_worker_without_replicas_reports_it() {
    let mut world = World::with_nodes(1);
    let id = world.create(patient(0));
    world.settle();
    let shown = world.deployment(id);
    assert_eq!((shown.status, Reason::word(shown.reason)), (DeploymentStatus::Running, "scaled_to_zero"));
    assert!(shown.message.starts_with("scaled to zero"), "{}", shown.message);
    world.change(patient(1), false);
    world.settle();
    assert_eq!(world.deployment(id).reason, None);
}

#[test]
fn prune_removes_only_finished_deployments() {
    let mut world = World::with_nodes(1);
    let ended = |world: &mut World, name: &str, spec: Specification, outcome| {
        let id = running(world, Specification { name: crate::world::name(name), ..spec });
        world.end(world.live(id)[0].id, outcome);
        world.settle();
        id
    };
    let done = ended(&mut world, "done", job("j"), ExitOutcome::Code(0));
    let failed = ended(&mut world, "failed", job("j"), ExitOutcome::Code(1));
    let given_up = ended(&mut world, "given-up", limited(1, 0), ExitOutcome::Code(1));
    let partly = ended(&mut world, "partly", limited(2, 0), ExitOutcome::Code(1));
    let crashing = ended(&mut world, "crashing", patient(1), ExitOutcome::Code(1));
    let zero = world.create(Specification { name: crate::world::name("zero"), ..patient(0) });
    let waits = world.create(Specification { name: crate::world::name("waits"), ..needs(patient(1), 9000, 1) });
    world.settle();
    let named: BTreeSet<_> = world.state.prunable(&crate::world::name("ns"), false).map(|d| d.id).collect();
    assert_eq!(named, BTreeSet::from([done, failed, given_up]));
    let ring_state::Reply::Deleted(gone) = world.apply(Command::Prune { namespace: crate::world::name("ns"), all: false }) else {
        panic!("the prune was rejected")
    };
    assert_eq!(gone.into_iter().collect::<BTreeSet<_>>(), named);
    assert!([partly, crashing, zero, waits].iter().all(|id| !world.deployment(*id).deleting));
    assert_eq!(world.state.prunable(&crate::world::name("ns"), true).count(), 4);
}
