//! Moves workers off draining nodes, one instance at a time. An instance stops only when its replacement is ready.
//!
//! The planner stores no progress. It follows from the nodes and states of the instances, so a new leader continues the drain.

use ring_types::{Goal, InstanceState, StopCause};

use super::slots::{self, SlotState};
use crate::deployment::view::{self, InstanceView};
use crate::deployment::{DeploymentPlanner, drain};
use crate::update::{Readiness, RolloutRole};

/// Stops the next instance on a draining node, or allows one more instance as its replacement.
///
/// A rollout replaces these instances anyway, so it only stops those past the deadline. A canary can wait for days, so both of its
/// versions move as usual. Returns false if no instance has to leave its node.
pub(super) fn evict_next(planner: &mut DeploymentPlanner<'_, '_>, role: RolloutRole<'_>) -> bool {
    drain::stop_overdue(planner, Goal::Remove);
    let leaving: Vec<usize> = (0..planner.views.len()).filter(|&index| is_leaving(planner, &planner.views[index])).collect();
    // A placement group moves as a whole.
    if leaving.is_empty()
        || planner.deployment.spec.node_group.is_some()
        || !(matches!(role, RolloutRole::Alone) || planner.state.runs_side_by_side(planner.deployment))
    {
        return !leaving.is_empty();
    }
    let used = slots::slots(&planner.views).iter().filter(|slot| slot.in_use()).count() as u32;
    let others_serve = others_ready(planner, &leaving);
    let surges = planner.state.may_surge(planner.deployment);
    if surges && (used <= planner.desired || !others_serve) {
        planner.desired += 1;
        return true;
    }
    if !others_serve || planner.is_new_leader() || (!surges && planner.state.has_local_data(planner.deployment)) {
        planner.desired = planner.desired.max(used);
        return true;
    }
    let rank = |view: &InstanceView<'_>| (view.state == InstanceState::Running, view.claims_primary());
    if let Some(&next) = leaving.iter().min_by_key(|&&index| rank(&planner.views[index])) {
        view::set_goal(&mut planner.views[next], Goal::Remove, StopCause::Drained, planner.out);
    }
    true
}

fn is_leaving(planner: &DeploymentPlanner<'_, '_>, view: &InstanceView<'_>) -> bool {
    let is_drained = planner.state.node(view.node).is_some_and(|node| node.drain.is_some() && !node.has_other_format());
    view.goal == Goal::Run && view.is_live() && is_drained
}

/// Returns true if all other instances are ready and none is stopping.
pub(super) fn others_ready(planner: &mut DeploymentPlanner<'_, '_>, leaving: &[usize]) -> bool {
    let mut all = true;
    // An ended instance stays for its logs, but only a slot that waits for its restart lacks a ready one.
    let slots = slots::slots(&planner.views);
    let restarting: Vec<usize> =
        slots.iter().filter(|slot| slot.state == SlotState::Ended).filter_map(|slot| slot.ended).collect();
    for index in 0..planner.views.len() {
        let view = &planner.views[index];
        if view.forgotten || leaving.contains(&index) {
            continue;
        }
        let gate = match view.record {
            _ if view.goal > Goal::Run && !view.is_live() => continue,
            _ if view.has_ended() && !restarting.contains(&index) => continue,
            Some(record) => planner.readiness(record),
            None => Readiness::NotReady,
        };
        match gate {
            Readiness::Ready => {}
            Readiness::ReadyAt(at) => {
                planner.out.wake_at(at);
                all = false;
            }
            Readiness::NotReady => all = false,
        }
    }
    all
}
