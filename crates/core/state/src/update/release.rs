//! Releases: the history of a manifest with a name.
//!
//! A history begins with the first apply, and ends when the last deployment of its name has been deleted. Only the newest release
//! of a history can be progressing.

mod command;
mod configs;
mod history;
mod jobs;
mod progress;

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_types::{DeploymentId, Kind, Name, NodeId, OnReleaseFailure, ReleaseStatus, Revision, Span, Specification, Timestamp};

pub use self::command::{AbortRelease, ApplyRelease, EndRelease, ReleaseCommand, ReleaseOutcome, ReleaseTarget, RollbackRelease};
pub use self::configs::ConfigVersion;
pub(crate) use self::configs::mounted_by;
pub use self::history::ReleasePreview;
use crate::{DataIdentities, PinnedSecrets, RegistryPassword};

/// Identifies a release, or a version of a config.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HistoryKey {
    pub namespace: Name,
    pub name: Name,
    /// Position in the history of the name, from 1.
    pub number: u64,
}

impl HistoryKey {
    pub fn new(namespace: &Name, name: &Name, number: u64) -> Self {
        Self { namespace: namespace.clone(), name: name.clone(), number }
    }
}

/// The numbers of [`ConfigVersion`] rows, by the name of the config.
pub type PinnedConfigs = BTreeMap<String, u64>;

/// One apply or rollback of a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    pub namespace: Name,
    pub name: Name,
    /// Position in the history, from 1.
    pub number: u64,
    pub status: ReleaseStatus,
    /// Explanation of the status for users. It can be empty.
    pub message: String,
    /// Name of the user at that time. It is empty for an automatic rollback.
    pub author: String,
    pub note: String,
    pub on_failure: OnReleaseFailure,
    /// The release that this rollback restores.
    pub rollback_to: Option<u64>,
    /// The success deletes the deployments of this name that are not in `members`.
    pub prune: bool,
    /// The deployments, in the order of the manifest.
    pub members: Vec<ReleaseMember>,
    /// The configs of the manifest.
    pub configs: PinnedConfigs,
    /// The values of the secrets of the manifest.
    pub secrets: PinnedSecrets,
    /// The names of the files that the client has read. Empty if they are unknown.
    pub files: Vec<String>,
    /// The deployments that are no members, but have not left the manifest, such as the services of other Compose profiles.
    pub spared: Vec<String>,
    /// The time after the success in which a failed worker or route still fails the release, and can cause its rollback.
    pub watch: Span,
    /// The member that has caused the failure.
    pub failed_member: Option<Name>,
    /// Longest time without progress for a member that has no `update.deadline`.
    pub deadline: Span,
    pub created_at: Timestamp,
    /// Time when the release started, or when a member last finished.
    pub progress_at: Timestamp,
    /// Time when the status became final.
    pub ended_at: Option<Timestamp>,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

impl Release {
    pub fn key(&self) -> HistoryKey {
        HistoryKey::new(&self.namespace, &self.name, self.number)
    }

    pub fn is_progressing(&self) -> bool {
        self.status == ReleaseStatus::Progressing
    }

    /// The end of the time in which a release that has succeeded can still fail. Only the newest release of a name does.
    pub fn watched_until(&self) -> Option<Timestamp> {
        self.ended_at.filter(|_| self.status == ReleaseStatus::Succeeded && self.watch > Span::ZERO).map(|at| at + self.watch)
    }

    pub fn member(&self, name: &Name) -> Option<&ReleaseMember> {
        self.members.iter().find(|member| member.spec.name == *name)
    }
}

/// A deployment of a release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseMember {
    pub spec: Arc<Specification>,
    pub registry_password: Option<RegistryPassword>,
    /// The version that the release created or kept. It may no longer exist. None for a job that a rollback did not run.
    pub deployment: Option<DeploymentId>,
    /// The first committed digest of that version.
    pub image_digest: Option<String>,
    /// The release no longer waits for the member.
    pub finished: bool,
    /// The replicas to which a worker returns if the release is undone before its success. None after `ring scale`.
    pub replicas_before: Option<u32>,
    /// The member is a worker that has done its work and has ended.
    pub completed: bool,
}

impl ReleaseMember {
    /// The member is a job without a schedule, or a completed worker. A rollback does not apply it.
    pub fn runs_once(&self) -> bool {
        self.completed || (self.spec.kind == Kind::Job && !self.spec.is_template())
    }
}

/// The part of a deployment that comes from its release or its apply.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// The name of the release. Later versions inherit it, also those from other requests.
    pub release: Option<Name>,
    /// The mounted configs with fixed contents. Instances read all others from the current config.
    pub configs: PinnedConfigs,
    /// The values with which this version was applied.
    pub secrets: PinnedSecrets,
    /// The entries of `depends_on` that do not count, because a rollback and a start run no jobs. The specification keeps them, so that it
    /// stays equal to the manifest.
    pub skipped_dependencies: Vec<String>,
    /// The job was replaced or pruned, but its started attempts continue. A user can interrupt them.
    pub runs_to_end: bool,
    /// The end of the wait for such a job of the same name. No deadline counts the time before it.
    pub waited_until: Option<Timestamp>,
    /// The only nodes that had the [placing folders](Specification::placing_folders) at the apply. Empty if all or none had them.
    pub folder_nodes: Vec<NodeId>,
    /// A user has accepted that this version looks for its data at other paths than the last one.
    pub moves_data: bool,
    /// The data with which a job or a worker has completed, or for which a user has accepted its result.
    pub data: DataIdentities,
    /// The data that was in [`Self::data`] before, also in earlier runs of this version. `ring volume restore --undo` returns to such.
    pub earlier_data: Vec<ring_types::VolumeId>,
    /// The replicas come from `ring scale`, and not from the last apply.
    pub is_scaled: bool,
}
