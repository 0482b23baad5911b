//! Tests that the rolling update and the drain of a server without checks wait until each new instance listens.

use ring_state::InstanceReport;
use ring_types::{InstanceId, InstanceState, Listener, Specification};

use crate::world::{World, worker};

fn report(world: &mut World, id: InstanceId, listener: Listener) {
    world.send_report(InstanceReport { listener: Some(listener), ..InstanceReport::new(id, InstanceState::Running) });
}

/// Begins the update of two replicas, of which this number listens. Returns the old instances.
fn update(listening: usize) -> (World, Vec<InstanceId>) {
    let mut world = World::with_nodes(2);
    world.create(worker("db", 2));
    world.run_for(15);
    let old: Vec<_> = world.live(world.db()).iter().map(|one| one.id).collect();
    for id in &old[..listening] {
        report(&mut world, *id, Listener::Seen);
    }
    world.create(Specification { image: "next".into(), ..worker("db", 2) });
    (world, old)
}

fn running(world: &World, instances: &[InstanceId]) -> usize {
    instances.iter().filter(|id| world.state.instance(**id).is_some_and(|one| one.state.is_live())).count()
}

#[test]
fn a_new_instance_neither_serves_nor_replaces_one_before_it_listens() {
    for listener in [Listener::Seen, Listener::Hidden] {
        let (mut world, old) = update(2);
        for remaining in [2, 1] {
            world.run_for(40);
            let (worker, new) = (world.deployment(world.db()), world.live(world.db()).pop().unwrap());
            assert_eq!((running(&world, &old), new.serves(&worker.spec)), (remaining, false));
            assert!(worker.message.contains("does not listen"), "{}", worker.message);
            report(&mut world, new.id, listener);
        }
        world.run_for(20);
        assert_eq!(running(&world, &old), 0);
    }
}

#[test]
fn a_version_that_never_listens_fails_and_leaves_the_old_one() {
    let (mut world, old) = update(2);
    let new = world.db();
    world.run_for(700);
    assert!(world.deployment(new).has_failed_rollout());
    assert_eq!(running(&world, &old), 2);
}

#[test]
fn nothing_waits_unless_all_old_instances_listen() {
    for listening in [0, 1] {
        let (mut world, old) = update(listening);
        world.run_for(40);
        assert_eq!(running(&world, &old), 0);
    }
}

#[test]
fn a_drain_waits_for_the_socket_but_a_further_replica_does_not() {
    let mut world = World::with_nodes(2);
    world.create(worker("db", 1));
    world.run_for(15);
    let old = world.slots()[&0].clone();
    report(&mut world, old.id, Listener::Seen);
    world.drain_within(old.node, 600);
    world.run_for(40);
    let new = world.slots()[&1].clone();
    assert_eq!((running(&world, &[old.id]), new.serves(&world.deployment(world.db()).spec)), (1, false));
    report(&mut world, new.id, Listener::Seen);
    world.run_for(20);
    assert_eq!(running(&world, &[old.id]), 0);

    world.create(worker("db", 2));
    world.run_for(5);
    assert_eq!(world.state.serving_count(&world.deployment(world.db())), 2);
}
