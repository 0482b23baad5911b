//! Implements the runtime interface for micro-VMs.

mod image_cleanup;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use futures::stream::BoxStream;
use ring_runtime::{
    AnonymousVolumes, ExecRequest, ExecSession, FoundInstance, Hint, ImageCheck, InstanceStats, KnownDir, LogLine, LogRequest,
    Observed, Prepared, Runtime, RuntimeError, StoredVolume, ThawPlan, VolumeFolder, Workload,
};
use ring_types::{InstanceId, RuntimeKind, RuntimeReport, Span};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::boot::GuestBoot;
use crate::config::{MIN_MEMORY, VmConfig};
use crate::guest::exec_and_stats;
use crate::host::files::{blocking, remove_file};
use crate::host::probe::HostProbe;
use crate::image::Images;
use crate::image::rootfs::RootfsProvider;
use crate::instance::observe::InstanceState;
use crate::instance::record::{self, BootSource, InstanceRecord};
use crate::instance::{Instances, not_found};
use crate::lifecycle::adopt::Adopter;
use crate::lifecycle::devices::DeviceManager;
use crate::lifecycle::prepare::Preparer;
use crate::lifecycle::resources::VmResources;
use crate::lifecycle::start::Starter;
use crate::lifecycle::stop;
use crate::logs;
use crate::machine::{MachineRequest, Machines};
use crate::vmm::api::{VmState, VmmApiError};

/// The micro-VM runtime of a host. Only one instance may use a data directory at a time.
pub struct VmRuntime {
    config: Arc<VmConfig>,
    /// The directory that contains the volumes and the files of this runtime.
    home: KnownDir,
    probe: Arc<HostProbe>,
    instances: Arc<Instances>,
    resources: Arc<VmResources>,
    machines: Arc<Machines>,
    preparer: Preparer,
    starter: Arc<Starter>,
    adopter: Arc<Adopter>,
    /// Ends the supervision when the runtime is dropped. Running instances continue.
    shutdown: DropGuard,
}

impl fmt::Debug for VmRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("VmRuntime").field("config", &self.config).finish_non_exhaustive()
    }
}

impl VmRuntime {
    /// Nothing may be written or deleted in a directory that has taken the place of the own one.
    async fn check_home(&self) -> Result<(), RuntimeError> {
        let home = self.home.clone();
        blocking(move || home.check()).await
    }

    /// Opens the runtime. Writes the files that guests boot, creates its directories, completes
    /// interrupted operations and supervises running instances. Deletes root file systems that were unused for a week.
    ///
    /// Returns [`RuntimeErrorKind::Other`] if the directories cannot be created or read. Missing requirements of the host are no
    /// error here, see [`Runtime::probe`].
    pub async fn new(config: VmConfig) -> Result<Self, RuntimeError> {
        let images = Arc::new(Images::new(config.images.clone()));
        let runtime = Self::with_roots(config, Arc::clone(&images) as Arc<_>).await?;
        // The copy must exist before an upgrade removes the kernel. Without a setting, the probe reports the error.
        if let Err(error) = runtime.starter.boot.files().await
            && runtime.config.kernel.is_some()
        {
            return Err(RuntimeError::other(error));
        }
        let cleaning = image_cleanup::clean_images(Arc::clone(&runtime.instances), images);
        let ended = runtime.shutdown.token().clone();
        tokio::spawn(async move { ended.run_until_cancelled(cleaning).await });
        Ok(runtime)
    }

    /// Opens the runtime with root file systems from `roots`. Creates its directories, completes interrupted operations and
    /// supervises running instances. Fails if the directories cannot be created or read.
    pub async fn with_roots(config: VmConfig, roots: Arc<dyn RootfsProvider>) -> Result<Self, RuntimeError> {
        let runtime = Self::build(config, roots)?;
        let instances = Arc::clone(&runtime.instances);
        let all = blocking(move || {
            instances.prepare_dirs()?;
            instances.ids()
        })
        .await?;
        for instance in &all {
            // An instance with unreadable records must not prevent the start of the runtime.
            if let Err(error) = runtime.adopter.resume(*instance).await {
                tracing::error!(%instance, %error, "cannot take over an instance");
            }
        }
        runtime.resources.devices.clean(&all.into_iter().collect()).await;
        Ok(runtime)
    }

