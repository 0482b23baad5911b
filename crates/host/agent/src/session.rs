//! Sessions with control nodes. The agent connects to one control node after another while it runs.

mod addresses;
mod connection;
mod event_loop;
mod exec;
mod forward;
mod heartbeats;
mod incarnation;
pub(crate) mod last_heartbeat;
mod leftovers;
mod logs;
mod marks;
mod open;
mod paused;
mod removals;
mod requests;
mod runs;
mod streams;
mod views;
pub(crate) mod wire;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use ring_proto::Wire as _;
use ring_proto::agent::v1::agent_service_client::AgentServiceClient;
use ring_proto::agent::v1::{AgentMessage, Hello, agent_message, control_message};
use ring_types::{ClusterIncarnation, DataFormat, Epoch, NodeInfo};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;

pub use self::connection::Connection;
use self::open::{OpenSession, SessionEnd};
use crate::config::AgentConfig;
use crate::context::Context;
use crate::instance::instances::Instances;
use crate::session::last_heartbeat::since_boot;
pub(crate) use addresses::Addresses;
use event_loop::SessionLoop;
use incarnation::KnownIncarnation;
use marks::Marks;
use ring_support::jitter;
use ring_types::Backoff;
use runs::Runs;

/// Number of outgoing messages that can wait for the connection, without instance and command output.
const MESSAGE_QUEUE: usize = 32;
/// Number of output messages that can wait for the connection.
const OUTPUT_QUEUE: usize = 8;
/// Maximum size of a received message: a complete set of about ten thousand instances.
const LARGEST_MESSAGE: usize = 64 * 1024 * 1024;
/// Number of failed connection attempts after which their causes are logged again.
const WARN_AGAIN_AFTER: u32 = 60;
/// First delay before the next connection attempt.
const REDIAL_FIRST: Duration = Duration::from_millis(100);

/// Opens and runs the sessions.
pub(crate) struct Sessions {
    config: AgentConfig,
    context: Arc<Context>,
    instances: Arc<Instances>,
    info: watch::Receiver<NodeInfo>,
    connection: watch::Sender<Connection>,
    addresses: Addresses,
    incarnation: KnownIncarnation,
    runs: Runs,
    marks: Arc<Marks>,
    /// The heartbeats that the last session could omit. The number grows with the cluster.
    pause: u32,
}

impl Sessions {
    pub(crate) fn new(
        config: AgentConfig,
        context: Arc<Context>,
        instances: Arc<Instances>,
        info: watch::Receiver<NodeInfo>,
        connection: watch::Sender<Connection>,
    ) -> Self {
        let addresses = Addresses::load(&config.data_dir, &config.control_addresses);
        let followed = KnownIncarnation::load(&config.data_dir);
        let runs = Runs::begin(&config.data_dir, config.connector.fingerprint());
        let marks = Arc::new(Marks::load(&config));
        Self { config, context, instances, info, connection, addresses, incarnation: followed, runs, marks, pause: 0 }
    }

    /// Runs one session after another. Returns the reason when the node was removed from the cluster.
    pub(crate) async fn run(mut self) -> String {
        if let Some(reason) = self.runs.rejection() {
            return reason.to_owned();
        }
        let mut failures = 0;
        let mut logged = HashSet::new();
        loop {
            let address = self.addresses.next();
            let (welcomed, end) = match address {
                Some(address) => self.session(&address).await,
                None => (false, SessionEnd::Disconnected("no address of a control node is known".into())),
            };
            self.connection.send_modify(|connection| connection.control_node = None);
            let reason = match end {
                SessionEnd::NodeRemoved(reason) => {
                    self.context.ingress.switch_off();
                    return reason;
                }
                SessionEnd::Disconnected(reason) => reason,
            };
            failures = if welcomed { 1 } else { failures + 1 };
            let delay = jitter(Backoff::new(REDIAL_FIRST, self.config.timing.max_reconnect_delay).after(failures));
            // A disconnected node retries without end, so each cause is a warning only once in some time.
            if welcomed || failures % WARN_AGAIN_AFTER == 0 {
                logged.clear();
            }
            if logged.insert(reason.clone()) {
                tracing::warn!(why = reason, failures, "not connected to a control node; instances keep running");
            } else {
                tracing::debug!(why = reason, failures, "not connected to a control node");
            }
            tokio::time::sleep(delay).await;
        }
    }

