//! Releases: the history of a manifest with the field `release`.
//!
//! All types can gain fields, so programs start with `default()` or `new` and set the fields that they need.

use ring_types::{DeploymentId, Kind, OnReleaseFailure, ReleaseStatus, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Applied, FieldChange, words};

/// One entry in the history of a release name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Release {
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// Position in the history, from 1.
    pub number: u64,
    /// Status.
    pub status: ReleaseStatus,
    /// The reason for the status, such as the deployment that has failed.
    #[serde(default)]
    pub message: String,
    /// The user who created it. Empty for an automatic rollback.
    #[serde(default)]
    pub author: String,
    /// Text of the author, such as a commit.
    #[serde(default)]
    pub note: String,
    /// Time of the apply or the rollback.
    pub created_at: Timestamp,
    /// Time at which the status became final.
    #[serde(default)]
    pub ended_at: Option<Timestamp>,
    /// Until this time, the failure of a changed worker still turns the success into a failure, and causes the rollback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watched_until: Option<Timestamp>,
    /// The name of the member that has caused the failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_member: Option<String>,
    /// The names of the files of the manifest, if the client has sent them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<String>,
    /// The reaction to a failure.
    #[serde(default)]
    pub on_failure: OnReleaseFailure,
    /// For a rollback: the number of the release that it restores.
    #[serde(default)]
    pub rollback_to: Option<u64>,
    /// The deployments.
    #[serde(default)]
    pub members: Vec<ReleaseMember>,
    /// Names of the configs.
    #[serde(default)]
    pub configs: Vec<String>,
}

/// A deployment of a release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReleaseMember {
    /// Name.
    pub name: String,
    /// `worker` or `job`.
    pub kind: Kind,
    /// Id of the version that the release created or kept. It may no longer exist. Null for a job that a rollback did not run.
    #[serde(default)]
    pub id: Option<DeploymentId>,
    /// Image reference of the manifest.
    #[serde(default)]
    pub image: String,
    /// The digest that ran. Null until an instance has reported it.
    #[serde(default)]
    pub image_digest: Option<String>,
}

impl ReleaseMember {
    /// A member without a version and an image.
    pub fn new(name: impl Into<String>, kind: Kind) -> Self {
        Self { name: name.into(), kind, id: None, image: String::new(), image_digest: None }
    }
}

/// A release with its contents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReleaseDetails {
    /// The release.
    #[serde(flatten)]
    pub release: Release,
    /// The deployments as a manifest, without registry passwords. It has `configs` if the caller may read them.
    #[serde(default)]
    #[schema(value_type = Object)]
    pub manifest: serde_json::Map<String, serde_json::Value>,
}

/// The kind of an object in a release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ReleaseObject {
    /// A worker or a job.
    #[default]
    Deployment,
    /// A config.
    Config,
}

words!(ReleaseObject { Deployment = "deployment", Config = "config" });

/// The effect on one object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ReleaseEffect {
    /// Only the target has the object.
    Added,
    /// Fields, contents or the image digest differ.
    #[default]
    Changed,
    /// The target lacks the object. An apply or a rollback deletes it when the release has succeeded.
    Removed,
    /// The target lacks the object, but it stays because the request has no `prune`.
    Kept,
    /// The job differs, but a rollback runs no job.
    Skipped,
}

words!(ReleaseEffect { Added = "added", Changed = "changed", Removed = "removed", Kept = "kept", Skipped = "skipped" });

/// An object that differs between two releases, or between the cluster and a release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReleaseChange {
    /// Kind of the object.
    pub object: ReleaseObject,
    /// Name.
    pub name: String,
    /// Effect.
    pub effect: ReleaseEffect,
    /// Changed fields. The image digest has the path `image_digest`.
    #[serde(default)]
    pub fields: Vec<FieldChange>,
    /// Consequences that the fields do not show.
    #[serde(flatten)]
    pub warnings: super::Warnings,
}

/// Reply to `GET /releases/{namespace}/{name}/diff`. Without parameters, it compares the two newest releases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReleaseDiff {
    /// Number of the source. 0 stands for the time before the first release.
    pub from: u64,
    /// Number of the target.
    pub to: u64,
    /// The objects that differ.
    pub changes: Vec<ReleaseChange>,
}

/// Body of `POST /releases/{namespace}/{name}/rollback`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct RollbackRelease {
    /// Number of the release to restore. Default: the last successful one before the current one.
    pub to: Option<u64>,
    /// Text for the history.
    pub note: String,
    /// Deletes the deployments that the target lacks, when the rollback has succeeded. Volumes stay.
    pub prune: bool,
    /// Rejects the request unless the newest release has this number.
    pub if_release: Option<u64>,
    /// Returns the changes without making them.
    pub dry_run: bool,
}

/// Body of `POST /releases/{namespace}/{name}/abort`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct AbortRelease {
    /// Rejects the request unless the newest release has this number.
    pub if_release: Option<u64>,
    /// Returns the changes without making them.
    pub dry_run: bool,
}

/// Body of `POST /releases/{namespace}/{name}/promote`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct PromoteRelease {
    /// Rejects the request unless the newest release has this number.
    pub if_release: Option<u64>,
}

/// Reply to a rollback, an abort or a promotion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReleaseReply {
    /// Number of the newest release before the request.
    pub from: u64,
    /// Number of the restored release. Null for a promotion, and for an abort without an earlier success.
    #[serde(default)]
    pub to: Option<u64>,
    /// The newest release after the request. Null for a dry run.
    #[serde(default)]
    pub release: Option<Release>,
    /// The differences between the cluster before the request and the restored release.
    #[serde(default)]
    pub changes: Vec<ReleaseChange>,
    /// The affected deployments. Empty for a dry run.
    #[serde(default)]
    pub deployments: Vec<Applied>,
    /// The effects on data, protection and availability. Without `dry_run`, the request has to accept the harmful ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<ring_types::Consequence>,
    /// Log index of the change, or of the state on which a dry run is based.
    pub revision: u64,
}

/// The effect of a manifest on the history of its release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AppliedRelease {
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// Number of the release that contains the manifest.
    pub number: u64,
    /// False if nothing differs from the newest release, so the history does not grow.
    pub created: bool,
    /// The deployments of previous releases that still exist and that the manifest lacks, as `removed` or `kept`.
    #[serde(default)]
    pub left: Vec<ReleaseChange>,
}

/// The effect of an apply on one secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AppliedSecret {
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// The secret is new, or its current value is another one.
    pub changed: bool,
}
