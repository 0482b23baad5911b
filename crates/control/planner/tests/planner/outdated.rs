//! Tests restarts of workers after config changes.

use std::collections::BTreeMap;

use ring_planner::outdated_workers;
use ring_state::Command;
use ring_types::{ConfigId, DeploymentId, MountSpec, Permission, Span, Specification, VolumeDriver, VolumeKind};

use crate::rollouts::{create_ready, make_ready, remove_stopped};
use crate::world::{World, gated, name};

fn mounts(rollout_on_change: bool) -> Specification {
    let volume = MountSpec {
        kind: VolumeKind::Config,
        source: "settings".to_owned(),
        destination: "/etc/app".to_owned(),
        key: None,
        driver: VolumeDriver::Local,
        permission: Permission::ReadOnly,
        rollout_on_change,
        shared: false,
        per_replica: false,
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    };
    Specification { volumes: vec![volume], ..gated("w", 1, "v1") }
}

fn put(world: &mut World, value: &str) {
    let data = BTreeMap::from([("key".to_owned(), value.to_owned())]);
    let (id, binary, labels) = (ConfigId(world.new_uuid()), BTreeMap::new(), BTreeMap::new());
    let (namespace, name) = (name("ns"), name("settings"));
    world.advance(Span::seconds(1));
    world.apply(Command::PutConfig { id, namespace, name, data, binary, labels, create: false });
    world.advance(Span::seconds(1));
}

fn begun(rollout_on_change: bool) -> (World, DeploymentId) {
    let mut world = World::with_nodes(1);
    put(&mut world, "first");
    let id = create_ready(&mut world, mounts(rollout_on_change));
    assert!(outdated_workers(&world.state).is_empty());
    (world, id)
}

#[test]
fn each_change_restarts_once() {
    let (mut world, mut id) = begun(true);
    for value in ["second", "third"] {
        put(&mut world, value);
        assert_eq!(outdated_workers(&world.state), [id]);
        let next = world.restart_or_rollback(id, Command::RestartDeployment).unwrap().id;
        assert!(outdated_workers(&world.state).is_empty(), "the restart is in progress");
        world.settle();
        make_ready(&mut world, next);
        remove_stopped(&mut world, id);
        assert!(outdated_workers(&world.state).is_empty());
        id = next;
    }
    put(&mut world, "third");
    assert!(outdated_workers(&world.state).is_empty(), "the content has not changed");
}

#[test]
fn a_restart_that_failed_is_not_repeated() {
    let (mut world, id) = begun(true);
    put(&mut world, "bad");
    let failed = world.restart_or_rollback(id, Command::RestartDeployment).unwrap().id;
    world.settle();
    world.advance(Span::seconds(1000));
    world.settle();
    assert!(world.deployment(failed).has_failed_rollout());
    assert!(outdated_workers(&world.state).is_empty());
    world.delete(failed);
    world.settle();
    remove_stopped(&mut world, failed);
    assert!(world.state.deployment(failed).is_none());
    assert!(outdated_workers(&world.state).is_empty(), "the event shows the restart after its record is deleted");
    put(&mut world, "good");
    assert_eq!(outdated_workers(&world.state), [id]);
}

#[test]
fn a_change_during_an_update_restarts_the_new_version_afterwards() {
    let (mut world, old) = begun(true);
    let new = world.create(Specification { image: "v2".to_owned(), ..mounts(true) });
    world.settle();
    put(&mut world, "second");
    assert!(outdated_workers(&world.state).is_empty(), "the current update has priority");
    make_ready(&mut world, new);
    remove_stopped(&mut world, old);
    assert_eq!(outdated_workers(&world.state), [new]);
}

#[test]
fn restarts_are_disabled_by_default() {
    let (mut world, _) = begun(false);
    put(&mut world, "second");
    assert!(outdated_workers(&world.state).is_empty());
}
