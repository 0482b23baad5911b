//! Tests instances whose data the cluster learns late.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_state::{Command, Instance, InstanceReport};
use ring_types::{ExitOutcome, Goal, InstanceState, Specification};

use crate::data_world::with_folder;
use crate::world::{World, gated};

fn report_start(world: &mut World, instance: &Instance) {
    let has_volume = world.deployment(instance.deployment).spec.volumes.is_empty();
    let volumes = has_volume.then(|| ("/var/lib/db".to_owned(), instance.id.to_string())).into_iter().collect();
    let running = InstanceReport::new(instance.id, InstanceState::Running);
    world.send_report(InstanceReport { started_at: Some(world.now), volumes, ..running });
}

/// Creates two replicas, and returns their claimed instances by slot.
fn claimed(world: &mut World, spec: &Specification) -> [Arc<Instance>; 2] {
    let id = world.create(spec.clone());
    world.settle();
    let instances = [0, 1].map(|slot| world.state.instances_of_slot(id, slot).next().unwrap().clone());
    instances.iter().for_each(|instance| world.claim(instance.id));
    instances
}

#[test]
fn a_surplus_instance_does_not_replace_the_data_of_a_lower_slot() {
    for spec in [with_folder(2, "v1"), gated("db", 2, "volume")] {
        let mut world = World::with_nodes(3);
        let [first, late] = claimed(&mut world, &spec);
        report_start(&mut world, &first);
        let data = world.data();
        world.restart_or_rollback(world.db(), Command::RestartDeployment).unwrap();
        world.change(Specification { replicas: 1, ..spec }, false);
        world.end(first.id, ExitOutcome::Code(1));
        world.settle();
        assert!(world.state.instance(first.id).is_none_or(|first| first.goal > Goal::Run), "slot 0 looks free");
        assert_eq!(world.state.instance(late.id).unwrap().goal, Goal::Run);
        report_start(&mut world, &late);
        world.run_for(30);
        assert_eq!(world.data(), data);
    }
}

#[test]
fn an_instance_that_moved_without_its_data_takes_the_slot_of_an_outdated_home() {
    let mut world = World::with_nodes(3);
    world.create(with_folder(1, "v1"));
    world.run_for(5);
    let former = world.slots()[&0].node;
    world.change(Specification { reschedule_with_data: true, ..with_folder(1, "v1") }, false);
    world.drain_within(former, 3600);
    world.run_for(15);
    world.set_schedulable(former, true);
    let moved = world.slots()[&1].clone();
    world.change(with_folder(1, "v1"), false);
    world.run_for(15);
    assert_eq!(world.slots()[&0].id, moved.id);
    assert_eq!(world.state.home_node(&world.deployment(world.db()), 0), Some(moved.node));
}

#[test]
fn a_version_and_its_restart_create_one_volume_after_the_deletion_of_their_parent() {
    let mut world = World::with_nodes(3);
    let parent = world.create(gated("db", 1, "volume1"));
    world.run_for(5);
    world.change(gated("db", 1, "volume2"), false);
    world.delete(parent);
    world.restart_or_rollback(world.db(), Command::RestartDeployment).unwrap();
    let mut volumes = BTreeSet::new();
    for _ in 0..20 {
        world.run_for(1);
        let new = world.state.instances().filter(|instance| instance.deployment != parent);
        volumes.extend(new.flat_map(|instance| instance.volumes.values().cloned()));
    }
    assert_eq!(world.data()[&0].1, Vec::from_iter(volumes));
}
