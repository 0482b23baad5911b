//! Answers the requests on the socket of the network process.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ring_types::network::{NetworkUpdate, NetworkView, NodeNetwork, TunnelStatus, subnet_of};
use ring_types::{Backoff, InstanceId, RuntimeKind, UpdatePolicy};
use tokio::net::UnixListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{sleep, sleep_until, timeout};

use crate::check::{Checker, Findings, Source};
use crate::dns::GivenAddresses;
use crate::filter::has_connections;
use crate::probes::Probes;
use crate::protocol::{Attached, Connection, Request};
use crate::settings::Identity;

/// The client repeats its request after this time.
const ATTACH_WAIT: Duration = Duration::from_secs(1);
const CONNECTION_PAUSES: Backoff = Backoff::millis(20, 2_000);
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// A request for the main loop.
pub(crate) enum Event {
    /// An update with the number of its connection.
    Update(u64, NetworkUpdate),
    /// A request for the status, with the start of its test.
    Status(Option<Instant>, oneshot::Sender<TunnelStatus>),
}

/// The results of the main loop.
#[derive(Default)]
pub(crate) struct Published {
    pub(crate) description: NodeNetwork,
    /// The view that is in effect. None after an error.
    pub(crate) applied: Option<Arc<NetworkView>>,
    pub(crate) given: Option<Arc<GivenAddresses>>,
    pub(crate) probes: Option<Arc<Probes>>,
    pub(crate) stand_in: Option<Source>,
}

impl Published {
    fn attached(&self, instance: InstanceId, address: Ipv4Addr) -> Option<Attached> {
        let view = self.applied.as_ref()?;
        view.endpoints.get(&address).filter(|endpoint| endpoint.instance == instance)?;
        let is_process = view.subnets.get(&subnet_of(address))?.runtime == RuntimeKind::Process;
        Some(Attached { local: view.local?, mtu: self.description.tunnel.as_ref()?.mtu, is_process })
    }

    /// Whether a view is in effect in which no service leads to the addresses.
    fn has_removed(&self, addresses: &[Ipv4Addr]) -> bool {
        let is_listed = |view: &NetworkView, address| view.endpoints.get(address).is_some_and(|one| one.ready || one.wanted);
        self.applied.as_ref().is_some_and(|view| !addresses.iter().any(|address| is_listed(view, address)))
    }
}

#[derive(Clone)]
pub(crate) struct Server {
    pub(crate) identity: Identity,
    pub(crate) events: mpsc::Sender<Event>,
    pub(crate) checker: Arc<Checker>,
    pub(crate) published: watch::Receiver<Published>,
}

impl Server {
    pub(crate) async fn run(self, listener: UnixListener) {
        for number in 0..u64::MAX {
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(self.clone().serve(number, Connection::new(stream)))),
                Err(error) => {
                    tracing::warn!("cannot accept a connection: {error}");
                    sleep(ACCEPT_RETRY).await;
                }
            }
        }
    }

    async fn serve(mut self, number: u64, mut connection: Connection) -> io::Result<()> {
        connection.send(&self.identity).await?;
        loop {
            match connection.receive::<Request>().await? {
                Request::Update(update) => self.submit(Event::Update(number, update)).await?,
                Request::Describe => {
                    let Findings { faults, silent_peers } = self.checker.findings();
                    let description = NodeNetwork { faults, silent_peers, ..self.published.borrow().description.clone() };
                    connection.send(&Ok::<_, String>(description)).await?;
                }
                Request::Attach { instance, address } => connection.send(&self.attach(instance, address).await).await?,
                Request::WaitUnused(addresses) => {
                    let unused = timeout(UpdatePolicy::STOP_DELAY.duration(), self.wait_unused(&addresses)).await;
                    connection.send(&unused.unwrap_or_else(|late| Err(late.into())).map_err(|error| error.to_string())).await?;
                }
                Request::Check(targets) => connection.send(&Ok::<_, String>(self.checker.check(&targets).await)).await?,
                Request::Status { test } => connection.send(&Ok::<_, String>(self.status(test).await?)).await?,
            }
        }
    }

    async fn submit(&self, event: Event) -> io::Result<()> {
        self.events.send(event).await.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    async fn attach(&mut self, instance: InstanceId, address: Ipv4Addr) -> Result<Attached, String> {
        let _ = timeout(ATTACH_WAIT, self.published.wait_for(|state| state.attached(instance, address).is_some())).await;
        let state = self.published.borrow();
        let missing = "the node has not received the address: check `ring network status`";
        state.attached(instance, address).ok_or_else(|| state.description.problem.as_deref().unwrap_or(missing).to_owned())
    }

    async fn wait_unused(&mut self, addresses: &[Ipv4Addr]) -> io::Result<()> {
        let given = self.published.wait_for(|state| state.has_removed(addresses)).await.map_err(io::Error::other)?.given.clone();
        let given = given.ok_or(io::ErrorKind::NotConnected)?;
        // The name of a member still has the address, so another answer can follow.
        while let Some(end) = Some(given.valid_until(addresses)).filter(|end| *end > Instant::now()) {
            sleep_until(end.into()).await;
        }
        let mut pauses = CONNECTION_PAUSES;
        while has_connections(addresses.to_vec()).await? {
            sleep(pauses.next_delay()).await;
        }
        Ok(())
    }

    async fn status(&self, test: bool) -> io::Result<TunnelStatus> {
        let probes = self.published.borrow().probes.clone().filter(|_| test);
        let tested = probes.is_some().then(Instant::now);
        if let Some((probes, since)) = probes.zip(tested) {
            probes.test(since).await;
        }
        let (sender, reply) = oneshot::channel();
        self.submit(Event::Status(tested, sender)).await?;
        reply.await.map_err(io::Error::other)
    }
}
