//! The interface between the agent and the runtimes. A driver executes operations on single instances. It makes no decisions
//! about restarts or rollouts.
//!
//! Every operation is idempotent, so that the agent can repeat it after a crash. A driver finds its instances by labels or record
//! files, not by its own memory.

#[cfg(feature = "conformance")]
pub mod conformance;
mod data;
mod error;
mod exec;
mod fake;
mod gpu;
mod health;
mod images;
mod ingress;
mod known_dir;
pub mod layer;
mod logs;
pub mod mounts;
mod network;
pub mod priority;
mod private;
pub mod registry;
mod removal;
mod stats;
mod stored;
mod thaw;
mod volumes;
mod workload;

use std::path::PathBuf;

use async_trait::async_trait;
use futures::stream::BoxStream;
use ring_types::{ImageSettings, InstanceId, RuntimeKind, RuntimeReport, Span, Timestamp};

pub use data::{AnonymousVolumes, ExistingData};
pub use error::{RuntimeError, RuntimeErrorKind, names_full_disk};
pub use exec::{ExecEvent, ExecInput, ExecRequest, ExecSession, TerminalSize};
pub use fake::{FakeCall, FakeExec, FakeRuntime, FakeScript, FakeStart};
pub use gpu::GpuKind;
pub use health::{ImageCheck, NativeHealth, NativeProbe, NativeVerdict};
pub use images::{ImageStore, StoredImage};
pub use ingress::Ingress;
pub use known_dir::KnownDir;
pub use logs::{LineCounter, LineSkipper, LiveOutput, LogLine, LogRequest, LogSource};
pub use network::{ClusterAttachment, ClusterNetwork};
pub use private::private_tmpfs;
pub use removal::remove_all;
pub use ring_support::now;
pub use stats::{InstanceStats, Load, MemoryUser};
pub use stored::{BlobSource, BlobStream, ImageSource, is_only_stored};
pub use thaw::ThawPlan;
pub use volumes::{StoredVolume, VolumeFolder, mark_file, sync_with_parents, volume_dirs};
pub use workload::{
    DEFAULT_FILE_MODE, FoundInstance, MountedFile, Observed, Prepared, RegistryLogin, Workload, file_mode, local_reference,
};

/// A hint that the state may have changed. The receiver has to inspect it. Hints can be lost, repeated and reordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hint {
    /// This instance may have changed.
    Instance(InstanceId),
    /// Any instance may have changed, because the stream had a gap.
    Everything,
}

