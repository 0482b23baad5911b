//! Tests the manifest field `update`, and that an update pairs equal slots.

use ring_state::{Action, Command, DeploymentChange as Done, Reply, may_start};
use ring_types::UpdateOrder::{StartFirst, StopFirst};
use ring_types::UpdateParallelism::{Count, Percent};
use ring_types::{
    DeploymentId, ExitOutcome, Goal, InstanceId, InstanceState, Span, Specification, UpdateOrder, UpdateParallelism, UpdatePolicy,
};

use crate::data_world::with_folder;
use crate::rollouts::{create_ready, make_ready, remove_stopped, wanted};
use crate::world::{World, gated, needs, worker};

fn paced(spec: Specification, parallelism: UpdateParallelism, order: UpdateOrder) -> Specification {
    Specification { update: Some(UpdatePolicy { parallelism, order, ..UpdatePolicy::default() }), ..spec }
}

fn started(spec: Specification, nodes: u32) -> World {
    let mut world = World::with_nodes(nodes);
    world.create(spec);
    world.run_for(5);
    world
}

fn slots(world: &World, id: DeploymentId) -> Vec<u32> {
    let mut slots: Vec<u32> = world.live(id).iter().filter(|i| i.goal == Goal::Run).map(|i| i.slot).collect();
    slots.sort_unstable();
    slots
}

/// Returns the slots of all instances that run or can start, with repetitions.
fn startable_slots(world: &World) -> Vec<u32> {
    let mut slots: Vec<u32> = world.state.instances().filter(|i| may_start(i)).map(|i| i.slot).collect();
    slots.sort_unstable();
    slots
}

#[test]
fn a_new_instance_replaces_the_old_one_of_its_slot_and_returns_it() {
    let mut world = World::with_nodes(2);
    let old = create_ready(&mut world, gated("w", 3, "v1"));
    let new = world.create(gated("w", 3, "v2"));
    world.settle();
    for remaining in [vec![1, 2], vec![2]] {
        make_ready(&mut world, new);
        assert_eq!(slots(&world, old), remaining);
        remove_stopped(&mut world, old);
    }
    world.restart_or_rollback(new, Command::RollbackDeployment).unwrap();
    world.settle();
    remove_stopped(&mut world, new);
    assert_eq!((slots(&world, old), slots(&world, new)), (vec![0, 2], vec![0, 1]));
    make_ready(&mut world, old);
    assert_eq!(slots(&world, new), [1]);
}

#[test]
fn an_old_instance_restarts_in_its_own_slot() {
    let mut world = World::with_nodes(2);
    let old = create_ready(&mut world, gated("w", 3, "v1"));
    let new = world.create(gated("w", 3, "v2"));
    world.settle();
    make_ready(&mut world, new);
    remove_stopped(&mut world, old);
    let last = world.live(old).into_iter().find(|i| i.slot == 2).unwrap();
    world.end(last.id, ExitOutcome::Code(1));
    world.advance(Span::seconds(5));
    world.settle();
    assert_eq!(slots(&world, old), [1, 2]);
}

#[test]
fn without_spare_capacity_the_old_instance_of_the_same_slot_stops() {
    let mut world = started(needs(gated("db", 3, "v1"), 3000, 0), 3);
    world.create(paced(needs(gated("db", 3, "v2"), 3000, 0), Count(3), StartFirst));
    for _ in 0..30 {
        assert!(world.run_for(1) >= 2, "start_first gives up only one instance at a time");
        assert!(startable_slots(&world).windows(2).all(|pair| pair[0] != pair[1]));
    }
    assert_eq!((world.slots().len(), world.state.deployments().count()), (3, 1));
}

#[test]
fn several_instances_start_together() {
    for parallelism in [Count(2), Percent(25)] {
        let mut world = World::with_nodes(2);
        let old = create_ready(&mut world, gated("w", 5, "v1"));
        let new = world.create(paced(gated("w", 5, "v2"), parallelism, StartFirst));
        world.settle();
        let (id, node) = (InstanceId(world.new_uuid()), world.live(old)[0].node);
        let third = Action::CreateInstance { id, deployment: new, slot: 4, attempt: 1, node, restart: false, hold: false };
        assert_eq!(world.apply(Command::Plan { actions: vec![third] }), Reply::Planned { skipped: 1 });
        for (starting, remaining) in [(2, vec![2, 3, 4]), (2, vec![4]), (1, vec![])] {
            assert_eq!(make_ready(&mut world, new), starting);
            assert_eq!(slots(&world, old), remaining);
            assert!(startable_slots(&world).len() <= 7);
            remove_stopped(&mut world, old);
        }
        assert!(world.state.deployment(old).is_none());
    }
}

