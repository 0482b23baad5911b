//! Tests a third version during or after an update that does not succeed. The first version and its data must stay.

use ring_state::{Command, DeploymentChange};
use ring_types::{Condition, DeploymentStatus, ExitOutcome, Specification};

use crate::world::{World, gated, replacing, worker};

fn image(world: &World) -> String {
    world.deployment(world.db()).spec.image.clone()
}

/// Starts an update that replaces the single instance at once, and runs it until the new instance has started.
fn switch_to(world: &mut World, spec: Specification) {
    let new = world.change(spec, true).id;
    while world.slots().is_empty() {
        assert_eq!(world.db(), new, "the update has failed before its start");
        world.run_for(1);
    }
}

#[test]
fn a_rollback_after_a_correction_returns_to_the_last_good_version() {
    let mut world = World::running(gated("db", 1, "volume1"), 2);
    let data = world.data();
    switch_to(&mut world, gated("db", 1, "volume2-broken"));
    world.change(gated("db", 1, "volume3"), true);
    world.run_for(20);
    assert_eq!((image(&world).as_str(), world.state.deployments().count()), ("volume3", 1));
    world.restart_or_rollback(world.db(), Command::RollbackDeployment).unwrap();
    world.run_for(20);
    assert_eq!((image(&world).as_str(), world.data()), ("volume1", data));
}

#[test]
fn the_last_good_version_returns_after_a_broken_correction() {
    for (replicas, forces_second, forces_third) in [(1, true, true), (1, true, false), (2, true, true), (2, false, true)] {
        // The correction comes in each step of the second version. Its deadline ends after about 120 seconds.
        for seconds in (0..8).chain(120..128) {
            let case = format!("{replicas} replicas, force {forces_second} and {forces_third}, after {seconds} s");
            let mut world = World::running(gated("db", replicas, "volume1"), 2);
            let (first, data) = (world.db(), world.data());
            world.change(gated("db", replicas, "volume2-broken"), forces_second);
            world.run_for(seconds);
            let third = world.change(gated("db", replicas, "volume3-broken"), forces_third);
            assert_eq!(third.outcome, DeploymentChange::Updated(first), "{case}");
            world.run_for(150);
            assert_eq!(world.deployment(third.id).status, DeploymentStatus::Failed, "{case}");
            assert_eq!((world.db(), world.data()), (first, data), "{case}");
        }
    }
}

#[test]
fn a_second_version_without_checks_counts_as_good_until_it_crashes() {
    let unchecked = |image: &str| Specification { image: image.to_owned(), ..worker("db", 1) };
    for crashes in [false, true] {
        let mut world = World::running(unchecked("v1"), 1);
        let first = world.db();
        switch_to(&mut world, unchecked("v2"));
        let second = world.db();
        if crashes {
            world.end(world.slots()[&0].id, ExitOutcome::Code(1));
            world.run_for(3);
            assert!(world.slots().len() == 1 && world.deployment(second).is_rolling_out());
        }
        assert_eq!(world.change(unchecked("v3"), false).outcome, DeploymentChange::Updated(if crashes { first } else { second }));
    }
}

#[test]
fn kept_volumes_stay_while_a_failed_update_of_the_worker_exists() {
    let keeping = |image: &str| Specification { keep_anonymous: true, ..gated("db", 2, image) };
    for deletes_both in [false, true] {
        let mut world = World::running(keeping("volume1"), 3);
        let (first, data) = (world.db(), world.data());
        let second = world.create(keeping("volume2-broken"));
        world.run_for(150);
        assert!(world.deployment(second).has_failed_rollout());
        world.delete(first);
        if deletes_both {
            world.delete(second);
        }
        world.run_for(5);
        world.create(keeping("volume3"));
        world.run_for(15);
        assert_eq!((world.data().len(), world.data() == data), (2, true));
    }
}

type Steps = fn(&mut World);

/// The ways in which a broken second version becomes the current one, without an update that could fail.
const UNTESTED: [(&str, Steps); 4] = [
    ("scaled to zero during its update", |world| {
        world.change(replacing(gated("db", 1, "volume2-broken")), true);
        world.run_for(6);
        scale(world, 0);
    }),
    ("applied to a stopped worker", |world| {
        world.apply(Command::StopDeployment { id: world.db() });
        world.run_for(5);
        world.create(Specification { health_checks: Vec::new(), ..replacing(gated("db", 0, "volume2-broken")) });
    }),
    ("applied without replicas, then started", |world| {
        world.create(replacing(gated("db", 0, "volume2-broken")));
        world.run_for(5);
        scale(world, 1);
    }),
    ("forced on a worker without replicas", |world| {
        scale(world, 0);
        world.run_for(5);
        world.change(replacing(gated("db", 1, "volume2-broken")), true);
    }),
];

fn scale(world: &mut World, replicas: u32) {
    world.apply(Command::ScaleDeployment { id: world.db(), replicas });
}

#[test]
fn a_version_that_was_never_ready_does_not_displace_the_data_of_the_last_good_one() {
    for (case, replace) in UNTESTED {
        let mut world = World::running(replacing(gated("db", 1, "volume1")), 2);
        let data = world.data();
        replace(&mut world);
        world.run_for(200);
        assert_eq!((image(&world).as_str(), world.state.deployments().count()), ("volume2-broken", 1), "{case}");
        world.change(replacing(gated("db", 1, "volume3")), true);
        world.run_for(20);
        assert_eq!((image(&world).as_str(), world.state.deployments().count()), ("volume3", 1), "{case}");
        world.restart_or_rollback(world.db(), Command::RollbackDeployment).unwrap();
        world.run_for(20);
        assert_eq!((image(&world).as_str(), world.data()), ("volume1", data), "{case}");
    }
}

