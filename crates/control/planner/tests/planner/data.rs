//! Tests that a slot stays with its data, and that two versions never write to it together.

use ring_state::{Command, DeploymentChange, InstanceReport};
use ring_types::{
    DeploymentStatus, ExitOutcome, Goal, InstanceState, NodeStatus, Obstacle, Port, Protocol, Span, Specification, StartFailure,
    VolumeKind,
};

use crate::data_world::{mount, with_folder};
use crate::world::{World, gated, job, needs, replacing, worker};

/// A database with each kind of data.
fn databases(image: &str) -> [Specification; 3] {
    let named = Specification { volumes: vec![mount(VolumeKind::Volume, "data")], ..gated("db", 1, image) };
    [with_folder(1, image), gated("db", 1, &format!("volume-{image}")), named]
}

/// Starts a database, and fills its node afterwards, so that the score prefers every other node.
fn started(spec: Specification) -> World {
    let mut world = World::with_nodes(3);
    for (_, volume) in spec.named_volumes() {
        world.create_volume(volume.as_str());
    }
    world.create(spec);
    world.run_for(5);
    let mut filler = needs(worker("filler", 1), 2000, 0);
    filler.placement.nodes = vec![world.state.node(world.slots()[&0].node).unwrap().name.to_string()];
    world.create(filler);
    world.run_for(3);
    world
}

impl World {
    fn create_volume(&mut self, volume: &str) {
        self.apply(Command::CreateVolume(ring_state::CreateVolume {
            id: ring_types::VolumeId(uuid::Uuid::from_u128(u128::from(volume.as_bytes()[0]))),
            namespace: crate::world::name("ns"),
            name: crate::world::name(volume),
            driver: ring_types::VolumeDriver::Local,
            source: None,
            labels: Default::default(),
            node: None,
        }));
    }
}

#[test]
fn data_survives_crash_restart_scaling_and_a_failed_update() {
    for (spec, broken) in databases("v1").into_iter().zip(databases("broken")) {
        let mut world = started(spec.clone());
        let data = world.data();
        world.end(world.slots()[&0].id, ExitOutcome::Code(1));
        world.run_for(5);
        assert_eq!(world.data(), data, "after a crash");
        world.restart_or_rollback(world.db(), Command::RestartDeployment).unwrap();
        world.run_for(15);
        assert_eq!(world.data(), data, "after a restart");
        world.change(spec.clone(), true);
        world.run_for(15);
        assert_eq!(world.data(), data, "after a forced apply");
        for replicas in [0, 1] {
            world.apply(Command::ScaleDeployment { id: world.db(), replicas });
            world.run_for(5);
        }
        assert_eq!(world.data(), data, "after scaling to zero");
        world.create(broken);
        world.run_for(140);
        assert_eq!((world.data(), &*world.deployment(world.db()).spec), (data, &spec), "after a failed update");
        assert_eq!(ring_planner::rebalance(&world.state).iter().filter(|one| one.deployment == world.db()).count(), 0);
    }
}

#[test]
fn an_update_keeps_the_node_of_a_folder_also_after_a_deletion() {
    let mut world = started(with_folder(1, "v1"));
    let data = world.data();
    world.create(with_folder(1, "v2"));
    world.run_for(15);
    assert_eq!((world.data(), world.state.deployments().count()), (data.clone(), 2));
    world.delete(world.db());
    world.run_for(5);
    world.create(with_folder(1, "v3"));
    world.run_for(5);
    assert_eq!(world.data(), data);
    let namespace = world.deployment(world.db()).spec.namespace.clone();
    for id in world.state.deployments().map(|one| one.id).collect::<Vec<_>>() {
        world.delete(id);
    }
    world.run_for(5);
    let homes: Vec<_> = world.state.slot_homes().cloned().collect();
    world.apply(Command::DeleteNamespace { name: namespace.clone() });
    assert!(world.state.namespace(&namespace).is_none() && !homes.is_empty() && world.state.slot_homes().eq(&homes));
    world.create(with_folder(1, "v4"));
    world.run_for(5);
    assert_eq!(world.data(), data);
}

