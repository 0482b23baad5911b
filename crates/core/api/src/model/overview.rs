//! The events of `GET /overview`.

use std::collections::BTreeMap;

use ring_types::{DeploymentId, DeploymentStatus, Kind, Reason, RuntimeKind, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Node, NodeProblem, Verdict};

/// The data of an event `update` of `GET /overview`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OverviewUpdate {
    /// The event replaces all earlier data. The first event of each stream is complete.
    pub complete: bool,
    /// Log index of the state.
    pub revision: u64,
    /// New and changed deployments, and those with changed instances.
    pub deployments: Vec<OverviewRow>,
    /// Ids of the deployments that no longer exist.
    pub removed: Vec<DeploymentId>,
    /// All nodes by name. Absent if none has changed, or without the permission `nodes:read`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Vec<Node>>,
    /// The problems by node name. Each event with `nodes` has all of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_problems: BTreeMap<String, Vec<NodeProblem>>,
    /// The verdicts of the deployments in this event, by id.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub verdicts: BTreeMap<String, Verdict>,
}

/// The summary of one version of a deployment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OverviewRow {
    /// Id.
    pub id: DeploymentId,
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// `worker` or `job`.
    pub kind: Kind,
    /// Runtime.
    pub runtime: RuntimeKind,
    /// Image. Empty for a process.
    pub image: String,
    /// Status. It is `deleted` while the instances of a deleted version stop.
    pub status: DeploymentStatus,
    /// A short code for the reason of the status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
    /// A description of the status, for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Number of ready instances.
    pub ready: u32,
    /// Requested number of instances.
    #[schema(maximum = 10000)]
    pub desired: u32,
    /// Number of restarts since the last healthy period.
    pub restarts: u32,
    /// Exit code, or 128 plus the signal number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// The previous version, if a rolling update created this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent_id: Option<DeploymentId>,
    /// For a run, the current version of its schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule_id: Option<DeploymentId>,
    /// The deployment is a job with a schedule.
    pub is_schedule: bool,
    /// The scheduled job after whose runs this job runs. Such a step has no instances itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain: Option<String>,
    /// Number of running instances with failing health checks.
    pub unhealthy: u32,
    /// Number of live instances by node name.
    pub nodes: BTreeMap<String, u32>,
    /// Creation time.
    pub created_at: Timestamp,
    /// Time of the last change.
    pub updated_at: Timestamp,
}
