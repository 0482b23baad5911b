//! The UDP sockets, with segmentation offload where the kernel and the path support it.

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use gotatun::packet::{Packet, WgKind};
use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use rustix::net::sockopt::{self, Ipv4PathMtuDiscovery};
use rustix::net::{AddressFamily, SocketFlags, SocketType};

const BUFFER_SIZE: usize = 7 << 20;
/// The largest payload of UDP over IPv4.
const MAX_PAYLOAD: usize = 65_507;

/// The outer addresses of a peer.
#[derive(Clone, Copy)]
pub(super) struct Path {
    pub(super) remote: SocketAddr,
    /// The address of this host that the peer uses. A firewall can reject replies from another address.
    pub(super) local: Option<IpAddr>,
}

pub(super) struct Sockets {
    v4: Socket,
    v6: Option<Socket>,
}

pub(super) struct Socket {
    pub(super) udp: UdpSocket,
    state: UdpSocketState,
    /// The value from the start. The library lowers its own value for all peers after an error on one path.
    max_segments: usize,
}

impl Sockets {
    pub(super) fn bind(port: u16) -> io::Result<Self> {
        let v4 = Socket::bind_v4(port)?;
        let v6 = match Socket::bind_v6(v4.udp.local_addr()?.port()) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            result => result.inspect_err(|error| tracing::info!(%error, "the tunnel cannot use IPv6")).ok(),
        };
        Ok(Self { v4, v6 })
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Socket> {
        std::iter::once(&self.v4).chain(&self.v6)
    }

    pub(super) fn send_message(&self, path: Path, message: WgKind) {
        let datagram = Packet::from(message);
        self.send(path, &datagram, datagram.len());
    }

    /// Sends datagrams of `size` bytes. The last one can be shorter. An error is a packet loss.
    pub(super) fn send(&self, path: Path, datagrams: &[u8], size: usize) {
        let Some(socket) = (if path.remote.is_ipv4() { Some(&self.v4) } else { self.v6.as_ref() }) else { return };
        for batch in datagrams.chunks(size * (MAX_PAYLOAD / size).min(socket.max_segments).max(1)) {
            if batch.len() > size && socket.send(path, batch, Some(size)).is_ok() {
                continue;
            }
            // The kernel rejects a batch if the datagrams need fragmentation, or if the path has no offload.
            if let Err(error) = batch.chunks(size).try_for_each(|datagram| socket.send(path, datagram, None)) {
                tracing::trace!(%error, endpoint = %path.remote, "cannot send a datagram");
            }
        }
    }
}

impl Socket {
    fn bind_v4(port: u16) -> io::Result<Self> {
        let udp = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port))?;
        let state = UdpSocketState::new((&udp).into())?;
        sockopt::set_ip_mtu_discover(&udp, Ipv4PathMtuDiscovery::DONT)?;
        Self::new(udp, state)
    }

    fn bind_v6(port: u16) -> io::Result<Self> {
        let create = || {
            rustix::net::socket_with(AddressFamily::INET6, SocketType::DGRAM, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, None)
        };
        let udp = create()?;
        sockopt::set_ipv6_v6only(&udp, true)?;
        rustix::net::bind(&udp, &SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)))?;
        // The library sets IPV6_DONTFRAG, which rustix cannot clear. So the library gets another socket.
        // IPv6 therefore has no receive offload, and the routing table chooses the local address.
        Self::new(udp.into(), UdpSocketState::new((&create()?).into())?)
    }

    fn new(udp: UdpSocket, state: UdpSocketState) -> io::Result<Self> {
        // Root in a user namespace cannot exceed the limits of the host.
        sockopt::set_socket_recv_buffer_size_force(&udp, BUFFER_SIZE)
            .or_else(|_| sockopt::set_socket_recv_buffer_size(&udp, BUFFER_SIZE))?;
        sockopt::set_socket_send_buffer_size_force(&udp, BUFFER_SIZE)
            .or_else(|_| sockopt::set_socket_send_buffer_size(&udp, BUFFER_SIZE))?;
        Ok(Self { max_segments: state.max_gso_segments(), udp, state })
    }

    pub(super) fn receive(&self, buffers: &mut [IoSliceMut<'_>], metadata: &mut [RecvMeta]) -> io::Result<usize> {
        self.state.recv((&self.udp).into(), buffers, metadata)
    }

    fn send(&self, path: Path, contents: &[u8], segment_size: Option<usize>) -> io::Result<()> {
        let transmit = Transmit { destination: path.remote, ecn: None, contents, segment_size, src_ip: path.local };
        match self.state.try_send((&self.udp).into(), &transmit) {
            // The host can have lost the local address.
            Err(_) if path.local.is_some() && segment_size.is_none() => self.send(Path { local: None, ..path }, contents, None),
            result => result,
        }
    }
}