#[test]
fn a_restart_before_the_first_report_continues_with_the_volumes_of_the_image() {
    for (replicas, restarts) in [(1, 1), (3, 1), (2, 2)] {
        let mut world = World::with_nodes(3);
        let old = world.create(gated("db", replicas, "volume"));
        world.settle();
        let started = world.live(old);
        started.iter().for_each(|instance| world.claim(instance.id));
        for _ in 0..restarts {
            world.restart_or_rollback(world.db(), Command::RestartDeployment).unwrap();
            world.settle();
            assert!(world.live(world.db()).is_empty(), "the old instances may already write to their volumes");
        }
        for instance in &started {
            let volumes = [("/var/lib/db".to_owned(), instance.id.to_string())].into();
            let running = InstanceReport::new(instance.id, InstanceState::Running);
            world.send_report(InstanceReport { started_at: Some(world.now), volumes, ..running });
        }
        world.run_for(15);
        assert_eq!(world.data(), started.iter().map(|i| (i.slot, (i.node, vec![i.id.to_string()]))).collect());
    }
}

#[test]
fn a_restart_prepares_a_slot_only_after_its_old_instance_has_reported_its_volumes() {
    let mut world = World::with_nodes(3);
    let old = world.create(gated("db", 2, "volume"));
    world.settle();
    let started = world.live(old);
    let report = |world: &mut World, index: usize| {
        let id = started[index].id;
        world.claim(id);
        let volumes = [("/var/lib/db".to_owned(), id.to_string())].into();
        world.send_report(InstanceReport {
            started_at: Some(world.now),
            volumes,
            ..InstanceReport::new(id, InstanceState::Running)
        });
    };
    report(&mut world, 0);
    world.ready(started[0].id);
    world.restart_or_rollback(old, Command::RestartDeployment).unwrap();
    world.settle();
    assert!(world.live(world.db()).is_empty(), "one slot has unknown volumes, and the other one must keep serving");
    report(&mut world, 1);
    world.run_for(60);
    assert_eq!(world.data(), started.iter().map(|i| (i.slot, (i.node, vec![i.id.to_string()]))).collect());
}

#[test]
fn scaling_before_the_first_report_does_not_give_up_the_volumes_of_the_image() {
    let mut world = World::with_nodes(3);
    world.create(gated("db", 1, "volume"));
    // `ring scale db=1` repeats the specification with the shown default of `on_node_loss`.
    world.change(Specification { reschedule_with_data: true, ..gated("db", 1, "volume") }, false);
    world.run_for(5);
    assert!(world.state.keeps_anonymous_volumes(&world.deployment(world.db())));
}

#[test]
fn an_update_keeps_old_anonymous_volumes_for_one_rollback() {
    let mut world = started(replacing(gated("db", 1, "volume-1")));
    let first = world.data();
    let (node, storage) = first[&0].clone();
    world.create(replacing(gated("db", 1, "volume-2")));
    assert_eq!(world.run_for(15), 1, "versions with their own volumes overlap");
    assert_ne!(world.data()[&0].1, storage);
    world.restart_or_rollback(world.db(), Command::RollbackDeployment).unwrap();
    world.run_for(15);
    assert_eq!(world.data(), first);
    for image in ["volume-3", "volume-4"] {
        assert!(world.state.kept_volumes(node).contains(storage[0].as_str()));
        world.create(replacing(gated("db", 1, image)));
        world.run_for(15);
    }
    assert!(!world.state.kept_volumes(node).contains(storage[0].as_str()));
    world.delete(world.db());
    world.run_for(5);
    assert_eq!(world.state.slot_homes().count(), 0);
}

#[test]
fn a_slot_waits_for_its_lost_node_and_starts_after_its_old_instance_has_ended() {
    for spec in databases("v1") {
        let mut world = started(spec);
        let data = world.data();
        let node = data[&0].0;
        world.set_node(node, NodeStatus::Lost);
        world.run_for(10);
        let message = world.message();
        assert!(world.slots().is_empty() && message.contains("`ring start ns/db --empty`"), "{message}");
        assert!(message.contains(world.state.node(node).unwrap().name.as_str()), "{message}");
        let has_only_image_volume = world.deployment(world.db()).spec.volumes.is_empty();
        assert_eq!(message.contains("on_node_loss: reschedule"), has_only_image_volume, "{message}");
        world.register(node, 4000, 8000);
        world.settle();
        assert!(world.live(world.db()).is_empty(), "the lost instance may still write");
        world.run_for(5);
        assert_eq!(world.data(), data);
    }
}

