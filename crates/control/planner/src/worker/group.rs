//! Moves a placement group. All members stop before the first one starts on the next node, so the group is never split.

use ring_types::{Goal, Kind, StopCause};

use crate::deployment::{DeploymentPlanner, view};
use crate::placement::Group;

/// Stops the instances of a member if its group has to leave their node, and another node accepts all members.
pub(super) fn follow(planner: &mut DeploymentPlanner<'_, '_>) {
    let (state, worker) = (planner.state, planner.deployment);
    let running = planner.views.iter().find(|view| worker.spec.node_group.is_some() && view.goal == Goal::Run && view.is_live());
    let Some((from, group)) = running.and_then(|view| Some((view.node, Group::of(state, worker)?))) else { return };
    // The group could not start again before the end of such an instance.
    let stays = group.instances.iter().any(|instance| {
        !state.is_reachable(instance) || state.deployment(instance.deployment).is_some_and(|d| d.spec.kind == Kind::Job)
    });
    let moves = match group.data() {
        _ if stays => false,
        Some((to, _)) => to != from && state.node(to).is_some_and(|to| planner.placer.obstacle_to_move(&group, to).is_none()),
        None => state.is_draining(from) && planner.placer.choose_for_group(&group).is_ok(),
    };
    if !moves || state.data_node(worker, 0) == Some(from) || planner.is_new_leader() {
        return;
    }
    // A move to the data has no cause of its own.
    let cause = if state.is_draining(from) { StopCause::Drained } else { StopCause::ScaledDown };
    for view in planner.views.iter_mut().filter(|view| view.goal == Goal::Run && view.is_live() && view.node == from) {
        view::set_goal(view, Goal::Remove, cause, planner.out);
    }
}
