//! Stops and removes instances.

use std::sync::Arc;
use std::time::Duration;

use ring_guest::ToGuest;
use ring_runtime::RuntimeError;
use ring_types::{InstanceId, Span};
use tokio::time::timeout;

use super::resources::VmResources;
use crate::guest::start_request;
use crate::host::files::blocking;
use crate::instance::Instances;
use crate::instance::layout::InstanceDir;
use crate::instance::observe::InstanceState;
use crate::instance::record::{self, BootSource, InstanceRecord, KillRecord};
use crate::machine::{MachineHandle, MachineRequest, Machines, Stage};
use crate::vmm::api::VmmApi;

/// Longest wait for the exit of a killed workload.
const KILL_TIMEOUT: Duration = Duration::from_secs(3);

/// Longest wait for the removal of a VM after its workload has ended. The guest powers off, or the VMM is stopped or killed.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(30);

/// Longest wait until a guest confirms its start.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// Stops the workload of a machine, kills it after the grace period, and waits until its VM is removed.
pub(crate) async fn stop(
    instance: InstanceId,
    machine: &MachineHandle,
    (dir, api): (&InstanceDir, &VmmApi),
    grace: Span,
) -> Result<(), RuntimeError> {
    let current_stage = machine.stage.borrow().clone();
    if matches!(current_stage, Stage::Starting) {
        // A signal during the start would be lost.
        let _ = timeout(START_TIMEOUT, machine.wait_stage(Stage::is_start_confirmed)).await;
    }
    // Without a workload, the guest cannot be stopped gracefully.
    if !matches!(current_stage, Stage::Booting) && !machine.stage.borrow().is_over() {
        stop_gracefully(machine, (dir, api), grace.duration()).await?;
    }
    if !machine.stage.borrow().is_over() {
        kill(machine, dir).await?;
    }
    if timeout(REMOVAL_TIMEOUT, machine.wait_stage(Stage::is_gone)).await.is_ok() {
        return Ok(());
    }
    let message = format!("the VM of instance {instance} was not removed within {} seconds", REMOVAL_TIMEOUT.as_secs());
    Err(RuntimeError::other(message))
}

async fn stop_gracefully(
    machine: &MachineHandle,
    (dir, api): (&InstanceDir, &VmmApi),
    grace: Duration,
) -> Result<(), RuntimeError> {
    let path = dir.record();
    let Some(record) = blocking(move || record::read::<InstanceRecord>(&path)).await? else { return Ok(()) };
    if matches!(record.boot, BootSource::Disk(_)) {
        // The guest may ignore the power button. It is killed after the grace period.
        let _ = timeout(grace, api.power_button()).await;
        let _ = timeout(grace, machine.wait_stage(Stage::is_over)).await;
        return Ok(());
    }
    let stop_request = MachineRequest::Send(ToGuest::Stop { signal: start_request::stop_signal(&record) });
    for (request, time_limit) in [(stop_request, grace), (MachineRequest::Send(ToGuest::Kill), KILL_TIMEOUT)] {
        // If the machine is missing, it has ended.
        let _ = machine.requests.send(request).await;
        if timeout(time_limit, machine.wait_stage(Stage::is_over)).await.is_ok() {
            break;
        }
    }
    Ok(())
}

/// Kills a VM. The record is written first, so that a later agent knows the cause.
async fn kill(machine: &MachineHandle, dir: &InstanceDir) -> Result<(), RuntimeError> {
    let path = dir.killed();
    blocking(move || record::write(&path, &KillRecord { at: ring_runtime::now() })).await?;
    let _ = machine.requests.send(MachineRequest::Kill).await;
    Ok(())
}

/// Removes a stopped instance. The caller holds its lock.
pub(crate) async fn remove(
    instance: InstanceId,
    state: InstanceState,
    (instances, resources, machines): (&Arc<Instances>, &VmResources, &Machines),
) -> Result<(), RuntimeError> {
    let machine = machines.get(instance);
    match (state, &machine) {
        (InstanceState::Starting | InstanceState::Running(_), _) | (InstanceState::Created, Some(_)) => {
            return Err(still_running(instance));
        }
        _ => {}
    }
    if let Some(machine) = machine {
        // The workload has ended, and its VM is about to be removed.
        let _ = timeout(REMOVAL_TIMEOUT, machine.wait_stage(Stage::is_gone)).await;
    }
    resources.remove_vm(instance).await?;
    resources.memory.release(instance);
    let files = Arc::clone(instances);
    blocking(move || files.remove_files(instance)).await?;
    machines.notify_changed(instance);
    Ok(())
}

fn still_running(instance: InstanceId) -> RuntimeError {
    let message = format!("instance {instance} is running; stop it first");
    RuntimeError::other(message)
}
