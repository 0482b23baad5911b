//! Receives datagrams, decrypts them and writes their packets to the interface.

use std::io::{self, IoSliceMut};
use std::os::fd::AsFd;

use gotatun::noise::TunnResult;
use gotatun::noise::handshake::parse_handshake_anon;
use gotatun::packet::{Packet, WgKind};
use quinn_udp::{BATCH_SIZE, RecvMeta};
use ring_support::lock;
use tun_rs::{GROTable, SyncDevice, VIRTIO_NET_HDR_LEN};

use super::socket::Path;
use super::{MAX_PACKET, Shared, Table, wait};

const PACKETS_PER_WRITE: usize = 96;

pub(super) fn run(shared: &Shared) -> io::Result<()> {
    let mut poll_set = shared.poll_set(shared.sockets.iter().map(|socket| socket.udp.as_fd()));
    let mut memory = vec![0; BATCH_SIZE * MAX_PACKET];
    let mut buffers: Vec<_> = memory.chunks_mut(MAX_PACKET).map(IoSliceMut::new).collect();
    let mut metadata = [RecvMeta::default(); BATCH_SIZE];
    let mut writer = Writer { tun: &shared.tun, flows: GROTable::new(), packets: Vec::new(), count: 0 };
    while shared.is_running() {
        wait(&mut poll_set)?;
        for (socket, _) in shared.sockets.iter().zip(&poll_set).filter(|(_, entry)| !entry.revents().is_empty()) {
            // An error of a UDP socket affects only one datagram.
            let Ok(count) = socket.receive(&mut buffers, &mut metadata) else { continue };
            let table = shared.table();
            for (buffer, meta) in buffers.iter().zip(&metadata[..count]) {
                let path = Path { remote: meta.addr, local: meta.dst_ip };
                for datagram in buffer[..meta.len].chunks(meta.stride.max(1)) {
                    if let Some(packet) = decrypt(shared, &table, datagram, path) {
                        writer.push(&packet);
                    }
                }
            }
            writer.flush();
        }
    }
    Ok(())
}

fn decrypt(shared: &Shared, table: &Table, datagram: &[u8], path: Path) -> Option<Packet> {
    let message = match shared.limit.admit(path.remote, datagram) {
        Ok(message) => message,
        Err(TunnResult::WriteToNetwork(cookie)) => {
            shared.sockets.send_message(path, cookie);
            return None;
        }
        Err(_) => return None,
    };
    let by_index = |index: u32| lock(&shared.sessions).get(&index)?.upgrade();
    let peer = match &message {
        WgKind::HandshakeInit(initiation) => {
            let sender = parse_handshake_anon(&shared.private_key, &shared.public_key, initiation).ok()?;
            table.by_key.get(&sender.peer_static_public).cloned()
        }
        WgKind::HandshakeResp(response) => by_index(response.receiver_idx.get()),
        WgKind::CookieReply(cookie) => by_index(cookie.receiver_idx.get()),
        WgKind::Data(data) => by_index(data.header.receiver_idx.get()),
    }?;
    lock(&peer).receive(shared, message, path)
}

/// Collects packets, so that the segments of a connection enter the kernel as one large packet.
struct Writer<'a> {
    tun: &'a SyncDevice,
    flows: GROTable,
    packets: Vec<Vec<u8>>,
    count: usize,
}

impl Writer<'_> {
    fn push(&mut self, packet: &[u8]) {
        if self.count == self.packets.len() {
            // The library joins packets only within the capacity of a buffer.
            self.packets.push(Vec::with_capacity(MAX_PACKET));
        }
        let buffer = &mut self.packets[self.count];
        buffer.clear();
        buffer.resize(VIRTIO_NET_HDR_LEN, 0);
        buffer.extend_from_slice(packet);
        self.count += 1;
        if self.count == PACKETS_PER_WRITE {
            self.flush();
        }
    }

    fn flush(&mut self) {
        let count = std::mem::take(&mut self.count);
        if let Err(error) = self.tun.send_multiple(&mut self.flows, &mut self.packets[..count], VIRTIO_NET_HDR_LEN) {
            tracing::debug!(%error, "cannot write packets to the tunnel interface");
        }
    }
}
