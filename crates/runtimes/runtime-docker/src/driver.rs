//! The runtime operations of the Docker driver.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bollard::query_parameters::{RemoveContainerOptions, StopContainerOptions};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use ring_runtime::{
    AnonymousVolumes, ExecRequest, ExecSession, FoundInstance, Hint, ImageCheck, InstanceStats, LiveOutput, LogLine, LogRequest,
    MemoryUser, NativeHealth, Observed, Prepared, Runtime, RuntimeError, RuntimeErrorKind, StoredVolume, TerminalSize, ThawPlan,
    VolumeFolder, Workload,
};
use ring_types::{InstanceId, RuntimeKind, RuntimeReport, Span, StartFailure, Timestamp};
use tokio::time::{Instant, sleep, timeout};

use crate::client::{FILES_TIMEOUT, error_message, status};
use crate::config::DockerConfig;
use crate::containers::{Containers, absent};
use crate::full_disk::DiskWatch;
use crate::inherit::whole;
use crate::prepare::{fetch_image, prepare};
use crate::start::Starts;
use crate::state::observed;
use crate::{
    anonymous, events, exec, folders, freeze, health, interruptions, labels, logs, network, other_nodes, ports, process, stats,
    volumes,
};

/// Maximum number of concurrent container inspections.
const MAX_CONCURRENT: usize = 16;

/// Additional time for the engine to stop a container after the grace period.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Driver for the Docker or Podman engine of a host.
pub struct DockerRuntime {
    containers: Arc<Containers>,
    starts: Arc<Starts>,
    log_disk: DiskWatch,
}

impl fmt::Debug for DockerRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DockerRuntime").field("config", &self.containers.config).finish_non_exhaustive()
    }
}

impl DockerRuntime {
    /// Creates a driver. The engine does not have to run yet.
    pub fn new(config: DockerConfig) -> Self {
        let name = config.node.map(|node| format!("full-disk-{}-{node}", config.engine.kind()));
        let containers = Arc::new(Containers::new(config));
        let file = name.and_then(|name| containers.files.other_file(&name));
        let log_disk = DiskWatch::new(file, containers.config.disk_guard_command.clone());
        Self { containers, starts: Arc::default(), log_disk }
    }

    /// Such an engine has no data. One that has stopped since may have some.
    fn was_never_found(&self) -> bool {
        !self.is_present() && !self.containers.config.sockets.has_selected()
    }

    async fn remove_container(&self, instance: InstanceId, options: RemoveContainerOptions) -> Result<(), RuntimeError> {
        let found = self.containers.inspect(instance).await?;
        let networks = found.as_ref().map_or_default(network::container_networks);
        let deadline = Instant::now() + FILES_TIMEOUT;
        while let Some(id) = self.containers.id(instance).await? {
            let options = options.clone();
            let client = &self.containers.client;
            let request =
                client.request_within(FILES_TIMEOUT, |docker| async move { docker.remove_container(&id, Some(options)).await });
            match request.await? {
                Ok(()) => {}
                Err(error) if status(&error) == Some(404) => {}
                // Another client is removing the container. Retry until it has finished.
                Err(error) if error_message(&error).contains("already in progress") && Instant::now() < deadline => {
                    sleep(Duration::from_millis(50)).await;
                }
                Err(error) => {
                    return Err(client.error(RuntimeErrorKind::Other, &format!("cannot remove instance {instance}"), &error));
                }
            }
            self.containers.forget(instance);
        }
        if found.as_ref().and_then(whole::base_image).is_some() {
            self.containers.remove_reference(&whole::image_name(instance)).await?;
        }
        network::remove_unused(&self.containers, &networks).await;
        self.containers.files.remove(instance).await
    }
}

#[async_trait]
impl Runtime for DockerRuntime {
    fn kind(&self) -> RuntimeKind {
        self.containers.config.engine.kind()
    }

    async fn probe(&self) -> RuntimeReport {
        let (version, problem) = match timeout(PROBE_TIMEOUT, self.containers.probe_cache.probe(&self.containers.client)).await {
            Ok(Ok(version)) => (version, None),
            Ok(Err(error)) => (String::new(), Some(error.message)),
            Err(_) => (String::new(), Some(self.containers.client.timed_out().message)),
        };
        if let Some(folder) = self.containers.probe_cache.directories().pop().filter(|_| self.containers.is_local()) {
            self.log_disk.follow(folder);
        }
        RuntimeReport { kind: self.kind(), version, problem }
    }

    async fn ping(&self) -> Result<(), RuntimeError> {
        let client = &self.containers.client;
        let answer = timeout(PROBE_TIMEOUT, client.request(|docker| async move { docker.ping().await })).await;
        answer.map_err(|_| client.timed_out())??.map(drop).map_err(|error| client.unavailable(&error))
    }

    fn pull_progress(&self, workload: &Workload) -> Option<ring_types::PullProgress> {
        self.containers.pulls.progress(&workload.image())
    }

    fn is_present(&self) -> bool {
        let config = &self.containers.config;
        !config.optional || config.sockets.socket().is_some_and(std::path::Path::exists)
    }

