//! The cluster network in the state: settings, address allocation, and the views of nodes.

mod allocation;
mod index;
mod view;

use std::sync::Arc;

use ring_types::network::AddressPlan;
use ring_types::{NodeStatus, Specification};

pub(crate) use index::NetworkIndex;
pub use view::NetworkSnapshot;

use crate::{Node, State};

impl State {
    /// Whether new instances can receive addresses.
    pub fn network_enabled(&self) -> bool {
        self.meta().is_some_and(|meta| meta.network_enabled)
    }

    /// The address range. None until an operator sets it, or a node with a tunnel registers.
    pub fn address_plan(&self) -> Option<AddressPlan> {
        self.meta()?.address_plan
    }

    /// Whether a new instance would get no address on a node only because of a fault. It must not start there, because it would
    /// count as ready while its namespace cannot reach it.
    pub fn has_broken_network(&self, node: &Node, spec: &Specification) -> bool {
        // A host that has never had the network offers no runtimes.
        let is_member =
            node.block.is_some() && node.info.network.as_ref().is_some_and(|network| network.runtimes.contains(&spec.runtime));
        is_member && self.network_problem(node).is_some() && self.is_in_network(spec)
    }

    /// The ready nodes that have stopped to answer this node through the tunnel.
    pub fn unreached_peers<'a>(&'a self, node: &'a Node) -> impl Iterator<Item = &'a Arc<Node>> {
        let silent = node.info.network.iter().flat_map(|network| &network.silent_peers);
        silent.filter_map(|id| self.node(*id)).filter(|peer| peer.status == NodeStatus::Ready)
    }

    /// Whether no ingress node reaches the instances of this node. One that does is enough, because a blocked ingress node reaches
    /// no other version either.
    pub fn is_cut_off_from_ingress(&self, node: &Node) -> bool {
        let unreached = self.unreached_peers(node).filter(|peer| peer.ingress).count();
        unreached > 0 && unreached >= self.nodes().filter(|one| one.ingress && one.status == NodeStatus::Ready).count()
    }

    /// Why a node cannot attach new instances, with the next step. A disabled network is no problem of the node.
    pub fn network_problem(&self, node: &Node) -> Option<String> {
        const CHANGE: &str = "`ring network enable --range RANGE`";
        let Some(network) = &node.info.network else {
            return Some("the agent has not reported a tunnel: start it with the current release".to_owned());
        };
        if network.problem.is_some() || !self.network_enabled() {
            return network.problem.clone();
        }
        let Some(AddressPlan { range, .. }) = self.address_plan() else {
            return Some(format!("the host networks overlap all default ranges: choose a range with {CHANGE}"));
        };
        if let Some(used) = network.overlap(range) {
            return Some(format!("the range {range} overlaps {used} of the host: remove that route, or run {CHANGE}"));
        }
        node.block.is_none().then(|| format!("the range {range} has no free block: remove unused nodes, or run {CHANGE}"))
    }
}
