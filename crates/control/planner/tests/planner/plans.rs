//! Tests the relation between plans: consecutive ones, and several ones from the same state.

use std::collections::BTreeSet;

use proptest::prelude::*;
use ring_state::{Action, Command, Reply};
use ring_types::{Goal, Specification};

use crate::properties::{apply_step, steps, within_capacity};
use crate::world::{World, creates, job, needs, worker};

/// Returns true if the action can cause further actions in the next plan.
///
/// An action can free capacity, or change the status of a dependency. A counted restart changes the backoff. A new attempt of a
/// job stops the lost one before it. An update without capacity makes the old version stop an instance. While an instance of an
/// update starts, the old version reports no lack of capacity. A released instance ends the preparation, which the status shows.
fn causes_actions(world: &World, action: &Action) -> bool {
    match action {
        Action::CreateInstance { deployment, restart, attempt, .. } => {
            *restart || *attempt > 1 || world.state.deployment(*deployment).is_some_and(|d| d.is_rolling_out())
        }
        Action::LoseInstance { .. } | Action::ForgetInstance { .. } | Action::ReleaseInstance { .. } => true,
        Action::ForgetDeployment { .. } | Action::NoteRollout { .. } | Action::EndRollout { .. } => true,
        Action::NotePlacement(note) => world.state.deployment(note.deployment).is_some_and(|d| d.is_rolling_out()),
        Action::SetGoal { goal, .. } => *goal > Goal::Run,
        Action::SetStatus { deployment, .. } => {
            let deployment = world.deployment(*deployment);
            world.state.dependents_of(&deployment.spec.namespace, &deployment.spec.name).next().is_some()
        }
        _ => false,
    }
}

/// A later placement takes the capacity on which the reasons of an earlier refusal depend, so the next plan records other reasons.
fn places_after_refusal(actions: &[Action]) -> bool {
    let is_refusal = |action: &&Action| matches!(action, Action::NotePlacement(note) if note.failure.is_some());
    actions.iter().skip_while(|action| !is_refusal(action)).any(|action| matches!(action, Action::CreateInstance { .. }))
}

/// A worker or a job with resource requests. Large ones use a node with 4 processors and 8000 bytes alone.
fn spec() -> impl Strategy<Value = (bool, u32, u64, u64)> {
    (any::<bool>(), 1u32..6, 0u64..4100, 0u64..8100)
}

fn create(world: &mut World, number: usize, (is_job, replicas, cpu, memory): (bool, u32, u64, u64)) {
    let label = format!("d{number}");
    let spec: Specification = if is_job { job(&label) } else { worker(&label, replicas) };
    world.create(needs(spec, cpu, memory));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    /// A second plan from the same state must be empty, for every history.
    #[test]
    fn planning_is_idempotent(steps in steps()) {
        let mut world = World::with_nodes(2);
        steps.iter().for_each(|step| apply_step(&mut world, step));
        let mut plans = Vec::new();
        for _ in 0..8 {
            let plan = world.step();
            plans.push(plan.actions.clone());
            if !plan.actions.iter().any(|action| causes_actions(&world, action)) && !places_after_refusal(&plan.actions) {
                break;
            }
        }
        prop_assert_eq!(world.plan_all().actions, Vec::new(), "after the plans {:?}", plans);
    }

    /// Two leaders can plan at the same time, or a leader plans again before its plan is applied.
    #[test]
    fn two_plans_of_one_view_make_each_instance_once(
        first in prop::collection::vec(spec(), 1..6),
        second in prop::collection::vec(spec(), 1..6),
        together in any::<bool>(),
    ) {
        let mut world = World::with_nodes(3);
        first.iter().enumerate().for_each(|(n, one)| create(&mut world, n, *one));
        if !together {
            world.settle();
        }
        second.iter().enumerate().for_each(|(n, one)| create(&mut world, 100 + n, *one));
        let [one, other] = [world.plan_all(), world.plan_all()];
        let again = creates(&other) as u32;
        prop_assert_eq!(world.apply(Command::Plan { actions: one.actions }), Reply::Planned { skipped: 0 });
        let reply = world.apply(Command::Plan { actions: other.actions });
        let passed_over = matches!(reply, Reply::Planned { skipped } if skipped >= again);
        prop_assert!(passed_over, "{:?}, but {} instances existed already", reply, again);
        within_capacity(&world)?;
        let mut slots = BTreeSet::new();
        for instance in world.state.instances() {
            prop_assert!(slots.insert((instance.deployment, instance.slot)), "two instances share a slot: {:?}", instance);
        }
        world.settle();
        within_capacity(&world)?;
    }

    /// The plans cover different deployments, so they compete only for capacity.
    #[test]
    fn plans_for_different_deployments_compete_only_for_capacity(specs in prop::collection::vec(spec(), 2..10)) {
        let mut world = World::with_nodes(2);
        specs.iter().enumerate().for_each(|(n, one)| create(&mut world, n, *one));
        let all: Vec<_> = world.state.deployments().map(|d| d.id).collect();
        let (left, right) = all.split_at(all.len() / 2);
        let plans: Vec<_> = [left, right].map(|part| world.plan(&part.iter().copied().collect::<BTreeSet<_>>())).into();
        for plan in plans {
            world.apply(Command::Plan { actions: plan.actions });
            within_capacity(&world)?;
        }
        world.settle();
        within_capacity(&world)?;
    }
}
