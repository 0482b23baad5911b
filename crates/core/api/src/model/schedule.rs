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

/// A run of a scheduled job. It is a separate deployment, and in a chain one for each step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScheduleRun {
    /// Id of the first deployment.
    pub id: DeploymentId,
    /// Name of the first deployment.
    pub name: String,
    /// The scheduled time, or the time of the request for a manual run.
    pub scheduled_at: Timestamp,
    /// A user requested the run.
    pub manual: bool,
    /// Status of the whole run.
    pub status: DeploymentStatus,
    /// A short code for the reason of the status.
    pub reason: Option<ring_types::Reason>,
    /// Exit status. In a chain, it is that of the first failed step, or else of the last step.
    pub exit_status: Option<ExitStatus>,
    /// The jobs of a chain, each after its dependencies. Absent if no job depends on the scheduled one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<RunStep>,
}

/// One job in a run of a chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RunStep {
    /// Id of the deployment.
    pub id: DeploymentId,
    /// Name of the deployment.
    pub name: String,
    /// Name of the job in the manifest.
    pub step: String,
    /// Status.
    pub status: DeploymentStatus,
    /// A short code for the reason of the status. A failed step with `dependency_failed` has not run.
    pub reason: Option<ring_types::Reason>,
    /// Exit status.
    pub exit_status: Option<ExitStatus>,
    /// Start of the first process.
    pub started_at: Option<Timestamp>,
    /// End of the last process, if the step has ended.
    pub finished_at: Option<Timestamp>,
}

/// The origin of a job that a schedule has created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RunOrigin {
    /// Name of the scheduled job.
    pub schedule: String,
    /// For a later step of a chain, its name in the manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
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