#[test]
fn a_change_of_the_policy_replaces_no_instance_and_applies_to_a_running_update() {
    let mut world = World::with_nodes(2);
    let old = create_ready(&mut world, gated("w", 4, "v1"));
    let changed = world.change(paced(gated("w", 4, "v1"), Count(2), StopFirst), false);
    assert_eq!((changed.id, changed.outcome), (old, Done::Scaled));
    assert!(matches!(world.plan_all().actions[..], [ring_state::Action::SetStatus { .. }]), "only the verdict is renewed");
    let new = world.create(gated("w", 4, "v2"));
    world.settle();
    assert_eq!(wanted(&world, new), 1);
    let update = Some(UpdatePolicy { parallelism: Count(3), deadline: Some(Span::seconds(5)), ..UpdatePolicy::default() });
    assert_eq!(world.create(Specification { update, ..gated("w", 4, "v2") }), new);
    world.settle();
    assert_eq!(wanted(&world, new), 3);
    // The start period adds 20 seconds.
    world.advance(Span::seconds(25));
    world.settle();
    assert!(world.deployment(new).message.contains("within 5s"), "{}", world.deployment(new).message);
}

#[test]
fn a_policy_gives_rolling_updates_without_health_checks() {
    let mut world = started(worker("db", 3), 2);
    world.create(paced(Specification { image: "v2".to_owned(), ..worker("db", 3) }, Count(2), StartFirst));
    assert_eq!(world.run_for(35), 3);
    assert_eq!(world.state.deployments().count(), 1);
}

#[test]
fn stop_first_never_runs_two_instances_of_a_slot() {
    for (replicas, parallelism) in [(1, 1), (4, 1), (4, 2)] {
        let mut world = started(gated("db", replicas, "v1"), 2);
        world.create(paced(gated("db", replicas, "v2"), Count(parallelism), StopFirst));
        let mut lowest = u32::MAX;
        for _ in 0..35 {
            lowest = lowest.min(world.run_for(1));
            assert!(startable_slots(&world).windows(2).all(|pair| pair[0] != pair[1]));
        }
        assert_eq!((lowest, world.state.deployments().count()), (replicas - parallelism, 1));
    }
}

#[test]
fn stop_first_also_replaces_an_instance_above_the_replicas() {
    let mut world = started(gated("db", 3, "v1"), 2);
    world.end(world.slots()[&1].id, ExitOutcome::Code(1));
    let old = world.create(gated("db", 2, "v1"));
    world.run_for(5);
    assert_eq!(slots(&world, old), [0, 2]);
    let new = world.create(paced(gated("db", 2, "v2"), Count(1), StopFirst));
    assert!(world.run_for(30) >= 1);
    assert_eq!((slots(&world, new), world.state.deployments().count()), (vec![0, 1], 1));
}

#[test]
fn a_crashing_version_stops_no_further_slot() {
    let mut world = started(gated("db", 3, "v1"), 2);
    let old = world.db();
    let new = world.create(paced(gated("db", 3, "broken"), Count(1), StopFirst));
    for _ in 0..20 {
        assert!(world.run_for(1) >= 2);
        for instance in world.live(new).into_iter().filter(|i| i.state == InstanceState::Running) {
            world.end(instance.id, ExitOutcome::Code(1));
        }
    }
    assert!(world.deployment(new).restart_count > 0);
    assert!(slots(&world, old).ends_with(&[1, 2]));
}

#[test]
fn slots_with_data_stop_first_in_any_order() {
    let mut world = started(with_folder(4, "v1"), 4);
    let data = world.data();
    world.create(paced(with_folder(4, "v2"), Count(2), StartFirst));
    assert_eq!(world.run_for(30), 2);
    assert_eq!((world.data(), world.state.deployments().count()), (data, 1));
}
