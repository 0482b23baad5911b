//! Start and shutdown of the agent: opens the ledger, watches the runtimes and runs the sessions.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, OptionFuture};
use ring_runtime::{FoundInstance, Hint, Runtime, RuntimeError};
use ring_support::jitter;
use ring_types::NodeInfo;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_stream::StreamExt as _;
use tokio_util::sync::CancellationToken;

use crate::config::AgentConfig;
use crate::context::{Context, boot_id};
use crate::data::artifacts::ArtifactFolders;
use crate::data::blobs::Blobs;
use crate::data::freezer::Freezer;
use crate::data::uploads::{self, Uploads};
use crate::data::volumes::Volumes;
use crate::data::{Folders, Storage, storage};
use crate::error::AgentError;
use crate::host::disk::Disks;
use crate::host::drain_on_stop::DrainOnStop;
use crate::host::ingress::HostIngress;
use crate::host::node_info;
use crate::host::path_resolver::PathResolver;
use crate::host::runtimes::RuntimeReports;
use crate::host::stop_marks::StopMarks;
use crate::host::usage::{self as host_usage};
use crate::instance::instances::Instances;
use crate::instance::ledger::Ledger;
use crate::instance::live_output::LiveOutputs;
use crate::instance::outbox::Outbox;
use crate::observation::export::{Collector, Export};
use crate::observation::history::{self, UsageHistory};
use crate::observation::search::Searches;
use crate::observation::stats::Sampler;
use crate::observation::stats_cache::StatsCache;
use crate::observation::usage::{self};
use crate::observation::usage_buffer::UsageBuffer;
use crate::session::last_heartbeat::{LastHeartbeat, since_boot};
use crate::session::{Connection, Sessions};

/// Delay before a closed stream of hints is opened again.
const HINTS_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The process on a node that claims, runs and reports instances. Instances keep running when it stops.
#[derive(Debug)]
pub struct Agent {
    config: AgentConfig,
    connection: watch::Sender<Connection>,
    collector: Option<Arc<dyn Collector>>,
    started: CancellationToken,
}

impl Agent {
    /// Creates an agent. It does nothing until [`Agent::run`].
    pub fn new(config: AgentConfig) -> Self {
        Self { config, connection: watch::Sender::default(), collector: None, started: CancellationToken::new() }
    }

    /// Makes the agent send the output of its instances to a collector.
    pub fn export_to(&mut self, collector: Arc<dyn Collector>) {
        self.collector = Some(collector);
    }

    /// Resolves when the agent has opened its ledger.
    pub fn started(&self) -> impl Future<Output = ()> + Send + use<> {
        self.started.clone().cancelled_owned()
    }

    /// The current connection to the control plane.
    pub fn connection(&self) -> watch::Receiver<Connection> {
        self.connection.subscribe()
    }

