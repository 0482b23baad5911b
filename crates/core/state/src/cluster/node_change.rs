//! Changes of nodes by the leader and by operators.

use std::collections::BTreeMap;

use ring_types::{Epoch, NodeId, NodeStatus, Span, Timestamp};

/// A status change that the leader observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeChange {
    pub node: NodeId,
    /// Epoch of the node at the time of the observation. Changes for an older epoch are skipped.
    pub epoch: Epoch,
    /// The new status. `Lost` ends the epoch.
    pub status: NodeStatus,
    /// Loss suppression: the node would be lost, but too many nodes are unreachable at the same time.
    pub held: bool,
    /// Time of the last heartbeat of an unreachable node.
    pub silent_since: Option<Timestamp>,
}

/// A requested change of a node. None leaves a field unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeUpdate {
    pub node: NodeId,
    /// The complete set of labels from the API.
    pub labels: Option<BTreeMap<String, String>>,
    /// Whether the node accepts new instances. `true` also ends a drain.
    pub schedulable: Option<bool>,
    /// Drains the node. After this time, the remaining instances are stopped.
    pub drain: Option<Span>,
    /// Declares an unreachable node lost. Its instances count as lost immediately.
    pub lost: bool,
    /// The drain ends when the agent starts again.
    pub until_return: bool,
    /// The drain is for a shutdown of the host.
    pub shutdown: bool,
    /// Admits the host after a restore. See [`crate::Node::awaits_admission`].
    pub admit: bool,
}

impl NodeUpdate {
    /// An update that changes nothing.
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            labels: None,
            schedulable: None,
            drain: None,
            lost: false,
            until_return: false,
            shutdown: false,
            admit: false,
        }
    }
}
