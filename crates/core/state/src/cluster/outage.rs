//! Runtimes that do not answer on a reachable node. Their instances are treated like those of an unreachable node: ring cannot
//! stop them, and after the grace period they count as lost.

use ring_types::{Goal, NodeId, NodeStatus, RuntimeKind, Timestamp};

use crate::{Instance, Node, State};

/// A runtime that has worked on a node, and does not answer now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RuntimeOutage {
    pub runtime: RuntimeKind,
    /// Time of the first report.
    pub since: Timestamp,
    /// The grace period is over, or an operator has declared the instances lost.
    pub lost: bool,
}

/// The end of the grace period of an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostRuntime {
    pub node: NodeId,
    pub runtime: RuntimeKind,
    /// Start of the outage. A later outage has its own grace period.
    pub since: Timestamp,
}

impl Node {
    /// The current outage of a runtime.
    pub fn outage(&self, runtime: RuntimeKind) -> Option<&RuntimeOutage> {
        self.outages.iter().find(|outage| outage.runtime == runtime)
    }
}

impl State {
    /// The node of the instance is ready and its runtime answers, so its state is current and ring can stop it.
    pub fn is_reachable(&self, instance: &Instance) -> bool {
        self.node(instance.node).is_some_and(|node| node.is_in_service() && self.outage_of(node, instance).is_none())
    }

    /// ring no longer waits for reports about the instance, because its node or its runtime is lost.
    pub fn is_lost(&self, instance: &Instance) -> bool {
        let Some(node) = self.node(instance.node).filter(|node| node.status != NodeStatus::Lost) else { return true };
        let Some(outage) = self.outage_of(node, instance) else { return false };
        if instance.process_ended {
            return outage.lost || instance.goal > Goal::Run;
        }
        // `stop_on_disconnect` promises a stop before the replacement, and the agent cannot stop anything without its runtime.
        outage.lost && self.deployment(instance.deployment).is_some_and(|d| d.spec.stop_on_disconnect.is_none())
    }

    fn outage_of<'a>(&self, node: &'a Node, instance: &Instance) -> Option<&'a RuntimeOutage> {
        if node.outages.is_empty() {
            return None;
        }
        node.outage(self.deployment(instance.deployment)?.spec.runtime)
    }
}
