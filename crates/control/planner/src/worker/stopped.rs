//! Plans a worker or slots that a user has stopped. They keep the output of their last instances.

use ring_state::Cause;
use ring_types::{Condition, DeploymentStatus, Goal, InstanceState, Reason, StopCause};

use crate::deployment::{DeploymentPlanner, view};
use crate::messages;
use crate::status::{DerivedStatus, Finding};

pub(super) fn plan(planner: &mut DeploymentPlanner<'_, '_>) {
    stop_slots(planner, |_| true);
    view::forget(planner.state, &mut planner.views, false, planner.out);
    if planner.out.is_incomplete() {
        return;
    }
    planner.record_placement(None);
    let mut derived =
        DerivedStatus::with_reason(DeploymentStatus::Pending, Reason::Stopped, messages::stopped(&planner.deployment.spec))
            .with_finding(Finding::failed(Cause::Stopped));
    if planner.views.iter().any(|view| view.is_live() && !view.is_reachable(planner.state)) {
        derived.conditions.push(Condition::NodeUnreachable);
    }
    // Clients tell the old version from the new one by this condition.
    derived.conditions.extend(planner.state.child_of(planner.deployment).map(|_| Condition::RollingOut));
    planner.record_status(derived);
}

pub(super) fn stop_slots(planner: &mut DeploymentPlanner<'_, '_>, is_stopped: impl Fn(u32) -> bool) {
    for view in planner.views.iter_mut().filter(|view| is_stopped(view.slot)) {
        if view.state == InstanceState::Lost || view.was_withdrawn() {
            view::set_goal(view, Goal::Remove, StopCause::Cleared, planner.out);
        } else {
            // Ended instances get the goal too, so that a later start is no restart after a crash.
            view::set_goal(view, Goal::Stop, StopCause::ScaledDown, planner.out);
        }
    }
}
