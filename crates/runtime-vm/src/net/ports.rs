//! Forwards published ports in the agent. The ports are bound before the guest starts, and are released with it.
//!
//! The guest sees the gateway as its client. While the agent is stopped, ports are closed and connections are interrupted. The
//! next agent binds the ports again.
//!
//! | subject | limit | effect |
//! |---|---|---|
//! | concurrent connections of one port | 4,096 | others wait in the kernel |
//! | time until the guest accepts a connection | 10 s | the client gets a reset |
//! | connection without a response of its peer | 60 s, then 5 probes every 15 s | the connection is closed |
//! | concurrent clients of one UDP port | 4,096 | datagrams of others are dropped and counted |
//! | inactive UDP client | configured, 90 s by default | the client is forgotten |

mod tcp;
mod udp;

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ring_types::{Port, Protocol};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

/// Maximum number of concurrent connections or clients of one port.
const MAX_CLIENTS: usize = 4096;

/// Statistics of a published port since it was bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortCounters {
    /// The published port.
    pub port: Port,
    /// Total number of connections or UDP clients.
    pub accepted: u64,
    /// Current number of connections or UDP clients.
    pub open: u64,
    /// Number of connections that the guest did not accept, or of dropped datagrams.
    pub refused: u64,
    /// Bytes sent to the guest.
    pub received: u64,
    /// Bytes received from the guest.
    pub sent: u64,
}

#[derive(Debug, Default)]
struct Counters {
    accepted: AtomicU64,
    open: AtomicU64,
    refused: AtomicU64,
    received: AtomicU64,
    sent: AtomicU64,
}

impl Counters {
    /// Counts a connection until the returned value is dropped.
    fn track(self: &Arc<Self>) -> OpenGuard {
        self.accepted.fetch_add(1, Ordering::Relaxed);
        self.open.fetch_add(1, Ordering::Relaxed);
        OpenGuard(Arc::clone(self))
    }
}

struct OpenGuard(Arc<Counters>);

impl Drop for OpenGuard {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The bound ports of one instance. Dropping the value also closes them, but does not wait.
#[derive(Debug)]
pub(super) struct PortForwarder {
    ports: Vec<(Port, Arc<Counters>)>,
    tasks: TaskTracker,
    ended: CancellationToken,
    _end: DropGuard,
}

/// Context for the tasks of a port.
#[derive(Clone)]
struct PortContext {
    /// Address and port of the guest.
    target: SocketAddr,
    counters: Arc<Counters>,
    tasks: TaskTracker,
    ended: CancellationToken,
}

enum BoundSocket {
    Tcp(tokio::net::TcpListener),
    Udp(tokio::net::UdpSocket),
}

impl PortForwarder {
    /// Binds all ports or none.
    pub(super) fn bind(ports: &[Port], guest: Ipv4Addr, udp_idle: Duration) -> io::Result<Self> {
        let bound: Vec<(Port, BoundSocket)> =
            ports.iter().map(|port| Ok((port.clone(), bind(port)?))).collect::<io::Result<_>>()?;
        let (tasks, ended) = (TaskTracker::new(), CancellationToken::new());
        let mut all = Vec::with_capacity(bound.len());
        for (port, socket) in bound {
            let counters = Arc::new(Counters::default());
            let target = SocketAddr::new(guest.into(), port.target);
            let line = PortContext { target, counters: Arc::clone(&counters), tasks: tasks.clone(), ended: ended.clone() };
            match socket {
                BoundSocket::Tcp(listener) => drop(tasks.spawn(tcp::serve(listener, line))),
                BoundSocket::Udp(socket) => drop(tasks.spawn(udp::serve(Arc::new(socket), line, udp_idle))),
            }
            all.push((port, counters));
        }
        tasks.close();
        Ok(Self { ports: all, tasks, _end: ended.clone().drop_guard(), ended })
    }

    /// Closes all connections. The ports are free when this returns.
    pub(super) async fn close(self) {
        self.ended.cancel();
        self.tasks.wait().await;
    }

    pub(super) fn counters(&self) -> Vec<PortCounters> {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let one = |(port, counters): &(Port, Arc<Counters>)| PortCounters {
            port: port.clone(),
            accepted: read(&counters.accepted),
            open: read(&counters.open),
            refused: read(&counters.refused),
            received: read(&counters.received),
            sent: read(&counters.sent),
        };
        self.ports.iter().map(one).collect()
    }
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
