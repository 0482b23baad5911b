//! Configuration of the agent.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ring_runtime::{ClusterNetwork, Ingress, Runtime};
use ring_state::HostFingerprint;
use ring_types::{Backoff, NodeCapacity, NodeId};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;

use crate::error::ConnectError;
use crate::host::disk::DiskRules;
use crate::host::rules::HostRules;

/// Opens connections to control nodes, with mutual TLS and the certificate of this node.
#[async_trait]
pub trait ControlConnector: Send + Sync + 'static {
    /// Connects to `address`, the `host:port` of a cluster port.
    async fn connect(&self, address: &str) -> Result<Channel, ConnectError>;

    /// Distinguishes this host from copies that have the same certificate.
    fn fingerprint(&self) -> Option<HostFingerprint> {
        None
    }

    /// The address of this host for other hosts, if it can change while the agent runs.
    fn current_address(&self) -> Option<String> {
        None
    }

    /// Receives the fingerprints of the trusted certificate authorities. The first one signs certificates. With `confirm`, the
    /// cluster waits until this node confirms the change. The call must return quickly.
    fn update_authorities(&self, fingerprints: &[String], confirm: bool) {
        let _ = (fingerprints, confirm);
    }
}

/// Configuration of an agent.
#[derive(Clone)]
pub struct AgentConfig {
    /// Directory of the ledger. Only the agent writes there.
    pub data_dir: PathBuf,
    /// The properties of the process that runs the agent.
    pub host: HostProcess,
    pub node: NodeId,
    /// Cluster ports of the first control nodes. Control nodes send the addresses of the others.
    pub control_addresses: Vec<String>,
    /// Opens the connections.
    pub connector: Arc<dyn ControlConnector>,
    /// Runtimes of this node.
    pub runtimes: Vec<Arc<dyn Runtime>>,
    /// The cluster network of this host.
    pub network: Option<Arc<dyn ClusterNetwork>>,
    /// The ingress of this host.
    pub ingress: Option<Arc<dyn Ingress>>,
    /// Labels of this node.
    pub labels: BTreeMap<String, String>,
    /// Address of this node for other hosts. Empty when unknown.
    pub address: String,
    /// Capacity of this node. None: the capacity of the host.
    pub capacity: Option<NodeCapacity>,
    /// The highest number of instances on this node.
    pub max_instances: Option<u32>,
    /// On shutdown, the agent drains the node and stops the remaining instances after this time. None: instances keep running.
    pub drain_on_stop: Option<Duration>,
    /// Rules for the access of instances to this host.
    pub rules: HostRules,
    /// Rules for the clean-up of images and for disk pressure.
    pub disk: DiskRules,
    /// Intervals and timeouts.
    pub timing: AgentTiming,
}

/// What the process of the agent knows about its host.
#[derive(Clone, Debug, Default)]
pub struct HostProcess {
    /// The path of the data directory for other processes, if [`AgentConfig::data_dir`] is valid only in this one.
    pub public_dir: Option<PathBuf>,
    /// Cancelled before the stop of the agent if the host shuts down. The agent then stops all instances.
    pub shutdown: CancellationToken,
    /// A file that can have a longer time for the moves of that shutdown.
    pub planned_reboot: Option<PathBuf>,
    /// A file outside the data directory, for a mark that stays when only this directory is restored. The roster is beside it.
    pub second_mark: Option<PathBuf>,
    /// Starts the process that thaws an instance if the agent dies during a pause. Without it, the next agent does that.
    pub thaw_guard_command: Vec<std::ffi::OsString>,
    /// The agent kills an instance that makes the host stall for lack of memory.
    pub kills_on_memory_stall: bool,
    /// Thousands of agents share this host in a benchmark, so none measures it or cleans its disk.
    pub is_shared: bool,
}

impl AgentConfig {
    /// The path of the data directory for engines and users.
    pub(crate) fn public_dir(&self) -> &std::path::Path {
        self.host.public_dir.as_deref().unwrap_or(&self.data_dir)
    }
}

impl fmt::Debug for AgentConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("AgentConfig");
        debug.field("node", &self.node).field("data_dir", &self.data_dir).field("control_addresses", &self.control_addresses);
        debug.finish_non_exhaustive()
    }
}

/// Intervals and timeouts of an agent.
#[derive(Clone, Copy, Debug)]
pub struct AgentTiming {
    /// Time between two checks of the runtimes.
    pub probe_interval: Duration,
    /// Timeout of a connection attempt.
    pub connect_timeout: Duration,
    /// Timeout of the welcome message. It allows for an election.
    pub welcome_timeout: Duration,
    /// The agent closes a session when a claim or report is not answered within this time.
    pub reply_timeout: Duration,
    /// First and longest delay before a failed operation is retried.
    pub retry_delay: Backoff,
    /// Longest delay before the next connection attempt.
    pub max_reconnect_delay: Duration,
    /// Interval of the inspection of running instances without hints.
    pub inspect_interval: Duration,
    /// Time between two measurements of instances with autoscaling.
    pub usage_interval: Duration,
    /// Delay before a rejected claim is requested again in the same session.
    pub claim_retry_delay: Duration,
    /// The agent reports a process as running after this time, or earlier when its readiness checks pass.
    pub min_uptime: Duration,
    /// Time for which an ended job stays in its runtime. Most clients read the output in this time.
    pub clearing_delay: Duration,
}

impl Default for AgentTiming {
    fn default() -> Self {
        Self {
            probe_interval: Duration::from_secs(10),
            connect_timeout: Duration::from_secs(3),
            welcome_timeout: Duration::from_secs(15),
            reply_timeout: Duration::from_secs(20),
            retry_delay: Backoff::millis(100, 15_000),
            max_reconnect_delay: Duration::from_secs(5),
            inspect_interval: Duration::from_mins(1),
            usage_interval: Duration::from_secs(5),
            claim_retry_delay: Duration::from_secs(5),
            min_uptime: Duration::from_secs(1),
            clearing_delay: Duration::from_mins(1),
        }
    }
}
