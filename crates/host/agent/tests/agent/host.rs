//! A test host: a persistent runtime and ledger, and an agent that can be killed and restarted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ring_agent::{
    Agent, AgentConfig, AgentError, AgentTiming, ConnectError, ControlConnector, DiskRules, HostRules, Ledger, LedgerError,
    Record,
};
use ring_runtime::{FakeCall, FakeRuntime, Ingress, Runtime};
use ring_types::{InstanceId, Kind, Name, NodeId, RuntimeKind, Specification};
use tempfile::TempDir;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tonic::transport::{Channel, Endpoint};
use uuid::Uuid;

use crate::plane::Plane;

pub(crate) const NODE: NodeId = NodeId(Uuid::from_u128(1234));

/// Connects without TLS. The identity check belongs to the server.
struct Plain;

#[async_trait]
impl ControlConnector for Plain {
    async fn connect(&self, address: &str) -> Result<Channel, ConnectError> {
        let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|e| ConnectError(e.to_string()))?;
        endpoint.connect().await.map_err(|e| ConnectError(e.to_string()))
    }
}

pub(crate) struct Host {
    pub(crate) plane: Plane,
    pub(crate) runtime: FakeRuntime,
    pub(crate) other_runtimes: Vec<Arc<dyn Runtime>>,
    pub(crate) dir: TempDir,
    pub(crate) addresses: Vec<String>,
    pub(crate) disk: DiskRules,
    pub(crate) rules: HostRules,
    pub(crate) drain_on_stop: Option<Duration>,
    /// Time for which a process must run before it is reported as running.
    pub(crate) settle: Duration,
    pub(crate) clearing_delay: Duration,
    pub(crate) ingress: Option<Arc<dyn Ingress>>,
    agent: Option<Running>,
}

struct Running {
    task: JoinHandle<Result<(), AgentError>>,
    stop: oneshot::Sender<()>,
}

pub(crate) fn job() -> Specification {
    let name = |text| Name::new(text).unwrap();
    Specification::new(name("ns"), name("job"), Kind::Job, RuntimeKind::Docker, "job:1")
}

impl Host {
    /// A host without a running agent.
    pub(crate) async fn new() -> Self {
        Self::of(job()).await
    }

    /// A host whose instances have this specification.
    pub(crate) async fn of(spec: Specification) -> Self {
        let plane = Plane::start(spec).await;
        let runtime = FakeRuntime::new(RuntimeKind::Docker);
        let addresses = vec![plane.address.to_string()];
        let dir = tempfile::tempdir().unwrap();
        Self {
            plane,
            runtime,
            other_runtimes: Vec::new(),
            dir,
            addresses,
            disk: DiskRules::default(),
            rules: HostRules::default(),
            drain_on_stop: None,
            settle: Duration::ZERO,
            clearing_delay: Duration::from_hours(1),
            ingress: None,
            agent: None,
        }
    }

    /// A host with an agent in a session.
    pub(crate) async fn connected() -> Self {
        let mut host = Self::new().await;
        host.start();
        host.plane.wait("the first session", |state| state.sessions > 0).await;
        host
    }

    pub(crate) fn start(&mut self) {
        assert!(self.agent.is_none(), "the agent is already running");
        let config = AgentConfig {
            disk: self.disk,
            data_dir: self.dir.path().to_owned(),
            node: NODE,
            control_addresses: self.addresses.clone(),
            connector: Arc::new(Plain),
            runtimes: [vec![Arc::new(self.runtime.clone()) as Arc<dyn Runtime>], self.other_runtimes.clone()].concat(),
            labels: BTreeMap::from([("zone".to_owned(), "a".to_owned())]),
            address: String::new(),
            capacity: None,
            drain_on_stop: self.drain_on_stop,
            rules: self.rules.clone(),
            timing: AgentTiming {
                probe_interval: Duration::from_millis(50),
                retry_delay: ring_types::Backoff::millis(5, 50),
                max_reconnect_delay: Duration::from_millis(200),
                claim_retry_delay: Duration::from_millis(50),
                min_uptime: self.settle,
                clearing_delay: self.clearing_delay,
                ..AgentTiming::default()
            },
            network: None,
            ingress: self.ingress.clone(),
            host: ring_agent::HostProcess::default(),
            max_instances: None,
        };
        let (stop, mut stopped) = oneshot::channel::<()>();
        let task = tokio::spawn(async move {
            loop {
                let shutdown = async {
                    let _ = (&mut stopped).await;
                };
                // A killed process releases its ledger immediately. An aborted task releases it after its last part has stopped.
                match Agent::new(config.clone()).run(shutdown).await {
                    Err(AgentError::Ledger(LedgerError::InUse(_))) => tokio::task::yield_now().await,
                    other => return other,
                }
            }
        });
        self.agent = Some(Running { task, stop });
    }

    /// Aborts the agent at any point, like kill -9.
    pub(crate) async fn kill(&mut self) {
        let agent = self.agent.take().unwrap();
        agent.task.abort();
        let _ = agent.task.await;
    }

    /// Shuts the agent down.
    pub(crate) async fn stop(&mut self) {
        let agent = self.agent.take().unwrap();
        agent.stop.send(()).unwrap();
        agent.task.await.unwrap().unwrap();
    }

    /// Waits until the agent stops by itself, and returns its error.
    pub(crate) async fn ends(&mut self) -> AgentError {
        let agent = self.agent.take().unwrap();
        let ended = tokio::time::timeout(Duration::from_secs(30), agent.task).await;
        drop(agent.stop);
        ended.unwrap().unwrap().unwrap_err()
    }

    /// The current records of the ledger.
    pub(crate) fn ledger(&self) -> BTreeMap<InstanceId, Record> {
        Ledger::peek(self.dir.path(), NODE).unwrap()
    }

    /// Waits until the agent has deleted the record of an instance.
    pub(crate) async fn forgets(&self, instance: InstanceId) {
        self.poll("its record to go", || !self.ledger().contains_key(&instance)).await;
    }

    /// Waits until the ledger has a record that satisfies `wanted`.
    pub(crate) async fn records(&self, instance: InstanceId, wanted: impl Fn(&Record) -> bool) {
        self.poll("a record", || self.ledger().get(&instance).is_some_and(&wanted)).await;
    }

    /// Waits until a call after the first `before` calls satisfies `wanted`.
    pub(crate) async fn calls_after(&self, before: usize, wanted: impl Fn(&FakeCall) -> bool) {
        self.poll("a call of the runtime", || self.runtime.calls()[before..].iter().any(&wanted)).await;
    }

    /// Polls a condition that has no notification.
    pub(crate) async fn poll(&self, what: &str, ready: impl Fn() -> bool) {
        let mut looks = tokio::time::interval(Duration::from_millis(2));
        let waited = tokio::time::timeout(Duration::from_secs(30), async {
            while !ready() {
                looks.tick().await;
            }
        });
        assert!(waited.await.is_ok(), "timed out while waiting for {what}");
    }
}
