//! The settings of this host for the cluster network.

use serde::{Deserialize, Serialize};

/// `[server.network]`. The agent checks the values, and reports an invalid one as the network problem of its node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkSection {
    /// Whether the host takes part. The default is true if the node has an address other than loopback.
    pub enabled: Option<bool>,
    /// UDP port of the tunnel.
    pub port: Option<u16>,
    /// IP address, with an optional port, that other nodes try first.
    pub endpoint: Option<String>,
    /// Largest packet inside the tunnel.
    pub mtu: Option<u16>,
    /// `auto`, `kernel` or `userspace`.
    pub device: Option<String>,
}
