//! Changes of a deployment without a new record: replicas, policies, and the restart of stopped instances.

use std::borrow::Cow;
use std::sync::Arc;

use ring_types::{
    DeploymentId, DeploymentStatus, ExitOutcome as Ended, Goal, InstanceState, Kind, Parallel, Specification, StopCause,
};

use super::slot_homes::Homes;
use super::{CommandResult, EventSubject, Tx};
use crate::commands::refusal::{name_of, reason};
use crate::{
    ApplyDeployment, Deployment, DeploymentChange, DeploymentOutcome, EventKind, EventLevel, Instance, RefusalReason,
    RegistryPassword, Reply, Table,
};

impl Tx<'_> {
    /// Has the effect of a manifest that changes only the replicas. An old version is rejected, so a concurrent update stays.
    pub(super) fn scale_deployment(&mut self, id: DeploymentId, replicas: u32) -> CommandResult {
        let missing = || RefusalReason::not_found(Table::Deployment, id);
        let spec = self.state.deployment(id).ok_or_else(missing)?.spec.clone();
        let current = self.state.deployment_named(&spec.namespace, &spec.name).ok_or_else(missing)?.clone();
        let deployment = name_of(&spec);
        if current.id != id {
            return Err(reason!(ScaleOldVersion, deployment, id, current = current.id));
        }
        if spec.kind == Kind::Job {
            return Err(reason!(ScaleJob, deployment));
        }
        if spec.autoscale.is_some() {
            return Err(reason!(ScaleAutoscaled, deployment));
        }
        if spec.every_node {
            return Err(reason!(ScaleEveryNode, deployment));
        }
        self.check_data_is_free(&spec)?;
        self.confirm_replicas(&current);
        let scaled = Specification { replicas, ..Specification::clone(&spec) };
        let outcome = self.amend(&current, &scaled);
        self.edit_membership(id, |membership| membership.is_scaled |= replicas != spec.replicas);
        Ok(Reply::Deployments(vec![outcome]))
    }

    /// Applies a specification that changes only replicas and policies. A job keeps its result.
    pub(super) fn amend(&mut self, current: &Arc<Deployment>, spec: &Specification) -> DeploymentOutcome {
        let unchanged = DeploymentOutcome { id: current.id, outcome: DeploymentChange::Unchanged };
        let policy_changed = self.set_policies(current, spec);
        if current.spec.kind == Kind::Job {
            return unchanged;
        }
        let started = self.restart_stopped_slots(current) | self.resume(current.id);
        let latest = self.state.deployment(current.id).unwrap_or(current).clone();
        let scaled = latest.spec.replicas != spec.replicas;
        if scaled {
            self.scale(&latest, spec.replicas);
        }
        self.reopen_completed(current.id);
        if started || spec.replicas > latest.spec.replicas {
            self.await_dependencies(current.id);
        }
        if started || scaled || policy_changed {
            self.reopen_verdict(current.id);
            DeploymentOutcome { outcome: DeploymentChange::Scaled, ..unchanged }
        } else {
            unchanged
        }
    }

    /// Lets a start by a user wait for `depends_on`. While an instance runs, the restarts of its worker must not wait.
    pub(super) fn await_dependencies(&mut self, id: DeploymentId) {
        let runs = self.state.instances_of(id).any(|instance| instance.goal == Goal::Run && instance.state.is_live());
        if let Some(worker) = self.state.deployment(id).filter(|one| one.released && !runs).cloned() {
            self.edit_deployment(&worker, |d| d.released = false);
        }
    }

    /// Withdraws the status of a completed worker that has an open slot again, so that no client reads the former success.
    pub(super) fn reopen_completed(&mut self, id: DeploymentId) {
        let is_open = |d: &&Arc<Deployment>| d.is_completed_worker() && !self.state.has_completed(d);
        if let Some(worker) = self.state.deployment(id).filter(is_open).cloned() {
            self.edit_deployment(&worker, |d| (d.status, d.exit) = (DeploymentStatus::Pending, None));
            self.emit_status_change(&worker);
        }
    }

    /// Removes instances that are not live, so that the planner fills their slots again. Returns whether there were any.
    pub(super) fn clear_ended(&mut self, id: DeploymentId, select: impl Fn(&Instance) -> bool) -> bool {
        let ended = self.state.instances_of(id).filter(|i| i.goal < Goal::Remove && !i.state.is_live() && select(i));
        let ended: Vec<_> = ended.cloned().collect();
        for instance in &ended {
            let (generation, stop_cause) = (instance.generation.next(), instance.stop_cause.or(Some(StopCause::Cleared)));
            let freed = Instance { generation, goal: Goal::Remove, stop_cause, ..Instance::clone(instance) };
            self.put_instance(Instance { restarts: 0, start_failures: 0, ..freed });
        }
        !ended.is_empty()
    }

    pub(super) fn resume(&mut self, id: DeploymentId) -> bool {
        let Some(stopped) = self.state.deployment(id).filter(|d| d.stopped).cloned() else { return false };
        self.edit_deployment(&stopped, |d| (d.stopped, d.reason, d.message) = (false, None, String::new()));
        self.event(id, EventLevel::Info, EventKind::Scaled, EventSubject::NONE, "start requested".to_owned());
        true
    }

    /// Takes the policies for restarts, updates and data from `requested`. Returns whether this changes the behaviour.
    pub(super) fn set_policies(&mut self, current: &Arc<Deployment>, requested: &Specification) -> bool {
        let mut spec = with_policies(&with_image_of(current, requested), requested);
        let has_data = spec.data_folders().next().is_some() || !current.anonymous_volumes.is_empty();
        // `ring scale` repeats the shown default of `on_node_loss`. That must not count as the decision of a user, also not for
        // volumes of the image that the first report is going to show.
        if !has_data && (requested.replicas != current.spec.replicas || self.may_have_unknown_volumes(current)) {
            spec.reschedule_with_data = current.spec.reschedule_with_data;
        }
        if *current.spec == spec {
            return false;
        }
        if spec.is_same_apart_from_origins(&current.spec) {
            self.replace_spec(current, spec);
            return false;
        }
        // An earlier exit can have a successor, so it must not become the result of its slot.
        self.clear_ended(current.id, |i| i.finishes_slot(&current.spec) != i.finishes_slot(&spec));
        let has_effect = has_data
            || (spec.restart_on, spec.keep_anonymous) != (current.spec.restart_on, current.spec.keep_anonymous)
            || (spec.round_robin, &spec.health_checks) != (current.spec.round_robin, &current.spec.health_checks)
            || spec.has_host_address() != current.spec.has_host_address()
            || (&spec.allow_from, &spec.depends_on) != (&current.spec.allow_from, &current.spec.depends_on)
            || (spec.restart, spec.update, &spec.volumes) != (current.spec.restart, current.spec.update, &current.spec.volumes);
        self.replace_spec(current, spec);
        self.promote_without_policy(current.id);
        has_effect
    }

    /// Applies a request that changes only the parallelism of a job, and perhaps its policies. Its indexes keep their results.
    pub(super) fn change_parallelism(
        &mut self,
        current: &Arc<Deployment>,
        request: &ApplyDeployment,
    ) -> Option<DeploymentOutcome> {
        let (old, new) = (current.spec.parallel?, request.spec.parallel?);
        if old.parallelism == new.parallelism {
            return None;
        }
        let parallel = Some(Parallel { parallelism: new.parallelism, ..old });
        let spec = Arc::new(Specification { parallel, ..Specification::clone(&current.spec) });
        let changed = Deployment { spec, ..Deployment::clone(current) };
        if !differs_only_in_place(&changed, request) {
            return None;
        }
        self.replace_spec(current, with_policies(&changed.spec, &request.spec));
        let message = format!("parallelism {} to {}", old.parallelism, new.parallelism);
        self.event(current.id, EventLevel::Info, EventKind::Scaled, EventSubject::NONE, message);
        Some(DeploymentOutcome { id: current.id, outcome: DeploymentChange::Scaled })
    }

    pub(super) fn replace_spec(&mut self, current: &Arc<Deployment>, spec: Specification) {
        self.edit_deployment(current, |d| d.spec = Arc::new(spec));
        // Agents reject a changed assignment with the same generation.
        let existing = self.state.instances_of(current.id).filter(|i| i.state != InstanceState::Removed);
        for instance in existing.cloned().collect::<Vec<_>>() {
            self.put_instance(Instance { generation: instance.generation.next(), ..Instance::clone(&instance) });
        }
        let homes = if self.state.has_slot_data(current) { Homes::Current } else { Homes::Outdated };
        self.adopt_instances(current.id, homes);
    }

    /// Frees the slots that ring no longer restarts, so that the planner fills them again. Returns whether there were any.
    fn restart_stopped_slots(&mut self, current: &Arc<Deployment>) -> bool {
        if current.is_rolling_out() {
            return false;
        }
        let has_failed = current.status.is_final() && !current.is_completed_worker();
        let spec = &current.spec;
        let has_cleared = self.clear_ended(current.id, |i| {
            !i.completes_slot(spec) && (has_failed || i.stays_stopped(spec) || i.finishes_slot(spec))
        });
        if !has_failed && !has_cleared {
            return false;
        }
        let Some(latest) = self.state.deployment(current.id).cloned() else { return false };
        self.edit_deployment(&latest, |d| {
            (d.restart_count, d.start_failures) = (0, 0);
            if has_failed {
                (d.status, d.reason, d.message) = (DeploymentStatus::Pending, None, String::new());
                d.exit = None;
            }
        });
        self.emit_status_change(&latest);
        let message = "applied again: starting the stopped instances".to_owned();
        self.event(current.id, EventLevel::Info, EventKind::RestartRequested, EventSubject::NONE, message);
        true
    }
}

