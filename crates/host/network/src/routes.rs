//! Computes the routes of the tunnel interface.

use std::collections::BTreeSet;

use ring_types::RuntimeKind;
use ring_types::network::{Ipv4Net, NetworkView, NodeTunnel, Peer};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Route {
    pub(crate) destination: Ipv4Net,
    /// The host itself receives the packets.
    pub(crate) local: bool,
    pub(crate) mtu: Option<u32>,
}

/// The largest packet between this node and a peer.
pub(crate) fn path_mtu(peer: &Peer, mtu: u16) -> u16 {
    peer.tunnel.mtu.min(mtu).max(NodeTunnel::MIN_MTU)
}

/// All peers except this node.
pub(crate) fn remote_peers(view: &NetworkView) -> impl Iterator<Item = &Peer> {
    view.peers.values().filter(|peer| !view.is_local(peer.block.network()))
}

pub(crate) fn wanted(view: &NetworkView, mtu: u16) -> BTreeSet<Route> {
    let peers =
        remote_peers(view).map(|peer| Route { destination: peer.block, local: false, mtu: Some(path_mtu(peer, mtu).into()) });
    // A route for all virtual IPs would hide the hosts of other networks that have addresses there.
    let services = view.virtual_ips().map(|address| Route { destination: address.into(), local: false, mtu: None });
    let processes =
        view.subnets.values().filter(|subnet| subnet.runtime == RuntimeKind::Process && view.is_local(subnet.prefix.network()));
    peers.chain(services).chain(processes.map(|subnet| Route { destination: subnet.prefix, local: true, mtu: None })).collect()
}