#[test]
fn a_drained_slot_runs_until_the_deadline_and_returns_with_its_node() {
    for spec in databases("v1") {
        let mut world = started(spec);
        let data = world.data();
        assert_eq!(world.state.data_on(data[&0].0).len(), 1);
        world.drain_within(data[&0].0, 30);
        assert_eq!(world.run_for(25), 1);
        world.run_for(10);
        assert!(world.slots().is_empty() && world.message().contains("--empty"), "{}", world.message());
        world.set_schedulable(data[&0].0, true);
        world.run_for(5);
        assert_eq!(world.data(), data);
    }
}

#[test]
fn one_command_starts_a_waiting_slot_without_its_data() {
    let leave: [fn(&mut World, ring_types::NodeId); 3] = [
        |world, node| world.set_node(node, NodeStatus::Lost),
        |world, node| world.drain_within(node, 3600),
        |world, node| drop(world.apply(Command::RemoveNode { node })),
    ];
    for (spec, leave) in databases("v1").into_iter().flat_map(|spec| leave.map(|leave| (spec.clone(), leave))) {
        let mut world = started(spec);
        let node = world.data()[&0].0;
        assert!(world.start_empty(None).unwrap_err().to_string().contains("no slot that waits for its data"));
        leave(&mut world, node);
        world.run_for(3);
        world.start_empty(None).unwrap();
        world.run_for(5);
        let moved = world.data();
        assert_ne!(moved[&0].0, node);
        assert_eq!(world.state.data_node(&world.deployment(world.db()), 0), Some(moved[&0].0));
    }
}

#[test]
fn an_empty_start_leaves_the_other_slots_alone() {
    let mut world = World::with_nodes(3);
    world.create(gated("db", 3, "volume"));
    world.run_for(5);
    let before = world.data();
    world.set_node(before[&0].0, NodeStatus::Lost);
    world.end(world.slots()[&2].id, ExitOutcome::Code(1));
    world.run_for(5);
    assert_eq!(world.data().get(&2), before.get(&2), "a waiting slot delays no other");
    assert!(world.message().contains("--empty --slot 0"), "{}", world.message());
    assert!(world.start_empty(Some(1)).is_err());
    world.start_empty(None).unwrap();
    world.run_for(5);
    let after = world.data();
    assert!(after[&0] != before[&0] && after[&1] == before[&1] && after[&2] == before[&2]);
}

#[test]
fn an_empty_start_after_missing_data_stays_with_the_remaining_data() {
    for spec in databases("v1") {
        let mut world = started(spec);
        let node = world.slots()[&0].node;
        let next_instance = |world: &mut World| {
            for _ in 0..20 {
                world.step();
                let mut instances = world.state.instances_of(world.db());
                if let Some(next) = instances.find(|i| i.state == InstanceState::Assigned && i.goal == Goal::Run) {
                    return (next.id, next.node);
                }
                drop(instances);
                world.advance(Span(5000));
            }
            panic!("no new instance");
        };
        world.end(world.slots()[&0].id, ExitOutcome::Code(1));
        let (blocked, _) = next_instance(&mut world);
        world.obstruct(blocked, StartFailure::FileSystem, Obstacle::DataMissing);
        world.start_empty(None).unwrap();
        for _ in 0..3 {
            let (next, on) = next_instance(&mut world);
            assert_eq!(on, node);
            world.fail_start(next, StartFailure::Create);
        }
    }
}

