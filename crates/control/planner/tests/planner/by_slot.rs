//! Tests updates of several replicas with data. `run_for` checks that no slot has two writers.

use ring_state::Command;
use ring_types::{ExitOutcome, NodeStatus, Specification};

use crate::data_world::with_folder;
use crate::world::{World, gated, needs};

fn started(spec: Specification, nodes: u32) -> World {
    let mut world = World::with_nodes(nodes);
    world.create(spec);
    world.run_for(15);
    world
}

fn image(world: &World) -> String {
    world.deployment(world.db()).spec.image.clone()
}

#[test]
fn slots_are_replaced_one_at_a_time_on_their_nodes() {
    let variants: [fn(&str) -> Specification; 3] = [
        |image| with_folder(3, image),
        |image| Specification { health_checks: Vec::new(), ..with_folder(3, image) },
        |image| needs(with_folder(3, image), 1300, 0),
    ];
    for (spec, nodes) in variants.into_iter().flat_map(|spec| [(spec, 3), (spec, 1)]) {
        let mut world = started(spec("v1"), nodes);
        let data = world.data();
        world.create(spec("v2"));
        assert_eq!(world.run_for(70), 2, "one slot at a time is down");
        assert_eq!((world.data(), image(&world).as_str(), world.state.deployments().count()), (data, "v2", 1));
    }
}

#[test]
fn a_restart_keeps_the_anonymous_volumes_of_each_slot() {
    let mut world = started(gated("db", 3, "volume"), 2);
    let (data, old) = (world.data(), world.db());
    world.restart_or_rollback(old, Command::RestartDeployment).unwrap();
    assert_eq!(world.run_for(40), 2);
    assert!(world.data() == data && world.state.deployment(old).is_none());
}

#[test]
fn an_update_can_change_the_number_of_replicas() {
    for (from, to) in [(2, 4), (4, 2), (1, 3), (3, 1)] {
        let mut world = started(with_folder(from, "v1"), 3);
        let before = world.data();
        world.create(with_folder(to, "v2"));
        world.run_for(40);
        let after = world.data();
        assert_eq!((after.len(), world.state.deployments().count()), (to as usize, 1), "{from} to {to}");
        assert!((0..from.min(to)).all(|slot| before[&slot] == after[&slot]), "{from} to {to}");
    }
}

#[test]
fn a_failed_update_returns_its_slot_to_the_old_version() {
    let mut world = started(with_folder(3, "v1"), 3);
    let data = world.data();
    world.create(with_folder(3, "broken"));
    assert_eq!(world.run_for(140), 2);
    assert_eq!((world.data(), image(&world).as_str()), (data, "v1"));
}

#[test]
fn a_rollback_or_another_update_can_interrupt_each_step() {
    for (seconds, rolls_back) in (1..16).flat_map(|seconds| [(seconds, true), (seconds, false)]) {
        let mut world = started(with_folder(3, "v1"), 3);
        let data = world.data();
        world.create(with_folder(3, "v2"));
        world.run_for(seconds);
        if rolls_back {
            world.restart_or_rollback(world.db(), Command::RollbackDeployment).unwrap();
        } else {
            world.create(with_folder(3, "v3"));
        }
        assert!(world.run_for(50) >= 2, "after {seconds} s, rollback {rolls_back}");
        let expected = if rolls_back { "v1" } else { "v3" };
        assert_eq!((world.data(), image(&world).as_str(), world.state.deployments().count()), (data, expected, 1), "{seconds} s");
    }
}

#[test]
fn no_healthy_slot_stops_while_another_one_cannot_be_updated() {
    for status in [NodeStatus::Unreachable, NodeStatus::Lost] {
        let mut world = started(with_folder(3, "v1"), 3);
        let before = world.slots();
        world.set_node(before[&2].node, status);
        world.create(with_folder(3, "v2"));
        world.run_for(20);
        assert!(world.message().contains("slot 2 has its data on"), "{}", world.message());
        assert!((0..2).all(|slot| world.state.instance(before[&slot].id).is_some_and(|i| i.goal == ring_types::Goal::Run)));
        world.register(before[&2].node, 4000, 8000);
        world.run_for(40);
        assert_eq!((world.slots().len(), image(&world).as_str(), world.state.deployments().count()), (3, "v2", 1));
    }
}

#[test]
fn scaling_down_removes_the_highest_slots() {
    let mut world = started(with_folder(3, "v1"), 3);
    let mut data = world.data();
    world.end(world.slots()[&0].id, ExitOutcome::Code(1));
    world.create(with_folder(2, "v1"));
    world.run_for(10);
    data.remove(&2);
    assert_eq!(world.data(), data);
}
