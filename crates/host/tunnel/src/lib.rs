//! A WireGuard interface. It uses the driver of the kernel if there is one, and threads of this process otherwise.
//!
//! The caller sets the address, the MTU, the link state and the routes. The interface exists until the caller deletes it.

mod kernel;
mod link;
mod userspace;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::SystemTime;

use gotatun::x25519::{PublicKey, StaticSecret};
use ipnet::Ipv4Net;

use crate::kernel::KernelDevice;
use crate::link::Link;
use crate::userspace::UserspaceDevice;

type Key = [u8; 32];

/// Creates a random private key.
pub fn generate_key() -> [u8; 32] {
    rand::random()
}

/// The public key of a private key.
pub fn public_key(private_key: &[u8; 32]) -> [u8; 32] {
    PublicKey::from(&StaticSecret::from(*private_key)).to_bytes()
}

/// The implementation of an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceKind {
    /// The WireGuard driver of the kernel.
    Kernel,
    /// A TUN interface and threads of this process.
    Userspace,
}

impl DeviceKind {
    /// The name in the configuration and in status output.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Kernel => "kernel",
            Self::Userspace => "userspace",
        }
    }
}

/// The settings of an interface.
#[derive(Clone)]
pub struct TunnelConfig {
    /// The name of the interface.
    pub name: String,
    /// The private key of this host.
    pub private_key: [u8; 32],
    /// The UDP port, for IPv4 and IPv6.
    pub port: u16,
    /// The required implementation. None keeps that of an existing interface, and prefers the kernel for a new one.
    pub kind: Option<DeviceKind>,
}

/// The settings of a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerConfig {
    /// The public key of the peer.
    pub public_key: [u8; 32],
    /// The addresses of the peer inside the tunnel. The networks of two peers must not overlap.
    pub allowed: Ipv4Net,
}

/// The state of a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStats {
    /// The public key of the peer.
    pub public_key: [u8; 32],
    /// The configured endpoint, or the source of a later authenticated packet.
    pub endpoint: Option<SocketAddr>,
    /// The time of the last complete handshake.
    pub last_handshake: Option<SystemTime>,
    /// Authenticated bytes from the peer.
    pub received: u64,
    /// Bytes to the peer.
    pub sent: u64,
}

/// The operations of both implementations. They can block for a short time.
trait Device: Send + Sync {
    fn is_alive(&self) -> bool;
    fn set_peers(&self, peers: &[PeerConfig]) -> io::Result<()>;
    fn set_endpoint(&self, key: &Key, endpoint: SocketAddr) -> io::Result<()>;
    fn peers(&self) -> io::Result<Vec<PeerStats>>;
}

/// An open interface. Dropping it stops its threads, and keeps the interface.
pub struct Tunnel {
    kind: DeviceKind,
    device: Arc<dyn Device>,
}

impl Tunnel {
    /// Creates or adopts the interface. An occupied port gives [`io::ErrorKind::AddrInUse`].
    pub async fn open(config: TunnelConfig) -> io::Result<Self> {
        let link = Link::connect(&config.name)?;
        let kind = link.prepare(config.kind).await?;
        let device: Arc<dyn Device> = match kind {
            DeviceKind::Kernel => {
                let device = KernelDevice::open(&config)?;
                // The kernel binds the port only while the link is up.
                link.set_up(device.index).await?;
                Arc::new(device)
            }
            DeviceKind::Userspace => Arc::new(UserspaceDevice::open(&config)?),
        };
        Ok(Self { kind, device })
    }

    /// The implementation in use.
    pub fn kind(&self) -> DeviceKind {
        self.kind
    }

    /// False after the interface was deleted or a thread has failed. The caller then drops the tunnel and opens it again.
    pub fn is_alive(&self) -> bool {
        self.device.is_alive()
    }

    /// Replaces the peers. Remaining peers keep their sessions and endpoints. Packets of removed peers are rejected at once.
    pub async fn set_peers(&self, peers: &[PeerConfig]) -> io::Result<()> {
        let peers = peers.to_vec();
        self.call(move |device| device.set_peers(&peers)).await
    }

    /// Sets the endpoint of a peer, and contacts the peer there. An unknown peer gives [`io::ErrorKind::NotFound`].
    ///
    /// A userspace device starts a handshake at once. The kernel starts one if it has no session, at most every 5 seconds.
    pub async fn set_endpoint(&self, public_key: &[u8; 32], mut endpoint: SocketAddr) -> io::Result<()> {
        let key = *public_key;
        endpoint.set_ip(endpoint.ip().to_canonical());
        self.call(move |device| device.set_endpoint(&key, endpoint)).await
    }

    /// The state of all peers, in any order.
    pub async fn peers(&self) -> io::Result<Vec<PeerStats>> {
        self.call(|device| device.peers()).await
    }

    async fn call<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&dyn Device) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let device = Arc::clone(&self.device);
        tokio::task::spawn_blocking(move || operation(&*device)).await?
    }
}

fn unknown_peer() -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, "the tunnel has no peer with this public key")
}
