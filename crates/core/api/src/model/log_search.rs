//! Searches in the output of a namespace, and the deletion of archived output.

use ring_types::InstanceId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::LogLine;

/// An event of `GET /namespaces/{name}/logs`. It has one of the fields `line`, `gap` and `end`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LogSearchEvent {
    /// Name of the deployment that wrote `line`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<String>,
    /// A line, or a part of a long line. The parts of a line follow each other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<LogLine>,
    /// Output that was not searched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap: Option<LogSearchGap>,
    /// The last event. A search without it was interrupted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<LogSearchEnd>,
}

/// Output that a search or a deletion did not reach.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LogSearchGap {
    /// Name of the node.
    pub node: String,
    /// Id of the instance. Absent if the gap can affect all instances of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<InstanceId>,
    /// The cause.
    pub reason: String,
    /// The output no longer exists, so a later search cannot return it.
    #[serde(default)]
    pub permanent: bool,
}

/// The summary of a search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LogSearchEnd {
    /// Number of selected instances that the nodes have found, with or without matching lines.
    pub instances: u32,
    /// All gaps of the search were permanent, so it has read all output that still exists.
    pub complete: bool,
}

/// Reply to `DELETE /namespaces/{name}/logs`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DeletedLogs {
    /// Number of instances whose archived output was deleted.
    pub instances: u32,
    /// Compressed size of this output.
    pub bytes: u64,
    /// The nodes that may still have archived output.
    #[serde(default)]
    pub gaps: Vec<LogSearchGap>,
}
