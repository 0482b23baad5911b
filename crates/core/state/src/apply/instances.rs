//! Claims and reports of nodes. These rules ensure that an instance runs at most once and that no exit status is lost or
//! invented.

use std::sync::Arc;

use ring_types::{
    DeploymentId, Epoch, ExitOutcome, ExitStatus, Goal, InstanceId, InstanceState, Kind, NodeId, NodeStatus, StartFailure,
    StopCause, Timestamp, UnknownExit,
};

use super::{CommandResult, EventSubject, Tx};
use crate::commands::refusal::reason;
use crate::{ClaimOutcome, Deployment, EventKind, EventLevel, Instance, InstanceReport, Node, Reply, State};

/// The start of a job and its stop can have the times of different leaders. The margin covers the difference of their clocks.
const LEADER_CLOCK_MARGIN: ring_types::Span = ring_types::Span::seconds(2);

impl State {
    /// The image digest for all instances of a deployment.
    ///
    /// None until an instance has resolved the tag, and for images that are in no registry.
    pub fn pinned_image_digest(&self, deployment: DeploymentId) -> Option<&str> {
        self.deployment(deployment)?.image_digest.as_deref()
    }
}

impl Tx<'_> {
    pub(super) fn claim(&mut self, node: NodeId, epoch: Epoch, instances: &[InstanceId]) -> CommandResult {
        let current = self.state.node(node).is_some_and(|n| n.epoch == epoch);
        let mut outcomes = Vec::with_capacity(instances.len());
        for id in instances {
            let instance = self.state.instance(*id).filter(|i| current && may_claim(i, node)).cloned();
            outcomes.push(ClaimOutcome { instance: *id, granted: instance.is_some() });
            if let Some(instance) = instance {
                let mut claimed = Instance::clone(&instance);
                claimed.claim = Some(epoch);
                claimed.state = claimed.state.max(InstanceState::Claimed);
                self.put_instance(claimed);
            }
        }
        Ok(Reply::Claims(outcomes))
    }

    /// Rejects reports of an older epoch. An agent that lost its ledger may start an instance that its previous run reported as
    /// not started. The current run repeats all reports that still apply.
    pub(super) fn report(&mut self, node: NodeId, epoch: Option<Epoch>, reports: &[InstanceReport]) -> CommandResult {
        let current = self.state.node(node).map(|node| node.epoch);
        if epoch.is_some() && epoch != current {
            return Err(reason!(OutdatedReport, node));
        }
        for report in reports {
            let instance = self.state.instance(report.instance).filter(|i| i.node == node).cloned();
            if let Some(instance) = instance.filter(|i| acceptable(i, report)) {
                self.apply_report(&instance, report);
            }
        }
        Ok(Reply::Done)
    }

    fn apply_report(&mut self, before: &Arc<Instance>, report: &InstanceReport) {
        self.record_data_paths(before.deployment, &report.data_paths);
        let mut after = Instance::clone(before);
        after.state = report.state;
        if let Some(address) = &report.address {
            after.address = Some(address.as_str().into());
        }
        if let Some(digest) = &report.image_digest {
            after.image_digest = Some(digest.as_str().into());
        }
        after.started_at = after.started_at.or(report.started_at);
        after.prepared |= report.prepared;
        after.local_image |= report.local_image;
        after.lost_output |= report.lost_output;
        after.listener = report.listener.or(after.listener);
        after.memory_kills = after.memory_kills.max(report.memory_kills);
        after.pull = report.pull.map(Box::new);
        after.process_ended |= report.process_ended && self.is_worker(before);
        if !report.volumes.is_empty() && self.is_worker(before) {
            after.volumes.clone_from(&report.volumes);
        }
        if report.state == InstanceState::Running {
            after.running_since = after.running_since.or(Some(self.at));
        }
        self.record_health(&mut after, report);
        if let Some(exit) = report.exit.as_ref().filter(|_| may_set_exit(before)) {
            let outcome = self.credible_outcome(before, &exit.outcome);
            after.exit = Some(Box::new(ExitStatus { node: before.node, outcome, ..exit.clone() }));
            (after.obstacle, after.interruption) = (report.obstacle, report.interruption);
            after.lost_artifacts = self.lost_artifacts(&after, report);
            if report.cut_off {
                after.stop_cause = after.stop_cause.or(Some(StopCause::Disconnected));
                // The agent reports this only for a process that it has stopped.
                after.stop_requested_at = self.stop_time(before).map(|_| before.created_at);
            }
        }
        if after == **before {
            return;
        }
        let corrected = before.state == InstanceState::Lost && after.exit != before.exit;
        self.record_transition_events(before, &after, corrected, report.lost_files.as_deref());
        self.record_health_events(before, &after);
        if after.memory_kills > before.memory_kills {
            self.record_memory_kill(&after);
        }
        self.count_start_failures(before, &after);
        if let Some(digest) = &report.image_digest {
            self.compare_restarted_digest(after.deployment, digest);
        }
        self.record_start(before, &after);
        self.put_changed_instance(before, after);
    }

    fn put_changed_instance(&mut self, before: &Instance, after: Instance) {
        let id = after.id;
        self.put_instance(after);
        if let Some(after) = self.state.instance(id).cloned() {
            self.record_data(before, &after);
        }
    }

    fn is_worker(&self, instance: &Instance) -> bool {
        self.state.deployment(instance.deployment).is_some_and(|d| d.spec.kind == Kind::Worker)
    }

    /// The value of [`Instance::stop_requested_at`] for a stop that is requested now.
    pub(super) fn stop_time(&self, instance: &Instance) -> Option<Timestamp> {
        let interrupts = instance.uses_resources() && !self.is_worker(instance);
        instance.stop_requested_at.or(interrupts.then_some(self.at - LEADER_CLOCK_MARGIN))
    }

    /// A lost node learns only at its return about the stops that were requested meanwhile. Jobs that ended before have done so
    /// by themselves.
    pub(super) fn deliver_stops(&mut self, node: &Node) {
        let is_undelivered = |i: &&Arc<Instance>| {
            i.uses_resources() && i.stop_requested_at.is_some_and(|at| at + LEADER_CLOCK_MARGIN >= node.status_since)
        };
        let instances = self.state.instances_on(node.id).filter(|_| node.status == NodeStatus::Lost);
        for instance in instances.filter(is_undelivered).cloned().collect::<Vec<_>>() {
            self.put_instance(Instance { stop_requested_at: Some(self.at), ..Instance::clone(&instance) });
        }
    }

    /// Records the latest health check results. An ended instance is no longer ready.
    fn record_health(&self, after: &mut Instance, report: &InstanceReport) {
        if let Some(health) = &report.health {
            after.health = Some(Box::new(health.clone()));
        }
        let runs = after.state == InstanceState::Running && !after.process_ended;
        let ready = runs && !after.awaits_listener() && after.health.as_deref().is_some_and(|health| health.ready);
        after.ready_at = if ready { after.ready_at.or(Some(self.at)) } else { None };
        let claims_role = runs && after.health.as_deref().is_some_and(|health| health.is_primary);
        after.primary_since = if claims_role { after.primary_since.or(Some(self.at)) } else { None };
    }

    fn record_health_events(&mut self, before: &Instance, after: &Instance) {
        if after.state != InstanceState::Running {
            return;
        }
        let failing = |i: &Instance| i.health.as_deref().map_or_else(Vec::new, |health| health.failing.clone());
        let (old, new) = (failing(before), failing(after));
        for check in new.iter().filter(|check| old.iter().all(|known| known.check != check.check)) {
            let message = format!("health check {} fails: {}", check.check, check.message);
            self.emit_failed_check(after, &message);
            self.event(
                after.deployment,
                EventLevel::Warning,
                EventKind::HealthCheckFailed,
                EventSubject::instance(after),
                message,
            );
        }
        if !old.is_empty() && new.is_empty() {
            let message = "its health checks pass again".to_owned();
            self.event(
                after.deployment,
                EventLevel::Info,
                EventKind::HealthCheckRecovered,
                EventSubject::instance(after),
                message,
            );
        }
        if before.ready_at.is_none() && after.ready_at.is_some() {
            let message = "ready".to_owned();
            self.event(after.deployment, EventLevel::Info, EventKind::InstanceReady, EventSubject::instance(after), message);
        }
        if before.primary_since.is_some() != after.primary_since.is_some() {
            let verb = if after.primary_since.is_some() { "passes" } else { "no longer passes" };
            let message = format!("slot {} {verb} the check `primary`", after.slot);
            self.event(after.deployment, EventLevel::Info, EventKind::InstanceReady, EventSubject::instance(after), message);
        }
    }

    fn record_transition_events(&mut self, before: &Instance, after: &Instance, corrected: bool, lost_files: Option<&str>) {
        let place = || EventSubject::instance(after);
        let node = self.state.node(after.node).map_or_else(|| after.node.to_string(), |n| n.name.to_string());
        let reached = |state: InstanceState| before.state < state && after.state >= state;
        if reached(InstanceState::Running) && after.started_at.is_some() && before.state != InstanceState::Lost {
            let loss =
                lost_files.map(|cause| format!(" without the files that the last instance had outside of volumes: {cause}"));
            let level = if loss.is_some() { EventLevel::Warning } else { EventLevel::Info };
            let message = format!("started on {node}{}", loss.unwrap_or_default());
            self.event(after.deployment, level, EventKind::InstanceStarted, place(), message);
        }
        if let Some(exit) = after.exit.as_deref().filter(|_| before.exit != after.exit) {
            let level = if exit.success() && after.interruption.is_none() { EventLevel::Info } else { EventLevel::Warning };
            let kind = if corrected { EventKind::ExitCorrected } else { EventKind::InstanceExited };
            let disconnected = after.stop_cause == Some(StopCause::Disconnected);
            let reason = if disconnected { "stopped by its agent, which was cut off: " } else { "" };
            let cause = after.interruption.map_or_default(|cause| format!("; {}", cause.describe()));
            let message = format!("{reason}{} on {node}{cause}", describe(&exit.outcome));
            self.event(after.deployment, level, kind, place(), message);
            self.record_exit(after, &format!("{reason}{}{cause}", describe(&exit.outcome)));
        }
    }

    /// Counts consecutive failed starts. The backoff before the next start depends on them.
    fn count_start_failures(&mut self, before: &Instance, after: &Instance) {
        let Some(deployment) = self.state.deployment(after.deployment).cloned() else { return };
        let failed = match after.exit.as_deref().map(|e| &e.outcome) {
            Some(ExitOutcome::NotStarted { cause, .. }) if before.exit != after.exit => {
                !matches!(cause, StartFailure::Cancelled | StartFailure::NodeGone)
            }
            _ => false,
        };
        let started = before.started_at.is_none() && after.started_at.is_some();
        let digest = new_image_digest(&deployment, after);
        let new_digest = digest.is_some();
        let recovered = started && deployment.start_failures > 0;
        if !(failed || new_digest || recovered) {
            return;
        }
        self.edit_deployment(&deployment, |d| {
            if failed {
                d.start_failures += 1;
            } else if started {
                d.start_failures = 0;
            }
            if new_digest {
                d.image_digest = digest;
            }
        });
        if new_digest {
            self.record_member_digest(deployment.id);
            self.share_build_with_run(deployment.id);
        }
    }

    /// Records that the exit status of an instance is unknown, or that it never started.
    pub(super) fn mark_lost(&mut self, before: &Arc<Instance>, reason: UnknownExit) {
        let mut after = Instance::clone(before);
        let outcome = if before.claim.is_none() && before.state == InstanceState::Assigned {
            after.state = InstanceState::Exited;
            let message = "its node was lost before it claimed the instance".to_owned();
            ExitOutcome::NotStarted { cause: StartFailure::NodeGone, message }
        } else {
            after.state = if reason == UnknownExit::NodeLost { InstanceState::Lost } else { InstanceState::Exited };
            ExitOutcome::Unknown(reason)
        };
        let message = describe(&outcome);
        after.exit =
            Some(Box::new(ExitStatus { outcome, started_at: before.started_at, finished_at: self.at, node: before.node }));
        self.event(after.deployment, EventLevel::Error, EventKind::InstanceLost, EventSubject::instance(&after), message);
        self.put_changed_instance(before, after);
    }
}