    /// Runs one session with the control node at `address`. Returns true when the control node accepted the session.
    async fn session(&mut self, address: &str) -> (bool, SessionEnd) {
        let dialled = since_boot();
        let open = match self.open(address).await {
            Ok(open) => open,
            Err(end) => return (false, end),
        };
        let epoch = Epoch(open.welcome.epoch);
        self.context.last_heartbeat.record_answer(dialled);
        self.addresses.learn(&open.welcome.control_addresses);
        let format = DataFormat::of(open.welcome.format);
        if open.welcome.is_halted {
            tracing::warn!("the cluster has halted, so this agent only keeps its instances: see `ring status`");
        } else if format != DataFormat::CURRENT {
            tracing::warn!(
                "the cluster has data format {format}, and this agent has {}, so it only keeps its instances: run `ring host upgrade`",
                DataFormat::CURRENT
            );
        }
        if open.welcome.is_halted || format != DataFormat::CURRENT {
            let Err(end) = paused::run(open, &self.context, &self.instances).await;
            return (true, end);
        }
        tracing::info!(address, %epoch, instances = self.instances.count(), "connected to a control node");
        self.instances.session_opened(epoch);
        self.connection.send_replace(Connection {
            control_node: Some(address.to_owned()),
            node_name: open.welcome.node_name.clone(),
            epoch: Some(epoch),
        });
        let mut exchange = SessionLoop::new(Arc::clone(&self.context), Arc::clone(&self.instances), &open, self.info.clone());
        exchange.heartbeats = heartbeats::Heartbeats::with_pause(self.pause);
        let end = exchange.run(open, &mut self.addresses).await;
        if exchange.heartbeats.has_answer() {
            self.pause = exchange.heartbeats.may_skip;
        }
        (true, end)
    }

    fn hello(&mut self) -> Hello {
        Hello {
            node_id: self.config.node.to_string(),
            boot_id: self.runs.current.to_string(),
            info: Some(self.info.borrow_and_update().to_wire()),
            fingerprint: self.runs.fingerprint.map(|fingerprint| fingerprint.to_wire()),
            earlier_runs: self.runs.earlier().map(|run| run.to_wire()).collect(),
            generation: self.incarnation.known.0,
            marks: self.marks.entry.all(),
            rosters: self.marks.roster.all(),
        }
    }

    /// Connects, sends the hello message and waits for the welcome message.
    async fn open(&mut self, address: &str) -> Result<OpenSession, SessionEnd> {
        let lost = |what: &str, reason: String| SessionEnd::Disconnected(format!("{address}: {what}: {reason}"));
        let timing = self.config.timing;
        let channel = timeout(timing.connect_timeout, self.config.connector.connect(address))
            .await
            .map_err(|_| lost("connect", "timed out".into()))?
            .map_err(|e| lost("connect", e.to_string()))?;
        let (outgoing, ours) = mpsc::channel(MESSAGE_QUEUE);
        let (logs, log_output) = mpsc::channel(OUTPUT_QUEUE);
        let hello = AgentMessage { message: Some(agent_message::Message::Hello(self.hello())) };
        // The queue is new, so it has room.
        let _ = outgoing.try_send(hello);
        // Heartbeats and reports have priority, so that much output cannot make the node look unreachable.
        let messages = event_loop::prioritize(ReceiverStream::new(ours), ReceiverStream::new(log_output));
        let mut client = AgentServiceClient::new(channel).max_decoding_message_size(LARGEST_MESSAGE);
        let greeting = async {
            let mut inbound = client.session(messages).await?.into_inner();
            let first = inbound.next().await.transpose()?;
            Ok::<_, tonic::Status>((inbound, first.and_then(|message| message.message)))
        };
        let (inbound, first) = timeout(timing.welcome_timeout, greeting)
            .await
            .map_err(|_| lost("hello", "no welcome message".into()))?
            .map_err(|status| lost("hello", format!("{}: {}", status.code(), status.message())))?;
        match first {
            Some(control_message::Message::Welcome(welcome)) => {
                self.incarnation.accept(ClusterIncarnation(welcome.generation)).map_err(|reason| lost("rejected", reason))?;
                self.context.storage.follow(self.incarnation.known);
                let connector = Arc::clone(&self.config.connector);
                Ok(OpenSession { inbound, outgoing, logs, welcome, connector, marks: Arc::clone(&self.marks) })
            }
            Some(control_message::Message::Goodbye(goodbye)) if goodbye.fatal => {
                if goodbye.is_copy {
                    self.runs.reject(&goodbye.reason);
                }
                if goodbye.stops_instances {
                    tracing::warn!("{}; stopping all instances", goodbye.reason);
                    crate::host::shutdown::stop_all(&self.instances).await;
                }
                Err(SessionEnd::NodeRemoved(goodbye.reason))
            }
            Some(control_message::Message::Goodbye(goodbye)) => Err(lost("goodbye", goodbye.reason)),
            _ => Err(lost("hello", "the first message is not a welcome message".into())),
        }
    }
}
