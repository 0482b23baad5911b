//! Derives the status of a deployment from its instances.

use ring_state::{Action, Cause, Deployment, Phase, PlacementFailure, State, Verdict};
use ring_types::{Condition, DeploymentStatus, ExitStatus, Goal, InstanceState, Obstacle, Reason, Specification, StartFailure};

use crate::deployment::DeploymentPlanner;
use crate::deployment::dependencies::UnmetDependency;
use crate::deployment::references::MissingReference;
use crate::deployment::view::InstanceView;
use crate::messages;
use crate::plan_builder::PlanBuilder;

/// The status to record for a deployment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DerivedStatus {
    pub(crate) status: DeploymentStatus,
    pub(crate) reason: Option<Reason>,
    pub(crate) message: String,
    pub(crate) conditions: Vec<Condition>,
    pub(crate) exit: Option<ExitStatus>,
    /// The meaning of the status for the verdict. None leaves it to the instances.
    pub(crate) finding: Option<Finding>,
}

/// A phase with its cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    pub(crate) phase: Phase,
    pub(crate) cause: Cause,
}

impl Finding {
    pub(crate) const fn new(phase: Phase, cause: Cause) -> Self {
        Self { phase, cause }
    }

    pub(crate) const fn progressing(cause: Cause) -> Self {
        Self::new(Phase::Progressing, cause)
    }

    pub(crate) const fn needs_user(cause: Cause) -> Self {
        Self::new(Phase::NeedsUser, cause)
    }

    pub(crate) const fn failed(cause: Cause) -> Self {
        Self::new(Phase::Failed, cause)
    }
}

impl DerivedStatus {
    /// Creates a status without a reason.
    pub(crate) fn without_reason(status: DeploymentStatus) -> Self {
        Self { status, reason: None, message: String::new(), conditions: Vec::new(), exit: None, finding: None }
    }

    /// Creates a status with a reason and a message.
    pub(crate) fn with_reason(status: DeploymentStatus, reason: Reason, message: String) -> Self {
        Self { reason: Some(reason), message, ..Self::without_reason(status) }
    }

    /// Adds the meaning of the status.
    pub(crate) fn with_finding(self, finding: Finding) -> Self {
        Self { finding: Some(finding), ..self }
    }

    /// The status of a deployment with instances for which the planner found no node.
    pub(crate) fn not_placed(status: DeploymentStatus, failure: &PlacementFailure, planner: &DeploymentPlanner<'_, '_>) -> Self {
        let finding =
            if failure.needs_user() { Finding::needs_user(Cause::NoNode) } else { Finding::progressing(Cause::NoCapacity) };
        Self::with_reason(status, Reason::NotPlaced, messages::not_placed(planner.state, failure, planner.deployment))
            .with_finding(finding)
    }

    /// The status of a deployment whose secret, config or volume does not exist.
    pub(crate) fn lacks(missing: &MissingReference) -> Self {
        Self::with_reason(DeploymentStatus::ConfigError, Reason::Config, missing.to_string())
            .with_finding(Finding::needs_user(Cause::ReferenceMissing))
    }

    /// The status of a deployment whose predecessor is still stopping, or runs to its end.
    pub(crate) fn waits_for_predecessor(state: &State, deployment: &Deployment) -> Self {
        let for_job = state.finishing_job(deployment).map(|job| messages::waits_for_job(job));
        let finding = Finding::progressing(if for_job.is_some() { Cause::Queued } else { Cause::Predecessor });
        let message = for_job.unwrap_or_else(|| "waits until the deployment it replaces has stopped".to_owned());
        Self::with_reason(DeploymentStatus::Pending, Reason::Replacing, message).with_finding(finding)
    }

    /// The status of a deployment with an unfulfilled dependency.
    pub(crate) fn waits_for(unmet: &UnmetDependency) -> Self {
        let (reason, message) = unmet.reason_and_message();
        Self::with_reason(DeploymentStatus::Pending, reason, message.to_owned()).with_finding(match unmet {
            UnmetDependency::Queued(_) => Finding::progressing(Cause::Queued),
            UnmetDependency::Drill(_) => Finding::needs_user(Cause::Stopped),
            UnmetDependency::Outdated(_) => Finding::needs_user(Cause::DataMissing),
            UnmetDependency::Waiting(_) => Finding::progressing(Cause::Dependency),
            UnmetDependency::Unpromoted(_) => Finding::needs_user(Cause::Promotion),
            UnmetDependency::Missing(_) => Finding::needs_user(Cause::DependencyMissing),
            UnmetDependency::Blocked(_) => Finding::needs_user(Cause::DependencyFailed),
            UnmetDependency::Failed(_) => Finding::failed(Cause::DependencyFailed),
        })
    }

