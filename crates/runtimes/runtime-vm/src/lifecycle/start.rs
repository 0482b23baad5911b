//! Starts an instance: first a VMM, then a VM, and a [`Machine`] that supervises it.
//!
//! Until the [`StartRecord`] is written, everything can be removed and repeated. Afterwards, nothing is repeated.

use std::path::Path;
use std::sync::Arc;

use ring_runtime::{RuntimeError, RuntimeErrorKind};
use ring_runtime_host::proc;
use ring_types::{ExitOutcome, InstanceId, Kind, StartFailure, UnknownExit};

use super::resources::VmResources;
use crate::boot::GuestBoot;
use crate::config::VmConfig;
use crate::host::files::{blocking, make_dir, remove_file};
use crate::host::probe::{HostProbe, no_program};
use crate::instance::observe::InstanceState;
use crate::instance::record::{self, BootSource, ExitRecord, InstanceRecord, StartRecord, StartedRecord, VmmRecord};
use crate::instance::{Instances, not_found};
use crate::logs::log_file::LogFile;
use crate::logs::{LineEnding, log_trimmer};
use crate::machine::{Machines, Stage};
use crate::vmm;
use crate::vmm::api::{VmmApi, VmmApiError};
use crate::vmm::machine_config;

pub(crate) struct Starter {
    pub(crate) config: Arc<VmConfig>,
    pub(crate) boot: GuestBoot,
    pub(crate) probe: Arc<HostProbe>,
    pub(crate) instances: Arc<Instances>,
    pub(crate) resources: Arc<VmResources>,
    pub(crate) machines: Arc<Machines>,
}

impl Starter {
    /// Starts an instance if it was never started. The caller holds its lock.
    pub(crate) async fn start(&self, instance: InstanceId, state: InstanceState) -> Result<(), RuntimeError> {
        match state {
            InstanceState::Absent => return Err(not_found(instance)),
            InstanceState::Running(_) | InstanceState::Exited(_) => return Ok(()),
            InstanceState::Starting => {}
            InstanceState::Created => {
                // A machine can already exist if the caller of an earlier start stopped waiting.
                if self.machines.get(instance).is_none() {
                    self.boot(instance).await?;
                }
            }
        }
        self.wait_started(instance).await
    }

    /// Waits until the guest has confirmed or rejected the start.
    async fn wait_started(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let Some(handle) = self.machines.get(instance) else { return Ok(()) };
        match handle.wait_stage(Stage::is_start_confirmed).await {
            Stage::Gone(Some(error)) => Err(error),
            _ => Ok(()),
        }
    }

    /// Boots the VM. After an error, all resources are removed, and nothing was executed.
    async fn boot(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let dir = self.instances.dir(instance);
        // A start creates the directory of the sockets first, and the removal of a VM deletes it last.
        let read = move || Ok((record::read::<InstanceRecord>(&dir.record())?, dir.sockets().exists() || dir.vmm().exists()));
        let (record, was_attempted) = blocking(read).await?;
        let record = record.ok_or_else(|| not_found(instance))?;
        if was_attempted {
            self.resources.remove_vm(instance).await?;
        }
        self.resources.memory.reserve(self.config.host, instance, record.memory)?;
        let booted = self.try_boot(instance, record).await;
        if booted.is_err() {
            self.resources.remove_vm(instance).await?;
            self.resources.memory.release(instance);
        }
        booted
    }

