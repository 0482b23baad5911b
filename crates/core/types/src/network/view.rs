//! The network view of a node: all peers, and the subnets, services and endpoints that its namespaces need.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};

use super::{ALL_NAMESPACES, AddressPlan, NodeTunnel};
use crate::{InstanceId, Name, Networks, NodeId, RuntimeKind};

/// A node with a tunnel and a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    pub node: NodeId,
    /// Node name.
    pub name: Name,
    /// The only source addresses that the node may use.
    pub block: Ipv4Net,
    /// Key and endpoints.
    pub tunnel: NodeTunnel,
    /// The node has the ingress role, and may connect to routed ports.
    #[serde(default)]
    pub ingress: bool,
}

/// A subnet in the block of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subnet {
    /// The addresses.
    pub prefix: Ipv4Net,
    /// The namespace of all its instances.
    pub namespace: Name,
    /// The runtime of all its instances.
    pub runtime: RuntimeKind,
    /// The networks of all its instances.
    #[serde(default)]
    pub networks: Networks,
}

impl Subnet {
    /// Whether its instances reach those of a namespace that have these networks, without `allow_from`.
    pub fn reaches(&self, namespace: &Name, networks: &Networks) -> bool {
        self.namespace == *namespace && self.networks.meet(networks)
    }
}

/// All versions of a worker, or of a job with `network.allow_from` or aliases. Other jobs have only endpoints.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    pub namespace: Name,
    /// Name of the deployment.
    pub name: Name,
    /// The address that distributes connections over the ready endpoints. Jobs have none.
    pub virtual_ip: Option<Ipv4Addr>,
    /// Other namespaces that may connect, or [`ALL_NAMESPACES`].
    pub allow_from: Vec<String>,
    /// More names, for clients of the same namespace.
    #[serde(default)]
    pub aliases: Vec<String>,
    /// The names answer with the virtual IP, which uses the wanted endpoints while none is ready.
    #[serde(default)]
    pub stable: bool,
    /// Stable names answer with the wanted endpoints instead.
    #[serde(default)]
    pub round_robin: bool,
    /// The names answer with the virtual IP, which leads only to `primary`.
    #[serde(default)]
    pub follows_primary: bool,
    /// None while no instance is the primary.
    #[serde(default)]
    pub primary: Option<Ipv4Addr>,
    /// Clients of the same namespace see the names only if they are in one of these networks.
    #[serde(default)]
    pub networks: Networks,
}

impl Service {
    /// A service without a virtual IP and without options.
    pub fn new(namespace: Name, name: Name) -> Self {
        Self {
            namespace,
            name,
            virtual_ip: None,
            allow_from: Vec::new(),
            aliases: Vec::new(),
            stable: false,
            round_robin: false,
            follows_primary: false,
            primary: None,
            networks: Networks::default(),
        }
    }

    /// Whether `allow_from` lets the instances of a subnet connect.
    pub fn admits(&self, client: &Subnet) -> bool {
        let is_listed = self.allow_from.iter().any(|allowed| allowed == ALL_NAMESPACES || allowed == client.namespace.as_str());
        is_listed && client.namespace != self.namespace && !client.networks.are_internal()
    }
}

/// An instance with an address, from its placement to its end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    pub address: Ipv4Addr,
    pub namespace: Name,
    /// Name of the deployment.
    pub service: Name,
    pub instance: InstanceId,
    /// Slot of the replica, or index of the job.
    pub slot: u32,
    /// The instance is ready, and no stop was requested.
    pub ready: bool,
    /// The instance of a worker is wanted, so `all.NAME` has it before it is ready.
    #[serde(default)]
    pub wanted: bool,
    /// The slot has its own volumes, so its name leads to the instance from the placement to the end.
    #[serde(default)]
    pub member: bool,
    /// The TCP ports of its routes.
    #[serde(default)]
    pub routed_ports: Vec<u16>,
    /// The instance has the host name of its slot.
    #[serde(default)]
    pub host_suffix: Option<super::HostSuffix>,
}

/// One entry of a view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NetworkEntry {
    Peer(Peer),
    Subnet(Subnet),
    Service(Service),
    Endpoint(Endpoint),
}

