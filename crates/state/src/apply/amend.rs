//! Changes of a deployment without a new record: replicas, restart policy, and the restart of stopped instances.

use std::sync::Arc;

use ring_types::{
    DeploymentId, DeploymentSpec, DeploymentStatus, ExitOutcome as Ended, Goal, InstanceState, Kind, RestartPolicy, StopCause,
};

use super::{CommandResult, EventSubject, Tx};
use crate::{Deployment, DeploymentChange, DeploymentOutcome, EventKind, EventLevel, Instance, Refusal, RefusalCode, Reply};

impl Tx<'_> {
    /// Has the effect of a manifest that changes only the replicas. An old version is rejected, so a concurrent update stays.
    pub(super) fn scale_deployment(&mut self, id: DeploymentId, replicas: u32) -> CommandResult {
        let missing = || Refusal::not_found(format!("deployment '{id}'"));
        let spec = self.state.deployment(id).ok_or_else(missing)?.spec.clone();
        let current = self.state.deployment_named(&spec.namespace, &spec.name).ok_or_else(missing)?.clone();
        let name = format!("deployment '{}/{}'", spec.namespace, spec.name);
        if current.id != id {
            return Err(Refusal::conflict(format!("{name}: {id} is not the current version: scale {} instead", current.id)));
        }
        if spec.kind == Kind::Job {
            let message = format!("{name} is a job, which has no replicas: set completions and parallelism in its manifest");
            return Err(Refusal::new(RefusalCode::Invalid, message));
        }
        if spec.autoscale.is_some() {
            let message = format!("{name}: autoscaling sets its replicas: change autoscale in its manifest");
            return Err(Refusal::new(RefusalCode::Invalid, message));
        }
        let scaled = DeploymentSpec { replicas, ..DeploymentSpec::clone(&spec) };
        Ok(Reply::Deployments(vec![self.amend(&current, &scaled)]))
    }

    /// Applies a specification that changes only replicas and restart policy. A job keeps its result.
    pub(super) fn amend(&mut self, current: &Arc<Deployment>, spec: &DeploymentSpec) -> DeploymentOutcome {
        let unchanged = DeploymentOutcome { id: current.id, outcome: DeploymentChange::Unchanged };
        self.set_restart_policy(current, spec.restart);
        if current.spec.kind == Kind::Job {
            return unchanged;
        }
        let policy_changed = current.spec.restart != spec.restart;
        let started = self.restart_stopped_slots(current);
        let latest = self.state.deployment(current.id).unwrap_or(current).clone();
        let scaled = latest.spec.replicas != spec.replicas;
        if scaled {
            self.scale(&latest, spec.replicas);
        }
        if started || scaled || policy_changed {
            DeploymentOutcome { outcome: DeploymentChange::Scaled, ..unchanged }
        } else {
            unchanged
        }
    }

    /// Each instance gets a new generation, because agents reject a changed assignment with the same generation.
    pub(super) fn set_restart_policy(&mut self, current: &Arc<Deployment>, restart: RestartPolicy) {
        if current.spec.restart == restart {
            return;
        }
        let spec = Arc::new(DeploymentSpec { restart, ..DeploymentSpec::clone(&current.spec) });
        self.edit_deployment(current, |d| d.spec = spec);
        let existing = self.state.instances_of(current.id).filter(|i| i.state != InstanceState::Removed);
        for instance in existing.cloned().collect::<Vec<_>>() {
            self.put_instance(Instance { generation: instance.generation.next(), ..Instance::clone(&instance) });
        }
    }

    /// Frees the slots that ring no longer restarts, so that the planner fills them again. Returns whether there were any.
    fn restart_stopped_slots(&mut self, current: &Arc<Deployment>) -> bool {
        if current.is_rolling_out() {
            return false;
        }
        let has_failed = current.status.is_final();
        let stays = |i: &&Arc<Instance>| !i.state.is_live() && (has_failed || i.stays_stopped(&current.spec));
        let stopped = self.state.instances_of(current.id).filter(|i| i.goal < Goal::Remove).filter(stays);
        let stopped: Vec<_> = stopped.cloned().collect();
        for instance in &stopped {
            let (generation, stop_cause) = (instance.generation.next(), instance.stop_cause.or(Some(StopCause::Cleared)));
            let freed = Instance { generation, goal: Goal::Remove, stop_cause, ..Instance::clone(instance) };
            self.put_instance(Instance { restarts: 0, start_failures: 0, ..freed });
        }
        if !has_failed && stopped.is_empty() {
            return false;
        }
        let Some(latest) = self.state.deployment(current.id).cloned() else { return false };
        self.edit_deployment(&latest, |d| {
            (d.restart_count, d.start_failures) = (0, 0);
            if has_failed {
                (d.status, d.reason, d.message) = (DeploymentStatus::Pending, String::new(), String::new());
                d.exit = None;
            }
        });
        self.emit_status_change(&latest);
        let message = "applied again: starting the stopped instances".to_owned();
        self.event(current.id, EventLevel::Info, EventKind::RestartRequested, EventSubject::NONE, message);
        true
    }
}

impl Instance {
    /// ring does not restart this slot of a worker. Its restarts are used up, or a health check stopped it permanently.
    fn stays_stopped(&self, spec: &DeploymentSpec) -> bool {
        let crashed = self.exit.as_deref().is_some_and(|exit| !matches!(exit.outcome, Ended::NotStarted { .. }));
        let by_check = self.goal == Goal::Stop && self.stop_cause == Some(StopCause::StoppedByCheck);
        let unhealthy = self.goal == Goal::Stop && self.stop_cause == Some(StopCause::Unhealthy);
        by_check || (crashed && (self.goal == Goal::Run || unhealthy) && self.restarts >= spec.restart.max)
    }
}
