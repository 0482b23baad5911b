//! Selects blocks, instance addresses and virtual IPs. All control nodes must select the same ones.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use ring_types::network::{Ipv4Net, NetworkKey, Subnet, instance_addresses, subnets_of};
use ring_types::{Kind, NetworkMode, Specification};

use crate::{Node, State};

impl State {
    /// The lowest block without a node and without instances of a removed node.
    pub(crate) fn select_block(&self, node: &Node) -> Option<Ipv4Net> {
        let (plan, network) = (self.address_plan()?, node.info.network.as_ref()?);
        if network.tunnel.is_none() || network.overlap(plan.range).is_some() {
            return None;
        }
        let used: BTreeSet<_> = self.nodes().filter_map(|node| node.block).collect();
        plan.blocks().find(|block| !used.contains(block) && self.network.subnets_in(*block).next().is_none())
    }

    /// Whether the instances of a specification get addresses on nodes with the cluster network.
    pub fn is_in_network(&self, spec: &Specification) -> bool {
        self.network_enabled()
            && spec.network == NetworkMode::Bridge
            && self.namespace(&spec.namespace).is_some_and(|n| n.network)
    }

    /// The address for a new instance. None if the instance has to run without the cluster network.
    pub(crate) fn select_address(&self, node: &Node, spec: &Specification) -> Option<Ipv4Addr> {
        let (block, network) = (node.block?, node.info.network.as_ref()?);
        if !network.runtimes.contains(&spec.runtime) || !self.is_in_network(spec) || self.network_problem(node).is_some() {
            return None;
        }
        let is_free = |key| !self.network.entries.contains_key(&key);
        // Packets between the instances of a subnet can bypass the filter, so all of them have the same rights.
        let fits =
            |one: &&Subnet| one.namespace == spec.namespace && one.runtime == spec.runtime && one.networks == spec.networks;
        let own = self.network.subnets_in(block).filter(fits);
        let networks = spec.networks.open.iter().chain(&spec.networks.internal).map(String::as_str);
        // A namespace usually gets its earlier subnet again. So a host with an outdated view rarely confuses two namespaces.
        let unused =
            starting_at(subnets_of(block), hash([spec.namespace.as_str(), spec.runtime.as_str()].into_iter().chain(networks)));
        let mut subnets = own.map(|subnet| subnet.prefix).chain(unused.filter(|prefix| is_free(NetworkKey::Subnet(*prefix))));
        // The start moves, because clients may still use an address that has just become free.
        subnets.find_map(|subnet| {
            let mut addresses = starting_at(instance_addresses(subnet, spec.runtime), self.clock.next_event);
            addresses.find(|address| is_free(NetworkKey::Endpoint(*address)))
        })
    }

    /// The virtual IP for a deployment: that of its other versions, or a free one that depends on its name.
    pub(crate) fn select_virtual_ip(&self, spec: &Specification) -> Option<Ipv4Addr> {
        let range = self.address_plan().filter(|_| spec.kind == Kind::Worker && self.is_in_network(spec))?.service_range();
        let size = u64::from(range.hostmask().to_bits()) + 1;
        let start = hash([spec.namespace.as_str(), spec.name.as_str()]) % size;
        self.deployments_named(&spec.namespace, &spec.name).find_map(|other| other.virtual_ip).or_else(|| {
            let mut all = (start..start + size).map(|n| Ipv4Addr::from_bits(range.network().to_bits() + (n % size) as u32));
            all.find(|address| !self.network.virtual_ips.contains(address))
        })
    }
}

/// All items, from position `start` modulo their number.
fn starting_at<T>(items: impl Iterator<Item = T>, start: u64) -> impl Iterator<Item = T> {
    let mut items: Vec<_> = items.collect();
    let first = start.checked_rem(items.len() as u64).unwrap_or_default();
    items.rotate_left(first as usize);
    items.into_iter()
}

/// FNV-1a. The hash of the standard library can change between releases.
fn hash<'a>(parts: impl IntoIterator<Item = &'a str>) -> u64 {
    let bytes = parts.into_iter().flat_map(|part| part.bytes().chain([0]));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}
