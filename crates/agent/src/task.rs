//! The task of one instance. It executes the steps that [`next_step`] returns, and waits independently of other instances.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ring_runtime::{Observed, Runtime, RuntimeError, RuntimeErrorKind, Workload, now};
use ring_state::InstanceReport;
use ring_types::{DeploymentSpec, EnvValue, Goal, InstanceId, InstanceState, RuntimeKind, Span, StartFailure, VolumeDriver};

use crate::context::{Context, backoff};
use crate::desired::Desired;
use crate::health::{History, ProbeTarget, Prober};
use crate::last_heartbeat::since_boot;
use crate::ledger::LedgerError;
use crate::mailbox::{ClaimAnswer, Grant, InstanceUpdate, Mailbox, short_id};
use crate::record::{Phase, Record};
use crate::step::{Claim, Durability, InstanceFacts, RunState, Step, next_step};

/// A longer preparation is reported to the cluster, so that users see the progress.
const SLOW_PREPARE: Duration = Duration::from_secs(2);
/// First cluster version that records image digests.
const PINS_IMAGES: u32 = 4;
/// Number of consecutive unexplained errors after which the preparation fails.
const PREPARE_TRIES: u32 = 5;

pub(crate) struct InstanceTask {
    context: Arc<Context>,
    instance: InstanceId,
    mailbox: Arc<Mailbox>,
    /// Results of the health checks, for requests of control nodes.
    history: Arc<History>,
    /// Runs the health checks while the instance runs and has the goal to run.
    prober: Option<Prober>,
    desired: Desired,
    record: Option<Record>,
    observed: Option<Observed>,
    run_state: RunState,
    /// Secrets and other data of the claim, from its grant to the start.
    grant: Grant,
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
        context: Arc<Context>,
        instance: InstanceId,
        (mailbox, history): (Arc<Mailbox>, Arc<History>),
        record: Option<Record>,
    ) -> Self {
        Self {
            context,
            instance,
            mailbox,
            history,
            prober: None,
            desired: Desired::Unknown,
            record,
            observed: None,
            run_state: RunState::default(),
            grant: Grant::default(),
            failing: None,
        }
    }

    /// Runs until the instance and its record are removed. `finish` returns false when new updates have arrived.
    pub(crate) async fn run(mut self, finish: impl Fn() -> bool) {
        loop {
            if let Some(update) = self.mailbox.take() {
                self.apply_update(update);
            }
            self.update_prober();
            let step = self.next();
            let name = step_name(&step);
            let result = match step {
                Step::Wait => {
                    self.wait(None).await;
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
        let since_boot = since_boot();
        self.run_state.pins_images = self.context.cluster_version() >= PINS_IMAGES;
        next_step(&InstanceFacts {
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

    /// Health checks run from the first sight of the process until it exits or has to stop.
    fn update_prober(&mut self) {
        let to_probe = match &self.desired {
            Desired::Assigned(assignment) if assignment.goal == Goal::Run => Some(&assignment.spec),
            _ => None,
        };
        let runs = self.record.as_ref().filter(|record| record.phase == Phase::Started);
        let Some((spec, record)) = to_probe.filter(|spec| !spec.health_checks.is_empty()).zip(runs) else {
            self.prober = None;
            return;
        };
        if self.prober.is_some() {
            return;
        }
        if let (Some(Observed::Running { started_at, address }), Ok(runtime)) = (&self.observed, self.runtime()) {
            let address = self.desired.network_address().map(|own| own.to_string()).or_else(|| address.clone());
            let (spec, started_at) = (Arc::clone(spec), *started_at);
            let subject = ProbeTarget { instance: self.instance, spec, runtime, address, started_at };
            let (history, mailbox) = (Arc::clone(&self.history), Arc::clone(&self.mailbox));
            self.prober = Some(Prober::start(subject, record.health.clone(), history, mailbox));
        }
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
        self.run_state.committed_state = self.run_state.committed_state.max(update.acknowledged);
        self.run_state.health = update.health.or(self.run_state.health.take());
        if update.inspect {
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
            }
            Step::AskClaim => {
                self.context.outbox.ask_claim(self.instance);
                self.run_state.claim = Claim::Requested;
            }
            Step::Write(record, durability) => self.write(*record, durability).await?,
            Step::Prepare => self.prepare().await?,
            Step::Start => self.start().await?,
            Step::Stop(grace) => {
                let disconnected = self.record.as_ref().is_some_and(|record| record.cut_off);
                tracing::info!(instance = short_id(self.instance), %grace, cut_off = disconnected, "stopping");
                self.observed = None;
                self.runtime()?.stop(self.instance, grace).await?;
            }
            Step::Remove => {
                self.observed = None;
                self.runtime()?.remove(self.instance).await?;
                self.run_state.recreated |= self.run_state.prepared.take().is_some();
            }
            Step::Report(report) => self.report(*report),
            Step::Wait | Step::WaitFor(_) | Step::Forget => {}
        }
        Ok(())
    }

    async fn inspect(&self) -> Result<Observed, RuntimeError> {
        match self.runtime()?.inspect(self.instance).await {
            Err(error) if error.kind == RuntimeErrorKind::NotFound => Ok(Observed::Absent),
            other => other,
        }
    }

    async fn write(&mut self, record: Record, durability: Durability) -> Result<(), LedgerError> {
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

    /// Prepares the instance. An update that requires another step cancels the preparation.
    async fn prepare(&mut self) -> Result<(), StepError> {
        let Some(workload) = self.workload() else { return Ok(()) };
        let Ok(runtime) = self.runtime() else {
            let message = format!("the {} runtime is not configured on this node", workload.spec.runtime);
            self.run_state.failure = Some((StartFailure::Create, message));
            return Ok(());
        };
        let (context, mailbox) = (Arc::clone(&self.context), Arc::clone(&self.mailbox));
        let address = self.desired.network_address();
        // A host path can be on an unresponsive file system. So an update also cancels its check.
        let mut preparing = Box::pin(async move {
            let mut workload = context.rules.check_workload(workload, &context.path_resolver).await?;
            if let Some(address) = address {
                workload.network = Some(context.attach(workload.instance, address).await?);
            }
            runtime.prepare(&workload).await
        });
        let mut slow = Box::pin(tokio::time::sleep(SLOW_PREPARE));
        let mut reported = false;
        let result = loop {
            tokio::select! {
                result = &mut preparing => break result,
                () = &mut slow, if !reported => {
                    reported = true;
                    self.report_preparing();
                }
                news = mailbox.next() => {
                    self.apply_update(news);
                    if !self.still_preparing().await {
                        return Ok(());
                    }
                }
            }
        };
        self.observed = None;
        self.prepared(result)
    }

    fn prepared(&mut self, result: Result<ring_runtime::Prepared, RuntimeError>) -> Result<(), StepError> {
        match result {
            Ok(prepared) => self.run_state.prepared = Some(prepared),
            Err(RuntimeError { kind: RuntimeErrorKind::Start(cause), message }) => {
                self.run_state.failure = Some((cause, message));
            }
            Err(error) => {
                let tries = self.failing.map_or(0, |(_, times)| times) + 1;
                if error.kind != RuntimeErrorKind::Other || tries < PREPARE_TRIES {
                    return Err(error.into());
                }
                self.run_state.failure = Some((StartFailure::Other, error.message));
            }
        }
        Ok(())
    }

    async fn still_preparing(&mut self) -> bool {
        loop {
            match self.next() {
                Step::Prepare => return true,
                Step::Write(record, Durability::Lazy) => {
                    if self.write(*record, Durability::Lazy).await.is_err() {
                        // The write is retried after the preparation.
                        return true;
                    }
                }
                _ => return false,
            }
        }
    }

    fn report_preparing(&mut self) {
        if self.run_state.queued_state.is_none() {
            self.report(InstanceReport::new(self.instance, InstanceState::Preparing));
        }
    }

    fn workload(&self) -> Option<Workload> {
        let Desired::Assigned(assignment) = &self.desired else { return None };
        let plain = assignment.spec.environment.iter().filter_map(|(name, value)| match value {
            EnvValue::Plain(text) => Some((name.clone(), text.clone())),
            EnvValue::Secret(_) => None,
        });
        let mut environment: BTreeMap<_, _> = plain.collect();
        environment.extend(self.grant.environment.clone());
        environment.extend(assignment.variables());
        Some(Workload {
            instance: self.instance,
            deployment: assignment.deployment,
            generation: assignment.generation,
            spec: with_exports(&assignment.spec, &self.grant.exports),
            environment,
            files: self.grant.files.clone(),
            registry: self.grant.registry.clone(),
            image_digest: assignment.image_digest.clone(),
            volume_ids: self.grant.volume_ids.clone(),
            gpus: assignment.gpus.clone(),
            network: None,
        })
    }

    async fn start(&mut self) -> Result<(), StepError> {
        self.observed = None;
        match self.runtime()?.start(self.instance).await {
            Err(RuntimeError { kind: RuntimeErrorKind::Start(cause), message }) => {
                self.run_state.failure = Some((cause, message));
            }
            Err(RuntimeError { kind: RuntimeErrorKind::Command(code), message }) => {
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
        let delay = backoff(times, self.context.timing.retry_delay);
        let (instance, delay_ms) = (short_id(self.instance), delay.as_millis() as u64);
        if times == 1 {
            tracing::warn!(instance, step, %problem, "step failed, retrying");
        } else {
            tracing::debug!(instance, step, times, delay_ms, %problem, "step failed again");
        }
        let deadline = tokio::time::Instant::now() + delay;
        while let Ok(update) = tokio::time::timeout_at(deadline, self.mailbox.next()).await {
            let should_retry = update.desired.is_some() || update.recovered;
            self.apply_update(update);
            if should_retry {
                return;
            }
        }
    }
}

/// The specification with the exports of volumes on a file server, because drivers do not know these volumes by name.
fn with_exports(spec: &Arc<DeploymentSpec>, exports: &BTreeMap<String, String>) -> Arc<DeploymentSpec> {
    if exports.is_empty() {
        return Arc::clone(spec);
    }
    let mut spec = DeploymentSpec::clone(spec);
    for volume in spec.volumes.iter_mut().filter(|volume| volume.object().is_some()) {
        if let Some(export) = exports.get(&volume.source) {
            volume.source.clone_from(export);
            volume.driver = VolumeDriver::Nfs;
        }
    }
    Arc::new(spec)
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