fn may_claim(instance: &Instance, node: NodeId) -> bool {
    let state = match instance.state {
        InstanceState::Assigned => true,
        // The agent restarted between the claim and the start. Its ledger contains what it has done.
        InstanceState::Claimed | InstanceState::Preparing | InstanceState::Starting => instance.claim.is_some(),
        _ => false,
    };
    state && instance.node == node && instance.goal == Goal::Run
}

/// Whether a report can be applied. It may move an instance forward or add missing data. An unclaimed instance can only have
/// never started.
///
/// A claimed instance may have run. So it needs an exit status before it is accepted as [`InstanceState::Exited`] or later.
/// Otherwise its exit status could be lost. The assumed status of a lost instance does not count.
fn acceptable(instance: &Instance, report: &InstanceReport) -> bool {
    if report.state < instance.state || instance.state == InstanceState::Removed {
        return false;
    }
    let claimed = instance.claim.is_some();
    let never_ran = match &report.exit {
        Some(exit) => matches!(exit.outcome, ExitOutcome::NotStarted { .. }),
        None => !claimed && report.state == InstanceState::Removed,
    };
    let has_exit = report.exit.is_some() || (instance.exit.is_some() && instance.state != InstanceState::Lost);
    (claimed || never_ran) && (report.state < InstanceState::Exited || has_exit || never_ran)
}

