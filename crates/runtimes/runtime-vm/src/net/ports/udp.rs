//! Forwards datagrams of a published UDP port.
//!
//! Each client has its own socket to the guest, so that replies reach the right client. If the host has several addresses and the
//! port is bound to all, a reply uses the address of the route. This can differ from the address that the client used.

use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout_at};

use super::MAX_CLIENTS;

/// Maximum size of a datagram in bytes.
const DATAGRAM: usize = 65_535;

/// Socket to the guest for one client, with the time of the last datagram.
struct Flow {
    guest: UdpSocket,
    /// In milliseconds since the port was bound.
    last: AtomicU64,
}

type Flows = Arc<Mutex<HashMap<SocketAddr, Arc<Flow>>>>;

pub(super) fn bind(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = std::net::UdpSocket::bind(address)?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket)
}

pub(super) async fn serve(socket: Arc<UdpSocket>, target: SocketAddr, idle: Duration) {
    let port = Port { flows: Flows::default(), bound_at: Instant::now(), idle, socket, target };
    let mut buffer = vec![0; DATAGRAM];
    loop {
        // Such an error belongs to an earlier reply that a client rejected.
        let Ok((length, client)) = port.socket.recv_from(&mut buffer).await else { continue };
        if let Some(flow) = port.flow(client) {
            let _ = send(&flow.guest, &buffer[..length]).await;
        }
    }
}

#[derive(Clone)]
struct Port {
    socket: Arc<UdpSocket>,
    target: SocketAddr,
    flows: Flows,
    bound_at: Instant,
    idle: Duration,
}

impl Port {
    /// Returns the flow of a client, or None if there are too many clients.
    fn flow(&self, client: SocketAddr) -> Option<Arc<Flow>> {
        let mut flows = ring_support::lock(&self.flows);
        if let Some(flow) = flows.get(&client) {
            self.touch(flow);
            return Some(Arc::clone(flow));
        }
        if flows.len() >= MAX_CLIENTS {
            return None;
        }
        let flow = Arc::new(Flow { guest: connect_guest(self.target).ok()?, last: AtomicU64::new(0) });
        self.touch(&flow);
        flows.insert(client, Arc::clone(&flow));
        let (port, replies) = (self.clone(), Arc::clone(&flow));
        tokio::spawn(async move { port.return_replies(client, &replies).await });
        Some(flow)
    }

    fn touch(&self, flow: &Flow) {
        flow.last.store(self.bound_at.elapsed().as_millis() as u64, Ordering::Relaxed);
    }

    /// Forwards replies to a client until the flow is inactive for too long.
    async fn return_replies(&self, client: SocketAddr, flow: &Arc<Flow>) {
        loop {
            let last = Duration::from_millis(flow.last.load(Ordering::Relaxed));
            match timeout_at(self.bound_at + last + self.idle, flow.guest.readable()).await {
                Ok(_) => self.forward_replies(client, flow).await,
                Err(_) if self.remove_if_idle(client, flow) => return,
                Err(_) => {}
            }
        }
    }

    /// Forwards all available replies. The buffer exists only for this time.
    async fn forward_replies(&self, client: SocketAddr, flow: &Flow) {
        let mut buffer = vec![0; DATAGRAM];
        loop {
            match flow.guest.try_recv(&mut buffer) {
                Ok(length) => {
                    self.touch(flow);
                    let _ = self.socket.send_to(&buffer[..length], client).await;
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                // No program in the guest listens at the moment. This can change.
                Err(_) => return,
            }
        }
    }

    /// Removes a flow unless it was used in the meantime.
    fn remove_if_idle(&self, client: SocketAddr, flow: &Flow) -> bool {
        let mut flows = ring_support::lock(&self.flows);
        let last = Duration::from_millis(flow.last.load(Ordering::Relaxed));
        let idle = self.bound_at.elapsed() >= last + self.idle;
        if idle {
            flows.remove(&client);
        }
        idle
    }
}

/// The first error can belong to an earlier datagram that the guest rejected.
async fn send(guest: &UdpSocket, datagram: &[u8]) -> io::Result<usize> {
    match guest.send(datagram).await {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => guest.send(datagram).await,
        other => other,
    }
}

fn connect_guest(guest: SocketAddr) -> io::Result<UdpSocket> {
    let socket = std::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.set_nonblocking(true)?;
    socket.connect(guest)?;
    UdpSocket::from_std(socket)
}
