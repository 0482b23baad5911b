//! Tests which container has the files of a worker with a stable name, and that its restarts return to them.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_state::{Command, Instance, InstanceReport};
use ring_types::{CheckAction, ExitOutcome, Goal, InstanceId, InstanceState, NodeStatus, Prerequisite};
use ring_types::{Span, Specification, StartFailure};

use crate::completion::after;
use crate::world::{World, check, worker};

/// The second node becomes the emptier one, so only the files lead a restart to the first.
fn service(change: impl FnOnce(&mut Specification)) -> (World, Arc<Instance>) {
    let mut world = World::with_nodes(1);
    let mut spec = Specification { stable_name: true, ..worker("db", 1) };
    change(&mut spec);
    world.create(spec);
    world.create(worker("other", 3));
    world.resolve("sha256:1");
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

    /// Lets the new instances of `db` find this build.
    fn resolve(&mut self, digest: &str) {
        self.settle();
        for one in self.live(self.db()) {
            self.claim(one.id);
            let report = InstanceReport::new(one.id, InstanceState::Preparing);
            self.send_report(InstanceReport { image_digest: Some(digest.to_owned()), ..report });
        }
    }

    /// Lets the restart of `db` end. Returns the instances whose files have passed on, and the fewest ready instances.
    fn finish_restart(&mut self) -> (BTreeSet<InstanceId>, u32) {
        let (mut inherited, mut lowest) = (BTreeSet::new(), u32::MAX);
        for _ in 0..90 {
            self.settle();
            for next in self.live(self.db()).iter().filter(|one| !one.hold && one.state < InstanceState::Running) {
                let worker = self.deployment(next.deployment);
                let Some(source) = self.state.file_sources(&worker, next.slot).first().copied() else { continue };
                assert!(source.node == next.node && source.state == InstanceState::Exited, "{source:?} before {next:?}");
                inherited.insert(source.id);
            }
            lowest = lowest.min(self.run_for(1));
        }
        assert_eq!(self.state.deployments().filter(|one| one.spec.name.as_str() == "db").count(), 1);
        (inherited, lowest)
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

#[test]
fn two_crashes_after_a_drain_keep_both_sets_of_files() {
    let (mut world, first) = service(|spec| spec.replicas = 2);
    world.drain_within(first.node, 600);
    world.run_for(120);
    world.set_schedulable(first.node, true);
    let crashed = world.live(world.db());
    for one in &crashed {
        world.end(one.id, ExitOutcome::Code(1));
    }
    assert_eq!(world.finish_restart().0, crashed.iter().map(|one| one.id).collect());
}

#[test]
fn a_restart_for_a_dependency_keeps_the_files_and_the_build() {
    for (replicas, drains) in [(1, false), (3, false), (1, true), (2, true), (3, true)] {
        let mut world = World::with_nodes(1);
        let mut spec = Specification { stable_name: true, ..after("base", Prerequisite::Running, worker("db", replicas)) };
        spec.depends_on[0].restart = true;
        world.create(worker("base", 1));
        world.run_for(30);
        world.create(spec);
        world.resolve("sha256:1");
        world.run_for(30);
        world.node("empty", 4000, 8000, &[]);
        if drains {
            let node = world.slots()[&0].node;
            world.drain_within(node, 600);
            world.run_for(120);
            world.set_schedulable(node, true);
        }
        let before: BTreeSet<_> = world.live(world.db()).iter().map(|one| one.id).collect();
        world.create(Specification { image: "next".into(), ..worker("base", 1) });
        assert_eq!(world.deployment(world.db()).image_digest.as_deref(), Some("sha256:1"));
        let (inherited, lowest) = world.finish_restart();
        assert_eq!(inherited, before, "{replicas} replicas, drained: {drains}");
        assert_eq!(lowest, replicas - 1, "{replicas} replicas, drained: {drains}");
    }
}

#[test]
fn a_restart_by_a_user_keeps_the_files_unless_it_brings_another_build() {
    for (digest, keeps) in [("sha256:1", true), ("sha256:2", false)] {
        let (mut world, first) = service(|_| ());
        world.restart_or_rollback(world.db(), Command::RestartDeployment).unwrap();
        world.resolve(digest);
        assert_eq!(world.finish_restart().0.contains(&first.id), keeps);
    }
}

#[test]
fn a_failed_restart_returns_the_newest_files_to_the_old_record() {
    let (mut world, first) = service(|_| ());
    world.restart_or_rollback(world.db(), Command::RestartDeployment).unwrap();
    world.run_for(5);
    let second = world.slots()[&0].clone();
    assert!(second.deployment != first.deployment && second.state == InstanceState::Running);
    world.restart_or_rollback(world.db(), Command::RollbackDeployment).unwrap();
    assert_eq!(world.finish_restart().0, [second.id].into());
}

#[test]
fn a_cordon_moves_no_restart_away_from_its_files() {
    let causes: [fn(&mut World, InstanceId); 2] = [
        |world, id| world.end(id, ExitOutcome::Code(1)),
        |world, _| {
            world.restart_or_rollback(world.db(), Command::RestartDeployment).unwrap();
            world.resolve("sha256:1");
        },
    ];
    for cause in causes {
        let (mut world, first) = service(|_| ());
        world.set_schedulable(first.node, false);
        cause(&mut world, first.id);
        assert_eq!(world.finish_restart().0, [first.id].into());
        assert_eq!(world.slots()[&0].node, first.node);
    }
}

#[test]
fn a_cordon_keeps_updates_and_further_replicas_away() {
    for (image, replicas, staying) in [(Some("next"), 1, 0), (None, 3, 1)] {
        let (mut world, first) = service(|_| ());
        world.set_schedulable(first.node, false);
        let spec = Specification::clone(&world.deployment(first.deployment).spec);
        world.change(Specification { image: image.map_or(spec.image.clone(), Into::into), replicas, ..spec }, false);
        world.run_for(60);
        let live = world.live(world.db());
        assert_eq!((live.len(), live.iter().filter(|one| one.node == first.node).count()), (replicas as usize, staying));
    }
}

#[test]
fn a_restart_of_a_service_that_rolls_stops_first_only_for_its_files() {
    for (replicas, digest, keeps, lowest) in
        [(1, "sha256:1", true, 0), (1, "sha256:2", false, 1), (3, "sha256:1", true, 2), (3, "sha256:2", false, 2)]
    {
        let (mut world, _) =
            service(|spec| (spec.replicas, spec.health_checks) = (replicas, vec![check(true, CheckAction::Alert)]));
        world.run_for(20);
        let before: BTreeSet<_> = world.live(world.db()).iter().map(|one| one.id).collect();
        world.restart_or_rollback(world.db(), Command::RestartDeployment).unwrap();
        world.resolve(digest);
        let inherited = if keeps { before } else { BTreeSet::new() };
        assert_eq!(world.finish_restart(), (inherited, lowest), "{replicas} replicas, {digest}");
    }
}
