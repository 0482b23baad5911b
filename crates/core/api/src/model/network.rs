//! The cluster network and the tunnels of nodes.

use std::net::SocketAddr;

use ring_types::network::{Ipv4Net, PeerStatus, TunnelStatus};
use ring_types::{Kind, NodeId, RuntimeKind, Span, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The cluster network with its nodes and namespaces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NetworkStatus {
    /// New instances in enabled namespaces get addresses.
    pub enabled: bool,
    /// All addresses. Null until a range is selected.
    #[schema(value_type = Option<String>)]
    pub range: Option<Ipv4Net>,
    /// Prefix length of the block of each node.
    #[schema(minimum = 16, maximum = 24)]
    pub node_prefix: Option<u16>,
    /// The part of the range with the virtual IPs.
    #[schema(value_type = Option<String>)]
    pub service_range: Option<Ipv4Net>,
    /// All nodes, sorted by name.
    pub nodes: Vec<NetworkNode>,
    /// The namespaces that the caller may access.
    pub namespaces: Vec<NetworkNamespace>,
}

/// The part of a node in the cluster network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NetworkNode {
    /// Node id.
    pub id: NodeId,
    /// Node name.
    pub name: String,
    /// The addresses of the node and its instances.
    #[schema(value_type = Option<String>)]
    pub block: Option<Ipv4Net>,
    /// UDP port of the tunnel. Null without a tunnel.
    #[schema(maximum = 65535)]
    pub port: Option<u16>,
    /// Addresses at which other nodes may reach the port.
    #[schema(value_type = Vec<String>)]
    pub endpoints: Vec<SocketAddr>,
    /// The largest packet inside the tunnel, in bytes.
    #[schema(maximum = 65535)]
    pub mtu: Option<u16>,
    /// The runtimes that can attach instances.
    pub runtimes: Vec<RuntimeKind>,
    /// The reason why the node cannot attach instances, with the next step.
    pub problem: Option<String>,
}

impl NetworkNode {
    /// True if the node has a block and a tunnel port.
    pub const fn has_tunnel(&self) -> bool {
        self.block.is_some() && self.port.is_some()
    }
}

/// The part of a namespace in the cluster network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NetworkNamespace {
    /// Name.
    pub name: String,
    /// The network is enabled for the namespace and for the cluster.
    pub enabled: bool,
    /// Deployments with active instances outside the network, except those with network mode `host`.
    pub missing: Vec<MissingAddresses>,
}

/// The instances of a deployment that have no address in the cluster network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MissingAddresses {
    /// Name of the deployment.
    pub deployment: String,
    /// `worker` or `job`.
    pub kind: Kind,
    /// Runtime of the deployment.
    pub runtime: RuntimeKind,
    /// Number of instances.
    pub instances: u32,
    /// Names of their nodes.
    pub nodes: Vec<String>,
}

/// Body of `PUT /network`. Absent fields keep their values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfigureNetwork {
    /// Give addresses to new instances.
    pub enabled: bool,
    /// A private IPv4 network from /8 to /18, such as `10.56.0.0/13`.
    pub range: Option<String>,
    /// Prefix length of the block of each node, from 16 to 24.
    #[schema(minimum = 16, maximum = 24)]
    pub node_prefix: Option<u16>,
}

/// Body of `PUT /namespaces/{name}/network`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetNamespaceNetwork {
    /// Give addresses to new instances. True also enables the network of the cluster.
    pub enabled: bool,
}

/// The current state of the tunnels of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Tunnels {
    /// `kernel` or `userspace`. Null if the node has no tunnel or does not answer.
    pub device: Option<String>,
    /// Local UDP port.
    #[schema(maximum = 65535)]
    pub port: Option<u16>,
    /// A problem of the node, with the next step.
    pub problem: Option<String>,
    /// All other nodes in the network.
    pub peers: Vec<TunnelPeer>,
}

/// The tunnel to one other node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TunnelPeer {
    /// Node id.
    pub node: NodeId,
    /// Node name.
    pub name: String,
    /// UDP port of the peer on its own host.
    #[schema(maximum = 65535)]
    pub port: u16,
    /// The address that receives the packets for the peer.
    #[schema(value_type = Option<String>)]
    pub endpoint: Option<SocketAddr>,
    /// Time of the last handshake.
    pub last_handshake: Option<Timestamp>,
    /// The peer answers the probes of this node.
    pub outbound: bool,
    /// The probes of the peer reach this node.
    pub inbound: bool,
    /// The peer answers a probe of the full MTU. Null without a test.
    pub large_packets: Option<bool>,
    /// Round-trip time of the last answered probe.
    pub round_trip: Option<Span>,
    /// Bytes from the peer.
    pub received: u64,
    /// Bytes to the peer.
    pub sent: u64,
    /// The failure of the tunnel, with the next step.
    pub problem: Option<String>,
}

impl Tunnels {
    /// Converts the report of the node with the name `node`.
    pub fn new(node: &str, status: TunnelStatus) -> Self {
        let TunnelStatus { device, port, problem, peers } = status;
        let convert = |peer: &PeerStatus| TunnelPeer {
            node: peer.node,
            name: peer.name.to_string(),
            port: peer.port,
            endpoint: peer.endpoint,
            last_handshake: peer.last_handshake,
            outbound: peer.outbound,
            inbound: peer.inbound,
            large_packets: peer.large_packets,
            round_trip: peer.round_trip,
            received: peer.received,
            sent: peer.sent,
            problem: peer.problem(node, port),
        };
        Self {
            device: (!device.is_empty()).then_some(device),
            port: (port != 0).then_some(port),
            problem,
            peers: peers.iter().map(convert).collect(),
        }
    }
}

/// The test of one path that the traffic of instances takes on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PathCheck {
    /// `dns`, `external_dns`, `tcp`, `outgoing` or `engine_rules`. Later releases can add paths.
    pub path: String,
    /// Null if the node has not tested the path.
    pub passed: Option<bool>,
    /// The tested traffic, the cause of a failure, or the reason for no test.
    pub detail: String,
    /// The next step after a failure.
    pub remedy: Option<String>,
}

impl PathCheck {
    /// Creates a result with all its fields.
    pub const fn new(path: String, passed: Option<bool>, detail: String, remedy: Option<String>) -> Self {
        Self { path, passed, detail, remedy }
    }
}
