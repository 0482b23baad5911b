//! Continues the migrations of a rebalance. Each deployment moves one instance at a time, and the old instance stops when the new
//! one is ready.
//!
//! The state contains all migrations and their progress. The planner cancels a migration that has become impossible, or that
//! would spread the deployment less evenly. The instance then stays on its node.

use ring_state::{Action, Migration, State};
use ring_types::{Goal, StopCause};

use super::drain;
use super::slots::{self, SlotState};
use crate::deployment::{DeploymentPlanner, PlacementMode, view};
use crate::placement::InstanceCounts;
use crate::update::RolloutRole;

/// The next step of a migration.
enum MigrationStep {
    /// The migration is impossible or no improvement.
    Cancel,
    /// Another step is needed first.
    Wait,
    /// The replacement can be created.
    CreateReplacement,
    /// The replacement is not ready yet.
    AwaitReplacement,
    /// The old instance can stop.
    StopOriginal,
}

/// Continues the first migration of the deployment.
pub(super) fn continue_next(planner: &mut DeploymentPlanner<'_, '_>, role: RolloutRole<'_>) {
    while let Some((index, pending)) = next_migration(planner) {
        match next_step(planner, role, index, pending) {
            MigrationStep::Cancel => {
                let view = &mut planner.views[index];
                if !planner.out.push(Action::DropMove { instance: view.id }) {
                    return;
                }
                view.move_cancelled = true;
                continue;
            }
            MigrationStep::Wait => {}
            MigrationStep::CreateReplacement => {
                // The additional slot runs the replacement beside the original.
                planner.desired += 1;
                planner.placement = PlacementMode::Migration(pending.to);
            }
            MigrationStep::AwaitReplacement => planner.desired += 1,
            MigrationStep::StopOriginal => {
                view::set_goal(&mut planner.views[index], Goal::Remove, StopCause::Rebalanced, planner.out);
            }
        }
        return;
    }
}

fn next_migration(planner: &DeploymentPlanner<'_, '_>) -> Option<(usize, Migration)> {
    let moves = planner.views.iter().enumerate().filter_map(|(index, view)| Some((index, view.pending_move()?)));
    moves.min_by_key(|(_, pending)| pending.order)
}

fn next_step(planner: &mut DeploymentPlanner<'_, '_>, role: RolloutRole<'_>, index: usize, pending: Migration) -> MigrationStep {
    let open = |node: &ring_state::Node| node.is_in_service() && node.schedulable;
    let is_open = planner.state.node(pending.to).is_some_and(|node| open(node));
    let has_expired = pending.until <= planner.now || planner.deployment.status.is_final();
    let is_paused = planner.state.node(planner.views[index].node).is_some_and(|node| node.has_other_format());
    if has_expired
        || !is_open
        || is_paused
        || planner.state.has_slot_data(planner.deployment)
        || !matches!(role, RolloutRole::Alone)
    {
        return MigrationStep::Cancel;
    }
    planner.out.wake_at(pending.until);
    let slots = slots::slots(&planner.views);
    let used = slots.iter().filter(|slot| slot.in_use()).count() as u32;
    let dead = slots.iter().any(|slot| slot.state == SlotState::Ended);
    if pending.begun && (used <= planner.desired || dead) {
        // The replacement has ended, or another slot needs it.
        return MigrationStep::Cancel;
    }
    let others_serve = drain::others_ready(planner, &[index]);
    let can_proceed = !planner.is_new_leader() && others_serve;
    match (pending.begun, can_proceed) {
        (true, true) => MigrationStep::StopOriginal,
        (true, false) => MigrationStep::AwaitReplacement,
        (false, true) if used == planner.desired => try_begin(planner, index, pending),
        (false, _) => MigrationStep::Wait,
    }
}

/// Starts the migration if nothing has changed since it was planned.
fn try_begin(planner: &mut DeploymentPlanner<'_, '_>, index: usize, pending: Migration) -> MigrationStep {
    let view = &planner.views[index];
    let (Some(from), Some(to)) = (planner.state.node(view.node), planner.state.node(pending.to)) else {
        return MigrationStep::Cancel;
    };
    let spec = &planner.deployment.spec;
    let (counts, then) = (
        InstanceCounts::from_views(planner.state, spec, &planner.views),
        InstanceCounts::after_moves(planner.state, spec, &planner.views, view.id),
    );
    if planner.placer.worsens_spread(planner.deployment, &then, from, to) {
        return MigrationStep::Cancel;
    }
    let first = is_first(planner.state, pending);
    if first && planner.blocker().is_none() && planner.placer.accepts(pending.to, planner.deployment, &counts) {
        MigrationStep::CreateReplacement
    } else {
        MigrationStep::Wait
    }
}

/// Returns true if no earlier migration to the same node is waiting, because that one relies on the capacity.
fn is_first(state: &State, pending: Migration) -> bool {
    let waits = |other: &Migration| !other.begun && other.to == pending.to && other.order < pending.order;
    !state.migrating_instances().filter_map(|instance| instance.pending_migration()).any(waits)
}
