//! Finds the machines of instances, and takes over instances that an earlier agent started.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_runtime::{RuntimeError, RuntimeErrorKind};
use ring_runtime_host::proc;
use ring_types::{ExitOutcome, InstanceId, UnknownExit};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::start::Starter;
use crate::host::files::blocking;
use crate::instance::observe::{InstanceState, observe};
use crate::instance::record::{self, ExitRecord, InstanceRecord, StartRecord, StartedRecord, VmmRecord};
use crate::instance::{Instances, not_running};
use crate::machine::{MachineHandle, Machines};
use crate::vmm::api::VmState;
use crate::vmm::events::{Events, VmmEvent};

/// Longest wait until a running instance is supervised.
const ADOPT_TIMEOUT: Duration = Duration::from_secs(10);

/// Finds the states and machines of instances. A running instance without a machine was started by an earlier agent.
pub(crate) struct Adopter {
    instances: Arc<Instances>,
    machines: Arc<Machines>,
    starter: Arc<Starter>,
    shutdown: CancellationToken,
    /// Instances that are being taken over.
    adopting: Mutex<BTreeSet<InstanceId>>,
}

/// A running instance with its machine.
pub(crate) struct RunningInstance {
    pub(crate) machine: MachineHandle,
    pub(crate) record: InstanceRecord,
    pub(crate) vmm: VmmRecord,
}

/// The records of an instance.
struct Records {
    record: Option<InstanceRecord>,
    vmm: Option<VmmRecord>,
    starting: Option<StartRecord>,
    started: Option<StartedRecord>,
    ended: bool,
}

impl Adopter {
    pub(crate) fn new(starter: Arc<Starter>, shutdown: CancellationToken) -> Self {
        let (instances, machines) = (Arc::clone(&starter.instances), Arc::clone(&starter.machines));
        Self { instances, machines, starter, shutdown, adopting: Mutex::default() }
    }

    /// Returns the state of an instance. If a running instance is not supervised, supervision starts again.
    pub(crate) async fn observe(self: &Arc<Self>, instance: InstanceId) -> Result<InstanceState, RuntimeError> {
        let dir = self.instances.dir(instance);
        let state = blocking(move || observe(&dir)).await?;
        if matches!(state, InstanceState::Starting | InstanceState::Running(_)) && self.machines.get(instance).is_none() {
            self.adopt_in_background(instance);
        }
        Ok(state)
    }