    /// Runs until `shutdown` resolves. With [`AgentConfig::drain_on_stop`], the agent then drains the node first. At a
    /// shutdown of the host, it stops all instances.
    ///
    /// # Errors
    /// [`AgentError`] when the ledger cannot be opened, when the node was removed from the cluster, or when a task failed. After
    /// a failed task, start the agent again: it continues from the ledger.
    pub async fn run(self, shutdown: impl Future<Output = ()> + Send) -> Result<(), AgentError> {
        let Self { config, connection, collector, started } = self;
        let (ledger, records) = Ledger::open(&config.data_dir, config.node)?;
        let stop = CancellationToken::new();
        let context = Arc::new(open_context(&config, ledger, connection.subscribe(), collector, stop.clone()));
        tracing::info!(node = %config.node, instances = records.len(), "agent starting");
        started.cancel();
        let _stop_all = stop.clone().drop_guard();
        let (panics, mut panicked) = mpsc::unbounded_channel();
        let instances = Instances::new(Arc::clone(&context), records, stop, panics);
        let freezer = Arc::clone(&context.freezer);
        freezer.thaw_recorded(|instance, kind| Some((context.runtime(kind)?, instances.freeze_state(instance))));
        let _guard =
            config.host.kills_on_memory_stall.then(|| crate::host::memory_guard::start(config.runtimes.clone(), &instances));
        // Dropping this future aborts these tasks.
        let mut parts = JoinSet::new();
        let reports = RuntimeReports::new(&context, &instances);
        parts.spawn(storage::cleaner::clean_up(Arc::clone(&context), Arc::clone(&instances)));
        for runtime in context.runtimes.values() {
            parts.spawn(reports.clone().watch(Arc::clone(runtime), Arc::clone(&context), Arc::clone(&instances)));
            let (runtime, instances, context) = (Arc::clone(runtime), Arc::clone(&instances), Arc::clone(&context));
            parts.spawn(async move { watch_runtime(&runtime, &instances, &context).await });
        }
        if !config.host.is_shared {
            spawn_host_care(&mut parts, &context, &instances);
        }
        let export = context.export.clone();
        if let Some(export) = export.clone() {
            let instances = Arc::clone(&instances);
            parts.spawn(export.run(move |instance| instances.contains(instance)));
        }
        let (all, history) = (Arc::clone(&instances), Arc::clone(&context.history));
        let (drain_context, drain, planned) = (Arc::clone(&context), config.drain_on_stop, config.host.planned_reboot.clone());
        parts.spawn(async move { run_sessions(config, context, all, (connection, reports)).await });
        let stop_requested = async {
            shutdown.await;
            if drain_context.host_shutdown.is_cancelled() {
                crate::host::shutdown::run(&drain_context, &instances, drain.max(crate::host::shutdown::planned_time(planned)))
                    .await;
            } else if let Some(within) = drain {
                drain_context.drain_on_stop.drain(within).await;
            }
        };
        let result = tokio::select! {
            () = stop_requested => Ok(()),
            Some(what) = panicked.recv() => Err(AgentError::Internal(what)),
            Some(part) = parts.join_next() => match part {
                Ok(reason) => Err(AgentError::NodeRemoved(reason)),
                Err(error) => Err(AgentError::Internal(error.to_string())),
            },
        };
        parts.shutdown().await;
        freezer.wait_for_thaws().await;
        instances.stop().await;
        let _ = tokio::task::spawn_blocking(move || history.save(None)).await;
        if let Some(export) = export {
            export.save().await;
        }
        tracing::info!(running = instances.running().len(), "agent stopped");
        result
    }
}

/// Starts the measurements and the clean-up of the disk.
fn spawn_host_care(parts: &mut JoinSet<String>, context: &Arc<Context>, instances: &Arc<Instances>) {
    let counting = Arc::clone(context);
    parts.spawn(async move { counting.ingress.read_traffic(&counting.history).await });
    parts.spawn(usage::measure_periodically(Arc::clone(context), Arc::clone(instances)));
    parts.spawn(host_usage::measure_periodically(Arc::clone(&context.host_usage)));
    parts.spawn(history::sampler::sample_periodically(Arc::clone(context), Arc::clone(instances)));
    parts.spawn(crate::host::disk::care::run(Arc::clone(context), Arc::clone(instances)));
    parts.spawn(uploads::cleaner::run(Arc::clone(context), Arc::clone(instances)));
    parts.spawn(maintain_logs(Arc::clone(context), Arc::clone(instances)));
}