/// The key of an entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum NetworkKey {
    Peer(NodeId),
    Subnet(Ipv4Net),
    /// Namespace and name.
    Service(Name, Name),
    Endpoint(Ipv4Addr),
}

/// The addresses of the node that has the view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalNetwork {
    /// The range of the cluster.
    pub plan: AddressPlan,
    /// The block of the node.
    pub block: Ipv4Net,
}

/// A complete view, or its changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkUpdate {
    /// The update replaces all entries.
    pub complete: bool,
    /// The current [`NetworkView::local`].
    pub local: Option<LocalNetwork>,
    /// New and changed entries.
    pub entries: Vec<NetworkEntry>,
    /// Removed entries.
    pub removed: Vec<NetworkKey>,
}

/// The network view of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NetworkView {
    /// None if the node is not in the cluster network. The view is then empty.
    pub local: Option<LocalNetwork>,
    /// All nodes in the network, including this one.
    pub peers: BTreeMap<NodeId, Peer>,
    /// Subnets of the namespaces on this node, and of the namespaces that their services name in `allow_from`.
    pub subnets: BTreeMap<Ipv4Net, Subnet>,
    /// Services that a namespace on this node may use, by namespace and name.
    pub services: BTreeMap<(Name, Name), Service>,
    /// The ready endpoints of the namespaces on this node. Also all local endpoints, and all of other namespaces' services.
    pub endpoints: BTreeMap<Ipv4Addr, Endpoint>,
}

impl NetworkView {
    /// Applies an update.
    pub fn apply(&mut self, update: NetworkUpdate) {
        if update.complete {
            *self = Self::default();
        }
        self.local = update.local;
        for key in update.removed {
            match key {
                NetworkKey::Peer(node) => drop(self.peers.remove(&node)),
                NetworkKey::Subnet(prefix) => drop(self.subnets.remove(&prefix)),
                NetworkKey::Service(namespace, name) => drop(self.services.remove(&(namespace, name))),
                NetworkKey::Endpoint(address) => drop(self.endpoints.remove(&address)),
            }
        }
        for entry in update.entries {
            match entry {
                NetworkEntry::Peer(new) => drop(self.peers.insert(new.node, new)),
                NetworkEntry::Subnet(new) => drop(self.subnets.insert(new.prefix, new)),
                NetworkEntry::Service(new) => drop(self.services.insert((new.namespace.clone(), new.name.clone()), new)),
                NetworkEntry::Endpoint(new) => drop(self.endpoints.insert(new.address, new)),
            }
        }
    }

    /// The update that creates this view.
    pub fn to_update(&self) -> NetworkUpdate {
        let peers = self.peers.values().cloned().map(NetworkEntry::Peer);
        let entries = peers
            .chain(self.subnets.values().cloned().map(NetworkEntry::Subnet))
            .chain(self.services.values().cloned().map(NetworkEntry::Service))
            .chain(self.endpoints.values().cloned().map(NetworkEntry::Endpoint));
        NetworkUpdate { complete: true, local: self.local, entries: entries.collect(), removed: Vec::new() }
    }

    /// The blocks of all known nodes. Other addresses of the range can belong to hosts outside the cluster.
    pub fn assigned_blocks(&self) -> BTreeSet<Ipv4Net> {
        let Some(local) = self.local else { return BTreeSet::new() };
        // A node that has lost its tunnel is no peer, but its instances keep their addresses.
        let used = self.subnets.keys().map(Ipv4Net::network).chain(self.endpoints.keys().copied());
        let used = used.map(|address| Ipv4Net::new_assert(address, local.block.prefix_len()).trunc());
        self.peers.values().map(|peer| peer.block).chain([local.block]).chain(used).collect()
    }

    /// The virtual IPs that instances of this node may use.
    pub fn virtual_ips(&self) -> impl Iterator<Item = Ipv4Addr> {
        self.services.values().filter_map(|service| service.virtual_ip)
    }

    /// Whether an address is in the block of this node.
    pub fn is_local(&self, address: Ipv4Addr) -> bool {
        self.local.is_some_and(|local| local.block.contains(&address))
    }
}
