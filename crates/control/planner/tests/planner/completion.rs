//! Tests workers that `restart.on` lets end, and the dependencies on them.

use ring_state::{Command, DeploymentChange};
use ring_types::DeploymentStatus::{Completed, Failed, Pending, Running};
use ring_types::ExitOutcome::{self, Code, Unknown};
use ring_types::RestartOn::{self, Always, Failure, Never};
use ring_types::{DependencySpec, NodeStatus, Obstacle, Prerequisite, Reason, Span, Specification, StartFailure, UnknownExit};

use crate::data_world::with_folder;
use crate::world::{DEADLINE, World, gated, worker};

fn seed(restart_on: RestartOn, replicas: u32) -> Specification {
    Specification { restart_on, ..gated("db", replicas, "v1") }
}

pub(crate) fn after(dependency: &str, condition: Prerequisite, spec: Specification) -> Specification {
    Specification { depends_on: vec![DependencySpec { deployment: dependency.to_owned(), condition, restart: false }], ..spec }
}

fn ended(spec: Specification, outcome: ExitOutcome) -> World {
    let mut world = World::running(spec, 2);
    world.end(world.slots()[&0].id, outcome);
    world.run_for(10);
    world
}

#[test]
fn the_policy_decides_only_about_the_exits_of_the_program() {
    let cases = [
        (Code(0), [Running, Completed, Completed]),
        (Code(3), [Running, Running, Failed]),
        (ExitOutcome::Signal { signal: 9, oom_killed: true }, [Running, Running, Failed]),
        (Unknown(UnknownExit::HostRestarted), [Running; 3]),
        (Unknown(UnknownExit::InstanceVanished), [Running; 3]),
    ];
    for (outcome, expected) in cases {
        for (policy, status) in [Always, Failure, Never].into_iter().zip(expected) {
            let world = ended(seed(policy, 1), outcome.clone());
            let found = world.deployment(world.db());
            assert_eq!((found.status, world.slots().len()), (status, usize::from(status == Running)), "{policy} {outcome:?}");
            assert_eq!(found.exit.as_ref().map(|exit| &exit.outcome), (status != Running).then_some(&outcome));
        }
    }
}

#[test]
fn a_failed_start_a_drain_a_disconnect_and_a_lost_node_are_no_result() {
    let mut world = World::with_nodes(3);
    let id = world.create(seed(Never, 1));
    world.settle();
    world.fail_start(world.live(id)[0].id, StartFailure::ImagePull);
    world.run_for(10);
    let first = world.live(id)[0].node;
    world.drain_within(first, 600);
    world.run_for(10);
    assert!(world.live(id).iter().all(|i| i.node != first), "the record of the failed start must not delay the drain");
    world.end_disconnected(world.live(id)[0].id, Code(0));
    world.run_for(10);
    world.set_node(world.live(id)[0].node, NodeStatus::Lost);
    world.run_for(10);
    assert_eq!((world.deployment(id).status, world.slots().len()), (Running, 1));
}

#[test]
fn a_completed_worker_outlasts_its_node_an_election_and_the_same_manifest() {
    let mut world = ended(seed(Never, 1), Code(0));
    let before = world.instances(world.db());
    let node = before[0].node;
    world.drain_within(node, 0);
    world.run_for(3);
    world.set_node(node, NodeStatus::Lost);
    world.leading_since = world.now;
    world.run_for(10);
    world.apply(Command::RemoveNode { node });
    assert_eq!(world.change(seed(Never, 1), false).outcome, DeploymentChange::Unchanged);
    world.run_for(10);
    assert_eq!((world.deployment(world.db()).status, world.instances(world.db())), (Completed, before));
}

#[test]
fn a_drain_that_is_older_than_the_exit_repeats_nothing() {
    let mut world = World::running(seed(Never, 1), 2);
    let instance = world.slots()[&0].clone();
    world.drain_within(instance.node, 0);
    let actions = world.plan_all().actions;
    world.end(instance.id, Code(0));
    world.apply(Command::Plan { actions });
    world.run_for(10);
    assert_eq!(world.deployment(world.db()).status, Completed);
}

#[test]
fn a_request_runs_a_finished_worker_again_and_withdraws_its_result_at_once() {
    type Request = fn(&mut World);
    let cases: [(i32, Request); 6] = [
        (0, |world| assert!(world.restart_or_rollback(world.db(), Command::RestartDeployment).is_ok())),
        (0, |world| {
            world
                .attempt(Command::StartDeployment {
                    id: world.db(),
                    empty: false,
                    slot: None,
                    missing: Vec::new(),
                    intact: Vec::new(),
                })
                .unwrap();
        }),
        (0, |world| world.deploy(Specification { image: "v2".into(), ..seed(Never, 1) }).unwrap()),
        (0, |world| world.deploy(seed(Always, 1)).unwrap()),
        (0, |world| world.deploy(seed(Never, 2)).unwrap()),
        (1, |world| world.deploy(seed(Never, 1)).unwrap()),
    ];
    for (case, (code, request)) in cases.into_iter().enumerate() {
        let mut world = ended(seed(Never, 1), Code(code));
        request(&mut world);
        assert_eq!(world.deployment(world.db()).status, Pending, "{case}");
        world.run_for(10);
        assert_eq!((world.deployment(world.db()).status, world.slots().len()), (Running, 1), "{case}");
    }
}

