//! Limits the placement of a slot to one node: the one with its data, or the one at which clients expect its published ports.

use ring_state::{Deployment, Instance, RejectedNodes, RejectionReason};
use ring_types::NodeId;

use super::{InstanceCounts, NoFeasibleNode, Placer, score};

/// A single replica leaves the node of its published ports after this number of failed starts there.
const FAILURES_BEFORE_MOVE: u32 = 3;

/// The only node for a slot.
#[derive(Clone, Copy)]
pub(super) struct Home {
    node: NodeId,
    /// The slot, if its data is the reason.
    data_of: Option<u32>,
}

impl<'a> Placer<'a> {
    /// Calls `query` with only the nodes on which this slot may start.
    pub(crate) fn for_slot<T>(&mut self, deployment: &Deployment, slot: u32, query: impl FnOnce(&mut Self) -> T) -> T {
        let outer_slot = std::mem::replace(&mut self.slot, slot);
        let own_volume = || self.state.data_node(deployment, slot).filter(|_| deployment.spec.has_replica_volumes());
        let with_data = self.state.home_node(deployment, slot).or_else(own_volume).map(|node| Home { node, data_of: Some(slot) });
        let home = with_data.or_else(|| self.address_node(deployment).map(|node| Home { node, data_of: None }));
        let outer = std::mem::replace(&mut self.home, home);
        let answer = query(self);
        (self.home, self.slot) = (outer, outer_slot);
        answer
    }

    pub(super) fn is_allowed(&self, node: NodeId) -> bool {
        self.home.is_none_or(|home| home.node == node)
    }

    /// Returns the node of the published ports, if only instances of the same name can keep the deployment from running there.
    fn address_node(&mut self, deployment: &Deployment) -> Option<NodeId> {
        let state = self.state;
        let node = state.address_node(deployment)?;
        if score::recent_failures(state, deployment).any(|failed| failed.node == node && failed.count >= FAILURES_BEFORE_MOVE) {
            return None;
        }
        let versions = state.deployments_named(&deployment.spec.namespace, &deployment.spec.name);
        let own: Vec<&Instance> = versions.flat_map(|version| state.instances_of(version.id)).map(AsRef::as_ref).collect();
        // An instance that this plan has created for another version holds the port too.
        let is_taken_by_version = state
            .deployments_named(&deployment.spec.namespace, &deployment.spec.name)
            .any(|version| self.created.contains_key(&(version.id, node)));
        let accepts = |placer: &mut Self| placer.accepts(node, deployment, &InstanceCounts::default());
        (is_taken_by_version || self.without_instances(&own, accepts)).then_some(node)
    }

    pub(super) fn place_at_home(
        &mut self,
        home: Home,
        deployment: &'a Deployment,
        counts: &mut InstanceCounts,
    ) -> Result<NodeId, NoFeasibleNode> {
        self.place_on(home.node, deployment, counts).map_err(|refused| {
            let Some(slot) = home.data_of else { return refused };
            let node = self.state.node(home.node).map(|node| node.name.to_string());
            let data = RejectedNodes { reason: RejectionReason::Data { slot, node }, nodes: 1 };
            let own = refused.reasons.into_iter().filter(|one| one.reason != RejectionReason::NoNodes);
            // A larger node would not help.
            NoFeasibleNode { reasons: std::iter::once(data).chain(own).collect(), too_large: false }
        })
    }
}