    fn supports_cluster_network(&self) -> bool {
        // A slow engine does not describe itself during a probe, so the owner of its socket also counts.
        let address = self.containers.config.address();
        address.starts_with("unix://") && !crate::probe::is_user_socket(&address) && !self.containers.probe_cache.is_rootless()
    }

    fn images(&self) -> Option<&dyn ring_runtime::ImageStore> {
        Some(&*self.containers)
    }

    async fn prepare(&self, workload: &Workload) -> Result<Prepared, RuntimeError> {
        let names = network::names_for(workload);
        let mut needed = Vec::new();
        for name in &names {
            needed.push(self.containers.networks.acquire(name.clone()).await);
        }
        let prepared = async {
            let prepared = prepare(&self.containers, workload).await?;
            network::local::connect(&self.containers, workload).await.map(|()| prepared)
        };
        let prepared: Result<_, RuntimeError> = prepared.await;
        drop(needed);
        if matches!(&prepared, Err(error) if !error.retryable()) {
            network::remove_unused(&self.containers, &names).await;
        }
        prepared
    }

    async fn inherit_files(&self, from: InstanceId, to: InstanceId) -> Result<(), RuntimeError> {
        Box::pin(crate::inherit::inherit_files(&self.containers, from, to)).await
    }

    async fn start(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let refused = match self.starts.start(&self.containers, instance).await {
            Err(error) if error.kind == RuntimeErrorKind::Start(StartFailure::Network) => error,
            done => return done,
        };
        if network::is_missing(&refused) && network::restore(&self.containers, instance).await? {
            return self.starts.start(&self.containers, instance).await;
        }
        Err(ports::explain_conflict(&self.containers, instance, refused).await)
    }

    async fn inspect(&self, instance: InstanceId) -> Result<Observed, RuntimeError> {
        let found = self.containers.inspect(instance).await?;
        Ok(found.map_or(Observed::Absent, |container| observed(&container, self.containers.observation_context())))
    }

    async fn has_stopped_since(&self, finished_at: Timestamp) -> bool {
        // The containers of Podman do not depend on its service.
        self.kind() == RuntimeKind::Docker && interruptions::has_stopped_since(&self.containers, finished_at).await
    }

    async fn has_live_restore(&self) -> bool {
        interruptions::has_live_restore(&self.containers).await
    }

    async fn was_signalled(&self, instance: InstanceId) -> Option<bool> {
        let container = self.containers.inspect(instance).await.ok()??;
        if self.kind() == RuntimeKind::Podman {
            return interruptions::was_stopped_in_podman(&self.containers, &container).await.then_some(true);
        }
        interruptions::was_signalled(&self.containers, &container).await.then_some(true)
    }

    fn load(&self, instance: InstanceId) -> Option<ring_runtime::Load> {
        process::load(&self.containers, instance)
    }

    fn memory_users(&self, instances: &[InstanceId]) -> Vec<MemoryUser> {
        process::memory_users(&self.containers, instances)
    }

    async fn watch_output(&self, instance: InstanceId) {
        if let Ok(Some(process)) = self.process(instance).await {
            self.log_disk.guard(&process);
        }
    }

    async fn has_lost_output(&self, instance: InstanceId, started_at: Timestamp) -> bool {
        if self.log_disk.was_full_since(started_at).await {
            return true;
        }
        // The guard can have been killed together with the agent.
        !self.log_disk.has_watched_since(started_at)
            && logs::json_files::has_failed_write(&self.containers, instance, started_at).await
    }

    async fn lacked_host_memory(&self, instance: InstanceId) -> bool {
        let Ok(Some(container)) = self.containers.inspect(instance).await else { return false };
        interruptions::lacked_host_memory(&self.containers, container).await
    }

    async fn health(&self, instance: InstanceId) -> Result<Option<NativeHealth>, RuntimeError> {
        // Podman gets no health check from the driver, and a check of the image does not count.
        if self.kind() != RuntimeKind::Docker {
            return Ok(None);
        }
        let found = self.containers.inspect(instance).await?;
        found.map(|container| health::native(&container)).ok_or_else(|| absent(instance))
    }

    async fn image_check(&self, instance: InstanceId) -> Result<Option<ImageCheck>, RuntimeError> {
        let found = self.containers.inspect(instance).await?;
        found.map(|container| health::image::of_container(&container)).ok_or_else(|| absent(instance))
    }

    async fn list(&self) -> Result<Vec<FoundInstance>, RuntimeError> {
        let listed = self.containers.list(labels::node_filter(self.containers.config.node)).await?;
        let inspections =
            stream::iter(listed).map(|summary| self.containers.inspect_listed(summary)).buffer_unordered(MAX_CONCURRENT);
        let mut found: Vec<FoundInstance> = inspections.try_filter_map(|found| async move { Ok(found) }).try_collect().await?;
        found.sort_unstable_by_key(|found| found.instance);
        other_nodes::report(&self.containers).await;
        Ok(found)
    }

