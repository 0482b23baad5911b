//! Commands and actions for rolling updates, restarts and rollbacks.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::{Condition, DeploymentId, DeploymentStatus, Goal, InstanceState, Kind, Reason, Specification};

use super::strategy::Pace;
use crate::apply::deployments::ApplyOptions;
use crate::apply::{CommandResult, EventSubject, Tx};
use crate::commands::refusal::{name_of, reason};
use crate::data::backup::with_current_backups;
use crate::{
    ApplyDeployment, Deployment, DeploymentChange, DeploymentOutcome, EventKind, EventLevel, Instance, RefusalReason,
    ReplaceDeployment, Reply, RolloutPhase, Run, Strategy, Table, may_run, parent_replicas,
};

impl Tx<'_> {
    pub(in crate::apply) fn restart_deployment(&mut self, request: &ReplaceDeployment) -> CommandResult {
        let current = self.find_replaceable(request)?;

        if current.spec.kind == Kind::Job {
            check_not_scheduled(&current)?;
            check_job_finished(&current)?;
        }
        if current.is_rolling_out() || self.state.child_of(&current).is_some() {
            return Err(reason!(RestartDuringUpdate, deployment = name_of(&current.spec)));
        }
        self.restart_in_place(request)
    }

    /// Like [`Self::replace_with_copy`], but a worker keeps its files unless it gets another build.
    pub(super) fn restart_in_place(&mut self, request: &ReplaceDeployment) -> CommandResult {
        let current = self.find_replaceable(request)?;
        let is_updating = current.is_rolling_out() && current.files_origin.is_none();
        if !current.spec.keeps_files() || is_updating {
            return self.replace_with_copy(request);
        }
        Ok(Reply::Deployments(vec![self.create_copy(&current, request, Pace::StopFirst)]))
    }

    /// Replaces a deployment by a record with the same specification, also during its update.
    pub(in crate::apply) fn replace_with_copy(&mut self, request: &ReplaceDeployment) -> CommandResult {
        let current = self.find_replaceable(request)?;
        let pace = if current.spec.kind == Kind::Job { Pace::Together } else { Pace::Default };
        Ok(Reply::Deployments(vec![self.create_copy(&current, request, pace)]))
    }

    fn create_copy(&mut self, current: &Arc<Deployment>, request: &ReplaceDeployment, pace: Pace) -> DeploymentOutcome {
        let deadline = ApplyOptions::new(false, request.rollout_deadline).deadline;
        let registry_password = current.registry_password.clone();
        let successor = ApplyDeployment { registry_password, ..ApplyDeployment::new(request.successor, current.spec.clone()) };
        let outcome = self.replace_deployment(current, &successor, pace, deadline);
        // A running container has no consistent copy. Another image ends the inheritance later: see `become_version`.
        let inherits = |new: &&Arc<Deployment>| {
            let may_keep_image = new.restarted_digest.is_some() || pace == Pace::StopFirst;
            new.spec.keeps_files() && may_keep_image && !new.has_strategy(Strategy::StartFirst)
        };
        if let Some(new) = self.state.deployment(successor.id).filter(inherits).cloned() {
            self.edit_deployment(&new, |d| d.files_origin = Some(current.files_owner()));
        }
        if let Some(run) = current.run.clone() {
            self.set_run(successor.id, Run { replaced: false, ..run });
        }
        let message = format!("restarts {}", current.id);
        self.event(successor.id, EventLevel::Info, EventKind::RestartRequested, EventSubject::NONE, message);
        outcome
    }

    pub(in crate::apply) fn rollback_deployment(&mut self, request: &ReplaceDeployment) -> CommandResult {
        let current = self.find_replaceable(request)?;
        let child = if current.is_rolling_out() { Some(current.clone()) } else { self.state.child_of(&current).cloned() };
        if let Some(child) = child
            && let Some(parent) = self.state.parent_of(&child).cloned()
        {
            let spec = with_current_backups(parent.spec.clone(), Some(&child.spec));
            let outcome = self.cancel_rollout(&child, &parent, None);
            if let Some(parent) = self.state.deployment(parent.id).filter(|_| spec != parent.spec).cloned() {
                self.set_policies(&parent, &spec);
            }
            return Ok(Reply::Deployments(vec![outcome]));
        }
        self.check_no_failed_update(&current)?;
        let Some(previous) = current.rollback_target() else {
            return Err(reason!(NoPreviousVersion, deployment = name_of(&current.spec)));
        };
        if previous.runs_once() || (current.is_completed_worker() && previous.spec.may_be_step()) {
            return Err(reason!(RollbackRepeatsWork, deployment = name_of(&current.spec)));
        }
        let deadline = ApplyOptions::new(false, request.rollout_deadline).deadline;
        let registry_password = previous.registry_password.clone();
        let replicas = if current.spec.every_node { previous.spec.replicas } else { current.spec.replicas };
        let spec = with_replicas(&previous.spec, replicas);
        let spec = with_current_backups(spec, Some(&current.spec));
        let successor = ApplyDeployment { registry_password, ..ApplyDeployment::new(request.successor, spec) };
        let outcome = self.replace_deployment(&current, &successor, Pace::Default, deadline);
        if let Some(digest) = &previous.image_digest {
            self.pin_digest(successor.id, digest);
        } else if let Some(new) = self.state.deployment(successor.id).filter(|d| d.exact_image).cloned() {
            self.edit_deployment(&new, |d| d.exact_image = false);
        }
        Ok(Reply::Deployments(vec![outcome]))
    }

    /// A failed update has already returned to the current version. A rollback would go back one version too far.
    fn check_no_failed_update(&self, current: &Deployment) -> Result<(), RefusalReason> {
        let mut versions = self.state.deployments_named(&current.spec.namespace, &current.spec.name);
        let failed = versions.find(|d| d.parent == Some(current.id) && d.has_failed_rollout() && !d.deleting);
        match failed {
            Some(failed) => Err(reason!(NothingToUndo, deployment = name_of(&current.spec), id = failed.id)),
            None => Ok(()),
        }
    }

    /// The deployment to replace, if it is the current one of its name.
    pub(in crate::apply) fn find_replaceable(&self, request: &ReplaceDeployment) -> Result<Arc<Deployment>, RefusalReason> {
        let found = self.state.deployment(request.id).filter(|d| !d.deleting).cloned();
        let found = found.ok_or_else(|| RefusalReason::not_found(Table::Deployment, request.id))?;
        if found.has_failed_rollout() {
            let current = self.state.deployment_named(&found.spec.namespace, &found.spec.name);
            return Err(match current {
                Some(current) => reason!(FailedUpdate, id = request.id, current = current.id),
                None => reason!(FailedUpdateOnly, id = request.id),
            });
        }
        if self.state.deployment(request.successor).is_some() {
            return Err(reason!(IdTaken, kind = Table::Deployment.object_name(), id = request.successor));
        }
        self.check_data_is_free(&found.spec)?;
        Ok(found)
    }

    pub(in crate::apply) fn begin_rollout(&mut self, parent: &Arc<Deployment>, child: DeploymentId, strategy: Strategy) {
        let description = match self.state.deployment(child).map_or(1, |child| child.update_parallelism()) {
            _ if strategy == Strategy::AtOnce => "when all its instances are prepared".to_owned(),
            1 => "one instance at a time".to_owned(),
            count => format!("up to {count} instances at a time"),
        };
        if let Some(parent) = self.state.deployment(parent.id).cloned() {
            self.edit_deployment(&parent, |d| {
                d.conditions.push(Condition::RollingOut);
                d.conditions.sort_unstable();
                d.conditions.dedup();
            });
        }
        self.reopen_verdict(parent.id);
        let message = format!("takes the place of {} {description}", parent.id);
        self.event(child, EventLevel::Info, EventKind::RolloutStarted, EventSubject::NONE, message);
        if let Some(new) = self.state.deployment(child).cloned() {
            self.emit_rollout(&new, None, "started", &format!("takes the place of {} {description}", parent.id));
        }
        let message = format!("{child} takes its place {description}");
        self.event(parent.id, EventLevel::Info, EventKind::RolloutStarted, EventSubject::NONE, message);
    }

    /// Cancels a rolling update and keeps the old version.
    pub(in crate::apply) fn cancel_rollout(
        &mut self,
        child: &Arc<Deployment>,
        parent: &Arc<Deployment>,
        replicas: Option<u32>,
    ) -> DeploymentOutcome {
        self.mark_deleting(child, &format!("its rolling update is cancelled; {} stays", parent.id));
        let message = format!("the update to {} is cancelled", child.id);
        self.event(parent.id, EventLevel::Warning, EventKind::RolloutFailed, EventSubject::NONE, message);
        if let Some(replicas) = replicas {
            self.scale(parent, replicas);
        }
        self.reopen_verdict(parent.id);
        self.withdraw_needless_restarts(parent);
        DeploymentOutcome { id: parent.id, outcome: DeploymentChange::Restored(child.id) }
    }

    /// Deletes failed updates when another version is applied.
    pub(in crate::apply) fn clear_failed_updates(&mut self, spec: &Specification) {
        let all = self.state.deployments_named(&spec.namespace, &spec.name);
        let failed: Vec<_> = all.filter(|d| !d.deleting && d.has_failed_rollout()).cloned().collect();
        for deployment in &failed {
            self.mark_deleting(deployment, "another version was applied");
        }
        if !failed.is_empty() {
            self.reset_dependents(spec);
        }
    }

    /// Deletes the failed updates of workers whose manifest has returned to the version that runs. A wait for the name would
    /// otherwise report their failure. If this has cancelled the update of a stopped worker, that worker starts as after any apply.
    pub(in crate::apply) fn clear_reverted_updates(&mut self, requests: &[ApplyDeployment]) {
        for request in requests {
            self.clear_failed_updates(&request.spec);
            let current = self.state.deployment_named(&request.spec.namespace, &request.spec.name);
            let worker = current.filter(|d| d.spec.kind == Kind::Worker);
            if let Some(id) = worker.map(|worker| worker.id)
                && self.resume(id)
            {
                self.await_dependencies(id);
                self.reopen_verdict(id);
            }
        }
    }

    pub(in crate::apply) fn set_phase(&mut self, deployment: &Arc<Deployment>, phase: RolloutPhase) {
        self.edit_deployment(deployment, |d| {
            if let Some(rollout) = &mut d.rollout {
                rollout.phase = phase;
            }
        });
    }

    pub(in crate::apply) fn record_rollout_progress(&mut self, id: DeploymentId, ready: u32) -> bool {
        let found = self.state.deployment(id).filter(|d| d.is_rolling_out()).cloned();
        let Some(deployment) = found.filter(|d| d.rollout.is_some_and(|rollout| rollout.ready < ready)) else { return false };
        let at = self.at;
        self.edit_deployment(&deployment, |d| {
            if let Some(rollout) = &mut d.rollout {
                rollout.ready = ready;
                rollout.progress_at = at;
            }
        });
        true
    }

    pub(in crate::apply) fn end_rollout(
        &mut self,
        id: DeploymentId,
        phase: RolloutPhase,
        reason: Option<Reason>,
        message: &str,
    ) -> bool {
        let Some(child) = self.state.deployment(id).filter(|d| d.is_rolling_out()).cloned() else { return false };
        let Some(parent) = self.state.parent_of(&child).cloned() else { return false };
        match phase {
            RolloutPhase::Progressing => false,
            RolloutPhase::Completed => self.complete_rollout(&child, &parent),
            RolloutPhase::Failed => {
                self.fail_rollout(&child, &parent, reason, message);
                true
            }
        }
    }

    fn complete_rollout(&mut self, child: &Arc<Deployment>, parent: &Arc<Deployment>) -> bool {
        let waits = child.is_canary() || child.keeps_parent_until().is_some_and(|until| self.at < until);
        if waits || self.state.serving_count(child) < self.state.required_replicas(child) {
            return false;
        }
        self.set_phase(child, RolloutPhase::Completed);
        let message = format!("took the place of {}", parent.id);
        self.emit_rollout(child, Some("started"), "completed", &message);
        self.event(child.id, EventLevel::Info, EventKind::RolloutCompleted, EventSubject::NONE, message);
        self.mark_deleting(parent, &format!("{} took its place", child.id));
        true
    }

    fn fail_rollout(&mut self, child: &Arc<Deployment>, parent: &Arc<Deployment>, reason: Option<Reason>, message: &str) {
        self.edit_deployment(child, |d| {
            d.status = DeploymentStatus::Failed;
            d.reason = reason;
            message.clone_into(&mut d.message);
            d.conditions.clear();
            d.placement_failure = None;
            if let Some(rollout) = &mut d.rollout {
                rollout.phase = RolloutPhase::Failed;
            }
        });
        let text = format!("{} -> failed: {message}", child.status);
        self.event(child.id, EventLevel::Error, EventKind::StatusChanged, EventSubject::NONE, text);
        self.emit_status_change(child);
        if let Some(failed) = self.state.deployment(child.id).cloned() {
            self.emit_rollout(&failed, Some("started"), "failed", message);
        }
        self.event(child.id, EventLevel::Error, EventKind::RolloutFailed, EventSubject::NONE, message.to_owned());
        let text = format!("the update to {} failed: {message}", child.id);
        self.event(parent.id, EventLevel::Error, EventKind::RolloutFailed, EventSubject::NONE, text);
        self.withdraw_needless_restarts(parent);
    }

    /// Whether an old instance may stop during a rolling update. Enough others must be able to receive requests. The plan can be
    /// older than a cancellation of the update or the latest readiness reports.
    pub(in crate::apply) fn may_stop_superseded(&self, instance: &Instance) -> bool {
        let Some(deployment) = self.state.deployment(instance.deployment) else { return true };
        if !self.state.serves(instance, deployment) || deployment.is_replaced_run() || self.state.is_withdrawn_canary(deployment)
        {
            return true;
        }
        if deployment.deleting || deployment.has_failed_rollout() {
            if deployment.has_strategy(Strategy::AtOnce) {
                // The old version starts again only after this one has ended.
                return true;
            }
            let parent = self.state.parent_of(deployment).filter(|p| !self.state.is_final(p) && p.placement_failure.is_none());
            return parent.is_none_or(|parent| {
                self.may_return_slot(instance, deployment, parent)
                    || self.state.is_switching(parent)
                    || self.total_serving_count(parent) > parent.desired_replicas()
            });
        }
        let Some(child) = self.state.child_of(deployment).filter(|child| !child.keeps_parent()) else { return false };
        if child.has_strategy(Strategy::AtOnce) {
            return self.state.can_switch(child);
        }
        let keeps = parent_replicas(deployment.desired_replicas(), child.desired_replicas(), self.state.serving_count(child));
        self.state.serving_count(deployment) > keeps
    }

    /// Whether an instance of a failed or cancelled update may stop first, because the old version of its slot can start only
    /// after its end. Without data, the parallelism of the old version limits the number of slots that are down.
    fn may_return_slot(&self, instance: &Instance, update: &Deployment, parent: &Deployment) -> bool {
        let state = &*self.state;
        let is_in_limit = || {
            let ready = self.total_serving_count(parent).saturating_add(parent.update_parallelism());
            state.child_of(parent).is_none() && ready > parent.desired_replicas()
        };
        state.slot_writers(parent, instance.slot).any(|writer| writer.id == instance.id)
            && (state.has_slot_data(parent) || state.has_slot_data(update) || parent.stopped || is_in_limit())
    }

    /// Whether an update slot by slot may prepare another slot. The old instance of a prepared slot stops, so a late plan would
    /// otherwise take more slots down than `update.parallelism` allows. A slot that is already down can always be prepared.
    pub(in crate::apply) fn may_prepare_slot(&self, child: &Deployment, slot: u32) -> bool {
        let state = &*self.state;
        let is_served = |slot: u32| state.is_served(child, slot);
        if !child.has_strategy(Strategy::BySlot) || !is_served(slot) {
            return true;
        }
        let is_pending = |i: &&Arc<Instance>| match i.state {
            InstanceState::Exited => i.goal < Goal::Remove && !is_served(i.slot),
            _ => i.goal == Goal::Run && may_run(i) && !state.serves(i, child),
        };
        let pending: BTreeSet<u32> = state
            .instances_of(child.id)
            .filter(is_pending)
            .map(|i| i.slot)
            .filter(|slot| state.is_replica(child, *slot))
            .collect();
        (pending.len() as u32) < child.update_parallelism()
    }

    /// Whether an old instance may stop before its replacement starts.
    ///
    /// The new version must need an instance, and none may be starting. The requested number of instances must be able to receive
    /// requests.
    pub(in crate::apply) fn may_stop_for_room(&self, instance: &Instance) -> bool {
        let Some(deployment) = self.state.deployment(instance.deployment) else { return true };
        if !self.state.serves(instance, deployment) {
            return true;
        }
        let mut named = self.state.deployments_named(&deployment.spec.namespace, &deployment.spec.name);
        let Some(child) = named.find(|d| d.is_rolling_out() && d.id != deployment.id) else { return false };
        let Some(parent) = self.state.parent_of(child).filter(|_| !child.keeps_parent()) else { return false };
        if child.has_strategy(Strategy::BySlot) {
            let is_prepared = |i: &Arc<Instance>| i.hold && i.prepared && i.goal == Goal::Run && i.state.is_live();
            let replaces = |i: &Arc<Instance>| self.state.replaced_slots(child, i.slot).any(|slot| slot == instance.slot);
            return self.state.instances_of(child.id).any(|i| is_prepared(i) && replaces(i))
                && self.state.spare_members(child) > 0;
        }
        // The instances on hold are the ones that need the room.
        let live = self.state.startable_count(child.id);
        let is_due = live < child.desired_replicas() && live <= self.state.serving_count(child);
        is_due && self.total_serving_count(parent) >= parent.desired_replicas().min(child.desired_replicas())
    }

    /// Number of instances of all versions that can receive requests, without those of canaries.
    fn total_serving_count(&self, deployment: &Deployment) -> u32 {
        let all = self.state.deployments_named(&deployment.spec.namespace, &deployment.spec.name);
        all.map(|one| self.state.substitute_count(one)).sum()
    }
}

pub(in crate::apply) fn check_not_scheduled(job: &Deployment) -> Result<(), RefusalReason> {
    let Some(schedule) = job.spec.schedule_name() else { return Ok(()) };
    Err(reason!(RerunSchedule, deployment = format!("{}/{schedule}", job.spec.namespace)))
}

/// The specification with this number of replicas, if that is valid.
pub(in crate::apply) fn with_replicas(spec: &Arc<Specification>, replicas: u32) -> Arc<Specification> {
    let scaled = Specification { replicas, ..Specification::clone(spec) };
    // A stored specification can violate a rule of `validate`, so only additional violations count.
    let allowed = ring_types::validate(spec).len();
    if !spec.every_node && ring_types::validate(&scaled).len() <= allowed { Arc::new(scaled) } else { spec.clone() }
}

/// A job runs again only after it has ended, so that no attempt is interrupted.
fn check_job_finished(job: &Deployment) -> Result<(), RefusalReason> {
    let deployment = name_of(&job.spec);
    if !job.is_finished_job() {
        return Err(reason!(JobNotEnded, deployment));
    }
    Ok(())
}