    fn build(config: VmConfig, rootfs: Arc<dyn RootfsProvider>) -> Result<Self, RuntimeError> {
        let home = config.shares.volumes.parent().unwrap_or(&config.shares.volumes);
        let home = std::fs::create_dir_all(home)
            .and_then(|()| KnownDir::at(home))
            .map_err(|error| RuntimeError::other(format!("micro-VM runtime: cannot use {}: {error}", home.display())))?;
        let (config, shutdown) = (Arc::new(config), CancellationToken::new());
        let probe = Arc::new(HostProbe::new(Arc::clone(&config)));
        let instances = Arc::new(Instances::new(&config));
        let devices = DeviceManager::new(&config, Arc::clone(&instances))?;
        let resources = Arc::new(VmResources::new(Arc::clone(&instances), config.timeouts, devices));
        let (files, vms) = (Arc::clone(&instances), Arc::clone(&resources));
        let machines = Arc::new(Machines::new(files, vms, config.timeouts.guest, shutdown.clone()));
        let preparer = Preparer {
            host: config.host,
            min_memory: if config.kernel.is_some() { MIN_MEMORY } else { ring_types::Memory::MIN_GUEST },
            shares: config.shares.clone(),
            rootfs,
            instances: Arc::clone(&instances),
            resources: Arc::clone(&resources),
        };
        let starter = Arc::new(Starter {
            config: Arc::clone(&config),
            boot: GuestBoot::new(Arc::clone(&config)),
            probe: Arc::clone(&probe),
            instances: Arc::clone(&instances),
            resources: Arc::clone(&resources),
            machines: Arc::clone(&machines),
        });
        let adopter = Arc::new(Adopter::new(Arc::clone(&starter), shutdown.clone()));
        let shutdown = shutdown.drop_guard();
        Ok(Self { config, home, probe, instances, resources, machines, preparer, starter, adopter, shutdown })
    }
}

#[async_trait]
impl Runtime for VmRuntime {
    fn kind(&self) -> RuntimeKind {
        RuntimeKind::CloudHypervisor
    }

    /// A slow preparation downloads or converts the image. The size of its disk is unknown until the end.
    fn pull_progress(&self, _: &Workload) -> Option<ring_types::PullProgress> {
        Some(ring_types::PullProgress::default())
    }

    async fn probe(&self) -> RuntimeReport {
        self.probe.probe().await
    }

    fn supports_cluster_network(&self) -> bool {
        self.config.network.is_some()
    }

    async fn prepare(&self, workload: &Workload) -> Result<Prepared, RuntimeError> {
        self.check_home().await?;
        let lock = self.instances.lock(workload.instance);
        let _held = lock.lock().await;
        let state = self.adopter.observe(workload.instance).await?;
        if matches!(state, InstanceState::Absent | InstanceState::Created) {
            workload.check_volume_dirs(&self.config.shares.volumes)?;
            self.instances.storage().check(workload)?;
        }
        self.preparer.prepare(workload, state).await
    }

    async fn start(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let lock = self.instances.lock(instance);
        let _held = lock.lock().await;
        let state = self.adopter.observe(instance).await?;
        self.starter.start(instance, state).await
    }

    /// A signal to the VMM ends the machine without an exit status, and never reaches the program.
    async fn was_signalled(&self, _: InstanceId) -> Option<bool> {
        Some(false)
    }

    async fn inspect(&self, instance: InstanceId) -> Result<Observed, RuntimeError> {
        self.adopter.observe(instance).await.map(InstanceState::observed)
    }

    async fn has_lost_output(&self, instance: InstanceId, _: ring_types::Timestamp) -> bool {
        let logs = self.instances.dir(instance).logs();
        blocking(move || Ok(ring_runtime_host::logs::has_lost_output(&logs))).await.unwrap_or(true)
    }

    async fn list(&self) -> Result<Vec<FoundInstance>, RuntimeError> {
        let instances = Arc::clone(&self.instances);
        blocking(move || instances.list()).await
    }

    async fn stop(&self, instance: InstanceId, grace: Span) -> Result<(), RuntimeError> {
        let Some(machine) = self.adopter.wait_machine(instance).await? else { return Ok(()) };
        if let Err(error) = self.thaw(instance).await {
            tracing::warn!(%instance, %error, "cannot thaw the instance before its stop");
        }
        let (dir, api) = (self.instances.dir(instance), self.resources.api(instance));
        stop::stop(instance, &machine, (&dir, &api), grace).await
    }

    async fn remove(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        self.remove_keeping_volumes(instance).await?;
        let storage = self.instances.storage();
        blocking(move || storage.delete_created_by(instance)).await
    }

    async fn anonymous_volumes(&self, instance: InstanceId) -> Result<AnonymousVolumes, RuntimeError> {
        let lock = self.instances.lock(instance);
        let _held = lock.lock().await;
        let instances = Arc::clone(&self.instances);
        blocking(move || instances.keep_volumes(instance)).await
    }

    async fn image_settings(&self, instance: InstanceId) -> Result<ring_types::ImageSettings, RuntimeError> {
        let instances = Arc::clone(&self.instances);
        blocking(move || instances.image_settings(instance)).await
    }

