//! Requests to a running guest: commands, the resource usage, and the flush of its files.

use std::fs;
use std::time::Duration;

use ring_guest::GuestStats;
use ring_runtime::{ExecRequest, ExecSession, InstanceStats, RuntimeError, RuntimeErrorKind};
use ring_runtime_host::proc::{self, ProcessId};
use ring_types::{InstanceId, Memory};
use serde_json::Value;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::exec::{exec_message, session};
use crate::host::files::blocking;
use crate::instance::not_running;
use crate::instance::record::BootSource;
use crate::lifecycle::adopt::RunningInstance;
use crate::machine::{MachineHandle, MachineRequest};
use crate::vmm::api::VmmApi;

/// Limit for the reply of a guest. A guest replies within milliseconds, and reconnects within a second.
const GUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval between requests while a guest reconnects.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Clock ticks of `/proc` per second. All supported architectures use 100.
const TICKS_PER_SECOND: u64 = 100;

/// Runs a command in an instance.
pub(crate) async fn exec(
    instance: InstanceId,
    RunningInstance { machine, record, .. }: RunningInstance,
    request: ExecRequest,
) -> Result<ExecSession, RuntimeError> {
    let refuse = |what: &str| {
        let message = format!("command in instance {instance}: {what}");
        RuntimeError::other(message)
    };
    if matches!(record.boot, BootSource::Disk(_)) {
        return Err(refuse("disk images do not support exec; use an OCI image, or SSH"));
    }
    if request.command.is_empty() {
        return Err(refuse("the command is empty"));
    }
    let deadline = Instant::now() + GUEST_TIMEOUT;
    let opened = loop {
        let (reply, answer) = oneshot::channel();
        let sent = machine.requests.send(MachineRequest::Exec(exec_message(&request), reply)).await;
        sent.map_err(|_| not_running(instance))?;
        match answer.await.map_err(|_| not_running(instance))? {
            Err(error) if error.retryable() && Instant::now() < deadline => tokio::time::sleep(RETRY_INTERVAL).await,
            answer => break answer?,
        }
    };
    Ok(session(opened, machine.requests, request.stdin, request.terminal.is_some()))
}

/// Returns the resource usage: of the workload for an OCI image, and of the VMM process for a disk image.
pub(crate) async fn stats(
    instance: InstanceId,
    RunningInstance { machine, record, vmm }: RunningInstance,
    api: &VmmApi,
) -> Result<InstanceStats, RuntimeError> {
    let mut stats = match record.boot {
        BootSource::Image(_) => from_guest(ask(instance, &machine, MachineRequest::Measure).await?),
        BootSource::Disk(_) => blocking(move || Ok(from_vmm(vmm.process))).await?,
    };
    stats.at = ring_runtime::now();
    stats.memory_limit = record.spec.resources.limits.memory.map(|_| record.memory);
    // The other values are valid even if the VMM does not reply.
    let counters = api.counters().await.unwrap_or_default();
    stats.block_read = sum(&counters, "read_bytes");
    stats.block_written = sum(&counters, "write_bytes");
    if let Some(tap) = vmm.wiring.tap {
        // The host counts packets to the guest as sent.
        (stats.network_received, stats.network_sent) = (tap_counter(&tap, "tx_bytes"), tap_counter(&tap, "rx_bytes"));
    }
    Ok(stats)
}

/// Returns when the host has all writes to mapped files. The init of a disk image or of an earlier release cannot do this.
pub(crate) async fn flush(instance: InstanceId, running: &RunningInstance) -> Result<(), RuntimeError> {
    let is_possible = running.vmm.accepts_time && matches!(running.record.boot, BootSource::Image(_));
    if is_possible { ask(instance, &running.machine, MachineRequest::Flush).await } else { Ok(()) }
}

async fn ask<T>(
    instance: InstanceId,
    handle: &MachineHandle,
    request: fn(oneshot::Sender<T>) -> MachineRequest,
) -> Result<T, RuntimeError> {
    let deadline = Instant::now() + GUEST_TIMEOUT;
    loop {
        let (reply, answer) = oneshot::channel();
        handle.requests.send(request(reply)).await.map_err(|_| not_running(instance))?;
        match timeout(deadline.saturating_duration_since(Instant::now()), answer).await {
            Ok(Ok(answer)) => return Ok(answer),
            // The guest is not connected, or the connection was interrupted.
            Ok(Err(_)) if handle.stage.borrow().is_over() => return Err(not_running(instance)),
            Ok(Err(_)) if Instant::now() < deadline => tokio::time::sleep(RETRY_INTERVAL).await,
            _ => {
                let message = format!("no reply from the guest of instance {instance} for {} seconds", GUEST_TIMEOUT.as_secs());
                return Err(RuntimeError::new(RuntimeErrorKind::Unavailable, message));
            }
        }
    }
}

fn from_guest(measured: GuestStats) -> InstanceStats {
    InstanceStats {
        cpu_time_us: measured.cpu,
        memory: Memory(measured.memory),
        processes: Some(measured.threads),
        ..InstanceStats::default()
    }
}

fn from_vmm(process: ProcessId) -> InstanceStats {
    let ticks = proc::stat(process.pid).filter(|stat| stat.id == process).map_or(0, |stat| stat.own_ticks);
    InstanceStats {
        cpu_time_us: ticks * (1_000_000 / TICKS_PER_SECOND),
        memory: Memory(proc::memory(process.pid)),
        ..InstanceStats::default()
    }
}

/// Adds a counter of all devices that have it.
fn sum(counters: &Value, name: &str) -> Option<u64> {
    let devices = counters.as_object()?.values();
    devices.filter_map(|device| device.get(name)?.as_u64()).reduce(|sum, next| sum + next)
}

fn tap_counter(interface: &str, name: &str) -> Option<u64> {
    fs::read_to_string(format!("/sys/class/net/{interface}/statistics/{name}")).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_summed_over_devices() {
        let counters = serde_json::json!({
            "_disk0": { "read_bytes": 5, "write_bytes": 1 },
            "_disk1": { "read_bytes": 7 },
            "_net2": { "rx_bytes": 9 },
        });
        assert_eq!((sum(&counters, "read_bytes"), sum(&counters, "write_bytes")), (Some(12), Some(1)));
        assert_eq!(sum(&serde_json::json!({}), "read_bytes"), None);
    }

    #[test]
    fn usage_of_this_process_is_measured() {
        let me = ProcessId::from_pid(i32::try_from(std::process::id()).unwrap()).unwrap();
        assert!(from_vmm(me).memory.0 > 0);
        assert_eq!(from_vmm(ProcessId { start: me.start + 1, ..me }).cpu_time_us, 0);
    }
}
