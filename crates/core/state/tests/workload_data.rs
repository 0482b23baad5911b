//! Tests of volumes and registry passwords.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::common::{World, deployment_id, instance_id, name, node_id, worker};
use ring_state::{
    Action, ApplyDeployment, Command, CreateVolume, DeploymentChange, RefusalCode, RegistryPassword, Reply, RowKey, State, Volume,
};
use ring_types::{DeploymentId, InstanceState, KeyId, NodeId, Permission, Specification, VolumeDriver, VolumeId, VolumeKind};
use uuid::Uuid;

fn volume_id(n: u128) -> VolumeId {
    VolumeId(Uuid::from_u128(n))
}

fn mount(source: &str, driver: VolumeDriver) -> ring_types::MountSpec {
    let (kind, destination) = (VolumeKind::Volume, format!("/{source}"));
    ring_types::MountSpec {
        kind,
        source: source.into(),
        destination,
        key: None,
        driver,
        permission: Permission::ReadWrite,
        rollout_on_change: false,
        shared: false,
        per_replica: false,
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    }
}

fn mounting(label: &str, sources: &[&str]) -> Specification {
    let volumes = sources.iter().map(|source| mount(source, VolumeDriver::Local)).collect();
    Specification { volumes, ..worker(label, 1) }
}

/// Applies a specification. Its new volumes get the ids from 100 on.
fn apply(world: &mut World, n: u128, spec: Specification) -> (DeploymentId, DeploymentChange) {
    let ids = spec.named_volumes().zip(100..).map(|((_, name), id)| (name.to_string(), volume_id(id)));
    let volumes: BTreeMap<_, _> = ids.collect();
    world.send(ApplyDeployment { volumes, ..ApplyDeployment::new(deployment_id(n), Arc::new(spec)) })
}

fn create(n: u128, label: &str) -> CreateVolume {
    let (driver, labels) = (VolumeDriver::Local, BTreeMap::new());
    CreateVolume { id: volume_id(n), namespace: name("ns"), name: name(label), driver, source: None, labels, node: None }
}

fn nfs(n: u128, label: &str) -> CreateVolume {
    CreateVolume { driver: VolumeDriver::Nfs, source: Some("files:/srv".into()), ..create(n, label) }
}

fn volume(world: &World, label: &str) -> Volume {
    Volume::clone(world.state.volume_named(&name("ns"), &name(label)).unwrap())
}

fn refusal(reply: Reply) -> (RefusalCode, String) {
    match reply {
        Reply::Refused(refusal) => (refusal.code, refusal.to_string()),
        other => panic!("{other:?}"),
    }
}

fn place(world: &mut World, instance: u128, deployment: DeploymentId, node: NodeId) -> u32 {
    let id = instance_id(instance);
    world.plan(vec![Action::CreateInstance { id, deployment, slot: 0, attempt: 1, node, restart: false, hold: false }])
}

#[test]
fn a_named_volume_is_created_once_and_bound_with_the_first_instance() {
    let mut world = World::new();
    let (n1, n2) = (world.node(1), world.node(2));
    let (db, _) = apply(&mut world, 1, mounting("db", &["data"]));
    assert_eq!((volume(&world, "data").id, volume(&world, "data").node), (volume_id(100), None));
    assert_eq!(place(&mut world, 1, db, n2), 0);
    let keys: Vec<_> = world.last.as_ref().unwrap().rows.clone();
    assert!(keys.contains(&RowKey::Volume(volume_id(100))) && keys.contains(&RowKey::Instance(instance_id(1))), "{keys:?}");
    assert_eq!(volume(&world, "data").node, Some(n2));

    let (other, _) = apply(&mut world, 2, mounting("other", &["data"]));
    assert_eq!(world.state.volumes().count(), 1, "both deployments share the volume");
    assert_eq!(place(&mut world, 2, other, n1), 1, "the data is on another node");
    assert_eq!(place(&mut world, 2, other, n2), 0);
}

#[test]
fn volumes_on_two_nodes_prevent_placement() {
    let mut world = World::new();
    let nodes = [world.node(1), world.node(2)];
    for (n, node) in nodes.into_iter().enumerate() {
        let wanted = CreateVolume { node: Some(node), ..create(n as u128, &format!("v{n}")) };
        assert_eq!(world.run(Command::CreateVolume(wanted)), Reply::Done);
    }
    let (both, _) = apply(&mut world, 1, mounting("both", &["v0", "v1"]));
    assert_eq!(nodes.map(|node| place(&mut world, 1, both, node)), [1, 1]);
    assert_eq!(world.state.instances().count(), 0);
}