fn digest(password: Option<&RegistryPassword>) -> Option<&[u8; 32]> {
    password.map(|password| &password.digest)
}

/// The deployment equals the requested one, except for values that change in place.
pub(super) fn differs_only_in_place(deployment: &Deployment, request: &ApplyDeployment) -> bool {
    let same_password = digest(deployment.registry_password.as_ref()) == digest(request.registry_password.as_ref());
    same_password && equal_apart_from_policies(&with_image_of(deployment, &request.spec), &request.spec)
}

/// The specification of a version, with the requested image if that only adds or omits the digest that it runs.
fn with_image_of<'a>(version: &'a Deployment, requested: &Specification) -> Cow<'a, Specification> {
    let (own, other) = (&version.spec.image, &requested.image);
    let is_pinned =
        |long: &str, short: &str| long.split_once('@') == version.image_digest.as_deref().map(|digest| (short, digest));
    // The tag of a stored image can name another digest, which ring knows.
    let is_same =
        version.image_digest.is_some() && requested.stored_image().is_none() && (is_pinned(own, other) || is_pinned(other, own));
    if is_same {
        Cow::Owned(Specification { image: other.clone(), ..Specification::clone(&version.spec) })
    } else {
        Cow::Borrowed(&version.spec)
    }
}

/// Compares all but the replicas and the policies for restarts, updates and data.
pub(super) fn equal_apart_from_policies(old: &Specification, new: &Specification) -> bool {
    let amended = with_policies(old, new);
    Specification { replicas: new.replicas, ..amended } == *new
}