    async fn try_boot(&self, instance: InstanceId, record: InstanceRecord) -> Result<(), RuntimeError> {
        let refuse = |message: String| start_error(instance, StartFailure::Create, &message);
        let program = self.config.program().ok_or_else(|| refuse(no_program(&self.config)))?;
        let (payload, has_acls) = match record.boot {
            BootSource::Image(_) => {
                let files = self.boot.files().await.map_err(refuse)?;
                (machine_config::image_payload(&self.config, files), files.has_acls)
            }
            BootSource::Disk(_) => (machine_config::disk_payload(&self.config).map_err(refuse)?, false),
        };
        let dir = self.instances.dir(instance);
        let exit_behaviour = self.exit_behaviour(&record, &program).await.map_err(refuse)?;
        let (config, own_dir, own_program) = (Arc::clone(&self.config), dir.clone(), program.clone());
        let spawn = move || {
            // An earlier start may have been cancelled.
            remove_file(&own_dir.killed())?;
            make_dir(own_dir.sockets())?;
            Ok(vmm::start(&config, &own_program, &own_dir, exit_behaviour))
        };
        let process =
            blocking(spawn).await?.map_err(|error| refuse(format!("cannot execute '{}': {error}", program.display())))?;
        // The VMM needs no device before its configuration, so it starts meanwhile.
        let (guest_devices, devices) = self.resources.devices.attach(instance, &record, has_acls).await?;
        let vmm = VmmRecord {
            boot: proc::boot_id(),
            process,
            at: ring_runtime::now(),
            afterwards: exit_behaviour,
            wiring: guest_devices,
            accepts_time: true,
        };
        let (path, written) = (dir.vmm(), vmm.clone());
        let api = self.resources.api(instance);
        let failed = |error: VmmApiError| api_error(instance, &error, &vmm::log_tail(&dir));
        let create = async {
            let config = machine_config::vm_config(payload, &record, &devices, &dir);
            tokio::select! {
                created = api.create(&config) => created.map_err(failed),
                () = proc::wait_exit(process) => Err(refuse(format!("the VMM exited during its start{}", vmm::log_tail(&dir)))),
            }
        };
        // The files are written while the VMM starts. All have to end before a cleanup.
        let (recorded, log_file, created, ()) = tokio::join!(
            blocking(move || record::write(&path, &written)),
            self.open_log(instance, &record.boot),
            create,
            self.spawn_log_trimmer(instance, process, log_trimmer::start),
        );
        let log_file = recorded.and(created).and(log_file)?;
        match &record.boot {
            BootSource::Image(_) => {
                // The machine must listen before the guest can connect.
                let machine = self.machines.create(instance, (record, vmm), (None, None), log_file)?;
                api.boot().await.map_err(failed)?;
                self.machines.supervise(instance, machine);
                Ok(())
            }
            BootSource::Disk(_) => self.boot_disk(instance, (record, vmm), log_file, &api).await,
        }
    }

    /// Starts the log trimmer of a VMM, unless it is running. Without it, the log files grow without limit.
    pub(crate) async fn ensure_log_trimmer(&self, instance: InstanceId, vmm: proc::ProcessId) {
        self.spawn_log_trimmer(instance, vmm, log_trimmer::ensure).await;
    }

    async fn spawn_log_trimmer(&self, instance: InstanceId, vmm: proc::ProcessId, spawn: log_trimmer::Spawn) {
        let (dir, config) = (self.instances.dir(instance), Arc::clone(&self.config));
        if let Err(error) = blocking(move || spawn(&config.log_trimmer_command, &dir, vmm)).await {
            tracing::warn!(%instance, %error, "cannot start the log trimmer; console output is unlimited while no agent runs");
        }
    }

    /// Boots a disk image. Its workload starts with the boot, so the start record is written first.
    async fn boot_disk(
        &self,
        instance: InstanceId,
        records: (InstanceRecord, VmmRecord),
        log_file: LogFile,
        api: &VmmApi,
    ) -> Result<(), RuntimeError> {
        let dir = self.instances.dir(instance);
        let starting = StartRecord { boot: proc::boot_id(), guest: None, at: ring_runtime::now() };
        let (path, written) = (dir.starting(), starting.clone());
        if !blocking(move || record::write_new(&path, &written)).await? {
            return Ok(());
        }
        let started = self.boot_once(instance, &records.1, &starting, api).await?;
        if started.is_some() {
            let machine = self.machines.create(instance, records, (Some(starting), started), log_file)?;
            self.machines.supervise(instance, machine);
        }
        Ok(())
    }

