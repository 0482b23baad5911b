//! The manifest field `release`, and the status of a release.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::outcome::status::words;
use crate::{Name, Span};

/// The name under which the deployments and configs of a manifest have a common history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleasePolicy {
    pub name: Name,
    pub on_failure: OnReleaseFailure,
    /// The time after the success in which a failed worker still causes the rollback. None stands for [`Self::WATCH`].
    pub watch: Option<Span>,
}

impl ReleasePolicy {
    pub const WATCH: Span = Span::seconds(60);
    /// Maximum length of the note of a release in bytes.
    pub const MAX_NOTE: usize = 4096;
}

/// The reaction to a failed release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum OnReleaseFailure {
    /// Deployments whose update has completed keep the new version.
    #[default]
    Keep,
    /// All deployments and configs return to the last release that has succeeded.
    Rollback,
}

words!(OnReleaseFailure { Keep = "keep", Rollback = "rollback" });

/// The status of a release. All values except `progressing` are final.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReleaseStatus {
    /// A job or an update has not ended.
    #[default]
    Progressing,
    /// All jobs have completed, and all workers run the new version.
    Succeeded,
    /// A job, an update or a canary has failed.
    Failed,
    /// A newer release or another change replaced it before its end.
    Superseded,
    /// A user has ended it.
    Aborted,
}

words!(ReleaseStatus {
    Progressing = "progressing",
    Succeeded = "succeeded",
    Failed = "failed",
    Superseded = "superseded",
    Aborted = "aborted",
});