#[test]
fn hosts_store_a_new_volume_under_its_id() {
    let mut world = World::new();
    let new = world.node(1);
    let (db, _) = apply(&mut world, 1, mounting("db", &["data"]));
    assert!(volume(&world, "data").stored_by_id, "the volume has no node yet");
    assert_eq!(place(&mut world, 1, db, new), 0);
    assert!(volume(&world, "data").stored_by_id);

    let there = CreateVolume { node: Some(new), ..create(7, "there") };
    assert_eq!(world.run(Command::CreateVolume(there)), Reply::Done);
    assert!(!volume(&world, "there").stored_by_id, "the node already has the data");
}

#[test]
fn an_nfs_volume_is_unbound_and_never_created_implicitly() {
    let mut world = World::new();
    let (n1, n2) = (world.node(1), world.node(2));
    let spec = |label| Specification { volumes: vec![mount("share", VolumeDriver::Nfs)], ..worker(label, 1) };
    let (a, _) = apply(&mut world, 1, spec("a"));
    let (b, _) = apply(&mut world, 2, spec("b"));
    assert_eq!(world.state.volumes().count(), 0);
    assert_eq!(place(&mut world, 1, a, n1), 1, "the volume does not exist");
    assert_eq!(world.run(Command::CreateVolume(nfs(7, "share"))), Reply::Done);
    assert_eq!((place(&mut world, 1, a, n1), place(&mut world, 2, b, n2)), (0, 0));
    assert_eq!(volume(&world, "share").node, None);
}

#[test]
fn deleting_a_mounted_volume_requires_force() {
    let mut world = World::new();
    let node = world.node(1);
    let (db, _) = apply(&mut world, 1, mounting("db", &["data"]));
    place(&mut world, 1, db, node);
    let id = volume(&world, "data").id;
    let delete = |force| Command::DeleteVolume { id, force };
    let (code, message) = refusal(world.run(delete(false)));
    assert_eq!(
        (code, message.as_str()),
        (RefusalCode::Conflict, "volume 'ns/data' is used by deployment 'db'; use force to delete it")
    );
    world.run(Command::DeleteDeployments { ids: vec![db] });
    assert!(refusal(world.run(delete(false))).1.contains("which has not stopped yet"));
    world.claim(node, 1, 1);
    world.report(node, 1, InstanceState::Exited, Some(ring_types::ExitOutcome::Code(0)));
    assert_eq!(world.run(delete(false)), Reply::Done);
    assert_eq!(refusal(world.run(delete(false))).0, RefusalCode::NotFound);

    let (db, _) = apply(&mut world, 2, mounting("db", &["data"]));
    assert_eq!(place(&mut world, 2, db, node), 0);
    assert_eq!(world.run(Command::DeleteVolume { id: volume(&world, "data").id, force: true }), Reply::Done);
    assert_eq!(place(&mut world, 3, db, node), 1, "the volume is missing");
    assert_eq!(apply(&mut world, 3, mounting("db", &["data"])).1, DeploymentChange::Unchanged);
    assert_eq!(volume(&world, "data").node, None, "an apply creates the volume again");
}

#[test]
fn a_volume_is_created_once_and_on_an_existing_node() {
    let mut world = World::new();
    let node = world.node(1);
    let mine = CreateVolume { node: Some(node), ..create(1, "mine") };
    assert_eq!(world.run(Command::CreateVolume(mine)), Reply::Done);
    assert_eq!(volume(&world, "mine").node, Some(node));
    assert_eq!(refusal(world.run(Command::CreateVolume(create(2, "mine")))).0, RefusalCode::Conflict);
    let lost = CreateVolume { node: Some(node_id(9)), ..create(3, "lost") };
    assert_eq!(refusal(world.run(Command::CreateVolume(lost))).0, RefusalCode::NotFound);
    for wrong in [
        CreateVolume { source: None, ..nfs(4, "x") },
        CreateVolume { node: Some(node), ..nfs(4, "x") },
        CreateVolume { source: Some("files:/srv".into()), ..create(4, "x") },
    ] {
        assert_eq!(refusal(world.run(Command::CreateVolume(wrong))).0, RefusalCode::Invalid);
    }
    assert_eq!(world.state.volumes().count(), 1);
}

