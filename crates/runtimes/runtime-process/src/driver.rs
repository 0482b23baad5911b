//! The runtime operations of the process driver.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::{fmt, fs, io};

use async_trait::async_trait;
use futures::stream::BoxStream;
use ring_runtime::priority::killed_for_host;
use ring_runtime::{
    AnonymousVolumes, ExecRequest, ExecSession, FoundInstance, Hint, InstanceStats, KnownDir, LiveOutput, LogLine, LogRequest,
    MemoryUser, Observed, Prepared, Runtime, RuntimeError, RuntimeErrorKind, StoredVolume, TerminalSize, ThawPlan, VolumeFolder,
    Workload, remove_all,
};
use ring_runtime_host::hints::Hints;
use ring_runtime_host::logs;
use ring_runtime_host::storage::Storage;
use ring_support::files::missing_ok;
use ring_support::locks::Locks;
use ring_types::{InstanceId, RuntimeKind, RuntimeReport, Span};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::cgroup::Cgroups;
use crate::layout::{InstanceDir, REMOVING};
use crate::observe::{State, observe};
use crate::record::{self, Exit, Record, Started};
use crate::secret_files::{self, SecretContents, SecretFiles};
use crate::{mounts, prepare};

/// Configuration of the process runtime.
#[derive(Clone, Debug)]
pub struct ProcessConfig {
    /// Directory for the instances only. It is created if it is missing.
    pub root: PathBuf,
    /// Command that calls [`crate::shim_main`] with all arguments after its own, such as `/proc/self/exe __shim`.
    pub shim_command: Vec<OsString>,
}

impl ProcessConfig {
    /// Directory of the named volumes, next to the instances: see [`StoredVolume::dir`].
    fn volumes(&self) -> PathBuf {
        self.root.with_file_name("volumes")
    }

    fn storage(&self) -> Storage {
        Storage::new(&self.root)
    }
}

/// The process runtime of a host. Only one may be open for each root directory.
pub struct ProcessRuntime {
    pub(crate) shared: Arc<Shared>,
    /// Stops the watching tasks when the runtime is dropped. Instances keep running.
    _watching: DropGuard,
}

/// State that the operations and the watching tasks share.
pub(crate) struct Shared {
    pub(crate) config: ProcessConfig,
    /// The root directory at the start. Shims need its real path, so the path cannot be pinned.
    root: KnownDir,
    pub(crate) cgroups: Cgroups,
    pub(crate) ended: CancellationToken,
    pub(crate) secret_files: SecretFiles,
    locks: Locks<InstanceId>,
    pub(crate) watched: Mutex<BTreeSet<InstanceId>>,
    changes: watch::Sender<u64>,
    hints: Hints,
}

impl fmt::Debug for ProcessRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProcessRuntime").field("config", &self.shared.config).finish_non_exhaustive()
    }
}

impl ProcessRuntime {
    /// Opens the runtime: creates its directory, completes interrupted removals, and watches the running instances.
    pub async fn open(config: ProcessConfig) -> Result<Self, RuntimeError> {
        let ended = CancellationToken::new();
        let root = config.root.clone();
        let root = tokio::task::spawn_blocking(move || clean_up(&root).and_then(|()| KnownDir::at(&root))).await;
        let shared = Arc::new(Shared {
            root: root.unwrap_or_else(|error| Err(io::Error::other(error))).map_err(failure)?,
            config,
            cgroups: Cgroups::detect(),
            ended: ended.clone(),
            secret_files: SecretFiles::open(secret_files::NAME),
            locks: Locks::default(),
            watched: Mutex::default(),
            changes: watch::Sender::new(0),
            hints: Hints::default(),
        });
        let runtime = Self { shared, _watching: ended.drop_guard() };
        for found in runtime.list().await? {
            runtime.shared.watch(found.instance);
        }
        Ok(runtime)
    }
}

#[async_trait]
impl Runtime for ProcessRuntime {
    fn kind(&self) -> RuntimeKind {
        RuntimeKind::Process
    }

