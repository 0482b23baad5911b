//! Stops instances on draining nodes at the deadline of the drain.

use ring_state::{State, may_run};
use ring_types::{Goal, InstanceState, NodeId, StopCause};

use crate::deployment::{DeploymentPlanner, view};

/// Stops all instances whose drain deadline has passed. An unclaimed instance stops immediately, because it can start elsewhere.
/// The drain of a paused node waits for its upgrade.
pub(crate) fn stop_overdue(planner: &mut DeploymentPlanner<'_, '_>, goal: Goal) {
    for view in planner.views.iter_mut().filter(|view| view.goal == Goal::Run && view.is_live()) {
        let Some((node, drain)) = planner.state.node(view.node).and_then(|node| Some((node, node.drain?))) else { continue };
        if node.has_other_format() {
            continue;
        }
        let returns = || planner.state.returns_after_transfer(planner.deployment, view.slot, node);
        if drain.deadline <= planner.now || (view.state == InstanceState::Assigned && !returns()) {
            view::set_goal(view, goal, StopCause::Drained, planner.out);
        } else {
            planner.out.wake_at(drain.deadline);
        }
    }
}

/// Returns true if a draining node still has instances that end before those of `replicas: all`.
pub(crate) fn has_other_work(state: &State, node: NodeId) -> bool {
    let mut running = state.instances_on(node).filter(|instance| may_run(instance) && !state.is_lost(instance));
    state.is_draining(node) && running.any(|instance| state.deployment(instance.deployment).is_some_and(|d| !d.spec.every_node))
}
