//! Collects the reasons why no node is suitable for an instance.

use ring_state::{Node, PlacementFailure, RejectedNodes, RejectionReason};
use ring_types::{NodeStatus, Specification};

/// No node is suitable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NoFeasibleNode {
    /// The reasons with their numbers of nodes, the most frequent first.
    pub(crate) reasons: Vec<RejectedNodes>,
    /// The instance is too large for every node, even for an empty one.
    pub(crate) too_large: bool,
}

impl NoFeasibleNode {
    /// Returns the record of the failure for this number of instances.
    pub(crate) fn failure(&self, missing: u32) -> PlacementFailure {
        PlacementFailure { missing, reasons: self.reasons.clone() }
    }
}

/// The rejected nodes of one search.
#[derive(Debug, Default)]
pub(super) struct RejectionCounts {
    reasons: Vec<RejectedNodes>,
    /// Nodes with the runtime that are too small even if they are empty.
    too_small: u32,
    /// Nodes that are large enough, or that have not registered yet.
    could_hold: u32,
}

impl RejectionCounts {
    pub(super) fn add(&mut self, node: &Node, reason: RejectionReason, spec: &Specification) {
        self.check_size(node, spec);
        let Some(same) = self.reasons.iter_mut().find(|known| same_reason(&known.reason, &reason)) else {
            self.reasons.push(RejectedNodes { reason, nodes: 1 });
            return;
        };
        same.nodes += 1;
        // The reasons differ only in their numbers. Users need the largest missing amount.
        if reason > same.reason {
            same.reason = reason;
        }
    }

    fn check_size(&mut self, node: &Node, spec: &Specification) {
        let (cpu, memory) = spec.resources.reserved();
        let capacity = node.info.capacity;
        let has_runtime = node.info.runtimes.iter().any(|report| report.kind == spec.runtime);
        let is_large_enough = capacity.cpu >= cpu && capacity.memory >= memory && node.info.gpus.len() >= spec.gpus() as usize;
        if node.status == NodeStatus::Joining || (has_runtime && is_large_enough) {
            self.could_hold += 1;
        } else if has_runtime {
            self.too_small += 1;
        }
    }

    pub(super) fn into_error(mut self) -> NoFeasibleNode {
        if self.reasons.is_empty() {
            self.reasons.push(RejectedNodes { reason: RejectionReason::NoNodes, nodes: 0 });
        }
        self.reasons.sort_by(|a, b| b.nodes.cmp(&a.nodes).then_with(|| a.reason.cmp(&b.reason)));
        NoFeasibleNode { reasons: self.reasons, too_large: self.too_small > 0 && self.could_hold == 0 }
    }
}

/// Returns true if two reasons differ at most in their numbers.
pub(crate) fn same_reason(a: &RejectionReason, b: &RejectionReason) -> bool {
    match (a, b) {
        (RejectionReason::Cpu(_), RejectionReason::Cpu(_))
        | (RejectionReason::Memory(_), RejectionReason::Memory(_))
        | (RejectionReason::Gpus(_), RejectionReason::Gpus(_)) => true,
        _ => a == b,
    }
}