    async fn delete_storage(&self, name: &str) -> Result<(), RuntimeError> {
        self.check_home().await?;
        let (storage, name) = (self.instances.storage(), name.to_owned());
        blocking(move || storage.delete(&name)).await
    }

    async fn remove_keeping_volumes(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        self.check_home().await?;
        let lock = self.instances.lock(instance);
        let _held = lock.lock().await;
        let state = self.adopter.observe(instance).await?;
        stop::remove(instance, state, (&self.instances, &self.resources, &self.machines)).await
    }

    async fn volume_folder(&self, volume: &StoredVolume) -> Result<Option<VolumeFolder>, RuntimeError> {
        let (volume, config) = (volume.clone(), Arc::clone(&self.config));
        blocking(move || volume.find_dir(&config.shares.volumes)).await
    }

    async fn volume_folders(&self) -> Result<Vec<PathBuf>, RuntimeError> {
        let config = Arc::clone(&self.config);
        blocking(move || ring_runtime::volume_dirs(&config.shares.volumes)).await
    }

    async fn create_volume(&self, volume: &StoredVolume) -> Result<PathBuf, RuntimeError> {
        self.check_home().await?;
        let (volume, config) = (volume.clone(), Arc::clone(&self.config));
        blocking(move || volume.create_dir(&config.shares.volumes)).await
    }

    async fn fetch_image(&self, workload: &Workload) -> Result<Prepared, RuntimeError> {
        self.preparer.fetch_image(workload).await
    }

    async fn freeze(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let (running, api) = (self.adopter.running(instance).await?, self.resources.api(instance));
        let failed = |error: VmmApiError| RuntimeError::other(error.to_string());
        if api.state().await.map_err(failed)? != VmState::Paused {
            exec_and_stats::flush(instance, &running).await?;
        }
        let mark = self.instances.dir(instance).frozen();
        blocking(move || std::fs::write(mark, "")).await?;
        api.pause().await.map_err(failed)
    }

    async fn thaw_plan(&self, instance: InstanceId) -> Result<Option<ThawPlan>, RuntimeError> {
        let socket = self.instances.dir(instance).api();
        Ok(Some(ThawPlan::Request { socket, method: "PUT".into(), path: "/api/v1/vm.resume".into() }))
    }

    async fn thaw(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let dir = self.instances.dir(instance);
        let mark = dir.frozen();
        // Without the mark, a VMM that hangs would delay each stop.
        if !blocking(move || mark.try_exists()).await? {
            return Ok(());
        }
        if let InstanceState::Running(_) = self.adopter.observe(instance).await? {
            self.resources.api(instance).resume().await.map_err(|error| RuntimeError::other(error.to_string()))?;
            // The answer to its heartbeat corrects the clock of the guest.
            if let Some(machine) = self.machines.get(instance) {
                let _ = machine.requests.try_send(MachineRequest::Send(ring_guest::ToGuest::Measure));
            }
        }
        blocking(move || remove_file(&dir.frozen())).await
    }

    fn hints(&self) -> BoxStream<'static, Hint> {
        self.machines.hints()
    }

    async fn logs(
        &self,
        instance: InstanceId,
        request: LogRequest,
    ) -> Result<BoxStream<'static, Result<LogLine, RuntimeError>>, RuntimeError> {
        if self.adopter.observe(instance).await? == InstanceState::Absent {
            return Err(not_found(instance));
        }
        let dir = self.instances.dir(instance);
        let logs = dir.logs();
        let ended = move || dir.exit().exists() || !dir.record().exists();
        Ok(logs::stream(&logs, request, ended))
    }

    async fn exec(&self, instance: InstanceId, request: ExecRequest) -> Result<ExecSession, RuntimeError> {
        exec_and_stats::exec(instance, self.adopter.running(instance).await?, request).await
    }

    async fn image_check(&self, instance: InstanceId) -> Result<Option<ImageCheck>, RuntimeError> {
        let path = self.instances.dir(instance).record();
        let record = blocking(move || record::read::<InstanceRecord>(&path)).await?.ok_or_else(|| not_found(instance))?;
        Ok(match record.boot {
            BootSource::Image(image) => image.check.map(|check| *check),
            BootSource::Disk(_) => None,
        })
    }

    async fn stats(&self, instance: InstanceId) -> Result<InstanceStats, RuntimeError> {
        let running = self.adopter.running(instance).await?;
        exec_and_stats::stats(instance, running, &self.resources.api(instance)).await
    }

    async fn delete_volume(&self, volume: &StoredVolume) -> Result<(), RuntimeError> {
        self.check_home().await?;
        let (volume, config) = (volume.clone(), Arc::clone(&self.config));
        blocking(move || volume.delete_dir(&config.shares.volumes)).await
    }
}
