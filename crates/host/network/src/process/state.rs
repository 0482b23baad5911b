//! Keeps the host, the stored files and the description consistent with the view.

use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ring_types::RuntimeKind;
use ring_types::network::{
    DEFAULT_PORT, INTERFACE, LocalNetwork, NetworkView, NodeNetwork, NodeTunnel, STAND_IN_INTERFACE, TunnelStatus,
};
use tokio::sync::watch;

use crate::check::StandIn;
use crate::data_plane::{DataPlane, Learned, failed};
use crate::directory::{DESCRIPTION, Directory, ENDPOINTS, JOINED, PORT, VIEW};
use crate::dns::host_resolver;
use crate::filter::{self, Filter};
use crate::host::Host;
use crate::netlink::Netlink;
use crate::ownership::Ownership;
use crate::server::{Event, Published};
use crate::settings::Settings;
use crate::unreachable::UnreachableFile;

const REPAIR_ROUNDS: u64 = 5;
/// A shorter failure does not enter the description.
const REPORT_AFTER: Duration = Duration::from_secs(2);

pub(super) struct State {
    dir: Arc<Directory>,
    settings: Settings,
    key: [u8; 32],
    netlink: Netlink,
    filter: Filter,
    plane: Option<DataPlane>,
    ownership: Ownership,
    view: Arc<NetworkView>,
    /// The newest connection that sent an update. Late updates of older connections are ignored.
    sender: u64,
    unsaved: bool,
    learned: Learned,
    /// The host may have an interface or rules of this node.
    host_changed: bool,
    /// See [`JOINED`]. On such a host, a failure is a fault to repair. Other hosts may be unable to have the network.
    joined: bool,
    /// The addresses for which the host is configured.
    configured: Option<LocalNetwork>,
    /// The description without `failure`.
    offer: NodeNetwork,
    /// The last error, and the time of the first error since the last success.
    failure: Option<(String, Instant)>,
    rounds: u64,
    unreachable: UnreachableFile,
    published: watch::Sender<Published>,
}

