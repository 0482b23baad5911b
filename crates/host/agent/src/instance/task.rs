//! The task of one instance. It executes the steps that [`next_step`] returns, and waits independently of other instances.

mod artifacts;
mod clearing;
mod client;
mod data;
mod files;
mod interruption;
mod prepare;
mod watch;

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use ring_runtime::{AnonymousVolumes, ExecSession, Observed, Runtime, RuntimeError, RuntimeErrorKind, now};
use ring_state::InstanceReport;
use ring_support::jitter;
use ring_types::{ExitOutcome, Goal, InstanceId, Name, RuntimeKind, Span, Specification};
use tokio_util::task::AbortOnDropHandle;

use crate::context::Context;
use crate::instance::attachment::Attachment;
use crate::instance::client_request::ClientRequest;
use crate::instance::desired::Desired;
use crate::instance::health::{History, Prober};
use crate::instance::ledger::LedgerError;
use crate::instance::mailbox::{ClaimAnswer, Grant, InstanceUpdate, Mailbox};
use crate::instance::record::{Phase, Record};
use crate::instance::step::{Claim, Client, Durability, InstanceFacts, RunState, Shutdown, Step, next_step};
use crate::session::last_heartbeat::since_boot;
use crate::short_id::short_id;

/// The other instances of this node, with which an instance can share data.
pub(crate) trait Neighbours: Send + Sync {
    fn current_uploads(&self, namespace: &Name) -> BTreeSet<String>;
    fn has_other_writer(&self, instance: InstanceId, spec: &Specification, slot_volumes: &AnonymousVolumes) -> bool;
    fn may_run(&self, instance: InstanceId) -> bool;
}

/// The removal of an ended job from its runtime.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Clearing {
    Unplanned,
    Due {
        at: tokio::time::Instant,
        failures: u32,
    },
    Done,
    /// The instance has anonymous volumes, or output that the archive does not take.
    Refused,
}

pub(crate) struct InstanceTask {
    context: Arc<Context>,
    /// All instances of this node.
    instances: Weak<dyn Neighbours>,
    instance: InstanceId,
    mailbox: Arc<Mailbox>,
    /// Results of the health checks, for requests of control nodes.
    history: Arc<History>,
    /// Runs the health checks while the instance runs and has the goal to run.
    prober: Option<Prober>,
    /// Waits for the end of the process without the runtime.
    exit_watch: Option<AbortOnDropHandle<()>>,
    /// Waits for the first listening socket of a worker without checks.
    listener_watch: Option<AbortOnDropHandle<()>>,
    /// The runtime was asked for the process in this run.
    asked_process: bool,
    /// The volumes have received the uploads since the last preparation.
    volumes_updated: bool,
    /// The slot for which this run has remembered the data folders. A running instance can move to a lower slot.
    folders_slot: Option<u32>,
    clearing: Clearing,
    /// See [`InstanceReport::lost_artifacts`].
    lost_artifacts: Option<String>,
    desired: Desired,
    record: Option<Record>,
    observed: Option<Observed>,
    run_state: RunState,
    /// Secrets and other data of the claim, from its grant to the start.
    grant: Grant,
    /// The client of an attached job, until it has an answer.
    client: Option<ClientRequest>,
    /// From the start to the exit of an attached job, with the session of its client until that answer.
    attachment: Option<(Attachment, Option<ExecSession>)>,
    /// From the first attempt to start a job with `logs.live`.
    live_output: Option<crate::instance::live_output::Owner>,
    /// The failing step and its number of consecutive failures.
    failing: Option<(&'static str, u32)>,
}

/// An error after which the step is retried.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
}

impl InstanceTask {
    /// Creates a task that continues from the record in the ledger.
    pub(crate) fn new(
        (context, instances): (Arc<Context>, Weak<dyn Neighbours>),
        instance: InstanceId,
        (mailbox, history): (Arc<Mailbox>, Arc<History>),
        record: Option<Record>,
    ) -> Self {
        Self {
            context,
            instances,
            instance,
            mailbox,
            history,
            prober: None,
            exit_watch: None,
            listener_watch: None,
            asked_process: false,
            volumes_updated: false,
            folders_slot: None,
            clearing: Clearing::Unplanned,
            lost_artifacts: None,
            desired: Desired::Unknown,
            record,
            observed: None,
            run_state: RunState::default(),
            grant: Grant::default(),
            client: None,
            attachment: None,
            live_output: None,
            failing: None,
        }
    }

