//! Tests that the state machine skips the actions of outdated plans.

use ring_state::{Action, CanaryStep, Command, Reply, RolloutPhase};
use ring_types::UpdateParallelism::Count;
use ring_types::{DeploymentId, ExitOutcome, Goal, InstanceId, Span, Specification, StopCause, UpdateOrder, UpdatePolicy};

use super::blue_green::promoted;
use super::judge::timed;
use super::{canary, update};
use crate::world::{World, gated};

fn is_skipped(world: &mut World, action: Action) -> bool {
    world.apply(Command::Plan { actions: vec![action] }) == Reply::Planned { skipped: 1 }
}

fn step(deployment: DeploymentId, step: CanaryStep) -> Action {
    Action::StepCanary { deployment, step, message: String::new() }
}

fn create(world: &mut World, deployment: DeploymentId, slot: u32, hold: bool) -> Action {
    let (id, node) = (InstanceId(world.new_uuid()), world.state.nodes().next().unwrap().id);
    Action::CreateInstance { id, deployment, slot, attempt: 9, node, restart: false, hold }
}

#[test]
fn no_plan_ends_the_old_version_early() {
    for (mut world, old, new) in [canary(Count(4)), promoted()] {
        let instance = world.live(old)[0].id;
        for cause in [StopCause::Superseded, StopCause::MakesRoom] {
            assert!(is_skipped(&mut world, Action::SetGoal { instance, goal: Goal::Remove, cause: Some(cause) }));
        }
        let (phase, reason, message) = (RolloutPhase::Completed, None, String::new());
        assert!(is_skipped(&mut world, Action::EndRollout { deployment: new, phase, reason, message }));
    }
}

#[test]
fn no_plan_enlarges_a_canary() {
    let (mut world, _, new) = canary(Count(2));
    for hold in [false, true] {
        let third = create(&mut world, new, 3, hold);
        assert!(is_skipped(&mut world, third));
    }
}

#[test]
fn a_canary_has_one_decision() {
    let steps = [CanaryStep::Promote, CanaryStep::FailErrors, CanaryStep::FailUnobserved];
    for first in steps {
        let (mut world, _, new) = update(gated("db", 4, "v1"), timed());
        world.advance(Span::seconds(60));
        assert!(!is_skipped(&mut world, step(new, first)));
        for second in steps.into_iter().chain([CanaryStep::Observe, CanaryStep::Interrupt]) {
            assert!(is_skipped(&mut world, step(new, second)), "{second:?} after {first:?}");
        }
    }
}

#[test]
fn the_leader_promotes_only_a_ready_canary_after_its_duration() {
    let (mut world, _, new) = update(gated("db", 4, "v1"), timed());
    assert!(is_skipped(&mut world, step(new, CanaryStep::Promote)));
    world.advance(Span::seconds(60));
    world.health(world.live(new)[0].id, false, &[]);
    assert!(is_skipped(&mut world, step(new, CanaryStep::Promote)));

    let (mut world, _, new) = canary(Count(1));
    world.advance(Span::seconds(100_000));
    assert!(is_skipped(&mut world, step(new, CanaryStep::Promote)), "only a user promotes without a duration");
}

#[test]
fn stop_first_prepares_no_more_slots_than_its_parallelism() {
    let mut world = World::with_nodes(3);
    world.create(gated("db", 4, "v1"));
    world.run_for(5);
    let update = Some(UpdatePolicy { order: UpdateOrder::StopFirst, ..UpdatePolicy::default() });
    let new = world.create(Specification { update, ..gated("db", 4, "v2") });
    world.settle();
    let another = create(&mut world, new, 3, true);
    assert!(is_skipped(&mut world, another.clone()));
    world.run_for(2);
    let first = world.live(new)[0].id;
    assert!(is_skipped(&mut world, another.clone()));
    world.run(first);
    world.ready(first);
    let late = world.plan_all().actions.into_iter().find(|action| matches!(action, Action::CreateInstance { hold: true, .. }));
    world.end(first, ExitOutcome::Code(1));
    assert!(is_skipped(&mut world, late.unwrap()), "the first slot is down again");
}
