//! Nodes: status, capacity and runtimes.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::network::NodeNetwork;
use crate::outcome::status::words;
use crate::{Cpu, DataFormat, Memory, RuntimeKind};

/// The status of a node, as the cluster sees its heartbeats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeStatus {
    /// The node has joined, but its agent has not registered yet.
    #[default]
    Joining,
    /// The agent sends heartbeats.
    Ready,
    /// The heartbeats are missing. The planner places no new instances there, but does not replace the present ones.
    Unreachable,
    /// The heartbeats were missing for the grace period. The instances of the node count as lost.
    Lost,
}

words!(NodeStatus { Joining = "joining", Ready = "ready", Unreachable = "unreachable", Lost = "lost" });

impl NodeStatus {
    /// The node has sent heartbeats, and they are missing now.
    pub const fn is_down(self) -> bool {
        matches!(self, Self::Unreachable | Self::Lost)
    }
}

/// CPU and memory of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeCapacity {
    /// CPU.
    pub cpu: Cpu,
    /// Memory of the host.
    pub memory: Memory,
}

/// The state of one runtime on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RuntimeReport {
    /// The runtime.
    pub kind: RuntimeKind,
    /// The version that the runtime reports.
    pub version: String,
    /// Why the runtime is not available; `None` if it is.
    pub problem: Option<String>,
}

/// The information that an agent sends about its host when it registers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    /// CPU and memory of the host.
    pub capacity: NodeCapacity,
    /// Installed runtimes.
    pub runtimes: Vec<RuntimeReport>,
    /// Labels from the configuration of the agent. Labels that are set through the API have priority.
    pub labels: BTreeMap<String, String>,
    /// Version of the agent.
    pub agent_version: String,
    /// Operating system and architecture, such as `linux/x86_64`.
    pub platform: String,
    /// Host name.
    pub hostname: String,
    /// The address of the host for other hosts. Empty if it is unknown.
    pub address: String,
    /// The format of the program of the agent.
    pub format: DataFormat,
    /// Ids of the GPUs of the host.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gpus: Vec<String>,
    /// The part of the node in the cluster network. None until its agent has reported it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<Box<NodeNetwork>>,
    /// A disk of the node is almost full.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disk_pressure: bool,
    /// The highest number of instances on the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_instances: Option<u32>,
}