pub(crate) fn open_context(
    config: &AgentConfig,
    ledger: Ledger,
    connection: watch::Receiver<Connection>,
    collector: Option<Arc<dyn Collector>>,
    stop: CancellationToken,
) -> Context {
    let runtimes: BTreeMap<_, _> = config.runtimes.iter().map(|runtime| (runtime.kind(), Arc::clone(runtime))).collect();
    let host_boot = boot_id();
    let disks = Disks::open(&config.data_dir, config.disk, config.runtimes.clone()).shown_at(config.public_dir());
    let export =
        collector.map(|collector| Export::open(&config.data_dir, collector, Arc::clone(&disks.archive), runtimes.clone()));
    Context {
        node: config.node,
        last_heartbeat: LastHeartbeat::open(&config.data_dir, &host_boot, since_boot()),
        host_boot,
        ledger,
        outbox: Outbox::default(),
        live_outputs: LiveOutputs::default(),
        stats: Sampler::default(),
        stats_cache: StatsCache::default(),
        host_usage: Arc::default(),
        history: UsageHistory::new(&config.data_dir),
        disks,
        export: export.map(Arc::new),
        searches: Searches::default(),
        usage: UsageBuffer::default(),
        drain_on_stop: DrainOnStop::default(),
        host_shutdown: config.host.shutdown.clone(),
        stop_marks: StopMarks::open(&config.data_dir),
        runtimes,
        network: config.network.clone(),
        ingress: HostIngress::new(config.ingress.clone()),
        rules: config.rules.clone(),
        path_resolver: PathResolver::default(),
        storage: Storage::open(&config.data_dir),
        folders: Folders::open(&config.data_dir),
        volumes: Volumes::new(&config.data_dir),
        blobs: Blobs::new(config, connection.clone()),
        artifacts: ArtifactFolders::new(config.public_dir()),
        uploads: Uploads::new(config.public_dir()),
        freezer: Freezer::open(&config.data_dir, config.timing, config.host.thaw_guard_command.clone(), stop),
        connection,
        timing: config.timing,
    }
}

/// Collects the node information and runs the sessions. Returns the reason when the node was removed from the cluster.
async fn run_sessions(
    config: AgentConfig,
    context: Arc<Context>,
    instances: Arc<Instances>,
    (connection, reports): (watch::Sender<Connection>, RuntimeReports),
) -> String {
    let mut runtimes = reports.first(&instances).await;
    let first = node_info::gather(&config, &mut runtimes).await;
    let (sender, info) = watch::channel(NodeInfo { disk_pressure: context.disks.has_pressure().await, ..first });
    let sessions = Sessions::new(config.clone(), Arc::clone(&context), instances, info, connection);
    tokio::select! {
        why = sessions.run() => why,
        why = context.disks.publish_pressure(sender.clone()) => why,
        () = node_info::refresh_periodically(config, runtimes, sender) => "the check of the host and its runtimes stopped".to_owned(),
    }
}

/// Enforces the limits of the archive and of searches. Never returns.
async fn maintain_logs(context: Arc<Context>, instances: Arc<Instances>) -> String {
    loop {
        context.disks.archive.wait_for_sweep().await;
        context.searches.end_idle();
        instances.forget_origins();
        context.disks.archive.release_orphans(|instance| instances.is_gone(instance)).await;
        context.disks.archive.sweep().await;
    }
}

/// Forwards the hints of a runtime and lists its instances after each gap in the hints. Never returns.
async fn watch_runtime(runtime: &Arc<dyn Runtime>, instances: &Arc<Instances>, context: &Context) -> String {
    let kind = runtime.kind();
    let mut failures = 0;
    let mut listing = None;
    loop {
        let mut hints = runtime.hints();
        loop {
            tokio::select! {
                hint = hints.next() => {
                    let Some(hint) = hint else { break };
                    if hint == Hint::Everything {
                        listing = Some(list_after(Arc::clone(runtime), Duration::ZERO));
                    }
                    instances.hint(kind, hint);
                }
                found = OptionFuture::from(listing.as_mut()), if listing.is_some() => match found {
                    Some(Err(error)) => {
                        failures += 1;
                        tracing::debug!(runtime = %kind, failures, %error, "cannot list the instances of the runtime");
                        listing = Some(list_after(Arc::clone(runtime), jitter(context.timing.retry_delay.after(failures))));
                    }
                    found => {
                        (failures, listing) = (0, None);
                        instances.adopt(kind, found.and_then(Result::ok).unwrap_or_default());
                    }
                },
            }
        }
        tokio::time::sleep(HINTS_RETRY_DELAY).await;
    }
}

/// Lists the instances of a runtime after a delay.
fn list_after(runtime: Arc<dyn Runtime>, delay: Duration) -> BoxFuture<'static, Result<Vec<FoundInstance>, RuntimeError>> {
    Box::pin(async move {
        tokio::time::sleep(delay).await;
        runtime.list().await
    })
}
