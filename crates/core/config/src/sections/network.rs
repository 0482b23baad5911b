//! The settings of this host for the cluster network.

use crate::key::key;
use crate::section::section;

section! {
    /// `[server.network]`. The agent checks the values, and reports an invalid one as the network problem of its node.
    pub struct NetworkSection {
        enabled: Option<bool> =>
            key("whether this host takes part in the cluster network; `RING_NETWORK` has priority", "false")
                .default("true, except on loopback");
        port: Option<u16> =>
            key("UDP port of the tunnel; `RING_NETWORK_PORT` has priority", "4000").default("first free port from 3032");
        endpoint: Option<String> =>
            key("address of the tunnel that other nodes try first; `RING_NETWORK_ENDPOINT` has priority", r#""192.0.2.1""#)
                .kind("`IP` or `IP:PORT`");
        mtu: Option<u16> =>
            key("largest packet inside the tunnel; `RING_NETWORK_MTU` has priority", "1300")
                .kind("integer from 576 to 8920")
                .default("MTU of the uplink - 80, at most 1420");
        device: Option<String> =>
            key("implementation of WireGuard; `auto` prefers the kernel; `RING_NETWORK_DEVICE` has priority", r#""kernel""#)
                .kind("`auto`, `kernel` or `userspace`")
                .default("auto");
    }
}
