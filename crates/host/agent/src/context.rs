//! State that all tasks of the agent share.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use ring_runtime::{ClusterAttachment, ClusterNetwork, Runtime, RuntimeError};
use ring_types::{InstanceId, NodeId, RuntimeKind, StartFailure};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::config::AgentTiming;
use crate::data::artifacts::ArtifactFolders;
use crate::data::blobs::Blobs;
use crate::data::freezer::Freezer;
use crate::data::uploads::Uploads;
use crate::data::volumes::Volumes;
use crate::data::{Folders, Storage};
use crate::host::disk::Disks;
use crate::host::drain_on_stop::DrainOnStop;
use crate::host::ingress::HostIngress;
use crate::host::path_resolver::PathResolver;
use crate::host::rules::HostRules;
use crate::host::stop_marks::StopMarks;
use crate::host::usage::HostHistory;
use crate::instance::ledger::Ledger;
use crate::instance::live_output::LiveOutputs;
use crate::instance::outbox::Outbox;
use crate::observation::export::Export;
use crate::observation::history::UsageHistory;
use crate::observation::search::Searches;
use crate::observation::stats::Sampler;
use crate::observation::stats_cache::StatsCache;
use crate::observation::usage_buffer::UsageBuffer;
use crate::session::Connection;
use crate::session::last_heartbeat::LastHeartbeat;

pub(crate) const NO_NETWORK: &str = "this node has no cluster network: see `ring network status`";

pub(crate) struct Context {
    pub(crate) node: NodeId,
    /// Boot id of the host. Empty when it cannot be read.
    pub(crate) host_boot: String,
    pub(crate) ledger: Ledger,
    pub(crate) outbox: Outbox,
    pub(crate) live_outputs: LiveOutputs,
    pub(crate) stats: Sampler,
    pub(crate) stats_cache: StatsCache,
    pub(crate) host_usage: Arc<HostHistory>,
    pub(crate) history: Arc<UsageHistory>,
    pub(crate) disks: Disks,
    pub(crate) searches: Searches,
    /// None without a collector.
    pub(crate) export: Option<Arc<Export>>,
    pub(crate) usage: UsageBuffer,
    pub(crate) drain_on_stop: DrainOnStop,
    /// Cancelled when the host begins to shut down.
    pub(crate) host_shutdown: CancellationToken,
    pub(crate) stop_marks: StopMarks,
    pub(crate) last_heartbeat: LastHeartbeat,
    pub(crate) runtimes: BTreeMap<RuntimeKind, Arc<dyn Runtime>>,
    pub(crate) network: Option<Arc<dyn ClusterNetwork>>,
    pub(crate) ingress: HostIngress,
    pub(crate) rules: HostRules,
    pub(crate) path_resolver: PathResolver,
    pub(crate) storage: Storage,
    pub(crate) folders: Folders,
    pub(crate) volumes: Volumes,
    pub(crate) blobs: Arc<Blobs>,
    pub(crate) uploads: Uploads,
    pub(crate) artifacts: ArtifactFolders,
    pub(crate) freezer: Arc<Freezer>,
    pub(crate) connection: watch::Receiver<Connection>,
    pub(crate) timing: AgentTiming,
}

impl Context {
    /// Waits until the cluster network of this host is ready for an instance.
    pub(crate) async fn attach(&self, instance: InstanceId, address: Ipv4Addr) -> Result<ClusterAttachment, RuntimeError> {
        let missing = || RuntimeError::start(StartFailure::Network, NO_NETWORK);
        self.network.as_ref().ok_or_else(missing)?.attach(instance, address).await
    }

    /// The runtime of this kind, if this node has one.
    pub(crate) fn runtime(&self, kind: RuntimeKind) -> Option<Arc<dyn Runtime>> {
        self.runtimes.get(&kind).cloned()
    }
}

/// Boot id of the host. Empty when it cannot be read.
pub(crate) fn boot_id() -> String {
    std::fs::read_to_string("/proc/sys/kernel/random/boot_id").map_or_default(|id| id.trim().to_owned())
}
