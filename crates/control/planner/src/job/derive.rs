//! Derives the status of a job.
//!
//! After the first attempt has started, a job is `running` until its end. This includes the backoff between attempts, so clients
//! wait for the last attempt.

use ring_state::{AttemptOutcome, Cause, PlacementFailure};
use ring_types::{Condition, DeploymentStatus, InstanceState, Interruption, Reason, StopCause};

use super::{NotCreated, attempt_outcome, completed_attempt, deciding_attempt, never_ran, next_attempt, parallel};
use crate::deployment::view::InstanceView;
use crate::deployment::{Blocker, DeploymentPlanner};
use crate::messages;
use crate::status::{self, DerivedStatus, Finding};

pub(super) fn derive(
    planner: &DeploymentPlanner<'_, '_>,
    stop: Option<&NotCreated>,
    noted: Option<&PlacementFailure>,
) -> DerivedStatus {
    let mut derived = match (deciding_attempt(&planner.views), stop) {
        _ if let Some(progress) = planner.state.index_progress(planner.deployment.id) => {
            parallel::status(planner, progress, stop, noted)
        }
        (None, Some(NotCreated::Finished)) => return DerivedStatus::recorded(planner.deployment),
        (None, _) => status_before_start(planner, stop, noted),
        (Some(_), Some(NotCreated::Finished)) => return final_status(planner),
        (Some(main), _) if main.is_live() => running_status(planner, main),
        (Some(main), _) => retrying_status(planner, main, stop, noted),
    };
    match stop {
        Some(NotCreated::Backoff) => derived.conditions.push(Condition::BackingOff),
        Some(NotCreated::Blocked(Blocker::Placement(_))) => derived.conditions.push(Condition::NotPlaced),
        Some(NotCreated::Blocked(Blocker::Dependency(_))) => derived.conditions.push(Condition::Waiting),
        _ => {}
    }
    derived
}

/// Returns the status before the first attempt has started.
pub(super) fn status_before_start(
    planner: &DeploymentPlanner<'_, '_>,
    stop: Option<&NotCreated>,
    noted: Option<&PlacementFailure>,
) -> DerivedStatus {
    blocked_status(stop, noted).or_else(|| start_failure(planner)).unwrap_or_else(|| match (stop, noted) {
        (Some(NotCreated::Blocked(Blocker::Predecessor)), _) => {
            DerivedStatus::waits_for_predecessor(planner.state, planner.deployment)
        }
        (_, Some(failure)) => DerivedStatus::not_placed(DeploymentStatus::Pending, failure, planner),
        _ => DerivedStatus::without_reason(DeploymentStatus::Pending),
    })
}

/// Returns the status for a blocker that a user has to resolve.
fn blocked_status(stop: Option<&NotCreated>, noted: Option<&PlacementFailure>) -> Option<DerivedStatus> {
    match stop {
        Some(NotCreated::Blocked(Blocker::Dependency(unmet))) => Some(DerivedStatus::waits_for(unmet)),
        Some(NotCreated::Blocked(Blocker::Reference(missing))) => Some(DerivedStatus::lacks(missing)),
        Some(NotCreated::Blocked(Blocker::Placement(refused))) if refused.too_large => {
            // The job starts when a larger node joins. So this status must not be final.
            let message = noted.map_or_default(messages::too_large);
            Some(
                DerivedStatus::with_reason(DeploymentStatus::Pending, Reason::InsufficientResources, message)
                    .with_finding(Finding::needs_user(Cause::TooLarge)),
            )
        }
        _ => None,
    }
}

fn start_failure(planner: &DeploymentPlanner<'_, '_>) -> Option<DerivedStatus> {
    let failed = planner.views.iter().rev().filter(|view| !view.forgotten && !view.was_withdrawn());
    let failure = failed.filter(|view| view.goal == ring_types::Goal::Run).find_map(InstanceView::start_failure_detail)?;
    Some(status::from_start_failure(&planner.deployment.spec, failure))
}

/// Returns the newest attempt before this one.
fn previous_attempt<'v, 'a>(planner: &'v DeploymentPlanner<'a, '_>, attempt: u32) -> Option<&'v InstanceView<'a>> {
    planner.views.iter().rev().find(|view| !never_ran(view) && view.attempt < attempt)
}

fn running_status(planner: &DeploymentPlanner<'_, '_>, main: &InstanceView<'_>) -> DerivedStatus {
    if main.stop_cause == Some(StopCause::TimedOut) {
        let message = planner.deployment.spec.timeout.map_or_default(messages::stopping_after_timeout);
        return DerivedStatus::with_reason(DeploymentStatus::Running, Reason::Timeout, message);
    }
    let Some(before) = previous_attempt(planner, main.attempt) else {
        return match main.state {
            InstanceState::Running => DerivedStatus::without_reason(DeploymentStatus::Running),
            _ => start_failure(planner).unwrap_or_else(|| DerivedStatus::without_reason(DeploymentStatus::Creating)),
        };
    };
    let message = format!("{}; {}", messages::attempt(main.attempt, &planner.deployment.spec), describe_end(planner, before).1);
    DerivedStatus { message, ..DerivedStatus::without_reason(DeploymentStatus::Running) }
}

