//! The list of nodes that each agent keeps. A restored state still admits the hosts that were removed or replaced after its copy,
//! and only the agents know better. See docs/design/raft.md#old-copies.

use std::collections::BTreeMap;

use ring_types::{ClusterIncarnation, MemberId, NodeId, Timestamp};

use crate::{KeyDigest, MemberState, Node, State};

/// All nodes that the cluster admitted at one time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Roster {
    pub generation: ClusterIncarnation,
    pub at: Timestamp,
    pub nodes: Vec<ListedNode>,
    /// The control nodes.
    pub members: Vec<MemberId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedNode {
    pub id: NodeId,
    /// See [`crate::NodeHost::key`].
    pub key: Option<KeyDigest>,
}

/// Whether a host that a restored copy names still belongs to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// Only the copy says so.
    Unconfirmed,
    /// An administrator has said so, or it is a control node of the new incarnation.
    Confirmed,
}

/// A change that a roster proves, and that the state lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LostChange {
    Removed(NodeId),
    Replaced(NodeId, KeyDigest),
}

impl Node {
    /// Whether the host gets nothing until an administrator admits it. No agent can replace that step, because each one can be a
    /// removed host whose roster is as old as the copy.
    pub fn awaits_admission(&self) -> bool {
        self.host.standing == Some(Standing::Unconfirmed)
    }

    pub(crate) fn end_wait_for_admission(&mut self, now: Timestamp) {
        if self.awaits_admission() {
            self.host.standing = Some(Standing::Confirmed);
            // The grace period starts only now, because the agent could not connect.
            self.silent_since = self.silent_since.and(Some(now));
        }
    }

    fn has_host_since(&self) -> Timestamp {
        self.host.replaced_at.unwrap_or(self.joined_at)
    }
}

impl State {
    pub fn roster(&self) -> Roster {
        let nodes = self.nodes().map(|node| ListedNode { id: node.id, key: node.host.key }).collect();
        let members = self.members().filter(|member| member.state != MemberState::Removed).map(|member| member.id).collect();
        Roster { generation: self.incarnation(), at: self.clock(), nodes, members }
    }

    pub fn lost_changes(&self, roster: &Roster) -> Vec<LostChange> {
        let keys: BTreeMap<_, _> = roster.nodes.iter().map(|node| (node.id, node.key)).collect();
        let is_known_to_roster = |node: &Node| {
            // An old control node can continue alone, and never hears of the hosts that join this incarnation.
            let is_same_history = roster.generation == self.incarnation() || node.host.standing.is_some();
            is_same_history && node.has_host_since() < roster.at
        };
        let lost_change = |node: &Node| match keys.get(&node.id) {
            None => Some(LostChange::Removed(node.id)),
            Some(Some(key)) if node.host.key != Some(*key) => Some(LostChange::Replaced(node.id, *key)),
            Some(_) => None,
        };
        self.nodes().filter(|node| is_known_to_roster(node)).filter_map(|node| lost_change(node)).collect()
    }
}
