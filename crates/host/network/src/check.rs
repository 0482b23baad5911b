//! Tests DNS and TCP from the network namespaces of instances, on request and every few seconds.
//!
//! The sockets belong to a running container of each bridge. So their packets pass the same bridge, hooks and NAT rules as those of
//! the workload. A [stand-in](stand_in) answers the connections of other nodes, and replaces the containers on a host without any.

mod engines;
mod firewall;
mod monitor;
mod namespace;
mod outgoing;
mod stand_in;
mod traffic;

use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::{Arc, Mutex};

use futures::future::join_all;
use ring_types::network::{
    CheckTargets, LocalNetwork, NetworkFault, NetworkView, PathResult, Peer, node_address, stand_in_address,
};
use ring_types::{NodeId, RuntimeKind};
use tokio::sync::{Semaphore, watch};

use crate::directory::Directory;
use crate::dns::{LISTEN_PORT, Transport};
use crate::filter::lost_checks;
use crate::lock;
use crate::netlink::Netlink;
use crate::peer::Offer;
use crate::probes::Probes;
use crate::routes::remote_peers;
use crate::server::Published;
use engines::EngineRules;
use firewall::Blocked;
use namespace::Namespace;
pub(crate) use stand_in::{Source, StandIn};

/// Each test opens up to two sockets for each node.
const MAX_CONCURRENT: usize = 4;
/// A message names this number of nodes.
const MAX_NAMES: usize = 5;

/// The faults that last.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Findings {
    pub(crate) faults: Vec<NetworkFault>,
    pub(crate) silent_peers: Vec<NodeId>,
}

pub(crate) struct Checker {
    published: watch::Receiver<Published>,
    netlink: Netlink,
    engines: EngineRules,
    findings: Mutex<Findings>,
    running: Semaphore,
}

/// The host at the start of a test.
struct Scene {
    view: Arc<NetworkView>,
    local: LocalNetwork,
    probes: Arc<Probes>,
    /// The UDP port of the tunnel.
    port: u16,
    /// One container of each bridge, and then the stand-in if it is needed. The list is never empty.
    sources: Vec<Namespace>,
    /// The number of containers in `sources`.
    containers: usize,
    has_stand_in: bool,
}

/// A listener for tests, with the name of its node.
type Destination<'a> = (&'a str, SocketAddrV4);

impl Checker {
    pub(crate) fn new(published: watch::Receiver<Published>, dir: Arc<Directory>) -> std::io::Result<Self> {
        let (netlink, engines) = (Netlink::open()?, EngineRules::new(dir));
        Ok(Self { published, netlink, engines, findings: Mutex::default(), running: Semaphore::new(MAX_CONCURRENT) })
    }

    pub(crate) fn findings(&self) -> Findings {
        lock(&self.findings).clone()
    }

    /// Tests all paths.
    pub(crate) async fn check(&self, targets: &CheckTargets) -> Vec<PathResult> {
        let Ok(_permit) = self.running.try_acquire() else {
            return PathResult::all_untested("the node already runs other tests; try again");
        };
        let scene = match self.scene().await {
            Ok(scene) => scene,
            Err(reason) => return PathResult::all_untested(&reason),
        };
        let (dns, external, tcp, mut outgoing, engines) = tokio::join!(
            scene.check_dns(),
            scene.check_external_dns(),
            scene.check_tcp(),
            outgoing::check(&scene, targets),
            self.engines.check(&self.netlink),
        );
        if engines.passed == Some(false) && outgoing.passed == Some(false) {
            // A file for nftables usually starts with `flush ruleset`, so one reload can cause both faults.
            let own = if firewall::has_closed_chain().await { outgoing.remedy.take() } else { None };
            outgoing.remedy =
                own.into_iter().chain(engines.remedy.clone()).reduce(|first, next| format!("{first}; then, {next}"));
        }
        vec![dns, external, tcp, outgoing, engines]
    }

