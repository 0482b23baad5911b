//! Stops a run for the next run of its schedule. The run keeps its exit status and its output.

use ring_types::{Condition, DeploymentStatus, Goal, StopCause};

use super::deciding_attempt;
use crate::deployment::DeploymentPlanner;
use crate::deployment::view::{self, InstanceView};
use crate::status::DerivedStatus;

/// The run has completed before ring could stop it.
pub(super) fn has_completed(planner: &DeploymentPlanner<'_, '_>) -> bool {
    let job = planner.deployment;
    let completed = match planner.state.index_progress(job.id) {
        Some(progress) => super::parallel::is_complete(progress),
        None => super::completed_attempt(planner).is_some() && !planner.views.iter().any(InstanceView::is_live),
    };
    let was_stopped = || planner.state.instances_of(job.id).any(|i| i.stop_cause == Some(StopCause::Superseded));
    job.status == DeploymentStatus::Completed || (completed && !was_stopped())
}

pub(super) fn plan(planner: &mut DeploymentPlanner<'_, '_>) {
    for view in planner.views.iter_mut().filter(|view| !view.has_ended()) {
        view::set_goal(view, Goal::Stop, StopCause::Superseded, planner.out);
    }
    super::remove_failed_starts(planner);
    planner.record_placement(None);
    let message = "a later run of its schedule replaces it".to_owned();
    let mut derived = DerivedStatus::with_reason(DeploymentStatus::Failed, "replaced", message);
    if planner.state.startable_count(planner.deployment.id) > 0 {
        derived.status = planner.deployment.status;
        derived.conditions.extend(super::has_unreachable_attempt(planner).then_some(Condition::NodeUnreachable));
    } else if planner.deployment.spec.parallel.is_none() {
        derived.exit = deciding_attempt(&planner.views).and_then(InstanceView::exit).cloned();
    }
    derived.record(planner.deployment, planner.out);
}
