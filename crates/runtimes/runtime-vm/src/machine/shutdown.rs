//! Records the exit status of a workload, and removes its VM.

use std::sync::Arc;
use std::time::Duration;

use ring_guest::{ToGuest, ToHost, WorkloadExit};
use ring_types::{ExitOutcome, Obstacle, StartFailure, UnknownExit};
use tokio::time::{Instant, timeout, timeout_at};

use super::{Machine, MachineEnd, Stage};
use crate::guest::connection::GuestEvent;
use crate::host::files::blocking;
use crate::instance::record::{self, ExitRecord};
use crate::vmm;
use ring_runtime_host::proc;

/// Longest wait for a guest to power off after its exit was acknowledged.
const POWER_OFF_TIMEOUT: Duration = Duration::from_secs(5);

/// Longest wait for the remaining messages of a guest after its VMM has ended.
const FINAL_READ_TIMEOUT: Duration = Duration::from_secs(2);

/// SIGKILL.
const KILL: i32 = 9;

impl Machine {
    pub(super) async fn end(mut self, ending: MachineEnd) {
        let ending = self.read_final_status(ending).await;
        self.execs.connection_lost();
        let refused = match ending {
            MachineEnd::NeverStarted(reason) => Some(self.start_error(StartFailure::Create, &reason)),
            MachineEnd::UnknownUser(reason) => {
                let refused = self.start_error(StartFailure::Create, &reason).with_obstacle(Obstacle::UnknownUser);
                // The guest has got the workload, so the instance counts as running until it has an exit status.
                self.record_exit(MachineEnd::UnknownUser(reason)).await;
                Some(refused)
            }
            MachineEnd::Killed if self.starting.is_none() => {
                Some(self.start_error(StartFailure::Cancelled, "stopped before the workload was sent to the guest"))
            }
            ending => {
                self.record_exit(ending).await;
                None
            }
        };
        let (machines, instance) = (Arc::clone(&self.machines), self.instance);
        if let Err(error) = machines.resources.remove_known_vm(instance, &self.vmm).await {
            tracing::warn!(%instance, %error, "cannot remove all resources of the VM; the removal of the instance retries");
        }
        machines.resources.memory.release(instance);
        if refused.is_none() {
            // An ended instance no longer needs its secrets.
            let instances = Arc::clone(&machines.instances);
            let forgotten = blocking(move || {
                instances.secret_files.forget(instance);
                Ok(())
            });
            let _ = forgotten.await;
        }
        machines.remove(instance);
        let stage = self.stage.clone();
        // The lock on the log must be released before the end is reported.
        drop(self);
        stage.send_replace(Stage::Gone(refused));
        machines.notify_changed(instance);
    }

    /// Reads the remaining messages. The guest may have sent its exit status before the connection ended.
    async fn read_final_status(&mut self, ending: MachineEnd) -> MachineEnd {
        if self.link.is_none() || !matches!(ending, MachineEnd::Lost(_) | MachineEnd::Killed) {
            return ending;
        }
        vmm::terminate(self.vmm.process, &self.api).await;
        let deadline = Instant::now() + FINAL_READ_TIMEOUT;
        while self.link.as_ref().is_some_and(crate::guest::connection::GuestConnection::is_connected) {
            let Some(link) = self.link.as_mut() else { break };
            let Ok(event) = timeout_at(deadline, link.next_event()).await else { break };
            // After a reset, the guest does not know the earlier exit status.
            if matches!(event, GuestEvent::Connected | GuestEvent::Message(ToHost::Hello(_))) {
                break;
            }
            if let Some(
                reported @ (MachineEnd::Exited(_)
                | MachineEnd::StartFailed(..)
                | MachineEnd::UnknownUser(_)
                | MachineEnd::CommandFailed(..)),
            ) = self.handle_event(event).await
            {
                return reported;
            }
        }
        ending
    }

