//! Watches an instance, also while its runtime does not answer: health checks, the end of its process, and their reports.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ring_runtime::{Observed, Runtime, RuntimeError, RuntimeErrorKind};
use ring_types::{ExitOutcome, Goal, Listener, UnknownExit};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::{Clearing, InstanceTask};
use crate::instance::desired::Desired;
use crate::instance::health::{ProbeTarget, Prober};
use crate::instance::mailbox::Presence;
use crate::instance::record::{Phase, Record};
use crate::instance::step::{is_probed, report_while_blocked};

/// Time for a working runtime to return the exit status, before the agent reports the end of a process without it.
const EXIT_STATUS_DELAY: Duration = Duration::from_secs(1);
/// The shortest time between two looks at the sockets of an instance.
const LISTENER_INTERVAL: Duration = Duration::from_secs(1);
/// That time grows to this fraction of the age, because many workers never listen.
const LISTENER_DIVISOR: u32 = 16;

impl InstanceTask {
    /// Inspects the instance. For a worker, it also reads the volumes and the process if the ledger lacks them.
    pub(super) async fn inspect(&mut self) -> Result<Observed, RuntimeError> {
        let (runtime, instance) = (self.runtime()?, self.instance);
        let mut observed = match self.while_reporting(runtime.inspect(instance)).await {
            Err(error) if error.kind == RuntimeErrorKind::NotFound => Observed::Absent,
            other => other?,
        };
        self.detect_revival(&mut observed);
        self.detect_interruption(&*runtime, &mut observed).await;
        self.detect_lost_output(&*runtime, &observed).await;
        let record = self.record.as_ref();
        // An instance with a reported exit may have a successor, whose volumes count for the slot.
        let is_current = record.is_none_or(|record| record.phase < Phase::Exited) && self.desired != Desired::Unassigned;
        if !is_current || self.is_job() || observed == Observed::Absent {
            return Ok(observed);
        }
        let lacks_volumes = self.run_state.volumes.is_none() && record.is_none_or(|record| record.volumes.is_empty());
        let lacks_process = !self.asked_process && record.is_none_or(|record| record.process.is_none());
        if lacks_volumes {
            let volumes = self.while_reporting(runtime.anonymous_volumes(instance)).await?;
            self.set_volumes(volumes);
        }
        if matches!(observed, Observed::Running { .. })
            && let Some(spec) = self.spec_without_data_paths()
        {
            let image = self.while_reporting(runtime.image_settings(instance)).await?;
            self.run_state.data_paths = Some(spec.data_paths(&image));
        }
        if lacks_process && matches!(observed, Observed::Running { .. }) {
            self.run_state.process = self.while_reporting(runtime.process(instance)).await?;
            self.asked_process = true;
        }
        Ok(observed)
    }

    /// The output of a job is a part of its result. That of an attached one goes to its client, and not through the log.
    async fn detect_lost_output(&mut self, runtime: &dyn Runtime, observed: &Observed) {
        if !self.is_job() || self.record.as_ref().is_some_and(|record| record.phase >= Phase::Exited || record.attached) {
            return;
        }
        match observed {
            Observed::Running { .. } => self.while_reporting(runtime.watch_output(self.instance)).await,
            Observed::Exited { started_at: Some(started_at), .. } => {
                self.run_state.lost_output = self.while_reporting(runtime.has_lost_output(self.instance, *started_at)).await;
            }
            _ => {}
        }
    }

    /// Recognises `docker restart`. The agent stops that second run, so its exit is no result of the program.
    fn detect_revival(&mut self, observed: &mut Observed) {
        let Some(record) = self.record.as_ref().filter(|record| record.phase == Phase::Started) else { return };
        match observed {
            Observed::Running { started_at, .. } if self.run_state.process_ended => {
                self.run_state.revived |= record.started_at.is_some_and(|first| first < *started_at);
            }
            Observed::Exited { outcome, .. } if self.run_state.revived => {
                *outcome = ExitOutcome::Unknown(UnknownExit::InstanceVanished);
            }
            _ => {}
        }
    }

    /// Waits for a call of the runtime. Meanwhile it applies updates, and sends the reports that cannot wait.
    pub(super) async fn while_reporting<T>(&mut self, call: impl Future<Output = T>) -> T {
        let (mailbox, mut call) = (Arc::clone(&self.mailbox), pin!(call));
        let (mut inspect, mut retry) = (false, false);
        let result = loop {
            tokio::select! {
                biased;
                result = &mut call => break result,
                update = mailbox.next() => {
                    inspect |= update.inspect;
                    retry |= update.recovered || update.desired.is_some();
                    self.apply_update(update);
                    self.report_while_blocked();
                }
            }
        };
        // The result of the call may be older than these updates, so they apply again afterwards.
        if inspect || retry {
            mailbox.put(|update| (update.inspect, update.recovered) = (update.inspect || inspect, update.recovered || retry));
        }
        result
    }

    pub(super) fn report_while_blocked(&mut self) {
        self.update_watchers();
        if let Some(report) = self.decide(report_while_blocked) {
            self.report(report);
        }
    }

