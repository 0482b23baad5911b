//! Reads packets from the interface, encrypts them and sends them to peers.

use std::io;
use std::os::fd::AsFd;

use ring_support::lock;
use tun_rs::VIRTIO_NET_HDR_LEN;

use super::{Ipv4Header, MAX_PACKET, Shared, is_deleted, wait};

/// Enough for the largest packet with segments of 128 bytes.
const MAX_SEGMENTS: usize = 512;
/// The largest IPv4 and TCP headers.
const MAX_HEADERS: usize = 120;

pub(super) fn run(shared: &Shared) -> io::Result<()> {
    let mut poll_set = shared.poll_set([shared.tun.as_fd()]);
    let mut packet = vec![0; VIRTIO_NET_HDR_LEN + MAX_PACKET];
    // A segment exists only if all earlier ones fit into one packet, so later buffers can be smaller.
    let mut segments: Vec<_> = (0..MAX_SEGMENTS).map(|earlier| vec![0; MAX_HEADERS + MAX_PACKET / earlier.max(1)]).collect();
    let mut sizes = vec![0; MAX_SEGMENTS];
    let mut datagrams = Vec::new();
    while shared.is_running() {
        match shared.tun.recv_multiple(&mut packet, &mut segments, &mut sizes, 0) {
            Ok(count) => {
                forward(shared, segments.iter().zip(&sizes[..count]).map(|(segment, size)| &segment[..*size]), &mut datagrams);
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => wait(&mut poll_set)?,
            Err(error) if is_deleted(&error) => return Err(error),
            Err(error) => tracing::debug!(%error, "cannot read a packet from the tunnel interface"),
        }
    }
    Ok(())
}

/// Sends the segments of one packet. They have the same destination, and only the last one can be shorter.
fn forward<'a>(shared: &Shared, segments: impl Iterator<Item = &'a [u8]>, datagrams: &mut Vec<u8>) -> Option<()> {
    let mut segments = segments.peekable();
    let destination = Ipv4Header::parse(segments.peek()?)?.destination;
    let table = shared.table();
    let mut peer = lock(table.by_network.range(..=destination).next_back()?.1);
    let path = peer.path.filter(|_| peer.allowed.contains(&destination))?;
    let mut size = None;
    datagrams.clear();
    for datagram in segments.filter_map(|segment| peer.encrypt(shared, segment)) {
        size.get_or_insert(datagram.len());
        datagrams.extend_from_slice(&datagram);
    }
    drop(peer);
    shared.sockets.send(path, datagrams, size?);
    Some(())
}