#[test]
fn the_policy_changes_in_place_and_ignores_earlier_exits() {
    let mut world = ended(seed(Always, 1), Code(0));
    let running = world.slots()[&0].clone();
    assert_eq!(world.change(seed(Never, 1), false).outcome, DeploymentChange::Scaled);
    world.run_for(5);
    assert_eq!(world.slots()[&0].id, running.id);
    world.set_node(running.node, NodeStatus::Lost);
    world.run_for(5);
    assert_eq!(world.slots().len(), 1);
}

#[test]
fn the_exit_code_decides_each_kind_of_update() {
    for (spec, code) in [gated("db", 3, "v1"), with_folder(3, "v1"), with_folder(1, "v1")].iter().flat_map(|s| [(s, 0), (s, 1)]) {
        let mut world = World::running(spec.clone(), 3);
        let new = world.create(Specification { image: "broken".into(), restart_on: Never, ..spec.clone() });
        for _ in 0..25 {
            world.run_for(1);
            world.slots().values().filter(|i| i.deployment == new).for_each(|i| world.end(i.id, Code(code)));
        }
        let expected = if code == 0 { (Completed, 0, 1) } else { (Failed, spec.replicas as usize, 2) };
        assert_eq!((world.deployment(new).status, world.slots().len(), world.state.deployments().count()), expected, "{spec:?}");
    }
}

#[test]
fn each_condition_waits_for_its_own_step() {
    for code in [0, 1] {
        let mut world = World::with_nodes(1);
        let db = world.create(seed(Never, 1));
        let conditions = [Prerequisite::Started, Prerequisite::Running, Prerequisite::Completed];
        let ids = conditions.map(|condition| world.create(after("db", condition, worker(condition.as_str(), 1))));
        let placed = |world: &mut World| {
            world.settle();
            ids.map(|id| world.live(id).len())
        };
        assert_eq!(placed(&mut world), [0, 0, 0]);
        world.run_all(db);
        assert_eq!(placed(&mut world), [1, 0, 0]);
        world.end(world.live(db)[0].id, Code(code));
        assert_eq!(placed(&mut world), if code == 0 { [1, 0, 1] } else { [1, 0, 0] });
        assert_eq!(world.deployment(ids[1]).reason, Some(Reason::DependencyFailed));
        assert_eq!(world.deployment(ids[2]).reason == Some(Reason::DependencyFailed), code == 1);
    }
}

#[test]
fn a_completed_worker_counts_as_running_if_it_was_ready_or_has_no_readiness_check() {
    for spec in [seed(Failure, 1), Specification { restart_on: Failure, ..worker("db", 1) }] {
        let mut world = ended(spec, Code(0));
        let web = world.create(after("db", Prerequisite::Running, worker("web", 1)));
        world.settle();
        assert_eq!(world.live(web).len(), 1);
    }
}

#[test]
fn the_deadline_of_an_update_pauses_for_a_worker_that_has_to_complete() {
    let mut world = World::running(gated("web", 2, "v1"), 2);
    world.create(seed(Failure, 1));
    let web = world.create(after("db", Prerequisite::Completed, gated("web", 2, "v2")));
    world.run_for(3);
    world.advance(Span(DEADLINE.0 * 5));
    world.settle();
    world.end(world.slots()[&0].id, Code(0));
    world.run_for(15);
    assert_eq!(world.state.serving_count(&world.deployment(web)), 2);
}

#[test]
fn only_a_permanent_start_failure_ends_an_update_before_its_deadline() {
    for (cause, obstacle, is_permanent) in [
        (StartFailure::FileSystem, Obstacle::UploadConflict, true),
        (StartFailure::FileSystem, Obstacle::DataMoved, true),
        (StartFailure::Create, Obstacle::UnknownUser, true),
        (StartFailure::FileSystem, Obstacle::Other, false),
    ] {
        let mut world = World::running(seed(Never, 1), 2);
        let old = world.db();
        let new = world.change(Specification { image: "v2".into(), ..seed(Never, 1) }, false).id;
        world.settle();
        let instance = world.live(new)[0].id;
        world.obstruct(instance, cause, obstacle);
        world.settle();
        assert_eq!(world.deployment(new).status == Failed, is_permanent, "{obstacle:?}");
        assert_eq!(world.live(old).len(), 1);
    }
}
