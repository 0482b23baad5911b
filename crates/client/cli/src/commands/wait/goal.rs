//! Compares a deployment and its verdict with the goal of a wait.

use ring_api::model::{Cause, Deployment, ExitStatus, Phase, Verdict};
use ring_types::{Condition, DeploymentStatus, Kind, StopCause};

/// The goal of a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Until {
    /// The deployment has started or crashed, or needs an action of the user to start.
    Started,
    /// The verdict is `done`, and no old instance is left.
    Done,
    /// The deployment has this status.
    Status(DeploymentStatus),
}

/// The progress of a deployment towards the goal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GoalState {
    /// Ring still works on the deployment.
    Pending,
    /// The deployment has reached the goal.
    Reached,
    /// The deployment needs a new command to reach the goal.
    Failed,
}

/// Returns whether this is a successful status.
pub(crate) const fn is_successful(status: DeploymentStatus) -> bool {
    matches!(status, DeploymentStatus::Running | DeploymentStatus::Completed)
}

/// Returns whether the deployment has a failure with its own cause. A stop, a deletion and a failed dependency have none.
pub(crate) fn has_own_cause(deployment: &Deployment) -> bool {
    deployment.verdict.phase == Phase::Failed
        && deployment.verdict.cause != Some(Cause::DependencyFailed)
        && !deployment.is_stopped()
        && deployment.status != DeploymentStatus::Deleted
}

pub(crate) fn check_goal(until: Until, deployment: &Deployment) -> GoalState {
    use DeploymentStatus::{Completed, Creating, Deleted, Pending};
    let Deployment { status, verdict, .. } = *deployment;
    match until {
        Until::Done => match verdict.phase {
            Phase::Done => GoalState::Reached,
            Phase::Failed => GoalState::Failed,
            Phase::Progressing | Phase::NeedsUser => GoalState::Pending,
        },
        // The status of a scheduled job does not change.
        Until::Started if deployment.is_scheduled() => GoalState::Reached,
        Until::Status(requested) if deployment.is_scheduled() && !matches!(requested, Pending | Deleted) => GoalState::Failed,
        // Until the planner has seen a stop, the status is still the previous one.
        Until::Status(requested) if deployment.is_stopped() && !matches!(requested, Pending | Deleted) => GoalState::Failed,
        Until::Status(_) if deployment.is_stopped() && until != Until::Status(status) => GoalState::Pending,
        Until::Started if deployment.is_stopped() || last_crash(deployment).is_some() => GoalState::Reached,
        Until::Started if status == Pending && matches!(verdict.phase, Phase::NeedsUser | Phase::Failed) => GoalState::Reached,
        Until::Started if matches!(status, Pending | Creating) => GoalState::Pending,
        Until::Started => GoalState::Reached,
        Until::Status(requested) if requested == status => GoalState::Reached,
        Until::Status(_) if status == Completed || status == Deleted || verdict.needs_new_command() => GoalState::Failed,
        Until::Status(_) => GoalState::Pending,
    }
}

/// Whether time passes for a good reason, such as an image pull, a job or a queue. An update ends at its own deadline.
pub(crate) const fn is_active(verdict: Verdict) -> bool {
    verdict.deadline.is_some() || matches!(verdict.cause, Some(Cause::Starting | Cause::Pulling | Cause::Running | Cause::Queued))
}

/// The last crash of a worker that ring is restarting. Restarts have no limit by default, so the status does not become final.
pub(crate) fn last_crash(deployment: &Deployment) -> Option<&ExitStatus> {
    let is_restarting = match deployment.status {
        DeploymentStatus::Restarting => true,
        DeploymentStatus::Running => deployment.conditions.contains(&Condition::BackingOff),
        _ => false,
    };
    // The instances are sorted, newest first. A later stop makes the crashes before it irrelevant.
    let ended = deployment.instances.iter().find(|instance| instance.exit_status.is_some())?;
    let exit = ended.exit_status.as_ref().filter(|exit| exit.code.is_some() || exit.signal.is_some());
    exit.filter(|_| {
        deployment.kind == Kind::Worker && is_restarting && matches!(ended.stop_cause, None | Some(StopCause::Unhealthy))
    })
}

/// Returns whether the start of a deployment needs a warning.
pub(crate) fn has_start_problem(deployment: &Deployment) -> bool {
    let runs = is_successful(deployment.status) && !deployment.is_stopped() && last_crash(deployment).is_none();
    !runs && !deployment.is_scheduled()
}

/// Returns whether a deployment waits for one of `others` that has a problem with its start.
pub(crate) fn waits_for_problem(deployment: &Deployment, others: &[Deployment]) -> bool {
    let is_dependency = |other: &&Deployment| {
        other.namespace == deployment.namespace && deployment.depends_on.iter().any(|one| one.deployment == other.name)
    };
    // The planner reports a dependency that has failed for good, with better advice.
    let is_unreported =
        |other: &Deployment| has_start_problem(other) && (other.is_stopped() || !other.verdict.needs_new_command());
    deployment.verdict.cause == Some(Cause::Dependency) && others.iter().filter(is_dependency).any(is_unreported)
}

#[cfg(test)]
mod tests;
