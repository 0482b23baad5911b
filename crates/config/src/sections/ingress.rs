//! The settings of this host as an ingress node.

use serde::{Deserialize, Serialize};

/// `ring dev` sets this variable for its node. The ingress process then uses loopback, and ends with the node.
pub const DEV_NODE_VARIABLE: &str = "RING_DEV_NODE";

/// `[server.ingress]`. The agent checks the values, and reports an invalid one in the ingress status.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct IngressSection {
    /// IP address of all ports.
    pub address: Option<String>,
    /// Port for HTTP.
    pub http_port: Option<u16>,
    /// Port for HTTPS.
    pub https_port: Option<u16>,
    /// Whether the node writes an access log.
    pub access_log: Option<bool>,
    /// Threads that serve requests.
    pub threads: Option<usize>,
}
