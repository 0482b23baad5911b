//! The placement rules of a manifest, and the stored reasons why instances have no node.

use ring_types::{Constraint, DeploymentId, Specification};

use crate::{Deployment, Node, State};

impl State {
    /// Whether a node has no cordon, or takes this slot in spite of it.
    pub fn passes_cordon(&self, deployment: &Deployment, slot: u32, node: &Node) -> bool {
        node.schedulable
            || deployment.spec.every_node
            || self.returns_after_transfer(deployment, slot, node)
            || self.returns_to_files(deployment, slot, node)
    }
}

impl Node {
    /// Labels from the API override those from the configuration of the agent.
    pub fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key).or_else(|| self.info.labels.get(key)).map(String::as_str)
    }

    /// `placement.nodes` or a constraint excludes the node.
    pub fn is_excluded(&self, spec: &Specification) -> bool {
        self.is_unlisted(spec) || self.violated_constraint(spec).is_some()
    }

    /// `placement.nodes` lists only other nodes.
    pub fn is_unlisted(&self, spec: &Specification) -> bool {
        let named = &spec.placement.nodes;
        !named.is_empty() && !named.iter().any(|name| name == self.name.as_str())
    }

    pub fn violated_constraint<'s>(&self, spec: &'s Specification) -> Option<&'s Constraint> {
        spec.placement.constraints.iter().find(|c| (self.label(&c.label) == Some(c.value.as_str())) != c.equal)
    }
}

/// Why instances of a deployment have no node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlacementFailure {
    /// Number of instances without a node.
    pub missing: u32,
    /// Rejected nodes for each reason, the most frequent reason first.
    pub reasons: Vec<RejectedNodes>,
}

/// The placement result of a deployment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlacementNote {
    pub deployment: DeploymentId,
    /// None if all instances have a node.
    pub failure: Option<PlacementFailure>,
}

/// The number of nodes that were rejected for one reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedNodes {
    /// Why the nodes were rejected.
    pub reason: RejectionReason,
    /// Number of nodes.
    pub nodes: u32,
}

/// Why a node was rejected.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RejectionReason {
    /// The cluster has no nodes.
    NoNodes,
    /// The node is unreachable.
    NotReady,
    /// An operator cordoned the node.
    Cordoned,
    /// The runtime is missing or does not work on this node.
    RuntimeMissing(String),
    /// The node does not meet a constraint or is not in the requested list.
    Constraint(String),
    /// The placement group of the deployment excludes the node. The text names the group and its rule.
    Group(String),
    /// Too little free CPU. The value is the largest gap in millicores.
    Cpu(u64),
    /// Too little free memory. The value is the largest gap in bytes.
    Memory(u64),
    /// The node has reached `max_per_node`, or another instance uses its host network.
    Full,
    /// Another instance uses the published port.
    Port(u16),
    /// The data of a mounted volume is on another node.
    Volume {
        /// Name of the volume.
        volume: String,
        /// Name of the node with the data. None if that node was removed from the cluster.
        node: Option<String>,
    },
    /// The node is paused, see [`Node::has_other_format`].
    OtherFormat,
    /// Too few free GPUs. The value is the largest gap.
    Gpus(u32),
    /// A slot can run only on the node with its host folders or anonymous volumes, and this node does not accept it.
    Data {
        slot: u32,
        /// Name of the node with the data. None if that node was removed from the cluster.
        node: Option<String>,
    },
    /// An earlier instance may still write to the data on this node.
    Writer,
    /// A disk of the node is almost full.
    Disk,
    /// The instance needs a cluster address, and the cluster network of the node is broken.
    Network,
    /// The free capacity is kept for a slot that restarts, or for a deployment whose turn comes first.
    Kept,
    /// The node has reached its own limit of instances.
    NodeLimit,
}

impl PlacementFailure {
    /// Whether every node is excluded for a permanent reason.
    pub fn needs_user(&self) -> bool {
        all_permanent(&self.reasons)
    }

    /// Whether the end of other instances could make a node suitable.
    pub fn lacks_capacity(&self) -> bool {
        use RejectionReason::{Cpu, Gpus, Kept, Memory, NodeLimit};
        self.reasons.iter().any(|one| matches!(one.reason, Cpu(_) | Memory(_) | Gpus(_) | Kept | NodeLimit))
    }
}

fn all_permanent(reasons: &[RejectedNodes]) -> bool {
    !reasons.is_empty() && reasons.iter().all(|unplaced| is_permanent(&unplaced.reason))
}

const fn is_permanent(reason: &RejectionReason) -> bool {
    match reason {
        RejectionReason::NoNodes
        | RejectionReason::RuntimeMissing(_)
        | RejectionReason::Constraint(_)
        | RejectionReason::Group(_)
        | RejectionReason::Port(_)
        | RejectionReason::Volume { node: None, .. }
        | RejectionReason::Data { .. } => true,
        // Resources become free, and nodes return, are upgraded or are uncordoned. If data is on a known node, this node has its own reason.
        RejectionReason::NotReady
        | RejectionReason::OtherFormat
        | RejectionReason::Cordoned
        | RejectionReason::Cpu(_)
        | RejectionReason::Memory(_)
        | RejectionReason::Gpus(_)
        | RejectionReason::Full
        | RejectionReason::Writer
        | RejectionReason::Disk
        | RejectionReason::Network
        | RejectionReason::Kept
        | RejectionReason::NodeLimit
        | RejectionReason::Volume { node: Some(_), .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_node_that_may_become_free_is_worth_waiting_for() {
        let all = |reasons: &[RejectionReason]| {
            let unplaced = |reason: &RejectionReason| RejectedNodes { reason: reason.clone(), nodes: 1 };
            all_permanent(&reasons.iter().map(unplaced).collect::<Vec<_>>())
        };
        let (port, constraint) = (RejectionReason::Port(8080), RejectionReason::Constraint("zone==a".into()));
        assert!(all(std::slice::from_ref(&port)));
        assert!(all(&[port.clone(), constraint]));
        assert!(!all(&[port, RejectionReason::Memory(1)]));
        assert!(!all(&[]));
    }
}
