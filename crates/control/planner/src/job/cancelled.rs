//! Ends a job early: for a user, for the next run of its schedule, or after a failed step of its chain. It keeps its exit status
//! and its output.

use ring_types::{Condition, DeploymentStatus, Goal, Reason, StopCause};

use super::deciding_attempt;
use crate::deployment::DeploymentPlanner;
use crate::deployment::view::{self, InstanceView};
use crate::status::DerivedStatus;

/// Why a job ends early.
#[derive(Clone, Copy)]
pub(super) struct Cancellation {
    cause: StopCause,
    reason: Reason,
    message: &'static str,
}

const REPLACED: Cancellation =
    Cancellation { cause: StopCause::Superseded, reason: Reason::Replaced, message: "a later run of its schedule replaces it" };
const STOPPED: Cancellation =
    Cancellation { cause: StopCause::ScaledDown, reason: Reason::Cancelled, message: "a user has stopped it" };
const AFTER_FAILED_STEP: Cancellation = Cancellation {
    cause: StopCause::Cleared,
    reason: Reason::DependencyFailed,
    message: "an earlier step of its run has failed",
};

/// Returns why the job has to end. None also if it has completed before ring could stop it.
pub(super) fn find(planner: &DeploymentPlanner<'_, '_>) -> Option<Cancellation> {
    let job = planner.deployment;
    let cancellation = if job.stopped { Some(STOPPED) } else { job.is_replaced_run().then_some(REPLACED) };
    let cancellation = cancellation.or_else(|| planner.state.failed_step_before(job).map(|_| AFTER_FAILED_STEP));
    cancellation.filter(|_| !has_completed(planner))
}

fn has_completed(planner: &DeploymentPlanner<'_, '_>) -> bool {
    let job = planner.deployment;
    let completed = match planner.state.index_progress(job.id) {
        Some(progress) => super::parallel::is_complete(progress),
        None => super::completed_attempt(planner).is_some() && !planner.views.iter().any(InstanceView::is_live),
    };
    // An exit code of 0 can be the answer to the stop, and a migrated instance lacks the time of that stop.
    let was_stopped = || planner.state.instances_of(job.id).any(|i| i.stop_cause == Some(StopCause::Superseded));
    job.status == DeploymentStatus::Completed || (completed && !was_stopped())
}

pub(super) fn plan(planner: &mut DeploymentPlanner<'_, '_>, Cancellation { cause, reason, message }: Cancellation) {
    for view in planner.views.iter_mut().filter(|view| !view.has_ended()) {
        view::set_goal(view, Goal::Stop, cause, planner.out);
    }
    super::remove_failed_starts(planner);
    planner.record_placement(None);
    let mut derived = DerivedStatus::with_reason(DeploymentStatus::Failed, reason, message.to_owned());
    if planner.state.startable_count(planner.deployment.id) > 0 {
        derived.status = planner.deployment.status;
        derived.conditions.extend(super::has_unreachable_attempt(planner).then_some(Condition::NodeUnreachable));
    } else if planner.deployment.spec.parallel.is_none() {
        derived.exit = deciding_attempt(&planner.views).and_then(InstanceView::exit).cloned();
    }
    planner.record_status(derived);
}
