//! Tests canaries with random histories.

use proptest::prelude::*;
use ring_state::{Action, CanaryStep, Command, EventKind};
use ring_types::UpdateParallelism::{Count, Percent};
use ring_types::{ExitOutcome, InstanceState, Span};

use super::manual;
use crate::world::{World, gated};

fn change(world: &mut World, kind: u8, choice: usize) {
    let current = world.deployment(world.db());
    let running: Vec<_> = world.state.instances().filter(|i| i.state == InstanceState::Running).cloned().collect();
    match (kind, running.get(choice % running.len().max(1))) {
        (0 | 1, _) => {
            let image = ["v1", "v2", "v3", "v4", "broken"][choice % 5];
            world.create(manual(gated("db", current.spec.replicas, image), [Count(1), Percent(50), Percent(100)][choice % 3]));
        }
        (2 | 3, _) => drop(world.promote(current.id)),
        (4, _) => drop(world.restart_or_rollback(current.id, Command::RollbackDeployment)),
        (5, _) => drop(world.apply(Command::ScaleDeployment { id: current.id, replicas: choice as u32 % 5 + 1 })),
        (6, Some(instance)) => world.end(instance.id, ExitOutcome::Code(1)),
        (7, Some(instance)) => world.health(instance.id, false, &[]),
        (8, _) => world.leading_since = world.now,
        (9, _) => {
            let fail = Action::StepCanary { deployment: current.id, step: CanaryStep::FailErrors, message: String::new() };
            world.apply(Command::Plan { actions: vec![fail] });
        }
        _ => world.advance(Span::seconds(choice as u64)),
    }
}

fn check(world: &World) {
    for version in world.state.deployments() {
        assert!(world.count_events(version.id, EventKind::CanaryPromoted) <= 1);
        assert_eq!(version.is_canary(), world.state.canaries().any(|canary| canary.id == version.id));
        if version.is_canary() {
            assert!(world.sizes([version.id])[0] <= version.phase_replicas() as usize);
            assert!(world.state.parent_of(version).is_some());
        }
    }
}

proptest! {
    #[test]
    fn each_history_ends_with_one_complete_version(steps in prop::collection::vec((0..11_u8, 0..60_usize, 0..4_u64), 1..16)) {
        let mut world = World::with_nodes(3);
        world.create(gated("db", 3, "v1"));
        world.run_for(3);
        for (kind, choice, seconds) in steps {
            change(&mut world, kind, choice);
            world.run_for(seconds);
            check(&world);
        }
        let last = world.create(manual(gated("db", 3, "last"), Count(1)));
        for _ in 0..12 {
            world.run_for(3);
            world.advance(Span::seconds(5));
            drop(world.promote(last));
        }
        prop_assert_eq!((world.db(), world.slots().len(), world.state.deployments().count()), (last, 3, 1));
    }
}