    async fn probe(&self) -> RuntimeReport {
        let mounts = mounts::obstacle().map_or_default(|reason| format!(", no mounts ({reason})"));
        let version = format!("built-in, {}{mounts}", self.shared.cgroups.describe());
        let writable = self.shared.blocking(|shared| check_writable(&shared.config.root)).await;
        RuntimeReport { kind: RuntimeKind::Process, version, problem: writable.err().map(|error| error.message) }
    }

    fn supports_cluster_network(&self) -> bool {
        mounts::obstacle().is_none()
    }

    async fn prepare(&self, workload: &Workload) -> Result<Prepared, RuntimeError> {
        prepare::check(workload)?;
        let dir = self.shared.dir(workload.instance);
        let mounts = mounts::plan(workload, &dir, &self.shared.config.volumes())?;
        workload.check_volume_dirs(&self.shared.config.volumes())?;
        self.shared.config.storage().check(workload)?;
        let record = prepare::record(workload, mounts)?;
        if !self.shared.cgroups.enforces(record.limits) {
            tracing::warn!(instance = %workload.instance, "limits are not enforced: {}", self.shared.cgroups.describe());
        }
        let owned = workload.clone();
        let state = self.shared.blocking(move |shared| {
            let state = observe(&dir)?;
            if state == State::Absent {
                prepare::make(&dir, &record, || shared.config.storage().link_slot_volumes(&owned))?;
            }
            Ok(state)
        });
        if matches!(state.await.map_err(start_failure)?, State::Absent | State::Created) {
            self.shared.secret_files.store(workload.instance, SecretContents::of(workload));
        }
        Ok(Prepared::default())
    }

    async fn start(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let lock = self.shared.lock(instance);
        let _held = lock.lock().await;
        self.shared.start(instance).await
    }

    async fn inspect(&self, instance: InstanceId) -> Result<Observed, RuntimeError> {
        self.shared.observe(instance).await.map(State::observed)
    }

    async fn was_signalled(&self, instance: InstanceId) -> Option<bool> {
        let Ok(State::Exited(exit)) = self.shared.observe(instance).await else { return None };
        exit.signalled
    }

    fn memory_users(&self, instances: &[InstanceId]) -> Vec<MemoryUser> {
        self.shared.memory_users(instances)
    }

    async fn lacked_host_memory(&self, instance: InstanceId) -> bool {
        let dir = self.shared.dir(instance);
        let found = self.shared.blocking(move |_| {
            let counted = record::read::<Exit>(&dir.exit())?.is_some_and(|exit| exit.host_memory);
            let pid = record::read::<Started>(&dir.started())?.map(|started| started.process.pid);
            Ok(counted || killed_for_host(&instance.to_string(), pid) == Some(true))
        });
        found.await.unwrap_or(false)
    }

    async fn has_lost_output(&self, instance: InstanceId, _: ring_types::Timestamp) -> bool {
        let logs = self.shared.dir(instance).logs();
        self.shared.blocking(move |_| Ok(ring_runtime_host::logs::has_lost_output(&logs))).await.unwrap_or(true)
    }

    async fn list(&self) -> Result<Vec<FoundInstance>, RuntimeError> {
        self.shared.blocking(list).await
    }

    async fn stop(&self, instance: InstanceId, grace: Span) -> Result<(), RuntimeError> {
        if let Err(error) = self.thaw(instance).await {
            tracing::warn!(%instance, %error, "cannot thaw the instance before its stop");
        }
        self.shared.stop(instance, grace).await
    }

    async fn remove(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        self.remove_keeping_volumes(instance).await?;
        self.shared.blocking(move |shared| shared.config.storage().delete_created_by(instance)).await
    }

    async fn anonymous_volumes(&self, instance: InstanceId) -> Result<AnonymousVolumes, RuntimeError> {
        let lock = self.shared.lock(instance);
        let _held = lock.lock().await;
        self.shared.blocking(move |shared| mounts::keep_volumes(&shared.config.storage(), instance, &shared.dir(instance))).await
    }

    async fn delete_storage(&self, name: &str) -> Result<(), RuntimeError> {
        let name = name.to_owned();
        self.shared.blocking(move |shared| shared.config.storage().delete(&name)).await
    }

