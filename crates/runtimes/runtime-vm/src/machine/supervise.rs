//! Waits for events of a machine until it ends.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ring_guest::ToGuest;
use ring_runtime::{LogSource, RuntimeError, RuntimeErrorKind};
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::{Machine, MachineEnd, MachineRequest, Stage};
use crate::guest::connection::GuestEvent;
use crate::host::files::blocking;
use crate::lifecycle::devices::share_dirs;
use crate::logs::console;
use crate::storage::shares::{self, ShareDaemon};
use crate::vmm::ExitBehaviour;
use crate::vmm::api::VmState;
use crate::vmm::events::VmmEvent;
use ring_runtime_host::dir_watch::DirWatch;
use ring_runtime_host::proc;

/// Longest wait for the end of a VMM after one of its helpers has ended. Helpers also end when a VM shuts down.
const VMM_EXIT_TIMEOUT: Duration = Duration::from_secs(1);

enum MachineEvent {
    Guest(GuestEvent),
    Request(MachineRequest),
    /// The VMM may have written to its files.
    FilesChanged,
    VmmExited,
    /// A virtiofsd process has ended. Contains a message.
    ShareExited(String),
    /// The guest has not started its workload in time.
    GuestTimeout,
}

impl Machine {
    /// Handles events until the machine ends.
    pub(super) async fn supervise(&mut self) -> MachineEnd {
        // The VMM writes each byte of the console separately, and only that of a disk image is output.
        let watched = if self.is_image() { self.dir.events() } else { self.dir.run() };
        let notice = DirWatch::new([Path::new(&watched)]);
        let vmm = proc::wait_exit(self.vmm.process);
        tokio::pin!(vmm);
        let mut served: FuturesUnordered<_> = self.share_daemons().await.into_iter().map(ShareDaemon::wait_exit).collect();
        let (resources, instance) = (Arc::clone(&self.machines.resources), self.instance);
        let _ports = AbortOnDropHandle::new(tokio::spawn(async move { resources.devices.keep_forwarding(instance).await }));
        let deadline = Instant::now() + self.machines.guest_timeout;
        // Earlier writes cause no notification, so the files are read first.
        let mut event = MachineEvent::FilesChanged;
        loop {
            let ending = match event {
                MachineEvent::Guest(guest_event) => self.handle_event(guest_event).await,
                MachineEvent::Request(request) => self.handle_request(request),
                MachineEvent::FilesChanged => self.read_vmm_files().await,
                MachineEvent::VmmExited => Some(self.handle_vmm_exit().await),
                MachineEvent::ShareExited(message) => Some(self.handle_share_exit(&message).await),
                MachineEvent::GuestTimeout => self.handle_timeout().await,
            };
            if let Some(ending) = ending {
                return ending;
            }
            let waits = self.is_image() && !self.stage.borrow().is_start_confirmed();
            event = tokio::select! {
                guest_event = next_event(self.link.as_mut()) => MachineEvent::Guest(guest_event),
                Some(request) = self.requests.recv() => MachineEvent::Request(request),
                () = notice.changed() => MachineEvent::FilesChanged,
                () = &mut vmm => MachineEvent::VmmExited,
                Some(message) = served.next() => MachineEvent::ShareExited(message),
                () = tokio::time::sleep_until(deadline), if waits => MachineEvent::GuestTimeout,
            };
        }
    }

    fn handle_request(&mut self, request: MachineRequest) -> Option<MachineEnd> {
        match (request, self.link.as_mut()) {
            (MachineRequest::Kill, _) => return Some(MachineEnd::Killed),
            (MachineRequest::Send(message @ (ToGuest::Stop { .. } | ToGuest::Kill)), Some(_)) if !self.hello_received => {
                self.pending_signal = Some(message);
            }
            (MachineRequest::Send(message), Some(link)) => link.send(&message),
            (MachineRequest::Exec(exec, reply), Some(link)) if self.hello_received => {
                let opened = self.execs.open();
                link.send(&ToGuest::Exec { id: opened.id(), exec });
                // If the requester stopped waiting, the dropped value ends the command.
                let _ = reply.send(Ok(opened));
            }
            (MachineRequest::Exec(_, reply), _) => {
                let message = format!("the guest of instance {} is not connected; try again", self.instance);
                let _ = reply.send(Err(RuntimeError::new(RuntimeErrorKind::Unavailable, message)));
            }
            (MachineRequest::Measure(reply), Some(link)) => {
                self.stats_requests.push(reply);
                link.send(&ToGuest::Measure);
            }
            (MachineRequest::Flush(reply), Some(link)) if self.hello_received => {
                self.flush_requests.push_back(reply);
                link.send(&ToGuest::Flush);
            }
            (MachineRequest::Measure(_) | MachineRequest::Send(_), None) | (MachineRequest::Flush(_), _) => {}
        }
        None
    }

