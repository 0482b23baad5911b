//! Instances of deployments.

use ring_types::{InstanceId, InstanceState, NodeId, StopCause, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::ExitStatus;

/// An instance: one execution of a deployment on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Instance {
    /// Id.
    pub id: InstanceId,
    /// Name of the node. Null if the instance has no node yet.
    pub node: Option<String>,
    /// Id of the node.
    #[serde(default)]
    pub node_id: Option<NodeId>,
    /// State of the instance.
    pub status: InstanceState,
    /// The instance is running and has passed its readiness checks.
    #[serde(default)]
    pub ready: bool,
    /// Slot of the instance, from 0.
    #[serde(default)]
    pub slot: u32,
    /// Only for the running instances of a worker with the field `primary`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<InstanceRole>,
    /// Attempt of a job, from 1.
    #[serde(default)]
    pub attempt: u32,
    /// Address in the cluster network. Outside of this network, the address that the runtime reports.
    pub address: Option<String>,
    /// Ids of the assigned GPUs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gpus: Vec<String>,
    /// Creation time.
    #[serde(default)]
    pub created_at: Option<Timestamp>,
    /// Time when the process started.
    pub started_at: Option<Timestamp>,
    /// How the instance ended.
    pub exit_status: Option<ExitStatus>,
    /// Why the instance was stopped, such as `timed_out` or `scaled_down`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_cause: Option<StopCause>,
    /// Last message of the node about the instance.
    #[serde(default)]
    pub message: Option<String>,
    /// Failing health checks.
    #[serde(default)]
    pub failing_checks: Vec<FailingCheck>,
}

/// The result of the check `primary`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum InstanceRole {
    /// The name and the routes lead to this instance.
    Primary,
    /// The instance does not pass the check.
    Standby,
    /// The instance passes the check too, or did at its last report. It gets no requests.
    SecondPrimary,
}

impl std::fmt::Display for InstanceRole {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Primary => "primary",
            Self::Standby => "standby",
            Self::SecondPrimary => "second primary",
        })
    }
}

/// A health check that has failed as often as its `threshold`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FailingCheck {
    /// Index of the health check in the deployment, from 0.
    pub check: u32,
    /// `tcp`, `http` or `command`.
    pub check_type: String,
    /// Result of the first failed probes.
    pub message: String,
}