    /// Returns the machine of an instance, or None if it is not running. Waits while the agent takes the instance over.
    pub(crate) async fn wait_machine(self: &Arc<Self>, instance: InstanceId) -> Result<Option<MachineHandle>, RuntimeError> {
        let finding = async {
            loop {
                if let Some(handle) = self.machines.get(instance) {
                    return Ok(Some(handle));
                }
                if !matches!(self.observe(instance).await?, InstanceState::Starting | InstanceState::Running(_)) {
                    return Ok(None);
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(ADOPT_TIMEOUT, finding).await.unwrap_or_else(|_| {
            let message = format!("instance {instance} is running, but not yet supervised; try again");
            Err(RuntimeError::new(RuntimeErrorKind::Unavailable, message))
        })
    }

    /// Returns a running instance with its machine. Fails if the instance is not running or not yet supervised.
    pub(crate) async fn running(self: &Arc<Self>, instance: InstanceId) -> Result<RunningInstance, RuntimeError> {
        let InstanceState::Running(_) = self.observe(instance).await? else { return Err(not_running(instance)) };
        let Records { record, vmm, .. } = self.read_records(instance).await?;
        match (self.machines.get(instance), record, vmm) {
            (Some(machine), Some(record), Some(vmm)) => Ok(RunningInstance { machine, record, vmm }),
            _ => Err(not_running(instance)),
        }
    }

    /// Continues with an instance after a restart of the agent.
    pub(crate) async fn resume(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let found = self.read_records(instance).await?;
        if found.starting.is_some() && !found.ended {
            return self.adopt(instance).await;
        }
        // Nothing was executed, or the exit status is known. So the rest of the VM is removed. If this fails, the next start or
        // removal tries again.
        if let Err(error) = self.starter.resources.remove_vm(instance).await {
            tracing::warn!(%instance, %error, "could not remove all resources of a stopped VM; the next start or removal retries");
        }
        Ok(())
    }

    /// Supervises a started instance.
    async fn adopt(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let Records { record: Some(record), vmm, starting: Some(starting), started, ended: false } =
            self.read_records(instance).await?
        else {
            return Ok(());
        };
        let lost = |reason| ExitOutcome::Unknown(reason);
        if starting.boot != proc::boot_id() {
            return self.starter.record_exit(instance, lost(UnknownExit::HostRestarted), None).await;
        }
        let Some(vmm) = vmm else {
            let cause = "the record of its VMM is missing".to_owned();
            return self.starter.record_exit(instance, lost(UnknownExit::VmLost), Some(cause)).await;
        };
        self.starter.resources.memory.adopt(instance, record.memory);
        self.starter.resources.devices.reattach(instance).await;
        if vmm.process.alive() {
            self.starter.ensure_log_trimmer(instance, vmm.process).await;
        }
        let log_file = self.starter.open_log(instance, &record.boot).await?;
        let image = starting.guest.is_some();
        let started = match started {
            None if !image => match self.confirm_boot(instance, &vmm, &starting).await? {
                None => return Ok(()),
                started => started,
            },
            started => started,
        };
        let machine = self.machines.create(instance, (record, vmm), (Some(starting), started), log_file)?;
        self.machines.supervise(instance, machine);
        Ok(())
    }

    /// Checks whether an earlier agent has booted a disk image. Returns None if the instance has ended.
    async fn confirm_boot(
        &self,
        instance: InstanceId,
        vmm: &VmmRecord,
        starting: &StartRecord,
    ) -> Result<Option<StartedRecord>, RuntimeError> {
        let dir = self.instances.dir(instance);
        let api = self.starter.resources.api(instance);
        // The VMM handles one request at a time. So this reply proves that no earlier request is in progress.
        let state = api.state().await;
        let mut events = Events::new(&dir.events());
        let signs = blocking(move || events.read()).await?;
        // ring never shuts a VM down without its VMM. So a VM that exists but has not booted never ran.
        if matches!(state, Ok(VmState::Created)) && !signs.contains(&VmmEvent::Booting) {
            return self.starter.boot_once(instance, vmm, starting, &api).await;
        }
        let started = StartedRecord { at: starting.at, address: vmm.wiring.address.clone() };
        let (path, written) = (dir.started(), started.clone());
        blocking(move || record::write(&path, &written)).await?;
        Ok(Some(started))
    }

    /// Takes an instance over in the background, unless this is already in progress.
    pub(crate) fn adopt_in_background(self: &Arc<Self>, instance: InstanceId) {
        let inserted = ring_support::lock(&self.adopting).insert(instance);
        if !inserted {
            return;
        }
        let adopter = Arc::clone(self);
        tokio::spawn(async move {
            let ended = adopter.shutdown.clone();
            let adopted = ended.run_until_cancelled(adopter.adopt_unless_watched(instance)).await;
            if let Some(Err(error)) = adopted {
                tracing::error!(%instance, %error, "cannot supervise a running instance; retrying at the next inspection");
            }
            ring_support::lock(&adopter.adopting).remove(&instance);
        });
    }

    /// Waits for a start in progress, which also supervises the instance.
    async fn adopt_unless_watched(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let lock = self.instances.lock(instance);
        let _held = lock.lock().await;
        if self.machines.get(instance).is_some() { Ok(()) } else { self.adopt(instance).await }
    }

    async fn read_records(&self, instance: InstanceId) -> Result<Records, RuntimeError> {
        let dir = self.instances.dir(instance);
        blocking(move || {
            Ok(Records {
                record: record::read(&dir.record())?,
                vmm: record::read(&dir.vmm())?,
                starting: record::read(&dir.starting())?,
                started: record::read_volatile(&dir.started())?,
                ended: record::read::<ExitRecord>(&dir.exit())?.is_some(),
            })
        })
        .await
    }
}