impl State {
    /// Reads the stored files and inspects the host. The first round applies the view.
    pub(super) async fn restore(path: &Path, dir: Arc<Directory>, settings: Settings) -> io::Result<Self> {
        let mut view = NetworkView::default();
        view.apply(dir.read(VIEW).unwrap_or_default());
        let mut state = Self {
            key: dir.key()?,
            netlink: Netlink::open()?,
            filter: Filter::new(path, settings.node),
            plane: None,
            ownership: Ownership::default(),
            configured: view.local,
            view: Arc::new(view),
            sender: 0,
            unsaved: false,
            learned: dir.read(ENDPOINTS).unwrap_or_default(),
            host_changed: dir.has(VIEW),
            joined: dir.has(JOINED),
            offer: NodeNetwork::default(),
            failure: None,
            rounds: 0,
            unreachable: UnreachableFile::new(path),
            published: watch::Sender::new(Published::default()),
            dir,
            settings,
        };
        state.inspect().await?;
        state.publish(None);
        Ok(state)
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<Published> {
        self.published.subscribe()
    }

    /// Updates the offer of this host.
    async fn inspect(&mut self) -> io::Result<()> {
        if self.offer.tunnel.is_none() {
            let foreign = !self.host_changed && self.netlink.tunnel_index().await?.is_some();
            // A member that has lost `nft` keeps its offer, and the packet filter reports the failure.
            let requirements = if self.joined { Ok(()) } else { filter::check_requirements() };
            self.offer.problem = requirements.and_then(|()| self.ownership.acquire(foreign)).err();
        }
        let host = Host::new(self.netlink.interfaces().await?, &self.settings, self.view.local);
        self.offer.host_networks = host.networks(&host_resolver().servers);
        if self.offer.problem.is_some() {
            return Ok(());
        }
        if self.offer.runtimes.is_empty() {
            self.offer.runtimes = vec![RuntimeKind::Docker, RuntimeKind::Podman, RuntimeKind::CloudHypervisor];
            self.offer.runtimes.extend(filter::supports_processes().await.then_some(RuntimeKind::Process));
        }
        let port =
            self.settings.port.or(self.offer.tunnel.as_ref().map(|tunnel| tunnel.port)).unwrap_or_else(|| self.select_port());
        let public_key = ring_tunnel::public_key(&self.key);
        self.offer.tunnel = Some(NodeTunnel { public_key, port, endpoints: host.endpoints(port), mtu: host.mtu() });
        Ok(())
    }

    /// A node in the network keeps its port, because firewalls depend on it.
    fn select_port(&self) -> u16 {
        let is_free = |port: &u16| UdpSocket::bind((Ipv4Addr::UNSPECIFIED, *port)).is_ok();
        let stored = self.dir.read::<u16>(PORT).filter(|port| self.host_changed || is_free(port));
        let port = stored.or_else(|| (DEFAULT_PORT..=u16::MAX).find(is_free)).unwrap_or(DEFAULT_PORT);
        self.dir.store(PORT, &port);
        port
    }

    pub(super) async fn handle(&mut self, events: Vec<Event>) {
        let mut changed = false;
        for event in events {
            match event {
                Event::Update(sender, _) if sender < self.sender => {}
                Event::Update(sender, update) => {
                    Arc::make_mut(&mut self.view).apply(update);
                    (self.sender, self.unsaved, changed) = (sender, true, true);
                }
                Event::Status(tested, reply) => drop(reply.send(self.status(tested).await)),
            }
        }
        if changed {
            self.reconcile(false).await;
        }
    }

    /// Probes the peers, repairs the host if this is due, and stores the view.
    pub(super) async fn round(&mut self) {
        let mut repair = self.rounds.is_multiple_of(REPAIR_ROUNDS) || self.failure.is_some() || self.offer.problem.is_some();
        let mut changed = false;
        self.rounds += 1;
        if let Some(plane) = &mut self.plane {
            if plane.is_broken(&self.netlink).await {
                tracing::warn!("the tunnel has stopped, and is opened again");
                (self.plane, repair) = (None, true);
            } else {
                changed = plane.probe().await;
            }
        }
        self.unreachable.update(self.plane.as_ref().map_or(&[], |plane| &plane.down));
        if repair && let Err(error) = self.inspect().await {
            tracing::warn!("cannot read the interfaces of the host: {error}");
        }
        if repair || changed || self.filter.is_behind() {
            self.reconcile(repair).await;
        }
        self.save();
    }

    async fn reconcile(&mut self, repair: bool) {
        let result = self.apply(repair).await;
        self.joined |= self.plane.is_some() && self.filter.has_table();
        let previous = self.failure.take();
        if let Err(error) = result {
            if previous.as_ref().is_none_or(|(known, _)| *known != error) {
                tracing::warn!("{error}");
            }
            self.failure = Some((error, previous.map_or_else(Instant::now, |(_, since)| since)));
        }
        self.publish((self.failure.is_none() && self.plane.is_some()).then(|| self.view.clone()));
    }

    async fn apply(&mut self, mut repair: bool) -> Result<(), String> {
        let Some(own) = self.offer.tunnel.clone() else { return Ok(()) };
        // An unreadable stored view is no reason for a teardown.
        let has_left = self.view.local.is_none() && self.unsaved;
        if has_left || (self.configured.is_some() && self.configured != self.view.local) {
            self.tear_down().await.map_err(failed("remove the cluster network"))?;
        }
        let Some(local) = self.view.local else { return Ok(()) };
        if self.configured.is_none() {
            (self.configured, self.host_changed, self.unsaved) = (Some(local), true, true);
            self.save();
        }
        let plane = if let Some(plane) = &mut self.plane {
            plane
        } else {
            let mut plane = DataPlane::open(&self.netlink, local.block, &own, self.key, self.settings.device).await?;
            plane.learned.clone_from(&self.learned);
            repair = true;
            self.plane.insert(plane)
        };
        plane.apply(&self.netlink, &mut self.filter, &self.view, own.mtu, repair).await
    }

    /// Removes all changes of this node from the host.
    pub(super) async fn tear_down(&mut self) -> io::Result<()> {
        self.plane = None;
        if self.host_changed && self.ownership.is_owner() {
            self.netlink.delete_link(STAND_IN_INTERFACE).await?;
            self.netlink.delete_link(INTERFACE).await?;
            self.filter.remove().await?;
            tracing::info!("removed the cluster network from this host");
        }
        (self.configured, self.host_changed, self.joined) = (None, false, false);
        self.learned.clear();
        self.dir.delete(ENDPOINTS).and(self.dir.delete(JOINED)).and(self.dir.delete(VIEW))
    }

    pub(super) fn save(&mut self) {
        if self.joined && !self.dir.has(JOINED) {
            self.dir.store(JOINED, &true);
        }
        if self.unsaved && self.host_changed && self.view.local.is_some() {
            self.unsaved = !self.dir.store(VIEW, &self.view.to_update());
        }
        if let Some(plane) = &self.plane
            && plane.learned != self.learned
            && self.dir.store(ENDPOINTS, &plane.learned)
        {
            self.learned.clone_from(&plane.learned);
        }
    }

    fn publish(&self, applied: Option<Arc<NetworkView>>) {
        let mut description = self.offer.clone();
        let previous = self.published.borrow().description.clone();
        if let Some((error, since)) = &self.failure
            && since.elapsed() >= REPORT_AFTER
        {
            // The first text stays, because the errors of the filter can differ for each view.
            description.problem = previous.problem.clone().or_else(|| Some(error.clone()));
            if !self.joined {
                // The instances of this host then run without an address, and do not wait for a repair.
                description.runtimes.clear();
            }
        }
        if description != previous {
            self.dir.store(DESCRIPTION, &description);
        }
        self.published.send_replace(Published {
            description,
            applied,
            given: self.plane.as_ref().and_then(|plane| Some(plane.dns.as_ref()?.given.clone())),
            probes: self.plane.as_ref().map(|plane| plane.probes.clone()),
            stand_in: self.plane.as_ref().and_then(|plane| plane.stand_in.as_ref()).map(StandIn::source),
        });
    }

    async fn status(&self, tested: Option<Instant>) -> TunnelStatus {
        let port = self.offer.tunnel.as_ref().map_or(0, |tunnel| tunnel.port);
        let mut problem = self.offer.problem.as_ref().or(self.failure.as_ref().map(|(error, _)| error)).cloned();
        let Some(plane) = &self.plane else { return TunnelStatus { port, problem, ..TunnelStatus::default() } };
        if problem.is_none() && tested.is_some() {
            problem = filter::find_overlap(&self.view).await;
        }
        TunnelStatus { device: plane.kind().as_str().to_owned(), port, problem, peers: plane.status(tested).await }
    }
}
