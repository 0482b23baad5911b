//! Tests `anonymous_volumes: keep`, shared volumes and uploads. `run_for` checks that no data has two writers.

use ring_state::{Command, DeploymentChange, InstanceReport};
use ring_types::{InstanceState, MountSpec, NodeStatus, Permission, Specification, Upload, UploadChanges, VolumeKind};

use crate::data_world::mount;
use crate::world::{World, gated, replacing};

fn keeping(replicas: u32, image: &str) -> Specification {
    Specification { keep_anonymous: true, ..gated("db", replicas, image) }
}

#[test]
fn the_volumes_survive_the_new_field_a_rollback_and_a_failed_update() {
    for replicas in [1, 3] {
        let mut world = World::running(replacing(gated("db", replicas, "volume1")), 4);
        let data = world.data();
        let check = |world: &mut World, image: &str| {
            assert!(world.run_for(70) >= replicas - 1);
            assert_eq!((world.deployment(world.db()).spec.image.as_str(), &world.data()), (image, &data));
        };
        world.deploy(keeping(replicas, "volume2")).unwrap();
        check(&mut world, "volume2");
        world.restart_or_rollback(world.db(), Command::RollbackDeployment).unwrap();
        check(&mut world, "volume1");
        assert_eq!(world.change(keeping(replicas, "volume1"), false).outcome, DeploymentChange::Scaled);
        world.deploy(keeping(replicas, "volume-broken")).unwrap();
        check(&mut world, "volume1");
        world.deploy(keeping(replicas, "volume-broken")).unwrap();
        world.run_for(6);
        world.deploy(keeping(replicas, "volume3")).unwrap();
        check(&mut world, "volume3");
    }
}

#[test]
fn an_update_waits_for_the_node_with_the_volumes() {
    let mut world = World::running(keeping(1, "volume1"), 2);
    let data = world.data();
    world.set_node(data[&0].0, NodeStatus::Lost);
    world.run_for(2);
    world.deploy(keeping(1, "volume2")).unwrap();
    world.run_for(10);
    assert!(world.slots().is_empty() && world.message().contains("has its data on"), "{}", world.message());
    world.register(data[&0].0, 4000, 8000);
    world.run_for(10);
    assert_eq!(world.data(), data);
}

#[test]
fn a_volume_stays_while_an_image_does_not_declare_it() {
    let mut world = World::running(keeping(1, "volume1"), 1);
    let (node, old) = world.data()[&0].clone();
    world.deploy(keeping(1, "other")).unwrap();
    world.run_for(10);
    let volumes = [("/other".to_owned(), "new".to_owned())].into();
    world.send_report(InstanceReport { volumes, ..InstanceReport::new(world.slots()[&0].id, InstanceState::Running) });
    assert_eq!(world.state.kept_volumes(node), [old[0].as_str(), "new"].into());
}

#[test]
fn a_worker_without_volumes_keeps_its_rolling_updates() {
    let mut world = World::running(keeping(2, "v1"), 2);
    for image in ["v2", "volume3"] {
        let new = world.create(keeping(2, image));
        assert_eq!((world.run_for(20), world.db(), world.state.deployments().count()), (2, new, 1), "{image}");
    }
}

#[test]
fn an_upload_without_a_source_is_no_data() {
    let spec = |digit: &str| {
        let image = format!("ring.internal/upload/app@sha256:{}", digit.repeat(64));
        let upload = Some(Box::new(Upload { image, file: false, changes: UploadChanges::Merge }));
        let files = MountSpec { upload, permission: Permission::ReadOnly, ..mount(VolumeKind::Volume, "") };
        Specification { volumes: vec![files], ..keeping(1, "v1") }
    };
    let mut world = World::running(spec("1"), 2);
    world.deploy(spec("2")).unwrap();
    assert_eq!(world.run_for(10), 1);
    world.set_node(world.slots()[&0].node, NodeStatus::Lost);
    world.run_for(5);
    assert_eq!(world.slots().len(), 1);
}

#[test]
fn replicas_share_a_volume_on_its_node_but_versions_do_not() {
    let volumes = vec![MountSpec { shared: true, ..mount(VolumeKind::Volume, "media") }];
    let mut world = World::with_nodes(3);
    for image in ["v1", "v2"] {
        world.deploy(Specification { volumes: volumes.clone(), ..gated("db", 3, image) }).unwrap();
        for _ in 0..8 {
            world.settle();
            world.run_agents();
            world.pass_checks();
            assert!(world.state.deployments().filter(|d| world.state.startable_count(d.id) > 0).count() <= 1);
        }
        assert_eq!(world.slots().values().map(|i| i.node).collect::<Vec<_>>(), [world.holder("media"); 3]);
    }
}

/// An agent reports such a volume if the first old instance of the slot starts during the preparation.
#[test]
fn an_instance_that_was_prepared_with_another_volume_is_prepared_again() {
    for replicas in [1, 2] {
        let mut world = World::with_nodes(3);
        world.create(keeping(replicas, "volume1"));
        world.run_for(5);
        let data = world.data();
        world.change(keeping(replicas, "volume2"), false);
        world.settle();
        let held = world.live(world.db())[0].clone();
        assert!(held.hold);
        world.claim(held.id);
        let volumes = [("/var/lib/db".to_owned(), "empty".to_owned())].into();
        world.send_report(InstanceReport { prepared: true, volumes, ..InstanceReport::new(held.id, InstanceState::Preparing) });
        world.run_for(60);
        assert_eq!(world.data(), data);
        assert!(world.slots().values().all(|instance| instance.id != held.id), "{replicas} replicas");
    }
}