    async fn remove_keeping_volumes(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let lock = self.shared.lock(instance);
        let _held = lock.lock().await;
        if let State::Starting(_) | State::Running(..) = self.shared.observe(instance).await? {
            let message = format!("instance {instance} is running; stop it before you remove it");
            return Err(RuntimeError::other(message));
        }
        self.shared.blocking(move |shared| shared.remove(instance)).await?;
        self.shared.changed(instance);
        Ok(())
    }

    async fn volume_folder(&self, volume: &StoredVolume) -> Result<Option<VolumeFolder>, RuntimeError> {
        let volume = volume.clone();
        self.shared.blocking(move |shared| volume.find_dir(&shared.config.volumes())).await
    }

    async fn volume_folders(&self) -> Result<Vec<PathBuf>, RuntimeError> {
        self.shared.blocking(|shared| ring_runtime::volume_dirs(&shared.config.volumes())).await
    }

    async fn create_volume(&self, volume: &StoredVolume) -> Result<PathBuf, RuntimeError> {
        let volume = volume.clone();
        self.shared.blocking(move |shared| volume.create_dir(&shared.config.volumes())).await
    }

    /// A process has no image, but an error here stops a move to a host that could not start it.
    async fn fetch_image(&self, workload: &Workload) -> Result<Prepared, RuntimeError> {
        let checked = mounts::check_rights(workload).and(crate::user::resolve(&workload.spec));
        let refuse =
            |cause| RuntimeError::other(format!("{cause}; for another destination, first run `ring node cordon` with this node"));
        checked.map(|_| Prepared::default()).map_err(refuse)
    }

    async fn freeze(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let lock = self.shared.lock(instance);
        let _held = lock.lock().await;
        let process = self.shared.running(instance).await?;
        self.shared.blocking(move |shared| shared.freeze(&shared.dir(instance), process)).await
    }

    async fn thaw_plan(&self, instance: InstanceId) -> Result<Option<ThawPlan>, RuntimeError> {
        self.shared.blocking(move |shared| shared.thaw_plan(&shared.dir(instance)).map(Some)).await
    }

    async fn thaw(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        if !self.shared.blocking(move |shared| shared.dir(instance).frozen().try_exists()).await? {
            return Ok(());
        }
        let lock = self.shared.lock(instance);
        let _held = lock.lock().await;
        self.shared.blocking(move |shared| shared.thaw(&shared.dir(instance))).await
    }

    fn hints(&self) -> BoxStream<'static, Hint> {
        self.shared.hints.stream()
    }

    async fn logs(
        &self,
        instance: InstanceId,
        request: LogRequest,
    ) -> Result<BoxStream<'static, Result<LogLine, RuntimeError>>, RuntimeError> {
        if self.shared.observe(instance).await? == State::Absent {
            return Err(not_found(instance));
        }
        let dir = self.shared.dir(instance);
        let logs = dir.logs();
        let ended = move || dir.exit().exists() || !dir.record().exists();
        Ok(logs::stream(&logs, request, ended))
    }

    async fn exec(&self, instance: InstanceId, request: ExecRequest) -> Result<ExecSession, RuntimeError> {
        self.shared.exec(instance, request).await
    }

    async fn attach(&self, instance: InstanceId, terminal: Option<TerminalSize>) -> Result<ExecSession, RuntimeError> {
        self.shared.blocking(move |shared| crate::attach::connect(&shared.dir(instance), terminal)).await
    }

    async fn live_output(&self, instance: InstanceId) -> Result<Option<LiveOutput>, RuntimeError> {
        self.shared.blocking(move |shared| crate::live_output::connect(&shared.dir(instance)).map(Some)).await
    }

    async fn stats(&self, instance: InstanceId) -> Result<InstanceStats, RuntimeError> {
        self.shared.stats(instance).await
    }

    async fn delete_volume(&self, volume: &StoredVolume) -> Result<(), RuntimeError> {
        let volume = volume.clone();
        self.shared.blocking(move |shared| volume.delete_dir(&shared.config.volumes())).await
    }
}

