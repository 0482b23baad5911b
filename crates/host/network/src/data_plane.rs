//! Applies a view to the tunnel, the name server, the packet filter and the routes.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Instant, UNIX_EPOCH};

use ring_tunnel::{DeviceKind, PeerConfig, PeerStats, Tunnel, TunnelConfig};
use ring_types::network::{INTERFACE, Ipv4Net, NetworkView, NodeTunnel, Peer, PeerStatus, node_address};
use ring_types::{NodeId, Timestamp};
use tokio_util::task::AbortOnDropHandle;

use crate::check::StandIn;
use crate::dns::{DnsServer, LISTEN_PORT};
use crate::filter::{Filter, process_subnets};
use crate::netlink::Netlink;
use crate::peer::Offer;
use crate::probes::Probes;
use crate::routes::{self, Route, path_mtu, remote_peers};
use crate::settings::Device;

/// The endpoints at which the peers last answered.
pub(crate) type Learned = BTreeMap<NodeId, SocketAddr>;

pub(crate) fn failed(action: &'static str) -> impl Fn(io::Error) -> String {
    move |error| {
        let next_step = if error.to_string().contains("is incompatible") {
            "iptables, which Docker and ring use, cannot read a rule that nft has added to its table: move your rules from \
             `table ip filter` to a table of your own, such as `table inet host`"
        } else {
            "remove this cause on the host, and ring tries again"
        };
        format!("cannot {action}: {error}; {next_step}")
    }
}

/// The network of a node with a block. Interface, routes and rules remain after a drop.
pub(crate) struct DataPlane {
    pub(crate) probes: Arc<Probes>,
    pub(crate) learned: Learned,
    tunnel: Tunnel,
    index: u32,
    address: Ipv4Addr,
    pub(crate) dns: Option<DnsServer>,
    /// None before the packet filter is in effect.
    pub(crate) stand_in: Option<io::Result<StandIn>>,
    /// The packet filter has been applied at least once.
    filtered: bool,
    peers: Vec<Peer>,
    routes: BTreeSet<Route>,
    /// The blocks of unreachable peers.
    pub(crate) down: Vec<Ipv4Net>,
    _receiver: AbortOnDropHandle<()>,
}

impl DataPlane {
    pub(crate) async fn open(
        netlink: &Netlink,
        block: Ipv4Net,
        own: &NodeTunnel,
        key: [u8; 32],
        device: Device,
    ) -> Result<Self, String> {
        let (address, port) = (node_address(block), own.port);
        let kind = match device {
            Device::Auto => None,
            Device::Kernel => Some(DeviceKind::Kernel),
            Device::Userspace => Some(DeviceKind::Userspace),
        };
        let opened = Tunnel::open(TunnelConfig { name: INTERFACE.to_owned(), private_key: key, port, kind }).await;
        let tunnel = opened.map_err(|error| match error.kind() {
            io::ErrorKind::AddrInUse => format!("UDP port {port} is in use: set server.network.port to a free port"),
            _ => format!("cannot create {INTERFACE}: {error}; check server.network.device"),
        })?;
        let index = netlink.tunnel_index().await.and_then(|index| index.ok_or_else(|| io::ErrorKind::NotFound.into()));
        let index = index.map_err(failed("find ring0"))?;
        netlink.configure(index, address, own.mtu).await.map_err(failed("configure ring0"))?;
        let probes = Arc::new(Probes::bind(address).map_err(failed("open an ICMP socket"))?);
        tracing::info!(%address, port, device = tunnel.kind().as_str(), "opened the tunnel");
        Ok(Self {
            _receiver: AbortOnDropHandle::new(tokio::spawn(probes.clone().receive())),
            probes,
            learned: Learned::new(),
            tunnel,
            index,
            address,
            dns: None,
            stand_in: None,
            filtered: false,
            peers: Vec::new(),
            routes: BTreeSet::new(),
            down: Vec::new(),
        })
    }

    pub(crate) fn kind(&self) -> DeviceKind {
        self.tunnel.kind()
    }

    pub(crate) async fn is_broken(&self, netlink: &Netlink) -> bool {
        !self.tunnel.is_alive() || netlink.tunnel_index().await.is_ok_and(|index| index != Some(self.index))
    }

    /// Applies all parts, and returns the first error. `repair` also corrects the changes of other programs.
    pub(crate) async fn apply(
        &mut self,
        netlink: &Netlink,
        filter: &mut Filter,
        view: &NetworkView,
        mtu: u16,
        repair: bool,
    ) -> Result<(), String> {
        let link = if repair { netlink.configure(self.index, self.address, mtu).await } else { Ok(()) };
        let view = reachable(view, &self.down);
        // The names come first, because the filter waits for another program.
        let names = self.set_names(&view).await;
        let mut rules = filter.apply(&view).await;
        if repair && self.filtered {
            rules = filter.repair(&view).await.and(rules);
        }
        let rules = rules.map_err(failed("set the packet filter"));
        self.filtered |= rules.is_ok();
        if !self.filtered {
            // Without rules, the peers would reach all namespaces.
            return rules;
        }
        self.offer_tests(netlink, &view, repair).await;
        let routes =
            self.set_routes(netlink, routes::wanted(&view, mtu), repair).await.map_err(failed("set the routes of ring0"));
        let peers = self.set_peers(&view, mtu, repair).await.map_err(failed("set the peers of ring0"));
        link.map_err(failed("configure ring0")).and(names).and(rules).and(routes).and(peers)
    }