/// Returns the status between two attempts.
fn retrying_status(
    planner: &DeploymentPlanner<'_, '_>,
    main: &InstanceView<'_>,
    stop: Option<&NotCreated>,
    noted: Option<&PlacementFailure>,
) -> DerivedStatus {
    let blocked = blocked_status(stop, noted)
        .or_else(|| start_failure(planner))
        .or_else(|| noted.map(|failure| DerivedStatus::not_placed(DeploymentStatus::Running, failure, planner)));
    if let Some(DerivedStatus { status: DeploymentStatus::InsufficientResources, .. }) = blocked {
        return DerivedStatus {
            exit: main.exit().cloned(),
            ..blocked.unwrap_or_else(|| DerivedStatus::recorded(planner.deployment))
        };
    }
    let (reason, description) = describe_end(planner, main);
    let next = messages::attempt(next_attempt(planner).unwrap_or(main.attempt), &planner.deployment.spec);
    if let Some(blocked) = blocked {
        let message = format!("{next} waits: {}; {description}", blocked.message);
        return DerivedStatus { message, status: DeploymentStatus::Running, ..blocked };
    }
    let pause = planner.deployment.spec.restart.pause(main.attempt);
    DerivedStatus::with_reason(DeploymentStatus::Running, reason, format!("{next} follows after {pause}; {description}"))
        .with_finding(Finding::progressing(Cause::Crashing))
}

fn final_status(planner: &DeploymentPlanner<'_, '_>) -> DerivedStatus {
    if let Some(completed) = completed_attempt(planner) {
        return DerivedStatus { exit: completed.exit().cloned(), ..DerivedStatus::without_reason(DeploymentStatus::Completed) };
    }
    if planner.deployment.status == DeploymentStatus::InsufficientResources {
        return DerivedStatus::recorded(planner.deployment);
    }
    let Some(main) = deciding_attempt(&planner.views) else { return DerivedStatus::recorded(planner.deployment) };
    let (reason, message) = describe_end(planner, main);
    DerivedStatus { exit: main.exit().cloned(), ..DerivedStatus::with_reason(DeploymentStatus::Failed, reason, message) }
}

/// Returns the reason and the message for the end of an attempt.
pub(super) fn describe_end(planner: &DeploymentPlanner<'_, '_>, view: &InstanceView<'_>) -> (Reason, String) {
    let spec = &planner.deployment.spec;
    let (reason, description) = match (view.exit(), attempt_outcome(planner, view)) {
        (None, _) => (Reason::Unknown, "its node removed it without reporting an exit status".to_owned()),
        (Some(exit), Some(AttemptOutcome::TimedOut)) => {
            (Reason::Timeout, spec.timeout.map_or_default(|timeout| messages::timed_out(timeout, &exit.outcome)))
        }
        (Some(exit), Some(AttemptOutcome::Failed)) if let Some(cause) = stop_by_host(view) => {
            (cause.into(), messages::describe_interrupted(&exit.outcome, Some(cause)))
        }
        (Some(exit), Some(AttemptOutcome::Failed)) if view.stop_cause == Some(StopCause::Drained) => {
            (Reason::Drained, format!("its node was drained before the job ended: {}", messages::describe_exit(&exit.outcome)))
        }
        (Some(exit), Some(AttemptOutcome::Failed)) if view.stop_cause == Some(StopCause::Disconnected) => {
            (Reason::Disconnected, messages::stopped_on_disconnect(&exit.outcome))
        }
        (Some(exit), _)
            if let Some(cause) = view.record.and_then(|one| one.lost_artifacts.as_ref()).filter(|_| exit.success()) =>
        {
            (Reason::ArtifactsLost, format!("it exited with code 0, but its artifacts are not stored: {cause}"))
        }
        (Some(exit), Some(AttemptOutcome::Failed)) if exit.success() => {
            (Reason::Interrupted, format!("ring stopped it before it had ended: {}", messages::describe_exit(&exit.outcome)))
        }
        (Some(exit), _) => (Reason::of_exit(&exit.outcome), messages::describe_interrupted(&exit.outcome, view.interruption())),
    };
    let description =
        if spec.retries == 0 { description } else { format!("{}: {description}", messages::attempt(view.attempt, spec)) };
    (reason, description)
}

/// A restarted agent can take its own stop signal for a foreign one, so a stop by ring has priority over that cause.
fn stop_by_host(view: &InstanceView<'_>) -> Option<Interruption> {
    view.interruption().filter(|cause| cause.is_stop() && (*cause != Interruption::Signal || view.stop_cause.is_none()))
}
