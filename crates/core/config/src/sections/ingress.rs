//! The settings of this host as an ingress node.

use crate::key::key;
use crate::section::section;

/// `ring dev` sets this variable for its node. The ingress process then uses loopback, and ends with the node.
pub const DEV_NODE_VARIABLE: &str = "RING_DEV_NODE";

section! {
    /// `[server.ingress]`. The agent checks the values, and reports an invalid one in the ingress status.
    pub struct IngressSection {
        address: Option<String> =>
            key("address at which an ingress node listens; `RING_INGRESS_ADDRESS` has priority", r#""192.0.2.1""#)
                .kind("IP address")
                .default("all; 127.0.0.1 for ring dev");
        http_port: Option<u16> =>
            key("port of an ingress node for HTTP; `RING_INGRESS_HTTP_PORT` has priority", "8080").default("80");
        https_port: Option<u16> =>
            key("port of an ingress node for HTTPS; `RING_INGRESS_HTTPS_PORT` has priority", "8443").default("443");
        access_log: Option<bool> =>
            key("whether an ingress node writes an access log; `RING_INGRESS_ACCESS_LOG` has priority", "false").default("true");
        threads: Option<usize> =>
            key("threads that serve requests; `RING_INGRESS_THREADS` has priority", "2")
                .kind("integer from 1 to 256")
                .default("number of cores");
    }
}
