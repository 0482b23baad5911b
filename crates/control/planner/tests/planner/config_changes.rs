//! Tests the new versions that follow from changed configs.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_state::{ApplyConfig, ApplyDeployment, Command};
use ring_types::{ConfigId, DeploymentId, Kind, MountSpec, Permission, Span, Specification, VolumeKind};

use crate::data_world::mount;
use crate::rollouts::{create_ready, make_ready, remove_stopped};
use crate::world::{World, gated, name};

fn mounts(rollout_on_change: bool) -> Specification {
    let volume = MountSpec {
        key: Some("key".to_owned()),
        permission: Permission::ReadOnly,
        rollout_on_change,
        ..mount(VolumeKind::Config, "settings")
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
    (world, id)
}

/// Applies a manifest with the config and one deployment.
fn apply(world: &mut World, value: &str, spec: &Specification) {
    let (id, data) = (ConfigId(world.new_uuid()), BTreeMap::from([("key".to_owned(), value.to_owned())]));
    let (binary, labels, private) = Default::default();
    let configs = vec![ApplyConfig { id, namespace: name("ns"), name: name("settings"), data, binary, labels, private }];
    let deployments = vec![ApplyDeployment::new(DeploymentId(world.new_uuid()), Arc::new(spec.clone()))];
    let (namespaces, secrets) = Default::default();
    world.advance(Span::seconds(1));
    world.apply(Command::Apply { namespaces, configs, secrets, deployments, force: false, rollout_deadline: None });
    world.settle();
}

fn current(world: &World) -> DeploymentId {
    world.state.deployment_named(&name("ns"), &name("w")).unwrap().id
}

/// The file that the next instance of a version gets.
fn file(world: &World, id: DeploymentId) -> String {
    world.state.mounted_config(world.state.deployment(id).unwrap(), "settings").unwrap().data["key"].clone()
}

fn finish_update(world: &mut World, old: DeploymentId) -> DeploymentId {
    let new = current(world);
    assert_ne!(new, old);
    world.settle();
    make_ready(world, new);
    remove_stopped(world, old);
    new
}

#[test]
fn each_change_is_one_version_and_a_rollback_restores_its_files() {
    let (mut world, mut id) = begun(true);
    for value in ["second", "third"] {
        put(&mut world, value);
        id = finish_update(&mut world, id);
        assert_eq!(file(&world, id), value);
    }
    put(&mut world, "third");
    assert_eq!(current(&world), id, "the content has not changed");

    world.restart_or_rollback(id, Command::RollbackDeployment).unwrap();
    id = finish_update(&mut world, id);
    put(&mut world, "third");
    assert_eq!((current(&world), file(&world, id).as_str()), (id, "second"));
    apply(&mut world, "third", &mounts(true));
    assert_eq!(file(&world, current(&world)), "third", "an apply returns to its manifest");
}

#[test]
fn the_old_version_keeps_its_files_after_a_failed_update() {
    let changes: [fn(&mut World, &str); 2] = [put, |world, value| apply(world, value, &mounts(true))];
    for change in changes {
        let (mut world, id) = begun(true);
        change(&mut world, "bad");
        let failed = current(&world);
        world.settle();
        world.advance(Span::seconds(1000));
        world.settle();
        assert!(world.deployment(failed).has_failed_rollout());
        assert_eq!((current(&world), file(&world, id).as_str()), (id, "first"));
        change(&mut world, "first");
        assert_eq!(current(&world), id, "the return to its files needs no update");
        change(&mut world, "good");
        assert_eq!(file(&world, current(&world)), "good");
    }
}

#[test]
fn a_change_during_an_update_replaces_the_new_version() {
    let (mut world, old) = begun(true);
    world.create(Specification { image: "v2".to_owned(), ..mounts(true) });
    world.settle();
    put(&mut world, "second");
    let new = world.deployment(current(&world)).clone();
    assert_eq!((new.spec.image.as_str(), new.parent), ("v2", Some(old)));
    assert_eq!([file(&world, old), file(&world, new.id)], ["first", "second"]);
}

#[test]
fn with_ignore_only_the_next_instance_gets_the_change() {
    let (mut world, id) = begun(false);
    apply(&mut world, "first", &mounts(true));
    apply(&mut world, "second", &mounts(false));
    assert_eq!((current(&world), file(&world, id).as_str()), (id, "second"));
    apply(&mut world, "second", &mounts(true));
    assert_ne!(current(&world), id, "the instance still has the first file");
}

#[test]
fn a_stopped_worker_stays_stopped_and_starts_with_the_change() {
    let (mut world, id) = begun(true);
    world.apply(Command::StopDeployment { id });
    world.settle();
    put(&mut world, "second");
    assert_eq!((current(&world), file(&world, id).as_str()), (id, "second"));
}

#[test]
fn only_its_own_apply_repeats_a_job_for_a_change() {
    let mut world = World::with_nodes(1);
    let job = Specification { kind: Kind::Job, health_checks: Vec::new(), ..mounts(true) };
    apply(&mut world, "first", &job);
    let id = current(&world);
    put(&mut world, "second");
    apply(&mut world, "second", &job);
    assert_eq!(current(&world), id);
    apply(&mut world, "third", &job);
    assert_ne!(current(&world), id);
}
