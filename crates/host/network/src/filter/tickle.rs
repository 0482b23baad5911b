//! Makes the client of a TCP connection send a packet. One that waits for an answer would otherwise never notice that its server
//! is gone.
//!
//! A reset needs the sequence number of the connection, which the host does not know. But TCP answers a segment with a wrong
//! number by an acknowledgement. That works for each runtime, because it needs no access to the socket.

use std::io;
use std::net::SocketAddrV4;
use std::os::fd::OwnedFd;

use etherparse::PacketBuilder;
use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType, ipproto, sendto, socket_with};

const TIME_TO_LIVE: u8 = 64;

pub(super) struct Tickler(OwnedFd);

impl Tickler {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self(socket_with(AddressFamily::INET, SocketType::RAW, SocketFlags::CLOEXEC, Some(ipproto::RAW))?))
    }

    /// Sends an empty segment in the name of the server.
    pub(super) fn tickle(&self, client: SocketAddrV4, server: SocketAddrV4) -> io::Result<()> {
        let ip = PacketBuilder::ipv4(server.ip().octets(), client.ip().octets(), TIME_TO_LIVE);
        let mut packet = Vec::new();
        ip.tcp(server.port(), client.port(), 0, u16::MAX).ack(0).write(&mut packet, &[]).map_err(io::Error::other)?;
        sendto(&self.0, &packet, SendFlags::empty(), &client)?;
        Ok(())
    }
}