/// `spec` with the policies of `requested` for restarts, updates, data and access, and with its origins. They concern no running process.
fn with_policies(spec: &Specification, requested: &Specification) -> Specification {
    let mut amended = Specification {
        restart: requested.restart,
        restart_on: requested.restart_on,
        keep_anonymous: requested.keep_anonymous,
        round_robin: requested.round_robin,
        update: requested.update,
        reschedule_with_data: requested.reschedule_with_data,
        private: requested.private.clone(),
        allow_from: requested.allow_from.clone(),
        ..spec.clone()
    };
    for (mount, requested) in amended.volumes.iter_mut().zip(&requested.volumes) {
        (mount.shared, mount.no_backup) = (requested.shared, requested.no_backup);
        mount.backup.clone_from(&requested.backup);
        mount.rollout_on_change = requested.rollout_on_change;
    }
    for (check, requested) in amended.health_checks.iter_mut().zip(&requested.health_checks) {
        check.start_interval = requested.start_interval;
        check.implicit_readiness = requested.implicit_readiness;
    }
    for (dependency, requested) in amended.depends_on.iter_mut().zip(&requested.depends_on) {
        dependency.restart = requested.restart;
    }
    amended
}

impl Instance {
    /// ring does not restart this slot of a worker. Its restarts are used up, or a health check stopped it permanently.
    fn stays_stopped(&self, spec: &Specification) -> bool {
        let crashed = self.exit.as_deref().is_some_and(|exit| !matches!(exit.outcome, Ended::NotStarted { .. }));
        let by_check = self.goal == Goal::Stop && self.stop_cause == Some(StopCause::StoppedByCheck);
        let unhealthy = self.goal == Goal::Stop && self.stop_cause == Some(StopCause::Unhealthy);
        by_check || (crashed && (self.goal == Goal::Run || unhealthy) && self.restarts >= spec.restart.max)
    }
}
