//! The connection of the agent to the network process.

use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use ring_daemon::{Feed, Watchdog};
use ring_runtime::{ClusterAttachment, ClusterNetwork, RuntimeError};
use ring_types::network::{CheckTargets, NetworkUpdate, NetworkView, NodeNetwork, PathResult, TunnelStatus, node_address};
use ring_types::{InstanceId, StartFailure};
use rustix::process::Signal;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::directory::{DESCRIPTION, Directory};
use crate::protocol::{self, Attached, CHECK_TIMEOUT, Connection, Request, STATUS_TIMEOUT, no_answer};
use crate::settings::NetworkConfig;
use crate::{dns, filter, launch, lock};

const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(4);
const ATTACH_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY: Duration = Duration::from_millis(50);
const RESTART: Duration = Duration::from_secs(1);
const WATCHDOG: Watchdog = Watchdog { period: Duration::from_secs(5), seconds: 30 };
/// The client kills a process after this number of consecutive connection attempts without an answer.
const MAX_TIMEOUTS: u32 = 6;
/// Each waiting instance needs a connection.
const MAX_ATTACHING: usize = 64;

/// Keeps a network process running, and sends it the view. The process continues when the client is dropped.
pub struct NetworkClient {
    shared: Arc<Shared>,
    attaching: Semaphore,
    supervisor: Mutex<Option<AbortOnDropHandle<()>>>,
}

struct Shared {
    config: NetworkConfig,
    feed: Feed<NetworkView>,
    /// The error of the last start.
    failure: Mutex<Option<String>>,
}

impl Shared {
    async fn supervise(self: Arc<Self>) {
        let mut attempts = tokio::time::interval(RESTART);
        let mut timeouts = 0;
        loop {
            attempts.tick().await;
            attempts.reset();
            match launch::connect(&self.config).await {
                Ok(connection) => {
                    *lock(&self.failure) = None;
                    timeouts = 0;
                    self.send_updates(connection).await;
                }
                Err(error) => {
                    timeouts = if error.kind() == io::ErrorKind::TimedOut { timeouts % MAX_TIMEOUTS + 1 } else { 0 };
                    if timeouts == MAX_TIMEOUTS
                        && let Err(error) = launch::kill(&self.config)
                    {
                        tracing::warn!("cannot kill the network process: {error}");
                    }
                    if lock(&self.failure).replace(error.to_string()).is_none() {
                        tracing::warn!("{}", no_answer(&self.config.dir, error));
                    }
                }
            }
        }
    }

    /// Sends updates until the process ends or hangs. The main loop of the process answers the check.
    async fn send_updates(&self, mut connection: Connection) {
        let error = self.feed.send(&mut connection, Request::Update, Request::Status { test: false }, WATCHDOG).await;
        tracing::warn!("{}", no_answer(&self.config.dir, &error));
        if error.kind() == io::ErrorKind::TimedOut
            && let Err(error) = connection.signal(Signal::KILL)
        {
            tracing::warn!("cannot kill the network process: {error}");
        }
    }

    async fn exchange<T: DeserializeOwned>(&self, request: &Request) -> io::Result<Result<T, String>> {
        let mut connection = protocol::open(&self.config.dir).await?;
        let found: Value = connection.receive().await?;
        if found != launch::identity(&self.config)? {
            return Err(io::Error::other("the process is outdated"));
        }
        connection.send(request).await?;
        connection.receive().await
    }

    /// Repeats a request until it succeeds or the time ends.
    async fn call<T: DeserializeOwned>(&self, request: Request, limit: Duration, slots: Option<&Semaphore>) -> Result<T, String> {
        let mut refusal = None;
        let attempts = async {
            loop {
                let slot = if let Some(slots) = slots { slots.acquire().await.ok() } else { None };
                match self.exchange(&request).await {
                    Ok(Ok(reply)) => return reply,
                    Ok(Err(reason)) => refusal = Some(reason),
                    Err(_) => refusal = None,
                }
                drop(slot);
                sleep(RETRY).await;
            }
        };
        let reply = timeout(limit, attempts).await;
        reply.map_err(|_| {
            refusal.unwrap_or_else(|| no_answer(&self.config.dir, lock(&self.failure).as_deref().unwrap_or("timed out")))
        })
    }
}