/// The first exit status stays, unless it was assumed for a lost instance.
fn may_set_exit(instance: &Instance) -> bool {
    match &instance.exit {
        None => true,
        Some(_) => instance.state == InstanceState::Lost,
    }
}

fn describe(outcome: &ExitOutcome) -> String {
    match outcome {
        ExitOutcome::Code(code) => format!("exited with code {code}"),
        ExitOutcome::CommandError { code, message } => format!("exited with code {code}: {message}"),
        ExitOutcome::Signal { signal, oom_killed: true } => format!("killed by signal {signal}: out of memory"),
        ExitOutcome::Signal { signal, oom_killed: false } => format!("killed by signal {signal}"),
        ExitOutcome::NotStarted { message, .. } => format!("not started: {message}"),
        ExitOutcome::Unknown(reason) => format!("its end is not known: {}", reason.as_str()),
    }
}

/// A new image digest for the deployment, if the report contains one.
///
/// The first digest stays. All hosts must be able to pull it. Only an instance that waits for the
/// digest guarantees this. A running one may use an image that was built on its host.
fn new_image_digest(deployment: &Deployment, after: &Instance) -> Option<String> {
    let digest = after.image_digest.as_deref().filter(|digest| deployment.image_digest.as_deref() != Some(*digest))?;
    let waits = after.state == InstanceState::Preparing || deployment.spec.image.contains('@');
    let counts = deployment.image_digest.is_none() && waits;
    counts.then(|| digest.to_owned())
}
