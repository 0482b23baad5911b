//! The current state of the tunnels of a node. It never enters the log.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::{Name, NodeId, Span, Timestamp};

/// The tunnel device of a node, and its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TunnelStatus {
    /// `kernel` or `userspace`. Empty while the node is not in the cluster network.
    pub device: String,
    /// The local UDP port.
    pub port: u16,
    /// Why the host configuration is incomplete, with the next step.
    pub problem: Option<String>,
    /// All other nodes in the network.
    pub peers: Vec<PeerStatus>,
}

/// The tunnel to one other node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerStatus {
    pub node: NodeId,
    /// Node name.
    pub name: Name,
    /// The UDP port of the peer on its own host.
    pub port: u16,
    /// The address that receives the packets for the peer.
    pub endpoint: Option<SocketAddr>,
    /// The time of the last handshake.
    pub last_handshake: Option<Timestamp>,
    /// The peer answers the probes of this node.
    pub outbound: bool,
    /// The probes of the peer reach this node.
    pub inbound: bool,
    /// The peer answers a probe of the full MTU. None if this was not tested.
    pub large_packets: Option<bool>,
    /// The round-trip time of the last answered probe.
    pub round_trip: Option<Span>,
    /// Bytes from the peer.
    pub received: u64,
    /// Bytes to the peer.
    pub sent: u64,
}

impl PeerStatus {
    /// Describes a failed connectivity test and the next step. `node` and `port` belong to the node that ran the test.
    pub fn problem(&self, node: &str, port: u16) -> Option<String> {
        let peer = &self.name;
        let failure = match (self.outbound, self.inbound) {
            (true, _) if self.large_packets == Some(false) => {
                let remedy = "lower server.network.mtu on both, for example to 1200, and restart their agents";
                return Some(format!("large packets between '{node}' and '{peer}' are lost: {remedy}"));
            }
            (true, true) => return None,
            (true, false) => return Some(format!("'{peer}' sends no probes to '{node}': check that its agent runs")),
            (false, true) => format!("packets from '{node}' do not reach '{peer}'"),
            (false, false) => format!("no packets pass between '{node}' and '{peer}'"),
        };
        Some(format!("{failure}: allow incoming UDP port {} on '{peer}' and {port} on '{node}'", self.port))
    }
}

/// Commands that open the tunnel port, one for each common firewall.
pub fn firewall_commands(port: u16) -> [String; 3] {
    [
        format!("ufw allow {port}/udp"),
        format!("firewall-cmd --permanent --add-port={port}/udp && firewall-cmd --reload"),
        format!("iptables -I INPUT -p udp --dport {port} -j ACCEPT"),
    ]
}