impl NetworkClient {
    /// Starts or adopts the network process in the background. The caller must be in a Tokio runtime.
    pub fn start(config: NetworkConfig) -> Self {
        let shared = Arc::new(Shared { config, feed: Feed::default(), failure: Mutex::default() });
        let supervisor = AbortOnDropHandle::new(tokio::spawn(shared.clone().supervise()));
        Self { shared, attaching: Semaphore::new(MAX_ATTACHING), supervisor: Mutex::new(Some(supervisor)) }
    }

    /// Stops updates and restarts of the process.
    pub async fn disconnect(&self) {
        let supervisor = lock(&self.supervisor).take();
        if let Some(supervisor) = supervisor {
            supervisor.abort();
            let _ = supervisor.await;
        }
    }
}

#[async_trait]
impl ClusterNetwork for NetworkClient {
    async fn describe(&self) -> NodeNetwork {
        self.shared.call(Request::Describe, DESCRIBE_TIMEOUT, None).await.unwrap_or_else(|problem| {
            // The tunnel can still work, so the peers must keep its key.
            let last: Option<NodeNetwork> = Directory::open(&self.shared.config.dir).ok().and_then(|dir| dir.read(DESCRIPTION));
            NodeNetwork { problem: Some(problem), ..last.unwrap_or_default() }
        })
    }

    fn update(&self, update: NetworkUpdate) {
        self.shared.feed.push(update);
    }

    async fn attach(&self, instance: InstanceId, address: Ipv4Addr) -> Result<ClusterAttachment, RuntimeError> {
        let reply =
            self.shared.call::<Attached>(Request::Attach { instance, address }, ATTACH_TIMEOUT, Some(&self.attaching)).await;
        let Attached { local, mtu, is_process } = reply.map_err(|reason| {
            let message = format!("cannot attach the address {address} to the cluster network: {reason}");
            RuntimeError::start(StartFailure::Network, message)
        })?;
        Ok(ClusterAttachment {
            address,
            range: local.plan.range,
            dns: node_address(local.block),
            host_search: dns::host_resolver().search,
            mtu,
            cgroup: if is_process { filter::process_cgroup(self.shared.config.settings.node, address) } else { None },
        })
    }

    async fn wait_unused(&self, addresses: &[Ipv4Addr]) -> Result<(), String> {
        let reply = self.shared.exchange(&Request::WaitUnused(addresses.to_vec())).await;
        reply.map_err(|error| no_answer(&self.shared.config.dir, error))?
    }

    async fn status(&self, test: bool) -> Result<TunnelStatus, String> {
        self.shared.call(Request::Status { test }, STATUS_TIMEOUT, None).await
    }

    async fn check_paths(&self, targets: CheckTargets) -> Result<Vec<PathResult>, String> {
        self.shared.call(Request::Check(targets), CHECK_TIMEOUT, None).await
    }
}

#[cfg(test)]
mod tests {
    use ring_types::NodeId;
    use ring_types::network::{AddressPlan, LocalNetwork};

    use super::*;
    use crate::Settings;
    use crate::directory::SOCKET;

    fn update() -> NetworkUpdate {
        let plan = AddressPlan { range: AddressPlan::DEFAULT_RANGES[0], node_prefix: 21 };
        NetworkUpdate {
            complete: true,
            local: plan.blocks().next().map(|block| LocalNetwork { plan, block }),
            ..Default::default()
        }
    }

    #[tokio::test]
    async fn each_connection_below_a_long_path_receives_the_view() {
        let root = tempfile::tempdir().unwrap();
        let (dir, settings) = (root.path().join("d".repeat(200)), Settings::new(NodeId(uuid::Uuid::nil())));
        let listener = tokio::net::UnixListener::bind(Directory::create(&dir).unwrap().path(SOCKET)).unwrap();
        let config = NetworkConfig { dir, program: "/bin/false".into(), subcommand: String::new(), settings };
        let client = NetworkClient::start(config.clone());
        client.update(update());
        let twice = async {
            for _ in 0..2 {
                let mut connection = Connection::new(listener.accept().await.unwrap().0);
                connection.send(&launch::identity(&config).unwrap()).await.unwrap();
                assert_eq!(connection.receive::<Request>().await.unwrap(), Request::Update(update()));
            }
        };
        timeout(Duration::from_secs(20), twice).await.unwrap();
    }
}
