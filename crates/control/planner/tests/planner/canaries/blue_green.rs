//! Tests canaries with all replicas.

use ring_state::{Command, DeploymentChange as Done, TrafficRole};
use ring_types::UpdateParallelism::Percent;
use ring_types::{CanaryPolicy, DeploymentId, Reason, Span, Specification};

use super::{update, with_policy};
use crate::world::{World, creates, gated};

pub(super) fn blue_green(image: &str) -> Specification {
    with_policy(gated("db", 3, image), CanaryPolicy { replicas: Percent(100), weight: 0, ..CanaryPolicy::default() })
}

pub(super) fn promoted() -> (World, DeploymentId, DeploymentId) {
    let (mut world, old, new) = update(blue_green("v1"), blue_green("v2"));
    assert_eq!([old, new].map(|id| world.role(id)), [TrafficRole::Regular, TrafficRole::Canary { weight: 0 }]);
    world.promote(new).unwrap();
    assert_eq!([old, new].map(|id| world.role(id)), [TrafficRole::Standby, TrafficRole::Regular]);
    (world, old, new)
}

#[test]
fn the_old_instances_stay_for_keep_previous() {
    let (mut world, old, new) = promoted();
    let until = world.now + CanaryPolicy::KEEP_PREVIOUS;
    assert!(world.settle().wakes[&new] <= until);
    world.now = until - Span(1);
    assert_eq!(world.settle().wakes[&new], until);
    assert_eq!((world.sizes([old, new]), Reason::word(world.deployment(new).reason)), ([3, 3], "keeping_previous"));
    world.now = until;
    world.step();
    assert_eq!((world.deployment(old).deleting, world.role(old)), (true, TrafficRole::Standby));
    assert_eq!(world.run_for(5), 3);
    assert_eq!(world.state.deployments().count(), 1);
}

#[test]
fn an_abort_after_the_promotion_needs_no_start() {
    let (mut world, old, new) = promoted();
    world.run_for(200);
    world.restart_or_rollback(new, Command::RollbackDeployment).unwrap();
    assert_eq!([old, new].map(|id| world.role(id)), [TrafficRole::Regular, TrafficRole::Standby]);
    assert_eq!((creates(&world.step()), world.sizes([old, new])), (0, [3, 0]));
}

#[test]
fn the_old_instances_stay_longer_while_a_new_one_is_not_ready() {
    let (mut world, old, new) = promoted();
    world.health(world.live(new)[0].id, false, &[]);
    for (seconds, has_failed) in [(290, false), (100, false), (30, true)] {
        world.advance(Span::seconds(seconds));
        world.settle();
        assert_eq!((world.sizes([old]), world.deployment(new).has_failed_rollout()), ([3], has_failed));
    }
    assert_eq!(world.role(old), TrafficRole::Regular);
}

#[test]
fn a_third_version_is_compared_with_the_promoted_one() {
    let (mut world, old, second) = promoted();
    let outcome = world.change(blue_green("v3"), false);
    assert_eq!((outcome.outcome, world.role(second)), (Done::Updated(second), TrafficRole::Regular));
    world.run_for(5);
    assert_eq!(world.sizes([old, second, outcome.id]), [0, 3, 3]);
}

#[test]
fn a_shorter_keep_previous_applies_to_the_running_update() {
    let (mut world, old, new) = promoted();
    let policy = CanaryPolicy { keep_previous: Some(Span::ZERO), ..world.deployment(new).canary_policy().unwrap() };
    assert_eq!(world.create(with_policy(gated("db", 3, "v2"), policy)), new);
    world.settle();
    assert_eq!(world.sizes([old, new]), [0, 3]);
}
