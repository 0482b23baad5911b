//! The cluster: control nodes, nodes and join tokens.

use std::collections::BTreeMap;

use ring_types::{ClusterId, JoinTokenId, MemberId, NodeCapacity, NodeId, NodeStatus, RuntimeReport, Span, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{NetworkNode, words};

/// The progress of a drain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Drain {
    /// Start time.
    pub since: Timestamp,
    /// Time when the remaining instances are stopped.
    pub deadline: Timestamp,
    /// The agent requested the drain because it stops. The drain ends when the agent returns.
    #[serde(default)]
    pub until_return: bool,
    /// Number of remaining worker instances.
    pub workers: u32,
    /// Number of remaining jobs.
    pub jobs: u32,
}

impl Drain {
    /// True if no instances are left.
    pub const fn is_over(&self) -> bool {
        self.workers == 0 && self.jobs == 0
    }
}

/// The GPUs of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeGpus {
    /// Number of GPUs.
    pub total: u32,
    /// Number of GPUs that instances reserve.
    pub reserved: u32,
}

/// A node: a host that runs instances.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Node {
    /// Id.
    pub id: NodeId,
    /// Name.
    pub name: String,
    /// Status: `joining`, `ready`, `unreachable` or `lost`.
    pub status: NodeStatus,
    /// Loss suppression: the grace period is over, but the node does not become lost because too many nodes are unreachable.
    #[serde(default)]
    pub held: bool,
    /// Suggested next step for an unreachable node.
    #[serde(default)]
    pub message: Option<String>,
    /// The planner may place new instances on the node.
    pub schedulable: bool,
    /// The node has the ingress role.
    #[serde(default)]
    pub ingress: bool,
    /// Current or completed drain.
    #[serde(default)]
    pub drain: Option<Drain>,
    /// Effective labels. Labels that were set through the API have priority over those from the agent.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// CPU and memory of the node.
    pub capacity: NodeCapacity,
    /// CPU and memory that instances reserve.
    #[serde(default)]
    pub reserved: NodeCapacity,
    /// GPUs. Absent if the node has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpus: Option<NodeGpus>,
    /// The part of the node in the cluster network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<NetworkNode>,
    /// Number of assigned or running instances.
    #[serde(default)]
    pub instances: u32,
    /// Installed runtimes.
    #[serde(default)]
    pub runtimes: Vec<RuntimeReport>,
    /// Address for other hosts.
    #[serde(default)]
    pub address: String,
    /// Host name.
    #[serde(default)]
    pub hostname: String,
    /// Operating system and architecture, such as `linux/x86_64`.
    #[serde(default)]
    pub platform: String,
    /// Version of the agent.
    #[serde(default)]
    pub agent_version: String,
    /// Time when the node joined.
    #[serde(default)]
    pub created_at: Option<Timestamp>,
    /// Time of the last status change.
    #[serde(default)]
    pub status_since: Option<Timestamp>,
    /// Revision of the last change.
    #[serde(default)]
    pub version: u64,
}

/// Body of `PATCH /nodes/{id}`. Absent fields keep their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NodePatch {
    /// Labels to set. Null removes a label.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, Option<String>>,
    /// Allow new instances on the node. True also ends a drain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedulable: Option<bool>,
    /// Drain the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<DrainRequest>,
    /// Declare an `unreachable` node lost, because it will not return. Its instances then count as lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lost: bool,
    /// Admit the host of the node after a restore. Only an administrator may do that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub admit: bool,
}

/// Options of a drain. Each worker instance stops when its replacement on another node is ready. Jobs run to their end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DrainRequest {
    /// Time after which the remaining instances are stopped, such as `30m`. `0s` stops all of them immediately. The default is 1
    /// hour, the maximum 30 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Span>,
}

/// The role of a control node in the Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MemberRole {
    /// It counts for the quorum.
    Voter,
    /// It receives the log, but has no vote.
    Learner,
}

words!(MemberRole { Voter = "voter", Learner = "learner" });

