//! Tests that `depends_on` holds for each start that a user causes, and that a shared volume goes to a node for all.

use ring_types::UpdateOrder::{StartFirst, StopFirst};
use ring_types::{DeploymentStatus, VolumeId};

use super::*;
use crate::completion::after;
use crate::data_world::mount;

fn project(database: &str, restart: bool) -> [Specification; 2] {
    let mut web = after("db", Prerequisite::Running, gated("web", 1, "1"));
    web.depends_on[0].restart = restart;
    [web, gated("db", 2, database)]
}

fn stop(world: &mut World, labels: &[&str]) {
    for label in labels {
        world.apply(Command::StopDeployment { id: current(world, label) });
    }
    run(world, 3);
}

fn start(world: &mut World, label: &str) {
    let (missing, intact) = Default::default();
    world.apply(Command::StartDeployment { id: current(world, label), empty: false, slot: None, missing, intact });
    world.settle();
}

fn live(world: &World, label: &str) -> usize {
    world.live(current(world, label)).len()
}

#[test]
fn a_start_and_an_apply_after_a_stop_wait_for_the_dependency() {
    let starts: [fn(&mut World); 2] = [
        |world| release(world, Keep, &project("1", false)),
        |world| {
            start(world, "web");
            assert!(world.deployment(current(world, "web")).message.contains("ring start ns/db"));
            start(world, "db");
        },
    ];
    for start_both in starts {
        let mut world = cluster();
        release(&mut world, Keep, &project("1", false));
        run(&mut world, 10);
        stop(&mut world, &["web", "db"]);
        start_both(&mut world);
        assert_eq!((live(&world, "db"), live(&world, "web")), (2, 0));
        run(&mut world, 10);
        assert_eq!(serving(&world, "web"), ["1"]);
    }
}

#[test]
fn a_crash_restarts_without_the_dependency() {
    let mut world = cluster();
    release(&mut world, Keep, &project("1", false));
    run(&mut world, 10);
    stop(&mut world, &["db"]);
    world.end(world.live(current(&world, "web"))[0].id, ExitOutcome::Code(1));
    world.settle();
    assert_eq!(world.deployment(current(&world, "web")).status, DeploymentStatus::Restarting);
    run(&mut world, 10);
    assert_eq!(serving(&world, "web"), ["1"]);
}

#[test]
fn a_stopped_worker_waits_for_a_changed_migration_and_a_start_overrides_its_failure() {
    let mut world = cluster();
    let web = after_migration(gated("web", 1, "1"));
    release(&mut world, Keep, &[migrate("1"), web.clone()]);
    run(&mut world, 2);
    world.finish_jobs();
    run(&mut world, 10);
    stop(&mut world, &["web"]);
    release(&mut world, Keep, &[migrate(BAD), web]);
    run(&mut world, 10);
    assert_eq!((statuses(&world), live(&world, "web")), (vec![Succeeded, Failed], 0));
    start(&mut world, "web");
    assert_eq!(live(&world, "web"), 1);
}

#[test]
fn with_restart_a_worker_follows_each_new_version_of_its_dependency() {
    let changes: [fn(&mut World, bool); 3] = [
        |world, restart| release(world, Keep, &project("2", restart)),
        |world, _| _ = world.create(gated("db", 2, "2")),
        |world, _| {
            let (id, successor) = (current(world, "db"), DeploymentId(world.new_uuid()));
            world.apply(Command::RestartDeployment(ring_state::ReplaceDeployment { id, successor, rollout_deadline: None }));
        },
    ];
    for (change, restart) in changes.into_iter().flat_map(|change| [(change, true), (change, false)]) {
        let mut world = cluster();
        release(&mut world, Keep, &project("1", restart));
        run(&mut world, 10);
        let first = current(&world, "web");
        change(&mut world, restart);
        assert_eq!(current(&world, "web") != first, restart);
        while world.deployment(current(&world, "db")).is_rolling_out() {
            assert!(!restart || live(&world, "web") == 0, "it would connect to an old instance");
            run(&mut world, 1);
        }
        run(&mut world, 10);
        assert_eq!((live(&world, "web"), serving(&world, "web").len()), (1, 1));
        let second = current(&world, "web");
        world.create(project("1", restart)[0].clone());
        assert_eq!(current(&world, "web"), second, "an unchanged apply restarts nothing");
    }
}

/// `front` restarts with `web`, which restarts with `db`.
fn chain(database: Specification) -> [Specification; 3] {
    let mut front = after("web", Prerequisite::Running, gated("front", 1, "1"));
    front.depends_on[0].restart = true;
    [front, project("1", true)[0].clone(), database]
}

fn dependent_instances(world: &World) -> [Vec<InstanceId>; 2] {
    ["web", "front"].map(|label| world.live(current(world, label)).iter().map(|one| one.id).collect())
}

#[test]
fn a_failed_update_restarts_the_dependents_only_if_it_has_stopped_an_instance() {
    for (on_failure, order) in [(Keep, StartFirst), (Rollback, StartFirst), (Keep, StopFirst), (Rollback, StopFirst)] {
        let update = Some(UpdatePolicy { order, ..UpdatePolicy::default() });
        let database = |version| Specification { update, ..gated("db", 2, version) };
        let mut world = cluster();
        release(&mut world, on_failure, &chain(database("1")));
        run(&mut world, 120);
        let before = dependent_instances(&world);
        release(&mut world, on_failure, &chain(database(BAD)));
        run(&mut world, 900);
        let expected = if on_failure == Keep { vec![Succeeded, Failed] } else { vec![Succeeded, Failed, Succeeded] };
        assert_eq!(statuses(&world), expected);
        let after = dependent_instances(&world);
        assert!(after.iter().all(|instances| instances.len() == 1));
        assert_eq!([after[0] != before[0], after[1] != before[1]], [order == StopFirst; 2], "{on_failure:?}, {order:?}");
    }
}

#[test]
fn a_cancelled_update_restarts_no_dependent() {
    let mut world = cluster();
    release(&mut world, Keep, &chain(gated("db", 2, "1")));
    run(&mut world, 10);
    let before = dependent_instances(&world);
    world.create(gated("db", 2, BAD));
    world.restart_or_rollback(current(&world, "db"), Command::RollbackDeployment).unwrap();
    run(&mut world, 60);
    assert_eq!(dependent_instances(&world), before);
}

#[test]
fn a_new_volume_goes_to_the_node_that_its_later_user_needs() {
    for position in 0..2 {
        let mut world = cluster();
        let node = world.state.nodes().nth(position).unwrap().clone();
        let shares = |spec| Specification { volumes: vec![mount(VolumeKind::Volume, "assets")], ..spec };
        let front = crate::groups::on(&[node.name.as_str()], after("app", Prerequisite::Running, gated("front", 1, "1")));
        let mut apply = manifest(&mut world, &[shares(gated("app", 1, "1")), shares(front)]);
        apply.deployments[0].volumes.insert("assets".to_owned(), VolumeId(world.new_uuid()));
        request(&mut world, ReleaseCommand::Apply(apply));
        run(&mut world, 10);
        assert_eq!(["app", "front"].map(|label| world.live(current(&world, label))[0].node), [node.id; 2]);
    }
}
