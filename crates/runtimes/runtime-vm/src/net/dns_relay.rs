//! Relays DNS queries of guests whose name servers have blocked addresses, as on most clouds.
//!
//! The packet filter redirects these queries to the address of the host on the tap. The forwarder listens there and queries the name
//! server. So no packet of a guest reaches a blocked address.

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use ring_types::{Port, Protocol};

use super::ports;

/// DNS port.
pub(super) const PORT: u16 = 53;

/// Relays DNS queries at `gateway` to `server`. Fails if the port cannot be bound, for example because another service uses it.
pub(super) fn relay(gateway: Ipv4Addr, server: Ipv4Addr, idle: Duration) -> io::Result<()> {
    let port = |protocol| Port { published: PORT, target: PORT, host_ip: gateway.to_string(), protocol };
    ports::forward(&[port(Protocol::Udp), port(Protocol::Tcp)], server, idle)
}
