//! Scheduled jobs and their runs.

use std::collections::BTreeMap;

use ring_types::{DeploymentId, DeploymentStatus, Overlap, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::ExitStatus;

/// A scheduled job with its runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Schedule {
    /// Id of the scheduled job.
    pub id: DeploymentId,
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// Cron expression.
    pub cron: String,
    /// Time zone of the cron expression.
    pub timezone: String,
    /// `skip`, `allow`, `replace` or `queue`.
    pub overlap: Overlap,
    /// Only manual runs start.
    pub suspended: bool,
    /// The next scheduled time. Null if the schedule is suspended or has no further time.
    pub next_run_at: Option<Timestamp>,
    /// Runs, newest first.
    pub runs: Vec<ScheduleRun>,
}

/// A run of a scheduled job. Each run is a separate deployment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScheduleRun {
    /// Id of the deployment.
    pub id: DeploymentId,
    /// Name of the deployment.
    pub name: String,
    /// The scheduled time, or the time of the request for a manual run.
    pub scheduled_at: Timestamp,
    /// A user requested the run.
    pub manual: bool,
    /// Status.
    pub status: DeploymentStatus,
    /// A short code for the reason of the status.
    pub reason: Option<ring_types::Reason>,
    /// Exit status.
    pub exit_status: Option<ExitStatus>,
}

/// The origin of a job that a schedule has created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RunOrigin {
    /// Name of the scheduled job.
    pub schedule: String,
    /// The scheduled time, or the time of the request for a manual run.
    pub scheduled_at: Timestamp,
    /// A user requested the run.
    pub manual: bool,
}

/// A request for a manual run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StartRun {
    /// Environment variables that override those of the scheduled job.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
}
