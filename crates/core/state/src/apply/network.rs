//! Enables and disables the cluster network, and admits nodes to it.

use std::sync::Arc;

use ring_types::network::{AddressPlan, NodeNetwork};
use ring_types::{Name, NodeInfo};

use super::{CommandResult, Tx};
use crate::commands::refusal::reason;
use crate::{ClusterMeta, Namespace, Node, RefusalReason, Reply, Row, Table};

impl Tx<'_> {
    pub(super) fn configure_network(&mut self, enabled: bool, plan: Option<AddressPlan>) -> CommandResult {
        let meta = self.meta()?;
        if let Some(plan) = plan.filter(|plan| meta.address_plan != Some(*plan)) {
            self.check_new_plan(plan)?;
            self.release_addresses();
        }
        let address_plan = plan.or(meta.address_plan).or_else(|| self.default_plan().filter(|_| enabled));
        self.put(Row::Meta(Arc::new(ClusterMeta { network_enabled: enabled, address_plan, ..ClusterMeta::clone(&meta) })));
        for node in self.state.nodes().cloned().collect::<Vec<_>>() {
            self.assign_block(&node);
        }
        for deployment in self.state.deployments().filter(|d| d.virtual_ip.is_none()).cloned().collect::<Vec<_>>() {
            if let Some(address) = self.state.select_virtual_ip(&deployment.spec) {
                self.edit_deployment(&deployment, |d| d.virtual_ip = Some(address));
            }
        }
        Ok(Reply::Done)
    }

    pub(super) fn set_namespace_network(&mut self, name: &Name, enabled: bool) -> CommandResult {
        let current = self.state.namespace(name).ok_or_else(|| RefusalReason::not_found(Table::Namespace, name))?;
        let changed = Namespace { network: enabled, version: self.revision, ..Namespace::clone(current) };
        self.put(Row::Namespace(Arc::new(changed)));
        if enabled { self.configure_network(true, None) } else { Ok(Reply::Done) }
    }

    /// Removes a tunnel with the key of another node. WireGuard identifies peers by key, so it would disconnect that node.
    pub(super) fn without_foreign_key(&self, node: &Node, mut info: NodeInfo) -> NodeInfo {
        let key_of = |info: &NodeInfo| Some(info.network.as_ref()?.tunnel.as_ref()?.public_key);
        if let Some(key) = key_of(&info).filter(|key| key_of(&node.info) != Some(*key))
            && let Some(owner) = self.state.nodes().find(|other| key_of(&other.info) == Some(key))
        {
            let problem =
                format!("node '{}' has the same tunnel key: remove that node, or delete the key of this one", owner.name);
            info.network = Some(Box::new(NodeNetwork::unavailable(problem)));
        }
        info
    }

    /// Gives a registered node its block. The first node with a tunnel also selects the range.
    pub(super) fn admit_to_network(&mut self, node: &Node) -> Result<(), RefusalReason> {
        let has_tunnel = node.info.network.as_ref().is_some_and(|network| network.tunnel.is_some());
        if has_tunnel && self.state.network_enabled() && self.state.address_plan().is_none() {
            self.configure_network(true, None)?;
        } else {
            self.assign_block(node);
        }
        Ok(())
    }

    fn assign_block(&mut self, node: &Node) {
        if node.block.is_none()
            && let Some(block) = self.state.select_block(node)
        {
            self.put(Row::Node(Arc::new(Node { block: Some(block), version: self.revision, ..node.clone() })));
        }
    }

    /// The first default range that no host uses. None until a node has a tunnel.
    fn default_plan(&self) -> Option<AddressPlan> {
        let hosts = || self.state.nodes().filter_map(|node| node.info.network.as_deref());
        hosts().find(|host| host.tunnel.is_some())?;
        let range = AddressPlan::DEFAULT_RANGES.into_iter().find(|range| hosts().all(|host| host.overlap(*range).is_none()))?;
        Some(AddressPlan { range, node_prefix: AddressPlan::NODE_PREFIX })
    }

    fn check_new_plan(&self, plan: AddressPlan) -> Result<(), RefusalReason> {
        let [example, ..] = AddressPlan::DEFAULT_RANGES;
        if plan.check(example).is_err() {
            return Err(reason!(InvalidAddressPlan, range = plan.range, node_prefix = plan.node_prefix, example));
        }
        if self.state.network.has_endpoints() {
            return Err(reason!(RangeInUse));
        }
        let overlap = self.state.nodes().find_map(|node| Some((&node.name, node.info.network.as_ref()?.overlap(plan.range)?)));
        overlap.map_or(Ok(()), |(node, used)| Err(reason!(RangeOverlaps, range = plan.range, used, node)))
    }

    fn release_addresses(&mut self) {
        for node in self.state.nodes().filter(|node| node.block.is_some()).cloned().collect::<Vec<_>>() {
            self.put(Row::Node(Arc::new(Node { block: None, version: self.revision, ..Node::clone(&node) })));
        }
        for deployment in self.state.deployments().filter(|d| d.virtual_ip.is_some()).cloned().collect::<Vec<_>>() {
            self.edit_deployment(&deployment, |d| d.virtual_ip = None);
        }
    }
}
