//! Tests a third version during or after an update that does not succeed. The first version and its data must stay.

use ring_state::{Command, DeploymentChange};
use ring_types::{ClusterVersion, DeploymentStatus, ExitOutcome, Specification};

use crate::world::{World, gated, worker};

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
fn released_clusters_replace_the_second_version() {
    let mut world = World::of_release(ClusterVersion(5));
    world.node("n0", 4000, 8000, &[]);
    world.create(gated("db", 1, "v1"));
    world.run_for(5);
    switch_to(&mut world, gated("db", 1, "v2-broken"));
    let second = world.db();
    assert_eq!(world.change(gated("db", 1, "v3"), true).outcome, DeploymentChange::Updated(second));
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
        assert_eq!((world.data().len(), world.data() == data), (2, !deletes_both));
    }
}