    async fn stop(&self, instance: InstanceId, grace: Span) -> Result<(), RuntimeError> {
        let Some(id) = self.containers.id(instance).await? else { return Ok(()) };
        // Docker continues a paused container after the signal, but Podman refuses the stop.
        if self.kind() == RuntimeKind::Podman {
            self.thaw(instance).await?;
        }
        let seconds = i32::try_from(grace.0.div_ceil(1000)).unwrap_or(i32::MAX);
        let options = StopContainerOptions { t: Some(seconds), signal: None };
        let time_limit = Duration::from_secs(seconds.unsigned_abs().into()) + STOP_TIMEOUT;
        let client = &self.containers.client;
        let request = client.request_within(time_limit, |docker| async move { docker.stop_container(&id, Some(options)).await });
        match request.await? {
            Ok(_) => Ok(()),
            Err(error) if status(&error) == Some(404) => Ok(()),
            Err(error) => Err(client.error(RuntimeErrorKind::Other, &format!("cannot stop instance {instance}"), &error)),
        }
    }

    async fn remove(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        self.remove_container(instance, RemoveContainerOptions { v: true, force: false, link: false }).await
    }

    async fn remove_keeping_volumes(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        self.remove_container(instance, RemoveContainerOptions { v: false, force: false, link: false }).await
    }

    async fn anonymous_volumes(&self, instance: InstanceId) -> Result<AnonymousVolumes, RuntimeError> {
        let found = self.containers.inspect(instance).await?;
        Ok(found.map_or_default(|container| anonymous::of_container(&self.containers.config, container)))
    }

    async fn image_settings(&self, instance: InstanceId) -> Result<ring_types::ImageSettings, RuntimeError> {
        self.containers.image_settings(instance).await
    }

    async fn delete_storage(&self, name: &str) -> Result<(), RuntimeError> {
        if !anonymous::is_anonymous(&self.containers.config, name) {
            return Ok(());
        }
        volumes::delete_anonymous(&self.containers.client, name).await
    }

    async fn process(&self, instance: InstanceId) -> Result<Option<String>, RuntimeError> {
        if !self.containers.is_local() {
            return Ok(None);
        }
        process::find(&self.containers, instance).await
    }

    async fn is_listening(&self, instance: InstanceId) -> Result<Option<bool>, RuntimeError> {
        Ok(self.process(instance).await?.and_then(|identity| process::is_listening(&identity)))
    }

    async fn wait_ended(&self, process: &str) {
        process::wait_ended(process).await;
    }

    async fn delete_volume(&self, volume: &StoredVolume) -> Result<(), RuntimeError> {
        if self.was_never_found() {
            return Ok(());
        }
        if self.containers.config.is_external_volume(&volume.namespace, volume.name.as_str()) {
            let message =
                format!("the volume is in external_volumes; delete its data with `{} volume rm {}`", self.kind(), volume.name);
            return Err(RuntimeError::other(message));
        }
        volumes::delete(&self.containers.client, volume).await
    }

    async fn volume_folder(&self, volume: &StoredVolume) -> Result<Option<VolumeFolder>, RuntimeError> {
        if self.was_never_found() {
            return Ok(None);
        }
        folders::find(&self.containers, volume).await
    }

    async fn volume_folders(&self) -> Result<Vec<PathBuf>, RuntimeError> {
        if self.was_never_found() || !self.containers.is_local() { Ok(Vec::new()) } else { folders::all(&self.containers).await }
    }

    async fn create_volume(&self, volume: &StoredVolume) -> Result<PathBuf, RuntimeError> {
        folders::create(&self.containers, volume).await
    }

    async fn fetch_image(&self, workload: &Workload) -> Result<Prepared, RuntimeError> {
        fetch_image(&self.containers, workload).await
    }

    async fn freeze(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        freeze::freeze(&self.containers, instance).await
    }

    async fn thaw_plan(&self, instance: InstanceId) -> Result<Option<ThawPlan>, RuntimeError> {
        freeze::thaw_plan(&self.containers, instance).await
    }

    async fn thaw(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        freeze::thaw(&self.containers, instance).await
    }

    fn hints(&self) -> BoxStream<'static, Hint> {
        events::hints(Arc::clone(&self.containers))
    }

    async fn logs(
        &self,
        instance: InstanceId,
        request: LogRequest,
    ) -> Result<BoxStream<'static, Result<LogLine, RuntimeError>>, RuntimeError> {
        logs::lines(Arc::clone(&self.containers), instance, request).await
    }

    async fn exec(&self, instance: InstanceId, request: ExecRequest) -> Result<ExecSession, RuntimeError> {
        exec::exec(&self.containers, instance, request).await
    }

    async fn attach(&self, instance: InstanceId, terminal: Option<TerminalSize>) -> Result<ExecSession, RuntimeError> {
        exec::attach(&self.containers, instance, terminal).await
    }

    async fn live_output(&self, instance: InstanceId) -> Result<Option<LiveOutput>, RuntimeError> {
        exec::live_output(&self.containers, instance).await.map(Some)
    }

    async fn stats(&self, instance: InstanceId) -> Result<InstanceStats, RuntimeError> {
        stats::stats(&self.containers, instance).await
    }
}
