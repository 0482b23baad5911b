//! The sessions and the endpoint of one peer.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, Weak};
use std::time::SystemTime;

use bytes::BytesMut;
use gotatun::noise::{Tunn, TunnResult};
use gotatun::packet::{Packet, WgKind};
use gotatun::tun::MtuWatcher;
use ipnet::Ipv4Net;
use ring_support::lock;

use super::socket::Path;
use super::{Ipv4Header, Shared};
use crate::{Key, PeerConfig, PeerStats};

pub(super) struct Peer {
    pub(super) allowed: Ipv4Net,
    pub(super) path: Option<Path>,
    noise: Tunn,
    this: Weak<Mutex<Self>>,
    /// The session of the last handshake response. Its first packet completes the handshake.
    unconfirmed: Option<u32>,
    last_handshake: Option<SystemTime>,
}

impl Peer {
    pub(super) fn new(shared: &Shared, config: &PeerConfig) -> Arc<Mutex<Self>> {
        let limiter = Arc::clone(&shared.limit.without_cookie);
        let noise = Tunn::new(shared.private_key.clone(), config.public_key.into(), None, None, shared.indexes.clone(), limiter);
        Arc::new_cyclic(|this| {
            Mutex::new(Self {
                allowed: config.allowed,
                path: None,
                noise,
                this: this.clone(),
                unconfirmed: None,
                last_handshake: None,
            })
        })
    }

    pub(super) fn stats(&self, public_key: Key) -> PeerStats {
        let (_, sent, received, ..) = self.noise.stats();
        let endpoint = self.path.map(|path| path.remote);
        PeerStats { public_key, endpoint, last_handshake: self.last_handshake, received: received as u64, sent: sent as u64 }
    }

    /// Starts a handshake with an endpoint. The current session stays in use until the handshake is complete.
    pub(super) fn connect(&mut self, shared: &Shared, remote: SocketAddr) {
        self.path = Some(Path { remote, local: None });
        if let Some(initiation) = self.noise.format_handshake_initiation(true) {
            self.send(shared, initiation.into());
        }
    }

    pub(super) fn tick(&mut self, shared: &Shared) {
        // An error means that the sessions have expired. The next packet starts a handshake.
        if let Ok(Some(message)) = self.noise.update_timers() {
            self.send(shared, message);
        }
    }

    /// Returns the datagram for a packet. Without a session, the packet waits for a handshake.
    pub(super) fn encrypt(&mut self, shared: &Shared, packet: &[u8]) -> Option<Packet> {
        // WireGuard pads a packet to a multiple of 16 bytes, but not beyond the MTU, because the datagram would be too large.
        let length = packet.len().next_multiple_of(16).min(shared.mtu.load(Ordering::Relaxed).into()).max(packet.len());
        let mut padded = BytesMut::with_capacity(length);
        padded.extend_from_slice(packet);
        padded.resize(length, 0);
        match self.noise.handle_outgoing_packet(Packet::from_bytes(padded), None)? {
            WgKind::Data(datagram) => Some(datagram.into()),
            initiation => {
                self.send(shared, initiation);
                None
            }
        }
    }

    /// Processes a message. Returns its IP packet if the message is authentic and the source address is allowed.
    pub(super) fn receive(&mut self, shared: &Shared, message: WgKind, path: Path) -> Option<Packet> {
        let completes_handshake = match &message {
            WgKind::Data(data) => self.unconfirmed.is_some_and(|index| index == data.header.receiver_idx.get()),
            other => {
                // The library orders sessions by the time of the last tick.
                self.tick(shared);
                matches!(other, WgKind::HandshakeResp(_))
            }
        };
        let (reply, packet) = match self.noise.handle_incoming_packet(message) {
            // A cookie reply gives `Done`. It does not authenticate the peer, so it must not change the endpoint.
            TunnResult::Done | TunnResult::Err(_) => return None,
            TunnResult::WriteToNetwork(reply) => (Some(reply), None),
            TunnResult::WriteToTunnel(packet) => (None, Some(packet)),
        };
        // The message is authentic, so replies follow its path. This reaches a peer behind NAT or with a new address.
        self.path = Some(path);
        if let Some(reply) = reply {
            self.send(shared, reply);
        }
        if completes_handshake {
            self.complete_handshake(shared);
        }
        let mut packet = packet?;
        // Without this check, a node could send packets with the addresses of another node's instances.
        let header = Ipv4Header::parse(&packet).filter(|header| self.allowed.contains(&header.source))?;
        packet.truncate(header.length);
        Some(packet)
    }

    fn complete_handshake(&mut self, shared: &Shared) {
        self.unconfirmed = None;
        self.last_handshake = Some(SystemTime::now());
        let mut mtu = MtuWatcher::new(shared.mtu.load(Ordering::Relaxed));
        let queued: Vec<_> = self.noise.get_queued_packets(&mut mtu).collect();
        for message in queued {
            self.send(shared, message);
        }
    }

    fn send(&mut self, shared: &Shared, message: WgKind) {
        let index = match &message {
            WgKind::HandshakeInit(initiation) => Some(initiation.sender_idx.get()),
            WgKind::HandshakeResp(response) => Some(*self.unconfirmed.insert(response.sender_idx.get())),
            _ => None,
        };
        if let Some(index) = index {
            // Later messages name only this index, so the receiving thread needs it to find the peer.
            lock(&shared.sessions).insert(index, self.this.clone());
        }
        if let Some(path) = self.path {
            shared.sockets.send_message(path, message);
        }
    }
}