    /// The error is the reason why no test can run.
    async fn scene(&self) -> Result<Scene, String> {
        let (view, probes, stand_in, port) = {
            let state = self.published.borrow();
            let port = state.description.tunnel.as_ref().map(|tunnel| tunnel.port);
            (state.applied.clone(), state.probes.clone(), state.stand_in.clone(), port)
        };
        let local = view.as_ref().and_then(|view| view.local);
        let (Some(view), Some(local), Some(probes), Some(stand_in), Some(port)) = (view, local, probes, stand_in, port) else {
            return Err("the cluster network is not configured on the host; see: ring network status".to_owned());
        };
        let mut sources = namespace::of_containers(&self.netlink, &view)
            .await
            .map_err(|error| format!("cannot find the containers of the host: {error}"))?;
        let (containers, has_stand_in) = (sources.len(), stand_in.is_ok());
        // A micro-VM has a routed link of its own, like the stand-in.
        let has_taps =
            view.subnets.values().any(|one| one.runtime == RuntimeKind::CloudHypervisor && view.is_local(one.prefix.network()));
        match stand_in {
            Ok(stand_in) if containers == 0 || has_taps => sources.push(stand_in),
            Err(reason) if containers == 0 => return Err(reason),
            _ => {}
        }
        Ok(Scene { view, local, probes, port, sources, containers, has_stand_in })
    }
}

impl Scene {
    fn name_server(&self) -> Ipv4Addr {
        node_address(self.local.block)
    }

    /// The errors of the sources that the name server does not answer.
    async fn dns_errors(&self) -> Vec<String> {
        let ask = |source| async move {
            let (udp, tcp) = tokio::join!(
                traffic::ask_cluster_name(source, self.name_server(), Transport::Udp),
                traffic::ask_cluster_name(source, self.name_server(), Transport::Tcp),
            );
            let failure = udp.map_err(|error| format!("UDP: {error}")).and(tcp.map_err(|error| format!("TCP: {error}")));
            failure.err().map(|error| format!("from {source} over {error}"))
        };
        join_all(self.sources.iter().map(ask)).await.into_iter().flatten().collect()
    }

    async fn check_dns(&self) -> PathResult {
        match self.dns_errors().await.first() {
            None => PathResult::passed(PathResult::DNS, "the name server answers over UDP and TCP"),
            Some(error) => self.blame(PathResult::DNS, Blocked::Cluster, &format!("DNS queries fail {error}")).await,
        }
    }

    /// A host without a working name server is no fault of the cluster network.
    async fn check_external_dns(&self) -> PathResult {
        let Some(source) = self.sources.iter().find(|source| !source.is_internal) else {
            return PathResult::untested(PathResult::EXTERNAL_DNS, "all containers of the node have only internal networks");
        };
        match traffic::ask_root(source, self.name_server()).await {
            Ok(true) => PathResult::passed(PathResult::EXTERNAL_DNS, "a name server of the host answers"),
            Ok(false) => {
                PathResult::untested(PathResult::EXTERNAL_DNS, "the name servers of the host are silent, or refuse public names")
            }
            Err(error) => PathResult::untested(PathResult::EXTERNAL_DNS, format!("the query failed: {error}")),
        }
    }

