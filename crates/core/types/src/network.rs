//! The cluster network: its settings, the offer of a node, and the data that nodes receive.

mod check;
mod layout;
mod status;
mod view;

use std::net::SocketAddr;

pub use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};

pub use check::{CheckTargets, NetworkFault, PathResult};
pub use layout::{
    AddressPlan, SUBNET_PREFIX, gateway_of, instance_addresses, node_address, stand_in_address, subnet_of, subnets_of,
};
pub use status::{PeerStatus, TunnelStatus, firewall_commands};
pub use view::{Endpoint, LocalNetwork, NetworkEntry, NetworkKey, NetworkUpdate, NetworkView, Peer, Service, Subnet};

use crate::{InstanceId, Name, NodeId, RuntimeKind};

/// The DNS domain of all names in the cluster network.
pub const DOMAIN: &str = "ring.internal";
/// The name of the tunnel interface on each host.
pub const INTERFACE: &str = "ring0";
/// The interface to the network namespace that stands in for an instance in tests.
pub const STAND_IN_INTERFACE: &str = "ring0-check";
/// The first UDP port that a node tries for its tunnel.
pub const DEFAULT_PORT: u16 = 3032;
/// The entry of `network.allow_from` that allows all namespaces.
pub const ALL_NAMESPACES: &str = "*";
/// The environment variable with the address of an instance.
pub const ADDRESS_VARIABLE: &str = "RING_INSTANCE_ADDRESS";

/// The 8 digits at the end of the default host name of a container or micro-VM.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HostSuffix(pub u32);

impl HostSuffix {
    /// The suffix of an instance that does not continue the name of its slot.
    pub const fn of(instance: InstanceId) -> Self {
        Self(instance.0.as_u128() as u32)
    }

    /// The result is one valid DNS label.
    pub fn host_name(self, deployment: &Name) -> String {
        let name: String = deployment.as_str().chars().take(54).collect();
        format!("{}-{:08x}", name.replace(['_', '.'], "-"), self.0)
    }
}

/// The part of a node in the cluster network, as its agent reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeNetwork {
    /// Why the node cannot attach instances, with the next step. None if it can.
    pub problem: Option<String>,
    /// The tunnel. None if the node has none.
    pub tunnel: Option<NodeTunnel>,
    /// The runtimes that can attach instances.
    pub runtimes: Vec<RuntimeKind>,
    /// Private networks and addresses that the host already uses. The range of the cluster must not contain them.
    pub host_networks: Vec<Ipv4Net>,
    /// Unlike [`Self::problem`], they do not prevent new addresses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<NetworkFault>,
    /// Nodes that have not answered through the tunnel for a long time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent_peers: Vec<NodeId>,
}

impl NodeNetwork {
    /// The maximum length of [`Self::host_networks`].
    pub const MAX_HOST_NETWORKS: usize = 256;

    /// The maximum length of [`Self::silent_peers`].
    pub const MAX_SILENT_PEERS: usize = 16;

    /// Whether the node reports blocked traffic.
    pub fn has_faults(&self) -> bool {
        !self.faults.is_empty() || !self.silent_peers.is_empty()
    }

    /// The report for a cluster that cannot store faults.
    pub fn without_faults(self) -> Self {
        Self { faults: Vec::new(), silent_peers: Vec::new(), ..self }
    }

    /// A node without a tunnel.
    pub fn unavailable(problem: impl Into<String>) -> Self {
        Self { problem: Some(problem.into()), ..Self::default() }
    }

    /// A network of the host inside `range`. A wider route is no conflict, because it acts like a default route.
    pub fn overlap(&self, range: Ipv4Net) -> Option<Ipv4Net> {
        self.host_networks.iter().copied().find(|network| range.contains(network))
    }
}

/// The data that other nodes need for a tunnel to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeTunnel {
    /// The WireGuard public key. The private key never leaves the host.
    pub public_key: [u8; 32],
    /// The local UDP port.
    pub port: u16,
    /// Addresses at which other nodes may reach the port, the most promising first.
    pub endpoints: Vec<SocketAddr>,
    /// The largest packet inside the tunnel, in bytes.
    pub mtu: u16,
}

impl NodeTunnel {
    /// The maximum length of [`Self::endpoints`].
    pub const MAX_ENDPOINTS: usize = 8;
    /// The smallest MTU. Each IPv4 host accepts packets of this size.
    pub const MIN_MTU: u16 = 576;
}
