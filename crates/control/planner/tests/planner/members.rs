//! Tests workers with `per_replica`. `run_for` checks that no volume has two writers.

use ring_state::Command;
use ring_types::{ExitOutcome, Goal, NodeId, NodeStatus, Specification, VolumeId};

use crate::volume_world::{assert_refused, members, single};
use crate::world::{World, name};

fn volumes(world: &World) -> Vec<(VolumeId, NodeId)> {
    let of_slot = |(slot, instance): (u32, std::sync::Arc<ring_state::Instance>)| {
        let volume = world.named_volume(&format!("data-{slot}"));
        assert!(volume.used && volume.node == Some(instance.node));
        (volume.id, instance.node)
    };
    world.slots().into_iter().map(of_slot).collect()
}

#[test]
fn each_slot_keeps_its_volume_through_updates_failed_updates_and_scaling() {
    let mut world = World::running(members(3, "v1"), 4);
    let before = volumes(&world);
    assert!(before.len() == 3 && world.state.volumes().count() == 3);
    for image in ["v2", "broken"] {
        world.deploy(members(3, image)).unwrap();
        assert_eq!(world.run_for(70), 2, "one slot at a time is down");
        assert_eq!((volumes(&world), world.deployment(world.db()).spec.image.as_str()), (before.clone(), "v2"));
    }
    for replicas in [1, 3] {
        world.deploy(members(replicas, "v2")).unwrap();
        world.run_for(10);
        assert_eq!(volumes(&world), before[..replicas as usize]);
    }
}

#[test]
fn an_update_stops_no_ready_member_while_another_one_is_down() {
    let mut world = World::running(members(3, "v1"), 3);
    let old = world.slots();
    world.deploy(members(3, "v2")).unwrap();
    world.settle();
    world.health(old[&2].id, false, &[]);
    assert_eq!(world.prepare_all(world.db()), 1);
    world.settle();
    assert_eq!(world.state.instance(old[&0].id).unwrap().goal, Goal::Run);
    world.ready(old[&2].id);
    world.settle();
    assert_eq!(world.state.instance(old[&0].id).unwrap().goal, Goal::Remove);
}

#[test]
fn members_without_a_quorum_are_replaced_together() {
    let mut world = World::running(members(3, "broken"), 3);
    world.deploy(members(3, "v2")).unwrap();
    world.settle();
    assert_eq!(world.live(world.db()).len(), 3);
    world.run_for(10);
    assert_eq!((volumes(&world).len(), world.state.deployments().count()), (3, 1));
}

#[test]
fn a_member_that_crashes_in_an_update_restarts_while_the_others_wait_for_it() {
    let mut world = World::running(members(3, "broken"), 3);
    world.deploy(members(3, "still-broken")).unwrap();
    world.run_for(8);
    let crashed = world.slots()[&0].id;
    world.end(crashed, ExitOutcome::Code(1));
    world.run_for(8);
    assert!(world.deployment(world.db()).is_rolling_out());
    assert_eq!(world.slots().into_keys().collect::<Vec<_>>(), [0, 1, 2]);
}

#[test]
fn the_slot_of_a_lost_node_waits_until_a_user_gives_up_its_volume() {
    let ways: [fn(&mut World); 2] = [
        |world| world.start_empty(Some(1)).unwrap(),
        |world| world.attempt(Command::DeleteVolume { id: world.named_volume("data-1").id, force: true }).unwrap(),
    ];
    for give_up in ways {
        let mut world = World::running(members(3, "v1"), 4);
        let before = volumes(&world);
        world.set_node(before[1].1, NodeStatus::Lost);
        world.run_for(10);
        assert_eq!(volumes(&world), [before[0], before[2]]);
        give_up(&mut world);
        world.run_for(10);
        let after = volumes(&world);
        assert!((after[0], after[2]) == (before[0], before[2]) && after[1].1 != before[1].1);
    }
}

#[test]
fn a_second_writer_and_an_empty_start_are_rejected() {
    let mut world = World::running(members(2, "v1"), 2);
    for other in [members(1, "v1"), single(&["data-7"])] {
        assert_refused(world.deploy(Specification { name: name("other"), ..other }), "belongs to one replica");
    }
    world.deploy(Specification { name: name("other"), ..single(&["data-01"]) }).unwrap();
    assert_refused(world.deploy(single(&["data"])), "volume 'data-0' by the empty 'data'");
    assert_refused(World::running(single(&["data"]), 1).deploy(members(3, "v1")), "volume 'data' by the empty 'data-0'");
}