    /// Stores the exit status, and then reports it, first to the guest.
    async fn record_exit(&mut self, ending: MachineEnd) {
        self.log_file.finish(Self::now()).await;
        let killed = matches!(ending, MachineEnd::PoweredOff | MachineEnd::Lost(_)) && self.was_killed().await;
        let is_refused = matches!(ending, MachineEnd::UnknownUser(_));
        let is_reported =
            is_refused || matches!(ending, MachineEnd::Exited(_) | MachineEnd::StartFailed(..) | MachineEnd::CommandFailed(..));
        let (outcome, at, detail) = Self::outcome(ending, killed);
        if let Some(detail) = &detail {
            if outcome == ExitOutcome::Unknown(UnknownExit::VmLost) {
                // Only the first part is no text of the guest.
                tracing::warn!(instance = %self.instance, "{}", detail.split(';').next().unwrap_or_default());
            }
            self.log_file.add_note(Self::now(), detail.clone()).await;
        }
        let started_at = self.started.as_ref().map(|started| started.at);
        let finished_at = at.map_or_else(ring_runtime::now, |at| self.clamp_time(at));
        let (path, exit) = (self.dir.exit(), ExitRecord { outcome, started_at, finished_at, detail });
        self.persist(move || record::write_reserved(&path, &exit)).await;
        // This stage would confirm the start, whose caller needs the error with its obstacle.
        if !is_refused {
            self.set_stage(Stage::Ended);
        }
        if is_reported {
            self.send(&ToGuest::ExitAck);
            // If the guest does not power off, the next step kills it.
            let _ = timeout(POWER_OFF_TIMEOUT, proc::wait_exit(self.vmm.process)).await;
        }
    }

    /// Returns the outcome, the time of the guest clock, and a message for users.
    fn outcome(ending: MachineEnd, killed: bool) -> (ExitOutcome, Option<u64>, Option<String>) {
        let lost = ExitOutcome::Unknown(UnknownExit::VmLost);
        let killed_by_us = ExitOutcome::Signal { signal: KILL, oom_killed: false };
        match ending {
            MachineEnd::Exited(WorkloadExit::Exited { code, at }) => (ExitOutcome::Code(code), Some(at), None),
            MachineEnd::Exited(WorkloadExit::Signaled { signal, at }) => {
                (ExitOutcome::Signal { signal, oom_killed: false }, Some(at), None)
            }
            MachineEnd::Exited(WorkloadExit::OutOfMemory { at }) => {
                (ExitOutcome::Signal { signal: KILL, oom_killed: true }, Some(at), None)
            }
            MachineEnd::Exited(WorkloadExit::Unknown { at }) => {
                (lost, Some(at), Some("the guest could not read the exit status of the workload".to_owned()))
            }
            MachineEnd::StartFailed(cause, message) => {
                let detail = Some(format!("not started: {message}"));
                (ExitOutcome::NotStarted { cause, message }, None, detail)
            }
            MachineEnd::UnknownUser(message) => Self::outcome(MachineEnd::StartFailed(StartFailure::Create, message), killed),
            MachineEnd::CommandFailed(code, message) => {
                // The message names the program, which can be private.
                let detail = Some("cannot execute the command".to_owned());
                (ExitOutcome::CommandError { code, message }, None, detail)
            }
            MachineEnd::Killed => (killed_by_us, None, None),
            MachineEnd::PoweredOff | MachineEnd::Lost(_) if killed => (killed_by_us, None, None),
            MachineEnd::PoweredOff => (ExitOutcome::Code(0), None, None),
            MachineEnd::Lost(reason) | MachineEnd::NeverStarted(reason) => {
                (lost, None, Some(format!("the micro-VM was lost: {reason}; the exit status of the workload is unknown")))
            }
        }
    }

    /// Returns whether this agent or an earlier one has killed the VM.
    async fn was_killed(&self) -> bool {
        let path = self.dir.killed();
        blocking(move || Ok(path.exists())).await.unwrap_or_default()
    }
}