impl Shared {
    pub(crate) fn dir(&self, instance: InstanceId) -> InstanceDir {
        InstanceDir::new(&self.config.root, instance)
    }

    fn lock(&self, instance: InstanceId) -> Arc<tokio::sync::Mutex<()>> {
        self.locks.get(instance)
    }

    /// Reads the state of an instance. Starts to watch it if it is running.
    pub(crate) async fn observe(self: &Arc<Self>, instance: InstanceId) -> Result<State, RuntimeError> {
        let dir = self.dir(instance);
        let state = self.blocking(move |_| observe(&dir)).await?;
        if matches!(state, State::Starting(_) | State::Running(..)) {
            self.watch(instance);
        }
        Ok(state)
    }

    /// Notifies all subscribers that an instance may have changed.
    pub(crate) fn changed(&self, instance: InstanceId) {
        self.changes.send_modify(|version| *version += 1);
        self.hints.changed(instance);
    }

    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Runs file operations on a blocking thread, unless another directory has taken the place of the root.
    pub(crate) async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> Result<T, RuntimeError> {
        let shared = Arc::clone(self);
        let done = tokio::task::spawn_blocking(move || shared.root.check().and_then(|()| work(&shared))).await;
        done.unwrap_or_else(|error| Err(io::Error::other(error))).map_err(failure)
    }

    /// Renames the directory first, so that an interrupted removal leaves no incomplete instance.
    fn remove(&self, instance: InstanceId) -> io::Result<()> {
        let dir = self.dir(instance);
        self.secret_files.forget(instance);
        self.kill_leftovers(&dir)?;
        if let Some(cgroup) = self.cgroups.of_stored(&dir) {
            cgroup.remove();
        }
        let trash_dir = self.config.root.join(format!("{REMOVING}{instance}"));
        missing_ok(fs::rename(dir.path(), &trash_dir))?;
        remove_all(&trash_dir)
    }
}

fn list(shared: &Shared) -> io::Result<Vec<FoundInstance>> {
    let mut all = Vec::new();
    for entry in fs::read_dir(&shared.config.root)?.flatten() {
        let dir = InstanceDir::at(&entry.path());
        let Some(instance) = dir.instance() else { continue };
        let Some(record) = record::read::<Record>(&dir.record())? else { continue };
        let observed = observe(&dir)?.observed();
        if observed != Observed::Absent {
            all.push(FoundInstance { instance, deployment: record.deployment, runtime: RuntimeKind::Process, observed });
        }
    }
    all.sort_unstable_by_key(|found| found.instance);
    Ok(all)
}

/// Creates the root directory and deletes the remains of interrupted removals and preparations.
fn clean_up(root: &std::path::Path) -> io::Result<()> {
    if let Some(parent) = root.parent() {
        fs::create_dir_all(parent)?;
    }
    prepare::make_dir(root, 0o711)?;
    for entry in fs::read_dir(root)?.flatten() {
        let dir = InstanceDir::at(&entry.path());
        let removing = entry.file_name().to_string_lossy().starts_with(REMOVING);
        let is_incomplete = dir.instance().is_some() && !dir.record().exists() && !dir.starting().exists();
        if removing || is_incomplete {
            remove_all(&entry.path())?;
        }
    }
    Ok(())
}

/// A full disk only prevents starts. As a problem of the runtime, it would make the cluster give up the running instances.
fn check_writable(root: &std::path::Path) -> io::Result<()> {
    let path = root.join(".probe");
    match fs::File::create(&path) {
        Err(error) if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => Ok(()),
        created => created.and_then(|_| fs::remove_file(&path)),
    }
}

fn failure(error: io::Error) -> RuntimeError {
    RuntimeError::other(format!("process runtime: {error}"))
}

pub(crate) fn not_found(instance: InstanceId) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, format!("instance {instance} does not exist"))
}

/// Turns a failed creation of the directory into a start failure, whose reason users can see.
fn start_failure(error: RuntimeError) -> RuntimeError {
    RuntimeError { kind: RuntimeErrorKind::Start(ring_types::StartFailure::FileSystem), ..error }
}