    /// Returns the recorded status.
    pub(crate) fn recorded(deployment: &Deployment) -> Self {
        Self {
            status: deployment.status,
            reason: deployment.reason,
            message: deployment.message.clone(),
            conditions: deployment.conditions.clone(),
            exit: deployment.exit.clone(),
            finding: deployment.verdict.cause.map(|cause| Finding::new(deployment.verdict.phase, cause)),
        }
    }

    /// Names a runtime that does not answer, unless the status has another message.
    pub(crate) fn explain_outage(&mut self, state: &State, deployment: &Deployment, views: &[InstanceView<'_>]) {
        let runtime = deployment.spec.runtime;
        let mut nodes = views.iter().filter(|view| view.is_live()).filter_map(|view| state.node(view.node));
        if let Some(node) = nodes.find(|node| node.outage(runtime).is_some()).filter(|_| self.message.is_empty()) {
            self.reason = Some(Reason::RuntimeUnavailable);
            self.message = messages::runtime_outage(runtime, &node.name);
        }
    }

    /// Shows the download of an image, unless the status has a problem to explain.
    pub(crate) fn explain_pull(&mut self, state: &State, views: &[InstanceView<'_>]) {
        let mut preparing = views.iter().filter(|view| view.state == InstanceState::Preparing && view.goal == Goal::Run);
        let pull = preparing.find_map(|view| Some((state.node(view.node)?, **view.record?.pull.as_ref()?)));
        let is_free = self.finding.is_none() && (self.message.is_empty() || self.conditions.contains(&Condition::RollingOut));
        if let Some((node, progress)) = pull.filter(|_| is_free) {
            self.message = messages::pulling(&node.name, progress);
            self.finding = Some(Finding::progressing(Cause::Pulling));
        }
    }

    /// Records the status and the verdict if one of them has changed.
    pub(crate) fn record(mut self, deployment: &Deployment, verdict: Verdict, out: &mut PlanBuilder) {
        self.conditions.sort_unstable();
        self.conditions.dedup();
        if self == (Self { finding: self.finding, ..Self::recorded(deployment) }) && verdict == deployment.verdict {
            return;
        }
        let Self { status, reason, message, conditions, exit, finding: _ } = self;
        out.push_reserved(Action::SetStatus {
            deployment: deployment.id,
            status,
            reason,
            message,
            conditions,
            exit,
            verdict: Some(verdict),
        });
    }
}

/// Returns the status for a failed start.
pub(crate) fn from_start_failure(
    spec: &Specification,
    (cause, obstacle, message): (StartFailure, Obstacle, &str),
) -> DerivedStatus {
    let status = match cause {
        StartFailure::ImageNotFound | StartFailure::ImagePull => DeploymentStatus::ImagePullBackOff,
        StartFailure::Create => DeploymentStatus::CreateContainerError,
        StartFailure::Network => DeploymentStatus::NetworkError,
        StartFailure::Config => DeploymentStatus::ConfigError,
        StartFailure::FileSystem => DeploymentStatus::FileSystemError,
        StartFailure::Cancelled | StartFailure::NodeGone | StartFailure::Other => DeploymentStatus::Error,
    };
    let finding = match obstacle {
        Obstacle::DataMissing => Finding::needs_user(Cause::DataMissing),
        Obstacle::UnknownUser => Finding::failed(Cause::UnknownUser),
        Obstacle::UploadConflict => Finding::failed(Cause::UploadConflict),
        Obstacle::DataMoved => Finding::failed(Cause::DataMoved),
        Obstacle::Other => Finding::progressing(Cause::StartFailed),
    };
    DerivedStatus::with_reason(status, cause.into(), messages::start_failure(spec, cause, obstacle, message))
        .with_finding(finding)
}

/// Returns true if an instance with the goal `run` is on a node that is not ready, or whose runtime does not answer.
pub(crate) fn has_unreachable_instance(state: &State, views: &[InstanceView<'_>]) -> bool {
    views.iter().any(|view| view.is_live() && view.goal == Goal::Run && !view.is_reachable(state))
}
