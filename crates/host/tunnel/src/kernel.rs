//! Configures the WireGuard driver of the kernel.

mod netlink;

use std::collections::{HashMap, HashSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::{Duration, UNIX_EPOCH};

use netlink_packet_core::{NLM_F_ACK, NLM_F_DUMP};
use netlink_packet_wireguard::{
    WireguardAddressFamily, WireguardAllowedIp, WireguardAllowedIpAttr as IpAttribute, WireguardAttribute as Attribute,
    WireguardCmd, WireguardMessage, WireguardPeer, WireguardPeerAttribute as PeerAttribute, WireguardPeerFlags as PeerFlags,
};
use ring_support::lock;
use rustix::net::netdevice::name_to_index;

use self::netlink::Netlink;
use crate::{Device, Key, PeerConfig, PeerStats, TunnelConfig, unknown_peer};

/// The list of peers is one netlink attribute, which has at most 64 KiB.
const PEERS_PER_MESSAGE: usize = 256;

pub(crate) struct KernelDevice {
    pub(crate) index: u32,
    name: String,
    netlink: Mutex<Netlink>,
    keys: Mutex<HashSet<Key>>,
}

struct KernelPeer {
    stats: PeerStats,
    allowed: Vec<WireguardAllowedIp>,
}

impl KernelDevice {
    pub(crate) fn open(config: &TunnelConfig) -> io::Result<Self> {
        let netlink = Netlink::connect("wireguard")?;
        let index = name_to_index(&netlink.socket, &config.name)?;
        let device = Self { index, name: config.name.clone(), netlink: Mutex::new(netlink), keys: Mutex::default() };
        device.write(vec![Attribute::PrivateKey(config.private_key), Attribute::ListenPort(config.port)])?;
        lock(&device.keys).extend(device.read()?.into_keys());
        Ok(device)
    }

    fn write(&self, mut attributes: Vec<Attribute>) -> io::Result<()> {
        attributes.push(Attribute::IfIndex(self.index));
        lock(&self.netlink).request(WireguardMessage { cmd: WireguardCmd::SetDevice, attributes }, NLM_F_ACK).map(drop)
    }

    fn read(&self) -> io::Result<HashMap<Key, KernelPeer>> {
        let query = WireguardMessage { cmd: WireguardCmd::GetDevice, attributes: vec![Attribute::IfIndex(self.index)] };
        let mut peers = HashMap::new();
        for attribute in lock(&self.netlink).request(query, NLM_F_DUMP)?.into_iter().flat_map(|reply| reply.attributes) {
            let Attribute::Peers(parts) = attribute else { continue };
            for part in parts {
                merge(&mut peers, part);
            }
        }
        Ok(peers)
    }
}

impl Device for KernelDevice {
    fn is_alive(&self) -> bool {
        name_to_index(&lock(&self.netlink).socket, &self.name) == Ok(self.index)
    }

    fn set_peers(&self, peers: &[PeerConfig]) -> io::Result<()> {
        let mut keys = lock(&self.keys);
        for batch in changes(self.read()?, peers).chunks(PEERS_PER_MESSAGE) {
            self.write(vec![Attribute::Peers(batch.to_vec())])?;
        }
        *keys = peers.iter().map(|peer| peer.public_key).collect();
        Ok(())
    }

    fn set_endpoint(&self, key: &Key, endpoint: SocketAddr) -> io::Result<()> {
        if !lock(&self.keys).contains(key) {
            return Err(unknown_peer());
        }
        // The kernel contacts a peer when its keepalive is enabled. The second entry disables the keepalive again.
        let entries = [1, 0].map(|seconds| {
            WireguardPeer(vec![
                PeerAttribute::PublicKey(*key),
                PeerAttribute::Flags(PeerFlags::UpdateOnly),
                PeerAttribute::Endpoint(endpoint),
                PeerAttribute::PersistentKeepalive(seconds),
            ])
        });
        self.write(vec![Attribute::Peers(entries.into())])
    }

    fn peers(&self) -> io::Result<Vec<PeerStats>> {
        Ok(self.read()?.into_values().map(|peer| peer.stats).collect())
    }
}

/// Adds a part of a dump. The kernel can split one peer between two messages.
fn merge(peers: &mut HashMap<Key, KernelPeer>, part: WireguardPeer) {
    let key = part.0.iter().find_map(|attribute| if let PeerAttribute::PublicKey(key) = attribute { Some(*key) } else { None });
    let Some(public_key) = key else { return };
    let stats = PeerStats { public_key, endpoint: None, last_handshake: None, received: 0, sent: 0 };
    let peer = peers.entry(public_key).or_insert(KernelPeer { stats, allowed: Vec::new() });
    for attribute in part.0 {
        match attribute {
            PeerAttribute::Endpoint(endpoint) => peer.stats.endpoint = Some(endpoint),
            PeerAttribute::LastHandshake(time) if time.seconds > 0 => {
                peer.stats.last_handshake = UNIX_EPOCH.checked_add(Duration::new(time.seconds as u64, time.nano_seconds as u32));
            }
            PeerAttribute::RxBytes(bytes) => peer.stats.received = bytes,
            PeerAttribute::TxBytes(bytes) => peer.stats.sent = bytes,
            PeerAttribute::AllowedIps(allowed) => peer.allowed.extend(allowed),
            _ => {}
        }
    }
}

/// Lists removals first. Unchanged peers are omitted, because the kernel drops packets while it replaces allowed addresses.
fn changes(mut current: HashMap<Key, KernelPeer>, wanted: &[PeerConfig]) -> Vec<WireguardPeer> {
    let mut updates = Vec::new();
    for peer in wanted {
        let allowed = vec![
            IpAttribute::Family(WireguardAddressFamily::Ipv4),
            IpAttribute::IpAddr(peer.allowed.network().into()),
            IpAttribute::Cidr(peer.allowed.prefix_len()),
        ];
        let old = current.remove(&peer.public_key).map_or_default(|old| old.allowed);
        if !matches!(old.as_slice(), [only] if allowed.iter().all(|attribute| only.0.contains(attribute))) {
            updates.push(WireguardPeer(vec![
                PeerAttribute::PublicKey(peer.public_key),
                PeerAttribute::Flags(PeerFlags::ReplaceAllowedIps),
                PeerAttribute::AllowedIps(vec![WireguardAllowedIp(allowed)]),
            ]));
        }
    }
    let removal = |key| WireguardPeer(vec![PeerAttribute::PublicKey(key), PeerAttribute::Flags(PeerFlags::RemoveMe)]);
    current.into_keys().map(removal).chain(updates).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_removed_and_changed_peers_are_written() {
        let peer = |key, block: u8| PeerConfig { public_key: [key; 32], allowed: format!("10.0.{block}.0/24").parse().unwrap() };
        let mut current = HashMap::new();
        for part in changes(HashMap::new(), &[peer(1, 1), peer(2, 2), peer(3, 3)]) {
            merge(&mut current, part);
        }
        let written = changes(current, &[peer(1, 1), peer(2, 3)]);
        assert_eq!(written.len(), 2);
        assert_eq!(written[0].0, [PeerAttribute::PublicKey([3; 32]), PeerAttribute::Flags(PeerFlags::RemoveMe)]);
        assert_eq!(written[1].0[0], PeerAttribute::PublicKey([2; 32]));
    }
}
