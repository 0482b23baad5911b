//! The steps that differ for a worker with `replicas: all`. Its slots belong to nodes, so no instance ever moves.

use ring_state::Cause;
use ring_types::{DeploymentStatus, Goal, Reason, StopCause};

use crate::deployment::{DeploymentPlanner, NewInstance, drain, view};
use crate::messages;
use crate::placement::NoFeasibleNode;
use crate::status::{DerivedStatus, Finding};

/// Removes the instances of nodes that no longer match or are drained. Those of unreachable and paused nodes stay.
pub(super) fn leave_nodes(planner: &mut DeploymentPlanner<'_, '_>) {
    drain::stop_overdue(planner, Goal::Remove);
    let (state, worker) = (planner.state, planner.deployment);
    for view in &mut planner.views {
        let node = state.node(view.node).filter(|node| state.node_slot(worker, node.id) == Some(view.slot));
        let cause = match node {
            // An update replaces all instances at once.
            _ if planner.desired == 0 => StopCause::Superseded,
            Some(node) if node.has_other_format() && !view.record.is_some_and(|record| record.hold) => continue,
            Some(_) if view.finished || state.wants_slot(worker, view.slot) => continue,
            // An instance on hold would begin its step of the update out of turn when the node returns.
            Some(node) if node.matches(&worker.spec) && !view.record.is_some_and(|record| record.hold) => {
                if node.drain.is_none() || drain::has_other_work(state, node.id) {
                    continue;
                }
                StopCause::Drained
            }
            _ => StopCause::ScaledDown,
        };
        view::set_goal(view, Goal::Remove, cause, planner.out);
    }
}

/// Takes the slots whose nodes accept no instance out of `missing`, so that they do not use up the parallelism of an update.
/// Returns their number and the reasons.
pub(super) fn set_aside(
    planner: &mut DeploymentPlanner<'_, '_>,
    missing: &mut Vec<NewInstance>,
) -> Option<(u32, NoFeasibleNode)> {
    let (state, worker) = (planner.state, planner.deployment);
    if !worker.spec.every_node || missing.is_empty() || planner.blocker().is_some() {
        return None;
    }
    let (slots, refused) = planner.placer.rejected_slots(worker, missing.iter().map(|one| one.slot));
    missing.retain(|one| !slots.contains(&one.slot) && state.may_fill_node_slot(worker, one.slot));
    let count = slots.len() as u32;
    (count > 0).then(|| (count, NoFeasibleNode { too_large: refused.too_large && count == worker.desired_replicas(), ..refused }))
}

/// Returns the status of a worker without an available node.
pub(super) fn status_without_nodes(planner: &DeploymentPlanner<'_, '_>) -> Option<DerivedStatus> {
    let spec = &planner.deployment.spec;
    planner.deployment.scale.filter(|scale| spec.every_node && scale.replicas == 0)?;
    Some(if planner.state.nodes().any(|node| node.matches(spec)) {
        DerivedStatus::with_reason(DeploymentStatus::Pending, Reason::NotPlaced, messages::no_available_node())
            .with_finding(Finding::progressing(Cause::NoCapacity))
    } else {
        DerivedStatus::with_reason(
            DeploymentStatus::InsufficientResources,
            Reason::NoMatchingNode,
            messages::no_matching_node(spec),
        )
        .with_finding(Finding::failed(Cause::NoNode))
    })
}