    /// Boots a disk image for the first time. Returns None after an error, and records the exit.
    pub(crate) async fn boot_once(
        &self,
        instance: InstanceId,
        vmm: &VmmRecord,
        starting: &StartRecord,
        api: &VmmApi,
    ) -> Result<Option<StartedRecord>, RuntimeError> {
        let dir = self.instances.dir(instance);
        if let Err(error) = api.boot().await {
            let outcome = match &error {
                VmmApiError::Refused { .. } => {
                    ExitOutcome::NotStarted { cause: StartFailure::Create, message: error.to_string() }
                }
                // The VMM may have booted the VM.
                _ => ExitOutcome::Unknown(UnknownExit::VmLost),
            };
            self.record_exit(instance, outcome, Some(format!("{error}{}", vmm::log_tail(&dir)))).await?;
            return Ok(None);
        }
        let started = StartedRecord { at: starting.at, address: vmm.wiring.address.clone() };
        let (path, written) = (dir.started(), started.clone());
        blocking(move || record::write(&path, &written)).await?;
        self.machines.notify_changed(instance);
        Ok(Some(started))
    }

    /// Records the exit of an instance without a machine, and removes its VM.
    pub(crate) async fn record_exit(
        &self,
        instance: InstanceId,
        outcome: ExitOutcome,
        detail: Option<String>,
    ) -> Result<(), RuntimeError> {
        let dir = self.instances.dir(instance);
        let written = blocking(move || {
            let started = record::read_volatile::<StartedRecord>(&dir.started())?;
            let started_at = started.map(|started| started.at);
            record::write_new(&dir.exit(), &ExitRecord { outcome, started_at, finished_at: ring_runtime::now(), detail })
        });
        written.await?;
        self.resources.remove_vm(instance).await?;
        self.resources.memory.release(instance);
        self.machines.notify_changed(instance);
        Ok(())
    }

    pub(crate) async fn open_log(&self, instance: InstanceId, boot: &BootSource) -> Result<LogFile, RuntimeError> {
        // The output of a disk image is its serial console.
        let ends = if matches!(boot, BootSource::Disk(_)) { LineEnding::CrLf } else { LineEnding::Lf };
        LogFile::open(&self.instances.dir(instance), ends)
            .await
            .map_err(|error| RuntimeError::other(format!("cannot open the log of instance {instance}: {error}")))
    }

    /// If the VMM keeps running after a power-off, ring can distinguish a shutdown from a killed VMM. Versions before 52 do not
    /// support this, so a killed job would count as completed.
    async fn exit_behaviour(&self, record: &InstanceRecord, program: &Path) -> Result<vmm::ExitBehaviour, String> {
        if !matches!(record.boot, BootSource::Disk(_)) {
            return Ok(vmm::ExitBehaviour::End);
        }
        match (self.probe.supports_no_shutdown(program).await, record.spec.kind) {
            (true, _) => Ok(vmm::ExitBehaviour::Stay),
            (false, Kind::Worker) => Ok(vmm::ExitBehaviour::End),
            (false, Kind::Job) => {
                Err("a job with a disk image needs Cloud Hypervisor 52 or later, because an older one cannot tell \
                                       its end from a kill; upgrade it on this node, or use an OCI image"
                    .to_owned())
            }
        }
    }
}

pub(crate) fn start_error(instance: InstanceId, cause: StartFailure, message: &str) -> RuntimeError {
    RuntimeError::start(cause, format!("instance {instance}: {message}"))
}

/// A rejected request would fail again. After a timeout, a retry can succeed.
fn api_error(instance: InstanceId, error: &VmmApiError, detail: &str) -> RuntimeError {
    let message = format!("instance {instance}: {error}{detail}");
    match error {
        VmmApiError::Refused { .. } | VmmApiError::InvalidReply { .. } => RuntimeError::start(StartFailure::Create, message),
        VmmApiError::Unreachable { .. } | VmmApiError::TimedOut { .. } => {
            RuntimeError::new(RuntimeErrorKind::Unavailable, message)
        }
    }
}
