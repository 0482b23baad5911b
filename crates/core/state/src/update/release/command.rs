//! The log entries of releases, and their reply.

use ring_types::{DeploymentId, Name, OnReleaseFailure, ReleaseStatus, Span};

use crate::{ApplyConfig, ApplyDeployment, ApplySecret, Command, DeploymentOutcome, HistoryKey};

/// A change of a release. Requests of users return [`crate::Reply::Release`]. Decisions of the leader return
/// [`crate::Reply::Planned`], and are skipped unless their release is progressing or watched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReleaseCommand {
    /// Applies a manifest, and adds it to the history unless nothing changes.
    Apply(ApplyRelease),
    /// Adds a release with the contents of an earlier one.
    Rollback(RollbackRelease),
    /// Ends the progressing release, cancels its updates, and returns to the last release that has succeeded.
    Abort(AbortRelease),
    /// Promotes all canaries of the newest release.
    Promote(ReleaseTarget),
    /// The leader records finished members. With the last one, the release succeeds and prunes.
    Advance { release: HistoryKey, finished: Vec<DeploymentId> },
    /// The leader ends a release that cannot succeed.
    End(EndRelease),
}

impl ReleaseCommand {
    /// The namespace and the name of the history.
    pub const fn names(&self) -> (&Name, &Name) {
        match self {
            Self::Apply(ApplyRelease { target, .. })
            | Self::Rollback(RollbackRelease { target, .. })
            | Self::Abort(AbortRelease { target, .. })
            | Self::Promote(target) => (&target.namespace, &target.name),
            Self::Advance { release, .. } | Self::End(EndRelease { release, .. }) => (&release.namespace, &release.name),
        }
    }
}

impl From<ReleaseCommand> for Command {
    fn from(command: ReleaseCommand) -> Self {
        Self::Release(Box::new(command))
    }
}

/// The history that a request changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseTarget {
    pub namespace: Name,
    pub name: Name,
    /// Rejects the request unless the newest release has this number. 0 stands for no release.
    pub if_release: Option<u64>,
}

/// A manifest with the field `release`. Its configs and deployments must be in the namespace of `target`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApplyRelease {
    pub target: ReleaseTarget,
    pub on_failure: OnReleaseFailure,
    /// Name of the user.
    pub author: String,
    pub note: String,
    /// Deletes the deployments that have left the manifest, when the release has succeeded.
    pub prune: bool,
    /// The release keeps the members that the manifest lacks.
    pub partial: bool,
    /// This field and the next two are those of [`crate::Release`].
    pub files: Vec<String>,
    pub spared: Vec<String>,
    pub watch: Span,
    /// This field and the following ones are those of [`crate::Command::Apply`].
    pub namespaces: Vec<Name>,
    pub configs: Vec<ApplyConfig>,
    pub secrets: Vec<ApplySecret>,
    pub deployments: Vec<ApplyDeployment>,
    pub force: bool,
    pub rollout_deadline: Option<Span>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RollbackRelease {
    pub target: ReleaseTarget,
    /// The release to restore. Default: [`crate::State::default_rollback_target`].
    pub to: Option<u64>,
    /// Name of the user.
    pub author: String,
    pub note: String,
    /// Deletes the deployments that the restored release lacks, when the rollback has succeeded.
    pub prune: bool,
    /// A new id, from which the state machine derives the ids of new versions.
    pub id_seed: DeploymentId,
    /// As in an apply request.
    pub rollout_deadline: Option<Span>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AbortRelease {
    pub target: ReleaseTarget,
    /// Name of the user.
    pub author: String,
    /// As in [`RollbackRelease`].
    pub id_seed: DeploymentId,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndRelease {
    pub release: HistoryKey,
    /// `Failed` or `Superseded`.
    pub status: ReleaseStatus,
    /// Explanation for users.
    pub message: String,
    /// The seed of [`RollbackRelease`], if the failure may start the rollback of `on_failure`.
    pub id_seed: Option<DeploymentId>,
    /// See [`crate::Release::failed_member`].
    pub member: Option<Name>,
    /// The rollback also restores the members that then lose data or protection. Only migrated entries have it.
    pub accepts_losses: bool,
}

/// The result of a request for a release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseOutcome {
    /// The newest release after the request.
    pub number: u64,
    /// The request has added this release.
    pub created: bool,
    /// For an apply, one result for each deployment in the order of the manifest. Otherwise the restored members and the cancelled
    /// updates, or the promoted canaries.
    pub deployments: Vec<DeploymentOutcome>,
}
