//! Tests which container has the files of a worker with a stable name, and that its restarts return to them.

use std::sync::Arc;

use ring_state::{Command, Instance};
use ring_types::{CheckAction, ExitOutcome, Goal, InstanceId, NodeStatus, Span, Specification, StartFailure};

use crate::world::{World, check, worker};

/// The second node becomes the emptier one, so only the files lead a restart to the first.
fn service(change: impl FnOnce(&mut Specification)) -> (World, Arc<Instance>) {
    let mut world = World::with_nodes(1);
    let mut spec = Specification { stable_name: true, ..worker("db", 1) };
    change(&mut spec);
    world.create(spec);
    world.create(worker("other", 3));
    world.run_for(5);
    world.node("empty", 4000, 8000, &[]);
    let first = world.slots()[&0].clone();
    (world, first)
}

impl World {
    /// Waits for the next instance, and returns it with the sources of its files.
    fn successor(&mut self) -> (Arc<Instance>, Vec<InstanceId>) {
        self.settle();
        self.advance(Span::seconds(400));
        self.settle();
        let next = self.live(self.db()).pop().unwrap();
        let sources = self.state.file_sources(&self.deployment(self.db()), next.slot).iter().map(|one| one.id).collect();
        (next, sources)
    }

    fn holds_files(&self, id: InstanceId) -> bool {
        self.state.instance(id).is_some_and(|instance| self.state.holds_files(instance))
    }
}

#[test]
fn each_kind_of_restart_returns_to_the_files() {
    let crash = |world: &mut World, id| world.end(id, ExitOutcome::Code(1));
    let fail_check = |world: &mut World, id| {
        world.health(id, false, &[0]);
        world.settle();
        world.end(id, ExitOutcome::Code(0));
    };
    let stop_and_start = |world: &mut World, _| {
        let id = world.db();
        world.apply(Command::StopDeployment { id });
        world.run_for(5);
        world.apply(Command::StartDeployment { id, empty: false, slot: None, missing: Vec::new(), intact: Vec::new() });
    };
    let causes: [fn(&mut World, InstanceId); 3] = [crash, fail_check, stop_and_start];
    for cause in causes {
        let (mut world, first) = service(|spec| spec.health_checks = vec![check(false, CheckAction::Restart)]);
        cause(&mut world, first.id);
        let (next, sources) = world.successor();
        assert_eq!((next.node, sources), (first.node, vec![first.id]));
        world.run(next.id);
        assert!(!world.holds_files(first.id) && world.holds_files(next.id));
    }
}

#[test]
fn other_workers_restart_on_the_best_node() {
    let (mut world, first) = service(|spec| spec.stable_name = false);
    world.end(first.id, ExitOutcome::Code(1));
    let (next, sources) = world.successor();
    assert!(next.node != first.node && sources.is_empty());
}

#[test]
fn the_files_outlast_failed_starts_until_the_slot_has_started_elsewhere() {
    let (mut world, first) = service(|_| ());
    world.end(first.id, ExitOutcome::Code(1));
    for _ in 0..3 {
        let (next, sources) = world.successor();
        assert_eq!((next.node, sources), (first.node, vec![first.id]));
        world.fail_start(next.id, StartFailure::Create);
    }
    let (moved, _) = world.successor();
    assert!(moved.node != first.node && world.holds_files(first.id));
    assert_eq!(world.state.events(world.db()).filter(|event| event.message.contains("discards the files")).count(), 1);
    world.run(moved.id);
    assert!(!world.holds_files(first.id));
}

#[test]
fn a_restart_waits_for_an_unreachable_node_but_not_for_a_lost_one() {
    let (mut world, first) = service(|_| ());
    world.end(first.id, ExitOutcome::Code(1));
    world.set_node(first.node, NodeStatus::Unreachable);
    world.run_for(20);
    assert!(world.live(world.db()).is_empty());
    world.set_node(first.node, NodeStatus::Lost);
    assert_ne!(world.successor().0.node, first.node);
}

#[test]
fn a_lost_instance_keeps_its_files_for_the_return_of_its_node() {
    let mut world = World::with_nodes(1);
    world.create(Specification { stable_name: true, ..worker("db", 1) });
    world.run_for(5);
    world.end(world.slots()[&0].id, ExitOutcome::Code(1));
    world.run_for(30);
    let second = world.slots()[&0].clone();
    world.set_node(second.node, NodeStatus::Lost);
    world.run_for(30);
    world.register(second.node, 4000, 8000);
    assert_eq!(world.successor().1, [second.id]);
}

#[test]
fn the_replacement_in_a_drain_takes_its_files_to_the_free_slot() {
    let (mut world, first) = service(|_| ());
    world.drain_within(first.node, 600);
    world.run_for(60);
    assert!(!world.holds_files(first.id));
    let replacement = world.slots()[&1].clone();
    world.end(replacement.id, ExitOutcome::Code(1));
    let (next, sources) = world.successor();
    assert_eq!((next.slot, sources), (0, vec![replacement.id]));
    world.run(next.id);
    assert!(!world.holds_files(replacement.id));
}

#[test]
fn updates_deletions_and_fewer_replicas_release_the_files() {
    let changes: [fn(&mut World, Specification); 3] = [
        |world, spec| _ = world.change(Specification { image: "next".into(), ..spec }, false),
        |world, spec| _ = world.change(Specification { replicas: 0, ..spec }, false),
        |world, _| world.delete(world.db()),
    ];
    for change in changes {
        let (mut world, first) = service(|_| ());
        let spec = Specification::clone(&world.deployment(first.deployment).spec);
        change(&mut world, spec);
        world.run_for(60);
        assert!(world.state.instances().all(|one| one.id != first.id && one.goal == Goal::Run));
    }
}