#[test]
fn a_namespace_with_a_volume_is_not_empty() {
    let mut world = World::new();
    world.run(Command::CreateVolume(create(1, "data")));
    let (code, message) = refusal(world.run(Command::DeleteNamespace { name: name("ns") }));
    assert_eq!((code, message.as_str()), (RefusalCode::Conflict, "namespace 'ns' still has 1 volume; delete those first"));
    world.run(Command::DeleteVolume { id: volume_id(1), force: false });
    assert_eq!(world.run(Command::DeleteNamespace { name: name("ns") }), Reply::Done);
}

#[test]
fn the_volume_name_index_is_restored_from_rows() {
    let mut world = World::new();
    let node = world.node(1);
    let (db, _) = apply(&mut world, 1, mounting("db", &["data"]));
    place(&mut world, 1, db, node);
    world.run(Command::CreateVolume(nfs(7, "share")));
    let loaded = State::from_rows(world.state.revision(), world.state.rows()).unwrap();
    assert_eq!(loaded.rows().collect::<Vec<_>>(), world.state.rows().collect::<Vec<_>>());
    for label in ["data", "share"] {
        assert_eq!(loaded.volume_named(&name("ns"), &name(label)), world.state.volume_named(&name("ns"), &name(label)));
    }
}

fn password(digest: u8, sealed: u8) -> RegistryPassword {
    RegistryPassword { sealed: vec![sealed; 4], key: KeyId(0), digest: [digest; 32] }
}

#[test]
fn the_same_password_is_unchanged_however_it_was_sealed() {
    let mut world = World::new();
    let mut send = |n, registry_password, replicas| {
        let spec = Arc::new(worker("w", replicas));
        world.send(ApplyDeployment { registry_password, ..ApplyDeployment::new(deployment_id(n), spec) })
    };
    assert_eq!(send(1, Some(password(1, 10)), 1), (deployment_id(1), DeploymentChange::Created));
    assert_eq!(send(2, Some(password(1, 20)), 1), (deployment_id(1), DeploymentChange::Unchanged));
    assert_eq!(send(3, Some(password(1, 30)), 0), (deployment_id(1), DeploymentChange::Scaled));
    assert_eq!(send(4, Some(password(2, 40)), 1), (deployment_id(4), DeploymentChange::Replaced(deployment_id(1))));
    assert_eq!(send(5, None, 1), (deployment_id(5), DeploymentChange::Replaced(deployment_id(4))));
    let kept = |n| world.state.deployment(deployment_id(n)).unwrap().registry_password.clone();
    assert_eq!((kept(4), kept(5)), (Some(password(2, 40)), None));
    assert_eq!(format!("{:?}", kept(4)), "Some(RegistryPassword(..))");
}

#[test]
fn every_reference_of_a_deployment_keeps_its_object() {
    let mut world = World::new();
    let put = |n, label: &str| Command::PutSecret {
        id: ring_types::SecretId(Uuid::from_u128(n)),
        namespace: name("ns"),
        name: name(label),
        sealed: vec![1],
        key: KeyId(0),
        create: true,
    };
    for (n, label) in [(1, "variable"), (2, "file"), (3, "pull")] {
        assert_eq!(world.run(put(n, label)), Reply::Done);
    }
    let mut spec = worker("w", 1);
    spec.environment.insert("V".into(), ring_types::EnvValue::Secret("variable".into()));
    spec.volumes = vec![ring_types::MountSpec { kind: VolumeKind::Secret, ..mount("file", VolumeDriver::Local) }];
    spec.config.image_pull_secret = Some("pull".into());
    world.apply(1, spec);
    for n in 1..=3 {
        let id = ring_types::SecretId(Uuid::from_u128(n));
        assert!(refusal(world.run(Command::DeleteSecret { id, force: false })).1.contains("used by deployment 'w'"));
    }
    world.run(Command::DeleteDeployments { ids: vec![deployment_id(1)] });
    let id = ring_types::SecretId(Uuid::from_u128(2));
    assert_eq!(
        world.run(Command::DeleteSecret { id, force: false }),
        Reply::Done,
        "a deleted deployment does not protect its secrets"
    );
}