#[test]
fn the_manifest_of_a_skipped_version_returns_to_its_data() {
    let mut world = World::running(replacing(gated("db", 1, "volume1")), 2);
    UNTESTED[3].1(&mut world);
    world.run_for(20);
    let data = world.data();
    world.change(replacing(gated("db", 1, "volume3")), true);
    world.run_for(20);
    assert_ne!(world.data(), data);
    world.change(replacing(gated("db", 1, "volume2-broken")), true);
    world.run_for(20);
    assert_eq!(world.data(), data);
}

#[test]
fn a_version_that_becomes_ready_later_is_the_target_of_a_rollback() {
    let mut world = World::running(replacing(gated("db", 1, "volume1")), 2);
    world.create(replacing(gated("db", 0, "volume2")));
    world.run_for(5);
    scale(&mut world, 1);
    world.run_for(20);
    let data = world.data();
    world.create(replacing(gated("db", 1, "volume3")));
    world.run_for(20);
    world.restart_or_rollback(world.db(), Command::RollbackDeployment).unwrap();
    world.run_for(20);
    assert_eq!((image(&world).as_str(), world.data()), ("volume2", data));
}

#[test]
fn the_last_good_data_survives_any_sequence_of_versions_without_replicas() {
    // `k` and `b` are broken versions with and without `anonymous_volumes: keep`, and `r` is a rollback.
    for (keeps, steps) in [(false, "brbbr"), (false, "bbrrr"), (true, "kbbr"), (true, "bbkr"), (true, "krbbr")] {
        let mut world = World::running(Specification { keep_anonymous: keeps, ..replacing(gated("db", 1, "volume1")) }, 2);
        let data = world.data();
        scale(&mut world, 0);
        for (number, step) in steps.chars().enumerate() {
            world.run_for(5);
            if step == 'r' {
                world.restart_or_rollback(world.db(), Command::RollbackDeployment).unwrap();
            } else {
                world.create(Specification { keep_anonymous: step == 'k', ..gated("db", 0, &format!("volume-{number}-broken")) });
            }
        }
        world.run_for(5);
        scale(&mut world, 1);
        world.run_for(10);
        assert_eq!((image(&world).as_str(), world.data()), ("volume1", data), "{steps}");
    }
}

#[test]
fn a_rollback_waits_for_the_node_with_the_last_good_data() {
    let mut world = World::running(replacing(gated("db", 1, "volume1")), 2);
    let data = world.data();
    world.create(replacing(gated("db", 0, "volume2-broken")));
    world.run_for(5);
    world.set_schedulable(data[&0].0, false);
    world.restart_or_rollback(world.db(), Command::RollbackDeployment).unwrap();
    scale(&mut world, 1);
    world.run_for(10);
    assert!(world.slots().is_empty());
    world.set_schedulable(data[&0].0, true);
    world.run_for(10);
    assert_eq!(world.data(), data);
}

#[test]
fn the_update_of_a_stopped_worker_says_that_it_stays_stopped_and_its_old_manifest_starts_it() {
    for seconds in [5, 200] {
        let mut world = World::running(replacing(gated("db", 1, "v1")), 2);
        let old = world.db();
        world.apply(Command::StopDeployment { id: old });
        world.run_for(5);
        let new = world.create(replacing(gated("db", 1, "v2-broken")));
        world.run_for(seconds);
        let is_updating = world.deployment(old).conditions.contains(&Condition::RollingOut);
        let says_stopped = world.deployment(new).message.contains("stays stopped until `ring start ns/db`");
        assert_eq!((is_updating, says_stopped), (seconds == 5, seconds == 200));
        assert_eq!(world.create(replacing(gated("db", 1, "v1"))), old);
        world.run_for(10);
        assert_eq!(world.slots().len(), 1);
    }
}

#[test]
fn a_version_that_a_rollback_has_restored_counts_as_good_before_it_starts() {
    let mut world = World::running(replacing(gated("db", 1, "volume1")), 2);
    let data = world.data();
    world.create(replacing(gated("db", 1, "volume2")));
    world.run_for(20);
    scale(&mut world, 0);
    world.run_for(5);
    world.restart_or_rollback(world.db(), Command::RollbackDeployment).unwrap();
    world.run_for(5);
    world.create(replacing(gated("db", 0, "volume3-broken")));
    world.run_for(5);
    world.restart_or_rollback(world.db(), Command::RollbackDeployment).unwrap();
    scale(&mut world, 1);
    world.run_for(10);
    assert_eq!((image(&world).as_str(), world.data()), ("volume1", data));
}

#[test]
fn a_rollback_continues_with_the_volumes_that_a_working_version_keeps() {
    let mut world = World::running(replacing(gated("db", 1, "volume1")), 2);
    world.create(replacing(gated("db", 1, "volume2")));
    world.run_for(20);
    let data = world.data();
    world.create(Specification { keep_anonymous: true, ..replacing(gated("db", 1, "volume2")) });
    world.restart_or_rollback(world.db(), Command::RollbackDeployment).unwrap();
    world.run_for(20);
    assert_eq!((image(&world).as_str(), world.data()), ("volume1", data));
}
