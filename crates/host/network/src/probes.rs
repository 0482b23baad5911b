//! Sends ICMP echo requests through the tunnel, and records the answers and the requests of the peers.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType, ipproto, sockopt};
use tokio::net::UdpSocket;
use tokio::time::sleep;

use crate::lock;
use crate::peer::{Offer, PeerState};

const ECHO_REPLY: u8 = 0;
const ECHO_REQUEST: u8 = 8;
const IP_HEADER: usize = 20;
/// The ICMP header, the token and the time of sending.
const SMALL: usize = 24;
/// The first byte of the sequence number. It distinguishes a probe with an [`Offer`] from the requests of `ping`.
const WITH_OFFER: u8 = 0xa7;
/// The answers of all peers arrive together.
const BUFFER_BYTES: usize = 4 * 1024 * 1024;
const TEST_DURATION: Duration = Duration::from_secs(4);
const TEST_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct Probes {
    /// A raw socket, which has the same system calls as a UDP socket.
    socket: UdpSocket,
    /// Distinguishes the answers from those for other programs.
    token: [u8; 8],
    start: Instant,
    offer: AtomicU8,
    /// The peers by their node address.
    peers: Mutex<BTreeMap<Ipv4Addr, PeerState>>,
}

impl Probes {
    pub(crate) fn bind(address: Ipv4Addr) -> io::Result<Self> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let socket = rustix::net::socket_with(AddressFamily::INET, SocketType::RAW, flags, Some(ipproto::ICMP))?;
        rustix::net::bind(&socket, &SocketAddrV4::new(address, 0))?;
        sockopt::set_ip_mtu_discover(&socket, sockopt::Ipv4PathMtuDiscovery::PROBE)?;
        sockopt::set_socket_recv_buffer_size_force(&socket, BUFFER_BYTES)
            .or_else(|_| sockopt::set_socket_recv_buffer_size(&socket, BUFFER_BYTES))?;
        sockopt::set_socket_send_buffer_size(&socket, BUFFER_BYTES)?;
        Ok(Self {
            socket: UdpSocket::from_std(socket.into())?,
            token: rand::random(),
            start: Instant::now(),
            offer: AtomicU8::new(0),
            peers: Mutex::default(),
        })
    }

    /// Sets the node address and the MTU of all peers. New peers receive their first probe immediately.
    pub(crate) fn set_peers(&self, wanted: BTreeMap<Ipv4Addr, u16>) {
        let mut peers = lock(&self.peers);
        peers.retain(|address, _| wanted.contains_key(address));
        for (address, mtu) in wanted {
            if !peers.contains_key(&address) {
                self.send(address, SMALL);
            }
            peers.entry(address).or_default().mtu = mtu;
        }
    }

    /// Sets the offer in all further probes.
    pub(crate) fn set_offer(&self, offer: Offer) {
        self.offer.store(offer.0, Ordering::Relaxed);
    }

    pub(crate) fn state(&self, address: Ipv4Addr) -> PeerState {
        lock(&self.peers).get(&address).cloned().unwrap_or_default()
    }

    pub(crate) fn send_round(&self) {
        for (address, peer) in &mut *lock(&self.peers) {
            peer.missed = peer.missed.saturating_add(1);
            self.send(*address, SMALL);
        }
    }

    /// Sends small and large probes until all peers pass or the time ends.
    pub(crate) async fn test(&self, since: Instant) {
        while since.elapsed() < TEST_DURATION {
            let mut open = lock(&self.peers).clone();
            open.retain(|_, peer| peer.answered_large < Some(since) || !peer.inbound());
            if open.is_empty() {
                return;
            }
            for (address, peer) in open {
                self.send(address, SMALL);
                self.send(address, usize::from(peer.mtu).saturating_sub(IP_HEADER));
            }
            sleep(TEST_INTERVAL).await;
        }
    }

    fn send(&self, address: Ipv4Addr, length: usize) {
        let packet = request(self.token, Offer(self.offer.load(Ordering::Relaxed)), self.start.elapsed(), length);
        // A probe that cannot be sent counts as lost.
        let _ = rustix::net::sendto(&self.socket, &packet, SendFlags::empty(), &SocketAddrV4::new(address, 0));
    }

    pub(crate) async fn receive(self: Arc<Self>) {
        // The kernel drops the padding that does not fit.
        let mut packet = [0; 128];
        loop {
            if let Ok(length) = self.socket.recv(&mut packet).await {
                self.record(&packet[..length]);
            } else {
                sleep(TEST_INTERVAL).await;
            }
        }
    }

    fn record(&self, packet: &[u8]) {
        let Some((source, message, sent)) = parse(packet) else { return };
        let (mut peers, now) = (lock(&self.peers), Some(Instant::now()));
        let Some(peer) = peers.get_mut(&source) else { return };
        if message[0] == ECHO_REQUEST {
            peer.heard = now;
            if let [WITH_OFFER, offer] = message[6..8]
                && message.get(4..6) == message.get(8..10)
            {
                peer.offer = Offer(offer);
            }
        } else if message[0] == ECHO_REPLY && message[8..16] == self.token {
            (peer.missed, peer.answered, peer.round_trip) = (0, now, self.start.elapsed().checked_sub(sent));
            if message.len() > SMALL {
                peer.answered_large = now;
            }
        }
    }
}

fn request(token: [u8; 8], offer: Offer, sent: Duration, length: usize) -> Vec<u8> {
    let mut packet =
        [[ECHO_REQUEST, 0, 0, 0, token[0], token[1], WITH_OFFER, offer.0], token, (sent.as_micros() as u64).to_be_bytes()]
            .concat();
    let sum: u32 = packet.chunks(2).map(|word| u32::from(u16::from_be_bytes([word[0], word[1]]))).sum();
    let folded = (sum & 0xffff) + (sum >> 16);
    packet[2..4].copy_from_slice(&(!((folded + (folded >> 16)) as u16)).to_be_bytes());
    packet.resize(length.max(SMALL), 0);
    packet
}

/// The source, the ICMP message and the time of sending. None if the packet is too short for a probe.
fn parse(packet: &[u8]) -> Option<(Ipv4Addr, &[u8], Duration)> {
    let source: [u8; 4] = packet.get(12..16)?.try_into().ok()?;
    let message = packet.get(usize::from(packet[0] & 0x0f) * 4..)?;
    let sent = u64::from_be_bytes(message.get(16..SMALL)?.try_into().ok()?);
    Some((source.into(), message, Duration::from_micros(sent)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_has_a_checksum_and_a_truncated_one_is_ignored() {
        let sent = Duration::from_micros(1);
        let message = request([0xff; 8], Offer::STAND_IN, sent, SMALL);
        assert_eq!(message[2..4], [0x50, 0xfd]);
        let packet = [vec![0x45; IP_HEADER], message.clone()].concat();
        assert_eq!(parse(&packet), Some((Ipv4Addr::new(69, 69, 69, 69), &message[..], sent)));
        assert!((0..packet.len()).all(|length| parse(&packet[..length]).is_none()));
    }
}
