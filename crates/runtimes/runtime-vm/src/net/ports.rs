//! Forwards published ports in the [forwarder](super::forwarder) of a guest. The guest sees the gateway as its client.
//!
//! | subject | limit | effect |
//! |---|---|---|
//! | concurrent connections of one port | 4,096 | others wait in the kernel |
//! | time until the guest accepts a connection | 10 s | the client gets a reset |
//! | connection without a response of its peer | 60 s, then 5 probes every 15 s | the connection is closed |
//! | concurrent clients of one UDP port | 4,096 | datagrams of others are dropped |
//! | inactive UDP client | configured, 90 s by default | the client is forgotten |

mod tcp;
mod udp;

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ring_types::{Port, Protocol};

/// Maximum number of concurrent connections or clients of one port.
const MAX_CLIENTS: usize = 4096;

enum BoundSocket {
    Tcp(tokio::net::TcpListener),
    Udp(tokio::net::UdpSocket),
}

/// Binds all ports or none, and forwards them to `server` until the process ends.
pub(super) fn forward(ports: &[Port], server: Ipv4Addr, udp_idle: Duration) -> io::Result<()> {
    for (port, socket) in ports.iter().zip(ports.iter().map(bind).collect::<io::Result<Vec<_>>>()?) {
        let target = SocketAddr::new(server.into(), port.target);
        match socket {
            BoundSocket::Tcp(listener) => tokio::spawn(tcp::serve(listener, target)),
            BoundSocket::Udp(socket) => tokio::spawn(udp::serve(Arc::new(socket), target, udp_idle)),
        };
    }
    Ok(())
}

fn bind(port: &Port) -> io::Result<BoundSocket> {
    let address: IpAddr = port.host_ip.parse().map_err(|_| {
        io::Error::new(io::ErrorKind::InvalidInput, format!("ports: host_ip '{}' is not an IP address", port.host_ip))
    })?;
    let address = SocketAddr::new(address, port.published);
    let bound = match port.protocol {
        Protocol::Tcp => tcp::bind(address).map(BoundSocket::Tcp),
        Protocol::Udp => udp::bind(address).map(BoundSocket::Udp),
    };
    bound.map_err(|error| {
        let reason = match error.kind() {
            io::ErrorKind::AddrInUse => {
                "another program on this host uses it; publish another port, or stop that program".to_owned()
            }
            io::ErrorKind::AddrNotAvailable => "host_ip is not an address of this host".to_owned(),
            io::ErrorKind::PermissionDenied => "permission denied (ports below 1024 need CAP_NET_BIND_SERVICE)".to_owned(),
            _ => error.to_string(),
        };
        io::Error::new(error.kind(), format!("cannot bind published port {address}/{}: {reason}", port.protocol))
    })
}