#[test]
fn shared_folders_and_an_explicit_reschedule_move_and_change_in_place() {
    let mut shared = with_folder(1, "v1");
    shared.volumes[0].shared = true;
    for spec in [shared, Specification { reschedule_with_data: true, ..with_folder(1, "v1") }] {
        let mut world = started(with_folder(1, "v1"));
        let instance = world.slots()[&0].clone();
        assert_eq!(world.change(spec.clone(), false).outcome, DeploymentChange::Scaled);
        world.run_for(3);
        assert_eq!(world.slots()[&0].id, instance.id, "nothing restarts");
        world.create(Specification { image: "v2".to_owned(), ..spec });
        assert_eq!(world.run_for(15), 1, "the new instance starts first");
        let node = world.slots()[&0].node;
        world.set_node(node, NodeStatus::Lost);
        world.run_for(5);
        let moved = world.slots()[&0].node;
        assert_ne!(moved, node);
        world.create(with_folder(1, "v2"));
        assert_eq!(world.state.home_node(&world.deployment(world.db()), 0), Some(moved));
    }
}

#[test]
fn an_explicit_reschedule_never_puts_two_versions_on_one_folder() {
    let mut world = World::with_nodes(1);
    for image in ["v1", "v2"] {
        world.create(Specification { reschedule_with_data: true, ..with_folder(1, image) });
        world.run_for(15);
        assert_eq!((world.slots().len(), world.state.deployments().count()), (1, 1));
    }
}

#[test]
fn a_failed_first_start_binds_no_data() {
    let [folder, _, named] = databases("v1");
    for spec in [folder, named] {
        let mut world = World::with_nodes(2);
        world.create_volume("data");
        let id = world.create(spec);
        world.settle();
        let first = world.live(id)[0].clone();
        world.fail_start(first.id, StartFailure::FileSystem);
        world.run_for(5);
        let node = world.slots()[&0].node;
        assert_ne!(node, first.node);
        world.end(world.slots()[&0].id, ExitOutcome::Code(1));
        world.advance(Span::seconds(2));
        world.settle();
        world.fail_start(world.live(id)[0].id, StartFailure::FileSystem);
        world.run_for(10);
        assert_eq!(world.slots()[&0].node, node, "used data stays bound");
    }
}

#[test]
fn a_retry_of_a_job_finds_its_folder() {
    let mut world = World::with_nodes(3);
    let id = world.create(Specification { retries: 1, volumes: with_folder(1, "").volumes, ..job("backup") });
    world.settle();
    let first = world.live(id)[0].clone();
    world.run(first.id);
    world.set_schedulable(first.node, false);
    world.end(first.id, ExitOutcome::Code(1));
    world.advance(Span::seconds(5));
    world.settle();
    assert!(world.live(id).is_empty() && world.deployment(id).message.contains("has its data on"));
    world.set_schedulable(first.node, true);
    world.settle();
    assert_eq!(world.live(id)[0].node, first.node);
}

#[test]
fn a_single_replica_keeps_the_node_of_its_port_until_that_node_leaves() {
    let port = Port { published: 8089, target: 80, host_ip: "0.0.0.0".to_owned(), protocol: Protocol::Tcp };
    let web = |image| Specification { ports: vec![port.clone()], ..gated("db", 1, image) };
    let mut world = started(web("v1"));
    let node = world.slots()[&0].node;
    for (image, seconds) in [("v2", 15), ("broken", 140), ("v3", 15)] {
        world.create(web(image));
        world.run_for(seconds);
        assert_eq!(world.slots()[&0].node, node, "{image}");
    }
    assert_eq!(world.deployment(world.db()).spec.image, "v3");
    world.set_node(node, NodeStatus::Lost);
    world.run_for(5);
    assert_ne!(world.slots()[&0].node, node);
}

#[test]
fn volumes_that_a_deployment_mounts_together_get_one_node() {
    let mut world = World::with_nodes(3);
    let mounting = |name, volumes: &[&str]| Specification {
        volumes: volumes.iter().map(|volume| mount(VolumeKind::Volume, volume)).collect(),
        ..worker(name, 1)
    };
    ["x", "y", "z"].into_iter().for_each(|volume| world.create_volume(volume));
    let all = [("a", &["x"][..]), ("b", &["y"]), ("c", &["z"]), ("d", &["x", "y"]), ("e", &["y", "z"])];
    let ids = all.map(|(name, volumes)| world.create(mounting(name, volumes)));
    world.run_for(5);
    assert!(ids.iter().all(|id| world.deployment(*id).status == DeploymentStatus::Running));
}
