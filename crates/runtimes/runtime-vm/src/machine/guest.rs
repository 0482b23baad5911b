//! Handles the messages of a guest.

use std::sync::Arc;

use ring_guest::{Hello, Source, StartError, StartStep, ToGuest, ToHost, VERSION, Welcome, WorkloadState};
use ring_runtime::LogSource;
use ring_types::{StartFailure, Timestamp};

use super::{Machine, MachineEnd, Stage};
use crate::guest::connection::GuestEvent;
use crate::guest::start_request;
use crate::host::files::blocking;
use crate::instance::record::{self, StartRecord, StartedRecord};
use ring_runtime_host::proc;

impl Machine {
    pub(super) async fn handle_event(&mut self, event: GuestEvent) -> Option<MachineEnd> {
        match event {
            GuestEvent::Connected | GuestEvent::Disconnected => {
                self.hello_received = false;
                self.execs.connection_lost();
                self.stats_requests.clear();
                self.flush_requests.clear();
                None
            }
            GuestEvent::Message(ToHost::Hello(hello)) => self.handle_hello(hello).await,
            // The first message must be `Hello`.
            GuestEvent::Message(_) if !self.hello_received => {
                self.disconnect("it sent a message before Hello");
                None
            }
            GuestEvent::Message(message) => self.handle_message(message).await,
        }
    }

    async fn handle_message(&mut self, message: ToHost) -> Option<MachineEnd> {
        if self.execs.handle_message(&message) {
            return None;
        }
        match message {
            ToHost::Started { at, .. } => self.record_started(at).await,
            ToHost::Output { source, offset, bytes } => {
                let source = if source == Source::Stdout { LogSource::Stdout } else { LogSource::Stderr };
                let offset = self.log_file.append(Self::now(), source, offset, bytes).await;
                self.send(&ToGuest::OutputAck { offset });
            }
            ToHost::Heartbeat(measured) => {
                self.send_time();
                for reply in self.stats_requests.drain(..) {
                    // The requester may have stopped waiting.
                    let _ = reply.send(measured);
                }
            }
            ToHost::Flushed => _ = self.flush_requests.pop_front().map(|reply| reply.send(())),
            ToHost::Ended(end) => return Some(MachineEnd::Exited(end)),
            ToHost::Failed(failed) => return Some(start_failure(failed)),
            _ => self.disconnect("it sent an unexpected message"),
        }
        None
    }

    /// Handles `Hello`. The first one starts the workload. ring first records the boot id of the guest. From then on, only this
    /// guest may receive the workload, and it executes the workload only once.
    async fn handle_hello(&mut self, hello: Hello) -> Option<MachineEnd> {
        if hello.version != VERSION {
            self.disconnect(&format!("it uses protocol version {}, but this agent uses version {VERSION}", hello.version));
            return None;
        }
        match &self.starting {
            Some(starting) if starting.guest.as_ref() != Some(&hello.boot) => {
                return Some(self.lost_or_not_started("the guest was reset"));
            }
            Some(_) if self.started.is_some() && hello.state == WorkloadState::Waiting => {
                return Some(self.lost_or_not_started("the guest has lost the state of its running workload"));
            }
            _ => {}
        }
        let start = if hello.state == WorkloadState::Waiting {
            match start_request::workload_spec(self.instance, &self.record, &self.vmm.wiring, self.read_secrets().await) {
                Ok(workload) => Some(start_request::message(&self.record, workload)),
                Err(error) => return Some(MachineEnd::StartFailed(StartFailure::Config, error.message)),
            }
        } else {
            None
        };
        if self.starting.is_none() {
            self.record_start(hello.boot).await?;
        }
        self.hello_received = true;
        self.send(&ToGuest::Welcome(Welcome { version: VERSION, offset: self.log_file.written() }));
        if let Some(start) = start {
            // The guest has read its time in whole seconds.
            self.send_time();
            self.send(&start);
        }
        if let Some(signal) = self.pending_signal.take() {
            self.send(&signal);
        }
        None
    }

    async fn read_secrets(&self) -> Option<crate::instance::secret_files::SecretContents> {
        let (instances, instance) = (Arc::clone(&self.machines.instances), self.instance);
        blocking(move || Ok(instances.secret_files.get(instance))).await.ok().flatten()
    }

    /// Records that this guest is about to receive its workload. Returns None if this fails. The guest then gets no workload and
    /// reconnects.
    async fn record_start(&mut self, guest: String) -> Option<()> {
        let starting = StartRecord { boot: proc::boot_id(), guest: Some(guest), at: ring_runtime::now() };
        let (path, written) = (self.dir.starting(), starting.clone());
        // A record of another agent is also valid.
        let write = move || Ok((record::write_new(&path, &written), record::read(&path).ok().flatten()));
        let (created, stored) = blocking(write).await.ok()?;
        match created {
            Ok(true) => {}
            Ok(false) => self.disconnect("its instance was already started"),
            Err(error) => self.disconnect(&format!("cannot record the start: {error}")),
        }
        self.starting = stored;
        if self.starting.as_ref() != Some(&starting) {
            return None;
        }
        self.set_stage(Stage::Starting);
        Some(())
    }

    async fn record_started(&mut self, at: u64) {
        if self.started.is_some() {
            return;
        }
        let started = StartedRecord { at: self.clamp_time(at), address: self.vmm.wiring.address.clone() };
        let (path, written) = (self.dir.started(), started.clone());
        self.persist(move || record::write_volatile(&path, &written)).await;
        self.started = Some(started);
        self.set_stage(Stage::Running);
    }

    /// Converts a time of the guest clock, limited to the time between the start request and now.
    pub(super) fn clamp_time(&self, at: u64) -> Timestamp {
        let now = ring_runtime::now();
        let started_at = self.started.as_ref().map(|started| started.at);
        let started_at = started_at.or_else(|| self.starting.as_ref().map(|starting| starting.at)).unwrap_or(now).min(now);
        Timestamp(i64::try_from(at).unwrap_or(i64::MAX)).clamp(started_at, now)
    }

    fn send_time(&mut self) {
        if self.vmm.accepts_time {
            self.send(&ToGuest::HostTime { at: Self::now().0.try_into().unwrap_or_default() });
        }
    }

    pub(super) fn send(&mut self, message: &ToGuest) {
        if let Some(link) = &mut self.link {
            link.send(message);
        }
    }

    fn disconnect(&mut self, reason: &str) {
        tracing::warn!(instance = %self.instance, "disconnecting the guest: {reason}");
        if let Some(link) = &mut self.link {
            link.disconnect();
        }
    }
}

/// Only an invalid command is an error of the user. All other errors before the execution can be temporary.
fn start_failure(StartError { step, message }: StartError) -> MachineEnd {
    let cause = match step {
        StartStep::NotFound => return MachineEnd::CommandFailed(127, message),
        StartStep::NotExecutable => return MachineEnd::CommandFailed(126, message),
        StartStep::Root | StartStep::Mount => StartFailure::FileSystem,
        StartStep::File => StartFailure::Config,
        StartStep::Network => StartFailure::Network,
        StartStep::User => return MachineEnd::UnknownUser(message),
        StartStep::Execute => StartFailure::Create,
    };
    MachineEnd::StartFailed(cause, message)
}
