//! Results of health checks.

use ring_types::{DeploymentId, InstanceId, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::words;

/// The result of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum HealthCheckStatus {
    /// The probe succeeded.
    Success,
    /// The probe failed.
    Failed,
    /// The probe exceeded its timeout.
    Timeout,
    /// The node is unreachable, so its probes are unknown.
    Unreachable,
}

words!(HealthCheckStatus { Success = "success", Failed = "failed", Timeout = "timeout", Unreachable = "unreachable" });

/// One probe of a health check. With the status `unreachable`: an instance whose probes are unknown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HealthCheckResult {
    /// Id. It is the same in every reply.
    pub id: String,
    /// Id of the deployment.
    pub deployment_id: DeploymentId,
    /// Id of the instance.
    pub instance: InstanceId,
    /// Name of the node.
    #[serde(default)]
    pub node: String,
    /// Index of the health check in the deployment, from 0. Null with the status `unreachable`.
    pub check: Option<u32>,
    /// `tcp`, `http` or `command`. Null with the status `unreachable`.
    pub check_type: Option<String>,
    /// Result.
    pub status: HealthCheckStatus,
    /// Details of the result.
    pub message: Option<String>,
    /// Time when the node recorded the result. Null with the status `unreachable`.
    pub created_at: Option<Timestamp>,
    /// Start time, by the clock of the node. Null with the status `unreachable`.
    pub started_at: Option<Timestamp>,
    /// End time, by the clock of the node. Null with the status `unreachable`.
    pub finished_at: Option<Timestamp>,
}