    /// Reads the new console output and events of the VMM.
    pub(super) async fn read_vmm_files(&mut self) -> Option<MachineEnd> {
        if !self.is_image() {
            self.read_console().await;
        }
        let mut events = self.events.clone();
        let read = blocking(move || events.read().map(|signs| (signs, events))).await;
        let (signs, events) = match read {
            Ok(read) => read,
            Err(error) => {
                tracing::warn!(instance = %self.instance, %error, "cannot read the events of the VMM");
                return None;
            }
        };
        self.events = events;
        let has = |event| signs.contains(&event);
        if has(VmmEvent::Panicked) {
            return Some(self.lost_or_not_started("the kernel of the guest panicked"));
        }
        if has(VmmEvent::Rebooted) {
            return Some(self.lost_or_not_started("the guest was reset"));
        }
        // For an OCI image, a power-off is no exit status. The guest may have sent one before.
        if has(VmmEvent::PoweredOff) && !self.is_image() { self.handle_power_off(has(VmmEvent::Exiting)).await } else { None }
    }

    /// Handles a power-off of a disk image. If the VMM is still running, the guest shut down. Otherwise, the VMM was killed.
    async fn handle_power_off(&self, exiting: bool) -> Option<MachineEnd> {
        if self.vmm.afterwards == ExitBehaviour::End {
            return Some(MachineEnd::PoweredOff);
        }
        // A VMM that is exiting does not reply. Its exit is handled as a separate event.
        let stays = !exiting && matches!(self.api.state().await, Ok(VmState::Created));
        stays.then_some(MachineEnd::PoweredOff)
    }

    pub(super) async fn read_console(&mut self) {
        loop {
            let mut console = self.console.clone();
            let read = blocking(move || console.read().map(|piece| (piece, console))).await;
            let Ok(((offset, piece), console)) = read else { return };
            self.console = console;
            if piece.is_empty() {
                return;
            }
            self.log_file.append(Self::now(), LogSource::Stdout, offset, piece).await;
        }
    }

    async fn handle_vmm_exit(&mut self) -> MachineEnd {
        match self.read_vmm_files().await {
            Some(ending) => ending,
            None => self.lost_or_not_started("the VMM exited"),
        }
    }

    async fn share_daemons(&self) -> Vec<ShareDaemon> {
        let dir = self.dir.clone();
        blocking(move || Ok(shares::daemons(share_dirs(&dir)))).await.unwrap_or_default()
    }

    /// Ends the machine. The guest would block when it uses the directory, and virtiofsd cannot be restarted.
    async fn handle_share_exit(&mut self, message: &str) -> MachineEnd {
        if timeout(VMM_EXIT_TIMEOUT, proc::wait_exit(self.vmm.process)).await.is_ok() {
            return self.handle_vmm_exit().await;
        }
        match self.read_vmm_files().await {
            Some(ending) => ending,
            None => self.lost_or_not_started(message),
        }
    }

    /// Ends a machine whose guest did not start in time. The console is the only source for the cause.
    async fn handle_timeout(&mut self) -> Option<MachineEnd> {
        let state = self.api.state().await.map_or_else(|error| error.to_string(), |state| format!("state of the VM: {state:?}"));
        Some(self.lost_or_not_started(&format!(
            "the guest did not start within {} seconds ({state})",
            self.machines.guest_timeout.as_secs()
        )))
    }

    /// Returns the end of a machine without a reported exit status.
    pub(super) fn lost_or_not_started(&self, what: &str) -> MachineEnd {
        let console = console::tail(&self.dir.console()).map(|tail| format!("; last console output: {tail}"));
        let message = format!("{what}{}", console.unwrap_or_default());
        match *self.stage.borrow() {
            Stage::Booting => MachineEnd::NeverStarted(message),
            _ => MachineEnd::Lost(message),
        }
    }
}

async fn next_event(link: Option<&mut crate::guest::connection::GuestConnection>) -> GuestEvent {
    match link {
        Some(link) => link.next_event().await,
        None => std::future::pending().await,
    }
}