    /// A host without the stand-in still carries traffic, so only the tests report its error.
    async fn offer_tests(&mut self, netlink: &Netlink, view: &NetworkView, repair: bool) {
        let is_due = match &self.stand_in {
            None => true,
            Some(Err(_)) => repair,
            Some(Ok(stand_in)) => repair && stand_in.is_broken(netlink).await,
        };
        if is_due && let Some(local) = view.local {
            self.stand_in = Some(StandIn::create(netlink, local.block).await);
        }
        self.probes.set_offer(Offer::new(matches!(self.stand_in, Some(Ok(_))), !process_subnets(view).is_empty()));
    }

    async fn set_names(&mut self, view: &NetworkView) -> Result<(), String> {
        let address = self.address;
        let dns = match self.dns.take() {
            Some(dns) => dns,
            None => DnsServer::bind(address)
                .await
                .map_err(|error| format!("the DNS server cannot listen on {address}:{LISTEN_PORT}: {error}; free this port"))?,
        };
        self.dns.insert(dns).update(view);
        Ok(())
    }

    async fn set_routes(&mut self, netlink: &Netlink, wanted: BTreeSet<Route>, repair: bool) -> io::Result<()> {
        if repair || wanted != self.routes {
            self.routes.clear();
            netlink.set_routes(self.index, self.address, &wanted).await?;
            self.routes = wanted;
        }
        Ok(())
    }

    async fn set_peers(&mut self, view: &NetworkView, mtu: u16, repair: bool) -> io::Result<()> {
        if !repair && remote_peers(view).eq(&self.peers) {
            return Ok(());
        }
        let configs: Vec<_> =
            remote_peers(view).map(|peer| PeerConfig { public_key: peer.tunnel.public_key, allowed: peer.block }).collect();
        self.tunnel.set_peers(&configs).await?;
        let stats = self.stats().await?;
        for peer in remote_peers(view) {
            let first = peer.tunnel.endpoints.first().copied();
            let moved = self.peers.iter().any(|old| old.node == peer.node && old.tunnel.endpoints != peer.tunnel.endpoints);
            if moved && !self.probes.state(node_address(peer.block)).outbound() {
                self.set_endpoint(peer, first).await;
            } else if stats.get(&peer.tunnel.public_key).is_none_or(|stats| stats.endpoint.is_none()) {
                self.set_endpoint(peer, self.learned.get(&peer.node).copied().or(first)).await;
            }
        }
        self.peers = remote_peers(view).cloned().collect();
        self.learned.retain(|node, _| view.peers.contains_key(node));
        self.probes.set_peers(self.peers.iter().map(|peer| (node_address(peer.block), path_mtu(peer, mtu))).collect());
        Ok(())
    }

    /// An unusable endpoint of one peer is no problem of this host.
    async fn set_endpoint(&self, peer: &Peer, endpoint: Option<SocketAddr>) {
        if let Some(endpoint) = endpoint
            && let Err(error) = self.tunnel.set_endpoint(&peer.tunnel.public_key, endpoint).await
        {
            tracing::warn!("cannot use the endpoint {endpoint} of node '{}': {error}", peer.name);
        }
    }

    async fn stats(&self) -> io::Result<BTreeMap<[u8; 32], PeerStats>> {
        Ok(self.tunnel.peers().await?.into_iter().map(|stats| (stats.public_key, stats)).collect())
    }

    /// Runs one round of probes. Returns whether the set of reachable peers changed.
    pub(crate) async fn probe(&mut self) -> bool {
        let stats = self.stats().await.unwrap_or_default();
        for peer in &self.peers {
            let state = self.probes.state(node_address(peer.block));
            if state.missed == 0 && state.outbound() {
                self.learned.extend(stats.get(&peer.tunnel.public_key).and_then(|stats| Some((peer.node, stats.endpoint?))));
            }
            self.set_endpoint(peer, state.next_endpoint(self.learned.get(&peer.node).copied(), &peer.tunnel.endpoints)).await;
        }
        self.probes.send_round();
        let down: Vec<_> =
            self.peers.iter().map(|peer| peer.block).filter(|block| self.probes.state(node_address(*block)).is_down()).collect();
        let changed = down != self.down;
        if changed {
            tracing::info!(blocks = ?down, "the set of unreachable peers changed");
            self.down = down;
        }
        changed
    }

    /// `tested` is the start of a test. Earlier answers do not count then.
    pub(crate) async fn status(&self, tested: Option<Instant>) -> Vec<PeerStatus> {
        let stats = self.stats().await.unwrap_or_default();
        let status = |peer: &Peer| {
            let (state, stats) = (self.probes.state(node_address(peer.block)), stats.get(&peer.tunnel.public_key));
            let handshake = stats.and_then(|stats| stats.last_handshake?.duration_since(UNIX_EPOCH).ok());
            let outbound = state.outbound() && state.answered >= tested;
            PeerStatus {
                node: peer.node,
                name: peer.name.clone(),
                port: peer.tunnel.port,
                endpoint: stats.and_then(|stats| stats.endpoint),
                last_handshake: handshake.map(|since| Timestamp(since.as_millis() as i64)),
                outbound,
                inbound: state.inbound(),
                large_packets: (outbound && tested.is_some()).then_some(state.answered_large >= tested),
                round_trip: state.round_trip_span(),
                received: stats.map_or(0, |stats| stats.received),
                sent: stats.map_or(0, |stats| stats.sent),
            }
        };
        self.peers.iter().map(status).collect()
    }
}

/// The view in which no endpoint of an unreachable block is ready.
fn reachable<'a>(view: &'a NetworkView, down: &[Ipv4Net]) -> Cow<'a, NetworkView> {
    let mut view = Cow::Borrowed(view);
    for block in down {
        for (_, endpoint) in view.to_mut().endpoints.range_mut(block.network()..=block.broadcast()) {
            endpoint.ready = false;
        }
    }
    view
}