    /// Starts and stops the background tasks of the instance, and tells other parts of the agent whether it may run.
    pub(super) fn update_watchers(&mut self) {
        if self.record.as_ref().is_some_and(|record| record.phase >= Phase::Exited) {
            self.mailbox.set_exited();
        }
        let presence = self.presence();
        if self.mailbox.set_presence(presence) != presence && presence == Presence::Removed {
            self.context.storage.check_soon();
        }
        if let Some((export, record)) = self.context.export.as_ref().zip(self.record.as_ref().filter(|record| has_output(record)))
        {
            export.begin(self.instance, record.runtime);
        }
        if self.record.as_ref().is_none_or(|record| record.phase != Phase::Started) {
            (self.prober, self.exit_watch, self.listener_watch) = (None, None, None);
            return;
        }
        self.adopt_folders();
        self.update_prober();
        if self.exit_watch.is_none() {
            self.exit_watch = self.record.as_ref().and_then(|record| self.watch_exit(record));
        }
        if self.listener_watch.is_none() {
            self.listener_watch = self.watch_listener();
        }
    }

    fn presence(&self) -> Presence {
        match (self.record.as_ref().map(|record| record.phase), &self.observed) {
            (Some(Phase::Removed), _) => Presence::Removed,
            _ if self.clearing == Clearing::Done => Presence::Cleared,
            (Some(Phase::Started), _) if self.run_state.revived => Presence::MayRun,
            _ if self.run_state.process_ended => Presence::Stopped,
            (_, Some(Observed::Running { .. })) | (None | Some(Phase::Starting | Phase::Started), None) => Presence::MayRun,
            _ => Presence::Stopped,
        }
    }

    /// Health checks run from the first sight of the process until it exits or has to stop.
    fn update_prober(&mut self) {
        let to_probe = match &self.desired {
            Desired::Assigned(assignment) if assignment.goal == Goal::Run => Some(&assignment.spec),
            _ => None,
        };
        let Some((spec, record)) = to_probe.filter(|spec| is_probed(spec)).zip(self.record.as_ref()) else {
            self.prober = None;
            return;
        };
        if self.prober.is_some() {
            return;
        }
        let running = match &self.observed {
            Some(Observed::Running { started_at, address }) => Some((*started_at, address)),
            // The runtime may never answer a restarted agent.
            None => record.started_at.map(|started_at| (started_at, &record.address)),
            Some(_) => None,
        };
        if let (Some((started_at, address)), Ok(runtime)) = (running, self.runtime()) {
            let address = self.desired.network_address().map(|own| own.to_string()).or_else(|| address.clone());
            let subject = ProbeTarget { instance: self.instance, spec: Arc::clone(spec), runtime, address, started_at };
            let (history, mailbox) = (Arc::clone(&self.history), Arc::clone(&self.mailbox));
            self.prober = Some(Prober::start(subject, record.health.clone(), history, mailbox));
        }
    }

    fn watch_listener(&self) -> Option<AbortOnDropHandle<()>> {
        let is_judged = matches!(&self.desired, Desired::Assigned(assignment) if assignment.spec.is_judged_by_sockets());
        let (runtime, mailbox, instance) = (self.runtime().ok().filter(|_| is_judged)?, Arc::clone(&self.mailbox), self.instance);
        Some(AbortOnDropHandle::new(tokio::spawn(async move {
            let since = Instant::now();
            let listener = loop {
                tokio::time::sleep((since.elapsed() / LISTENER_DIVISOR).max(LISTENER_INTERVAL)).await;
                match runtime.is_listening(instance).await {
                    Ok(Some(true)) => break Listener::Seen,
                    Ok(None) => break Listener::Hidden,
                    Ok(Some(false)) | Err(_) => {}
                }
            };
            mailbox.put(|update| update.listener = Some(listener));
        })))
    }

    fn watch_exit(&self, record: &Record) -> Option<AbortOnDropHandle<()>> {
        let process = self.run_state.process.as_ref().or(record.process.as_ref())?.clone();
        let (runtime, mailbox) = (self.runtime().ok()?, Arc::clone(&self.mailbox));
        let boots = [&record.host_boot, &self.context.host_boot];
        let host_restarted = boots[0] != boots[1] && boots.iter().all(|boot| !boot.is_empty());
        Some(AbortOnDropHandle::new(tokio::spawn(async move {
            if !host_restarted {
                runtime.wait_ended(&process).await;
            }
            tokio::time::sleep(EXIT_STATUS_DELAY).await;
            mailbox.put(|update| (update.process_ended, update.inspect) = (true, true));
        })))
    }
}

/// Whether the process may have run, and the runtime still has its instance.
fn has_output(record: &Record) -> bool {
    let has_run = |outcome: &ExitOutcome| !matches!(outcome, ExitOutcome::NotStarted { .. } | ExitOutcome::CommandError { .. });
    record.phase == Phase::Started
        || (record.phase == Phase::Exited && record.exit.as_ref().is_some_and(|exit| has_run(&exit.outcome)))
}