/// A control node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Member {
    /// Id in the Raft group.
    #[schema(value_type = u64)]
    pub id: MemberId,
    /// Name.
    pub name: String,
    /// Address for other hosts.
    pub address: String,
    /// Address of its REST API.
    #[serde(default)]
    pub api_address: String,
    /// Role in the Raft group.
    pub role: MemberRole,
    /// The control node is the leader.
    pub leader: bool,
    /// The control node that answers had recent contact with this one. Null if it does not know it.
    #[serde(default)]
    pub reachable: Option<bool>,
    /// Last known log index.
    #[serde(default)]
    pub last_log: Option<u64>,
    /// Number of log entries behind the leader.
    #[serde(default)]
    pub lag: Option<u64>,
}

/// Numbers of nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeCounts {
    /// All nodes.
    pub total: u32,
    /// Nodes with the status `ready`.
    pub ready: u32,
}

/// Body of `GET /cluster`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterStatus {
    /// Id of the cluster.
    pub id: ClusterId,
    /// Id of the control node that answers.
    #[schema(value_type = u64)]
    pub member: MemberId,
    /// Id of the leader, if the control node that answers knows it.
    #[schema(value_type = Option<u64>)]
    pub leader: Option<MemberId>,
    /// Control nodes.
    pub members: Vec<Member>,
    /// A majority of the voters is reachable, so the cluster accepts changes.
    pub quorum: bool,
    /// Numbers of nodes.
    pub nodes: NodeCounts,
    /// Last log index that the control node has applied.
    pub revision: u64,
    /// Digest of the state. It is equal on all control nodes with the same revision.
    pub state_digest: String,
    /// The generation is `1` for a new cluster. It changes each time the cluster is restored from a snapshot or recovered.
    #[serde(default)]
    pub generation: String,
    /// Release of the control node that answers.
    #[serde(default)]
    pub server_version: String,
    /// The data format of the cluster.
    #[serde(default)]
    pub level: u32,
    /// The data format of the program of this control node.
    #[serde(default)]
    pub level_of_release: u32,
    /// Names of the control nodes that report another data format.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lagging: Vec<String>,
    /// Fingerprint of the certificate authority, as join tokens contain it.
    #[serde(default)]
    pub authority: String,
    /// Rotation of the certificate authority, if one is in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority_rotation: Option<AuthorityRotation>,
    /// The visible namespaces in which each caller who may deploy has root access to hosts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub privileged_namespaces: Vec<String>,
}

/// A rotation of the certificate authority. Until it ends, hosts trust the old and the new one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuthorityRotation {
    /// Current phase.
    pub phase: AuthorityPhase,
    /// Fingerprint of the new certificate authority.
    pub next: String,
    /// Start time.
    pub started_at: Timestamp,
    /// Names of the hosts that have not completed the phase, at most 100.
    pub missing: Vec<String>,
    /// Number of all hosts that have not completed the phase.
    pub missing_count: u64,
}

/// A phase of a certificate authority rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AuthorityPhase {
    /// The hosts start to trust the new certificate authority.
    Trust,
    /// The hosts get certificates from the new certificate authority.
    Renew,
}

/// Body of `POST /cluster/transfer-leader`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferLeader {
    /// Id of the new leader. The default is the voter with the newest log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub to: Option<MemberId>,
}

/// The role of a joining host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum JoinRole {
    /// A control node.
    Control,
    /// A node: a host that runs instances.
    Agent,
}

words!(JoinRole { Control = "control", Agent = "agent" });

/// Body of `POST /cluster/tokens`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateJoinToken {
    /// Role of the joining host.
    pub role: JoinRole,
    /// Lifetime, such as `2h`. The default is 1 day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in: Option<Span>,
    /// Maximum number of uses. Absent: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    pub uses: Option<u32>,
}

/// A join token. It admits hosts to the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JoinToken {
    /// Id. It is not secret.
    pub id: JoinTokenId,
    /// Role of the joining host.
    pub role: JoinRole,
    /// The secret token. Only in the reply that creates it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// The command for the new host. Only in the reply that creates the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub join_command: Option<String>,
    /// Time when the token expires.
    #[serde(default)]
    pub expires_at: Option<Timestamp>,
    /// Number of remaining uses. Null: no limit.
    #[serde(default)]
    pub uses_left: Option<u32>,
    /// Creation time.
    #[serde(default)]
    pub created_at: Option<Timestamp>,
    /// Revision of the last change.
    #[serde(default)]
    pub version: u64,
}
