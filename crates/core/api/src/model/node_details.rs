//! The problems of a node, and the data and roles of its host.

use ring_types::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Node;

/// A node with its problems.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct NodeDetails {
    /// The node.
    #[serde(flatten)]
    pub node: Node,
    /// Faults of the host that its status does not show.
    #[serde(default)]
    pub problems: Vec<NodeProblem>,
    /// Name of the control node on the same host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control_node: Option<String>,
    /// Data that exists only on this node, in the namespaces of the caller. Lists of nodes omit it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data: Vec<NodeData>,
    /// The effects of a drain. Only the reply to its start has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<ring_types::Consequence>,
}

impl From<Node> for NodeDetails {
    fn from(node: Node) -> Self {
        Self { node, problems: Vec::new(), control_node: None, data: Vec::new(), consequences: Vec::new() }
    }
}

/// A fault of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct NodeProblem {
    /// A stable code, such as `runtime_down`, `failed_starts` or `disk_pressure`. Later releases can add codes.
    pub kind: String,
    /// A short text that completes "the node …".
    pub summary: String,
    /// The cause and the effect.
    pub message: String,
    /// How to solve the problem.
    pub next_step: String,
    /// The affected runtime, if the problem has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runtime: Option<String>,
    /// Start time, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
}

impl NodeProblem {
    /// The kind of a runtime that does not answer.
    pub const RUNTIME_DOWN: &'static str = "runtime_down";
    /// The kind of a node whose program has another data format than the cluster.
    pub const OTHER_FORMAT: &'static str = "other_format";

    /// Creates a problem without a runtime and a start time.
    pub fn new(kind: &str, summary: impl Into<String>, message: impl Into<String>, next_step: impl Into<String>) -> Self {
        let (summary, message, next_step) = (summary.into(), message.into(), next_step.into());
        Self { kind: kind.to_owned(), summary, message, next_step, runtime: None, since: None }
    }
}

/// A named volume, or the host folders or anonymous volumes of one slot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct NodeData {
    /// A description for people.
    pub description: String,
    /// Namespace.
    pub namespace: String,
    /// Names of the deployments that use the data. Their instances cannot move to another node.
    pub deployments: Vec<String>,
    /// The slot. Absent for a named volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slot: Option<u32>,
    /// The name of the volume. Absent for a slot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<String>,
}