    /// Runs until the instance and its record are removed. `finish` returns false when new updates have arrived.
    pub(crate) async fn run(mut self: Box<Self>, finish: impl Fn() -> bool) {
        loop {
            if let Some(update) = self.mailbox.take() {
                self.apply_update(update);
            }
            self.update_watchers();
            let step = self.next();
            let name = step_name(&step);
            let result = match step {
                Step::Wait => {
                    match self.clearing_time() {
                        Some(at) => self.clear_at(at).await,
                        None => self.wait(None).await,
                    }
                    continue;
                }
                Step::WaitFor(time) => {
                    self.wait(Some(time)).await;
                    continue;
                }
                Step::Forget => match Box::pin(self.forget()).await {
                    Ok(()) if finish() => return,
                    result => result,
                },
                // The future of a step is large, and a waiting instance should not keep its memory.
                step => Box::pin(self.perform(step)).await,
            };
            match result {
                Ok(()) if self.failing.is_some_and(|(failing, _)| failing == name) => self.failing = None,
                Ok(()) => {}
                Err(problem) => self.retry_later(name, &problem).await,
            }
        }
    }

    fn next(&mut self) -> Step {
        self.check_writers();
        self.await_client();
        self.decide(next_step)
    }

    fn decide<T>(&mut self, decision: impl FnOnce(&InstanceFacts<'_>) -> T) -> T {
        let since_boot = since_boot();
        if self.context.host_shutdown.is_cancelled() {
            self.run_state.shutdown = self.run_state.shutdown.max(Shutdown::Begun);
        }
        decision(&InstanceFacts {
            node: self.context.node,
            instance: self.instance,
            host_boot: &self.context.host_boot,
            desired: &self.desired,
            record: self.record.as_ref(),
            observed: self.observed.as_ref(),
            run_state: &self.run_state,
            now: now(),
            since_boot: since_boot.into(),
            heartbeat_age: self.context.last_heartbeat.age(since_boot),
        })
    }

    fn apply_update(&mut self, update: InstanceUpdate) {
        if let Some(desired) = update.desired {
            self.desired = desired;
            self.remember_runtime();
            if matches!(&self.desired, Desired::Assigned(assignment) if assignment.goal > Goal::Run) {
                self.run_state.stop_requested_at.get_or_insert_with(|| since_boot().into());
            }
        }
        match update.claim {
            Some(ClaimAnswer::Granted(granted)) => {
                self.grant = granted;
                self.run_state.claim = Claim::Granted;
            }
            Some(ClaimAnswer::Unusable(message)) => self.run_state.claim = Claim::Unusable(message),
            Some(ClaimAnswer::Rejected) => {
                self.run_state.claim = Claim::Rejected((since_boot() + self.context.timing.claim_retry_delay).into());
            }
            None => {}
        }
        match (&self.run_state.claim, update.epoch_changed) {
            (Claim::Rejected(_), Some(_)) | (Claim::Granted | Claim::Unusable(_), Some(true)) => {
                self.run_state.claim = Claim::None;
            }
            _ => {}
        }
        if let Some(request) = update.client {
            self.accept_client(request);
        }
        if update.client_lost {
            self.run_state.client = Client::Lost;
        }
        self.run_state.committed_state = self.run_state.committed_state.max(update.acknowledged);
        if update.epoch_changed == Some(true) {
            self.run_state.forget_reports();
        }
        self.run_state.health = update.health.or(self.run_state.health.take());
        self.run_state.process_ended |= update.process_ended;
        self.run_state.is_unused |= update.is_unused;
        self.run_state.listener = update.listener.or(self.run_state.listener);
        self.run_state.memory_kills = self.run_state.memory_kills.max(update.memory_kills);
        self.run_state.shutdown = self.run_state.shutdown.max(update.shutdown);
        if update.inspect {
            self.run_state.has_changed = !self.is_job();
            self.observed = None;
            if let Some(prober) = &self.prober {
                prober.probe_now();
            }
        }
    }

    fn remember_runtime(&self) {
        if let Some(kind) = self.kind() {
            self.mailbox.set_runtime(kind);
        }
    }

    fn kind(&self) -> Option<RuntimeKind> {
        let assigned = match &self.desired {
            Desired::Assigned(assignment) => Some(assignment.spec.runtime),
            Desired::Unknown | Desired::Unassigned => None,
        };
        self.record.as_ref().map(|record| record.runtime).or(assigned).or_else(|| self.mailbox.runtime())
    }

    fn runtime(&self) -> Result<Arc<dyn Runtime>, RuntimeError> {
        let found = self.kind().and_then(|kind| self.context.runtime(kind));
        found.ok_or_else(|| {
            let kind = self.kind().map_or("required", RuntimeKind::as_str);
            RuntimeError::new(RuntimeErrorKind::Unavailable, format!("the {kind} runtime is not configured on this node"))
        })
    }

    async fn wait(&mut self, time: Option<Span>) {
        let longest = self.context.timing.inspect_interval;
        let sleep = time.map_or(longest, |time| time.duration().min(longest));
        tokio::select! {
            news = self.mailbox.next() => self.apply_update(news),
            () = tokio::time::sleep(sleep) => self.observed = None,
        }
    }

    async fn perform(&mut self, step: Step) -> Result<(), StepError> {
        match step {
            Step::Inspect => {
                let observed = self.inspect().await?;
                if matches!(observed, Observed::Running { .. }) {
                    self.run_state.stable_at.get_or_insert_with(|| (since_boot() + self.context.timing.min_uptime).into());
                }
                self.observed = Some(observed);
                self.run_state.has_changed = false;
            }
            Step::AskClaim => {
                self.context.outbox.ask_claim(self.instance);
                self.run_state.claim = Claim::Requested;
            }
            // From this phase on, a restarted agent starts the instance without a preparation. The update can take a while,
            // so the write needs another decision.
            Step::Write(record, _) if record.phase == Phase::Starting && self.needs_volume_update() => {
                self.update_volumes().await?;
            }
            Step::Write(record, _) if record.phase == Phase::Starting && self.needs_files() => self.inherit_files().await?,
            Step::Write(record, durability) => self.write(*record, durability).await?,
            Step::Prepare => self.prepare().await?,
            Step::Start => self.start().await?,
            Step::Stop(grace) => {
                self.mailbox.freeze.begin_stop();
                let disconnected = self.record.as_ref().is_some_and(|record| record.cut_off);
                let unused = self.run_state.is_unused;
                tracing::info!(instance = short_id(self.instance), %grace, cut_off = disconnected, unused, "stopping");
                self.observed = None;
                let (runtime, instance) = (self.runtime()?, self.instance);
                self.while_reporting(runtime.stop(instance, grace)).await?;
            }
            Step::Remove => {
                // The task keeps `observed` and its updates meanwhile. Otherwise the instance would count as a possible writer,
                // and its successor would wait for the copy.
                if matches!(self.observed, Some(Observed::Exited { .. })) {
                    let runtime = self.runtime()?;
                    let copied = self.context.disks.archive.add(&*runtime, self.instance).await;
                    if let Some(export) = &self.context.export {
                        export.release(self.instance, copied).await;
                    }
                }
                self.observed = None;
                self.remove().await?;
                self.run_state.recreated |= self.run_state.prepared.take().is_some();
            }
            Step::Report(report) if report.exit.is_some() && self.is_job() => self.report_exit_of_job(*report).await?,
            Step::Report(report) => self.report(*report),
            Step::Wait | Step::WaitFor(_) | Step::Forget => {}
        }
        Ok(())
    }

    async fn write(&mut self, mut record: Record, durability: Durability) -> Result<(), LedgerError> {
        if let Some(ExitOutcome::NotStarted { message, .. } | ExitOutcome::CommandError { message, .. }) =
            record.exit.as_mut().map(|exit| &mut exit.outcome)
            && let Desired::Assigned(assignment) = &self.desired
        {
            *message = assignment.spec.hide_in_start_error(message);
        }
        // A user can delete the archived output as soon as the cluster knows of the removal.
        if record.phase == Phase::Removed && self.is_job() {
            self.context.disks.archive.release(self.instance).await;
        }
        self.context.ledger.write(self.instance, record.clone(), durability).await?;
        let before = self.record.as_ref().map(|record| record.phase);
        if before != Some(record.phase) {
            self.log_phase(&record);
        }
        if record.phase > Phase::Claimed {
            self.grant = Grant::default();
        }
        if record.phase >= Phase::Exited {
            self.context.outbox.drop_claim(self.instance);
        }
        self.update_client(&record);
        self.record = Some(record);
        self.remember_runtime();
        Ok(())
    }

    fn log_phase(&self, record: &Record) {
        let instance = short_id(self.instance);
        match (record.phase, &record.exit) {
            (Phase::Claimed, _) => tracing::info!(instance, "claimed"),
            (Phase::Started, _) => tracing::info!(instance, address = record.address, "running"),
            (Phase::Exited, Some(exit)) => tracing::info!(instance, outcome = ?exit.outcome, "exited"),
            (Phase::Removed, _) => tracing::info!(instance, "removed"),
            (phase, _) => tracing::debug!(instance, ?phase, "recorded"),
        }
    }

    fn report(&mut self, report: InstanceReport) {
        self.run_state.record_queued(&report);
        self.context.outbox.report(report);
    }

    async fn start(&mut self) -> Result<(), StepError> {
        self.observed = None;
        let runtime = self.runtime()?;
        if !self.attach(&*runtime).await? {
            return Ok(());
        }
        self.open_live_output(&*runtime).await?;
        match runtime.start(self.instance).await {
            Err(RuntimeError { kind: RuntimeErrorKind::Start(cause), message, obstacle, .. }) => {
                (self.run_state.failure, self.run_state.obstacle) = (Some((cause, message)), obstacle);
            }
            Err(RuntimeError { kind: RuntimeErrorKind::Command(code), message, .. }) => {
                self.run_state.command_error = Some((code, message));
            }
            // The next inspection shows the actual state.
            Err(RuntimeError { kind: RuntimeErrorKind::NotFound, .. }) | Ok(()) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    async fn forget(&mut self) -> Result<(), StepError> {
        self.context.outbox.forget(self.instance);
        if self.record.is_some() {
            self.context.ledger.forget(self.instance).await?;
            self.record = None;
            tracing::info!(instance = short_id(self.instance), "record deleted");
        }
        Ok(())
    }

    /// Waits before a retry. A new assignment or a recovered runtime ends the wait early.
    async fn retry_later(&mut self, step: &'static str, problem: &StepError) {
        let times = match self.failing {
            Some((failing, times)) if failing == step => times + 1,
            _ => 1,
        };
        self.failing = Some((step, times));
        let delay = jitter(self.context.timing.retry_delay.after(times));
        let (instance, delay_ms) = (short_id(self.instance), delay.as_millis() as u64);
        if times == 1 {
            tracing::warn!(instance, step, %problem, "step failed, retrying");
        } else {
            tracing::debug!(instance, step, times, delay_ms, %problem, "step failed again");
        }
        let deadline = tokio::time::Instant::now() + delay;
        // The failed step was the write of the exit status, for example on a full disk.
        self.run_state.process_ended |= self.record.as_ref().is_some_and(|record| record.phase == Phase::Started)
            && matches!(self.observed, Some(Observed::Exited { .. } | Observed::Absent));
        self.report_while_blocked();
        while let Ok(update) = tokio::time::timeout_at(deadline, self.mailbox.next()).await {
            let should_retry = update.desired.is_some() || update.recovered;
            self.apply_update(update);
            self.report_while_blocked();
            if should_retry {
                return;
            }
        }
    }
}

fn step_name(step: &Step) -> &'static str {
    match step {
        Step::Wait | Step::WaitFor(_) => "wait",
        Step::Inspect => "inspect",
        Step::AskClaim => "claim",
        Step::Write(..) => "write the ledger",
        Step::Prepare => "prepare",
        Step::Start => "start",
        Step::Stop(_) => "stop",
        Step::Remove => "remove",
        Step::Report(_) => "report",
        Step::Forget => "forget",
    }
}

#[cfg(test)]
mod tests;