/// The operations of one runtime on one host.
#[async_trait]
pub trait Runtime: Send + Sync + 'static {
    /// The type of this runtime.
    fn kind(&self) -> RuntimeKind;

    /// Checks whether the runtime is usable. It never fails: the report contains a problem. It returns within 5 seconds.
    async fn probe(&self) -> RuntimeReport;

    /// Checks whether the engine answers. It is cheaper than [`Self::probe`], and returns within 5 seconds.
    async fn ping(&self) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// False while the host shows no sign of an engine that its configuration does not require. The engine can appear later.
    fn is_present(&self) -> bool {
        true
    }

    /// Whether the driver can use [`Workload::network`], as of the last successful [`Self::probe`].
    fn supports_cluster_network(&self) -> bool {
        false
    }

    /// The images of the runtime, if the agent has to delete the unused ones.
    fn images(&self) -> Option<&dyn ImageStore> {
        None
    }

    /// Pulls the image and creates the instance without starting it. Does nothing if the instance exists in any state. It can
    /// take minutes. Dropping the future cancels the preparation without remains that affect a later call.
    async fn prepare(&self, workload: &Workload) -> Result<Prepared, RuntimeError>;

    /// The state of the pull that [`Self::prepare`] waits for. None without one.
    fn pull_progress(&self, workload: &Workload) -> Option<ring_types::PullProgress> {
        let _ = workload;
        None
    }

    /// Gives the prepared instance `to` the files that the ended instance `from` has added, changed or deleted outside its mounts.
    /// Both have the same specification. After an error or a cancellation, `to` can have a part of them.
    async fn inherit_files(&self, from: InstanceId, to: InstanceId) -> Result<(), RuntimeError> {
        let _ = (from, to);
        Err(RuntimeError::other(format!("the {} runtime cannot copy them", self.kind())))
    }

    /// Starts a prepared instance at most once. An instance that was started before stays unchanged. Returns after the process
    /// was seen alive or has exited.
    ///
    /// It also starts instances that an earlier run of the agent prepared. After [`RuntimeErrorKind::NotFound`],
    /// [`RuntimeErrorKind::Start`] and [`RuntimeErrorKind::Command`], the instance has certainly not run.
    async fn start(&self, instance: InstanceId) -> Result<(), RuntimeError>;

    /// The current state of an instance.
    async fn inspect(&self, instance: InstanceId) -> Result<Observed, RuntimeError>;

    /// Whether the engine is shutting down, or has stopped since `finished_at`. An exit at this time may then be the answer to
    /// the engine's stop signal, although it has an ordinary code.
    async fn has_stopped_since(&self, finished_at: Timestamp) -> bool {
        let _ = finished_at;
        false
    }

    /// Whether the engine now runs with the option that keeps its instances through its stop and its start.
    async fn has_live_restore(&self) -> bool {
        false
    }

    /// Whether another program has sent a stop signal to an instance that has exited. None if the runtime cannot know.
    async fn was_signalled(&self, instance: InstanceId) -> Option<bool> {
        let _ = instance;
        None
    }

    /// Whether the kernel has killed an instance for lack of memory although no limit of its own was exceeded.
    async fn lacked_host_memory(&self, instance: InstanceId) -> bool {
        let _ = instance;
        false
    }

    /// Lets [`Self::has_lost_output`] also know of losses while the agent is down. The agent calls it for each running job.
    async fn watch_output(&self, instance: InstanceId) {
        let _ = instance;
    }

    /// Whether the log of an exited instance can lack output, because its disk was full.
    async fn has_lost_output(&self, instance: InstanceId, started_at: Timestamp) -> bool {
        let _ = (instance, started_at);
        false
    }

    /// Measures those of `instances` that run here and can grow. It blocks, and does not use the engine.
    fn memory_users(&self, instances: &[InstanceId]) -> Vec<MemoryUser> {
        let _ = instances;
        Vec::new()
    }

    /// Reads the load from files of the kernel, which costs much less than [`Self::stats`]. None if that is not possible.
    fn load(&self, instance: InstanceId) -> Option<Load> {
        let _ = instance;
        None
    }

    /// All instances of ring on this host, in any state.
    async fn list(&self) -> Result<Vec<FoundInstance>, RuntimeError>;

    /// Sends the stop signal, and SIGKILL after `grace`. Returns when the process has exited. Succeeds when it is not running.
    async fn stop(&self, instance: InstanceId, grace: Span) -> Result<(), RuntimeError>;

    /// Removes an instance that has exited or was never started, with its container, files, logs and anonymous volumes. Succeeds
    /// when the instance does not exist.
    async fn remove(&self, instance: InstanceId) -> Result<(), RuntimeError>;

    /// The writable anonymous volumes of a prepared instance in any state. Empty when the instance does not exist. A later
    /// instance can mount them through [`ExistingData::slot_volumes`].
    async fn anonymous_volumes(&self, instance: InstanceId) -> Result<AnonymousVolumes, RuntimeError> {
        let _ = instance;
        Ok(AnonymousVolumes::new())
    }

    /// The settings of the image of a prepared instance in any state. Empty without an instance or an image.
    async fn image_settings(&self, instance: InstanceId) -> Result<ImageSettings, RuntimeError> {
        let _ = instance;
        Ok(ImageSettings::default())
    }

    /// Like [`Self::remove`], but the storage that [`Self::anonymous_volumes`] has returned stays.
    async fn remove_keeping_volumes(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        self.remove(instance).await
    }

    /// Deletes the storage of an anonymous volume. Succeeds when it does not exist. The caller ensures that no instance uses it.
    async fn delete_storage(&self, name: &str) -> Result<(), RuntimeError> {
        let _ = name;
        Ok(())
    }

    /// The identity of the process of a running instance, for [`Self::wait_ended`]. It is valid until the host restarts. None
    /// when this host cannot see the process, and for drivers that need no engine to detect an exit.
    async fn process(&self, instance: InstanceId) -> Result<Option<String>, RuntimeError> {
        let _ = instance;
        Ok(None)
    }

    /// Whether a running instance with its own network has a listening TCP socket that others can reach. None when this host cannot
    /// see its sockets.
    async fn is_listening(&self, instance: InstanceId) -> Result<Option<bool>, RuntimeError> {
        let _ = instance;
        Ok(None)
    }

    /// Returns when a result of [`Self::process`] has certainly ended. It does not use the engine.
    async fn wait_ended(&self, process: &str) {
        let _ = process;
        std::future::pending::<()>().await;
    }

    /// Deletes the data of a local volume. Succeeds when this runtime has none. The caller ensures that no instance uses the
    /// volume.
    async fn delete_volume(&self, volume: &StoredVolume) -> Result<(), RuntimeError> {
        let _ = volume;
        Ok(())
    }

    /// The folder with the data of a local volume. None when this runtime has no data for it. Fails when the data is not in a
    /// folder of this host.
    async fn volume_folder(&self, volume: &StoredVolume) -> Result<Option<VolumeFolder>, RuntimeError> {
        let _ = volume;
        Ok(None)
    }

    /// The folders of all volumes on this host, also of those that the cluster does not know.
    async fn volume_folders(&self) -> Result<Vec<PathBuf>, RuntimeError> {
        Ok(Vec::new())
    }

    /// Creates the empty storage of a volume durably, and returns its folder. Fails when the storage exists.
    async fn create_volume(&self, volume: &StoredVolume) -> Result<PathBuf, RuntimeError> {
        let _ = volume;
        Err(RuntimeError::other(format!("the {} runtime has no volumes: choose another runtime", self.kind())))
    }

    /// Gets the image like [`Self::prepare`], but creates no instance and no volume.
    async fn fetch_image(&self, workload: &Workload) -> Result<Prepared, RuntimeError> {
        let _ = workload;
        Ok(Prepared::default())
    }

    /// Suspends all processes of a running instance until [`Self::thaw`] or [`Self::stop`]. It still counts as running. After an
    /// error, a part of it can be frozen.
    async fn freeze(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let _ = instance;
        Err(RuntimeError::other(format!("the {} runtime cannot freeze instances", self.kind())))
    }

    /// Continues an instance, also one that an earlier run of the agent froze. Succeeds when it is not frozen or not running.
    async fn thaw(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let _ = instance;
        Ok(())
    }

    /// What another process has to do for [`Self::thaw`], if the agent dies while the instance is frozen.
    async fn thaw_plan(&self, instance: InstanceId) -> Result<Option<ThawPlan>, RuntimeError> {
        let _ = instance;
        Ok(None)
    }

    /// An endless stream of hints. It begins with [`Hint::Everything`] and repeats it after every gap.
    fn hints(&self) -> BoxStream<'static, Hint>;

    /// Output of an instance, oldest first. With `follow`, the stream ends after the instance has exited and all output was read.
    async fn logs(
        &self,
        instance: InstanceId,
        request: LogRequest,
    ) -> Result<BoxStream<'static, Result<LogLine, RuntimeError>>, RuntimeError>;

    /// Runs a command in a running instance. Returns [`RuntimeErrorKind::NotFound`] when the instance is not running.
    async fn exec(&self, instance: InstanceId, request: ExecRequest) -> Result<ExecSession, RuntimeError> {
        let _ = (instance, request);
        Err(RuntimeError::other(format!("the {} runtime cannot run commands in an instance", self.kind())))
    }

    /// Connects to the input and output of an [attached](ring_types::OneOff::is_attached) instance before its start, so that no
    /// output is lost. The events end with the output, and have no exit code. Only `close` ends the input, also if the agent dies.
    async fn attach(&self, instance: InstanceId, terminal: Option<TerminalSize>) -> Result<ExecSession, RuntimeError> {
        let _ = (instance, terminal);
        Err(RuntimeError::other(format!("the {} runtime cannot attach to an instance", self.kind())))
    }

    /// Connects to the output of an instance before its start. The log gets it too. The instance waits while the stream is not read,
    /// until it is dropped. None if the runtime has only the log.
    async fn live_output(&self, instance: InstanceId) -> Result<Option<LiveOutput>, RuntimeError> {
        let _ = instance;
        Ok(None)
    }

    /// Results of the runtime's own health check. None when the runtime does not check the instance, so that the agent has to
    /// probe it. [`ring_types::Specification::native_check`] selects the check.
    async fn health(&self, instance: InstanceId) -> Result<Option<NativeHealth>, RuntimeError> {
        let _ = instance;
        Ok(None)
    }

    /// The `HEALTHCHECK` of the image of an instance with [`ring_types::Probe::Image`]. None when the image has none. The agent
    /// runs this check unless [`Self::health`] has results, so the runtime must not run it without them.
    async fn image_check(&self, instance: InstanceId) -> Result<Option<ImageCheck>, RuntimeError> {
        let _ = instance;
        Ok(None)
    }

    /// Resource usage of a running instance. Returns [`RuntimeErrorKind::NotFound`] when the instance is not running.
    async fn stats(&self, instance: InstanceId) -> Result<InstanceStats, RuntimeError> {
        let _ = instance;
        Err(RuntimeError::other(format!("the {} runtime cannot measure instances", self.kind())))
    }
}