    /// The listeners of a peer. None if the tunnel is down, or the peer is too old to have any.
    fn listeners_of<'a>(&self, peer: &'a Peer) -> Vec<Destination<'a>> {
        let state = self.probes.state(node_address(peer.block));
        let offered = [(Offer::STAND_IN, stand_in_address(peer.block)), (Offer::PROCESSES, node_address(peer.block))];
        let offered = offered.into_iter().filter(|(offer, _)| state.outbound() && state.offer.contains(*offer));
        offered.map(|(_, address)| (peer.name.as_str(), SocketAddrV4::new(address, LISTEN_PORT))).collect()
    }

    /// Connects to the listeners of the peers, and returns the node and the error of each failure.
    async fn connect_to<'a>(&self, peers: &[&'a Peer]) -> Vec<(&'a str, String)> {
        let mut destinations: Vec<_> = peers.iter().flat_map(|peer| self.listeners_of(peer)).collect();
        // A filter blocks a whole bridge or host. So it is sufficient that each source and each destination occurs once.
        let count = if destinations.is_empty() { 0 } else { destinations.len().max(self.sources.len()) };
        destinations = destinations.into_iter().cycle().take(count).collect();
        let own = ("this node", SocketAddrV4::new(stand_in_address(self.local.block), LISTEN_PORT));
        let local = self.sources[..self.containers].iter().filter(|_| self.has_stand_in).map(|source| (own, source));
        let pairs = destinations.into_iter().zip(self.sources.iter().cycle()).chain(local);
        let attempts = pairs.map(|((name, address), source)| async move {
            traffic::connect(source, address).await.err().map(|error| (name, format!("from {source} to {address}: {error}")))
        });
        join_all(attempts).await.into_iter().flatten().collect()
    }

    async fn check_tcp(&self) -> PathResult {
        let peers: Vec<_> = remote_peers(&self.view).collect();
        let before = lost_checks().await;
        let failures = self.connect_to(&peers).await;
        if let Some((_, error)) = failures.first() {
            let nodes = names(failures.iter().map(|(name, _)| *name));
            let effect = format!("TCP connections fail ({nodes}), such as {error}");
            let is_remote = before.zip(lost_checks().await).is_some_and(|(before, after)| after.lost <= before.lost);
            if !is_remote {
                return self.blame(PathResult::TCP, Blocked::Cluster, &effect).await;
            }
            // If a tunnel has failed in the meantime, the counters do not tell which host blocks it.
            let has_failed = |peer: &Peer| failures.iter().any(|(name, _)| *name == peer.name.as_str());
            if peers.iter().any(|peer| has_failed(peer) && self.listeners_of(peer).is_empty()) {
                let remedy = firewall::tunnel_remedy(self.port).await.unwrap_or_else(|| "run the check again".to_owned());
                let cause = format!("{effect}; the tunnel is down");
                return PathResult::failed(PathResult::TCP, NetworkFault { cause, remedy });
            }
            let cause = format!("{effect}; this host lets them pass, so the firewall of the other host blocks them");
            let remedy = "run `ring nodes`, which shows the command for that host within a minute".to_owned();
            return PathResult::failed(PathResult::TCP, NetworkFault { cause, remedy });
        }
        let skipped = names(peers.iter().filter(|peer| self.listeners_of(peer).is_empty()).map(|peer| peer.name.as_str()));
        if !skipped.is_empty() {
            let mut reason = format!(
                "no listener for tests on {skipped}, because the tunnel is down, or the agent is older or lacks CAP_SYS_ADMIN"
            );
            if peers.iter().any(|peer| !self.probes.state(node_address(peer.block)).outbound())
                && let Some(remedy) = firewall::tunnel_remedy(self.port).await
            {
                reason = format!("{reason}; {remedy}");
            }
            return PathResult::untested(PathResult::TCP, reason);
        }
        match peers.len() {
            0 if self.containers == 0 || !self.has_stand_in => {
                PathResult::untested(PathResult::TCP, "no other node has a tunnel")
            }
            0 => PathResult::passed(PathResult::TCP, "connections pass on this host; no other node has a tunnel"),
            _ => PathResult::passed(PathResult::TCP, "connections reach all other nodes"),
        }
    }

    /// The failure of a path because of the firewall of this host.
    async fn blame(&self, path: &str, blocked: Blocked, effect: &str) -> PathResult {
        PathResult::failed(path, firewall::explain(self.local, self.port, blocked, effect).await)
    }
}

/// Lists the first different names.
fn names<'a>(all: impl Iterator<Item = &'a str>) -> String {
    let all: std::collections::BTreeSet<_> = all.collect();
    let first = all.iter().copied().take(MAX_NAMES).collect::<Vec<_>>().join(", ");
    if all.len() > MAX_NAMES { format!("{first} and {} more", all.len() - MAX_NAMES) } else { first }
}
