//! Commands that stop and start deployments.

use std::sync::Arc;

use ring_types::{DeploymentId, DeploymentStatus, Goal, Kind, Name, StopCause, VolumeId};

use super::empty_start::EmptyStart;
use super::{CommandResult, EventSubject, Tx};
use crate::commands::refusal::{name_of, reason};
use crate::{Deployment, DeploymentChange, DeploymentOutcome, EventKind, EventLevel, Instance, RefusalReason, Reply, Table};

impl Tx<'_> {
    pub(super) fn stop_deployment(&mut self, id: DeploymentId) -> CommandResult {
        let current = self.current_version(id)?;
        let deployment = name_of(&current.spec);
        if let Some(schedule) = current.spec.schedule_name() {
            return Err(reason!(StopSchedule, deployment = format!("{}/{schedule}", current.spec.namespace)));
        }
        if current.is_rolling_out() {
            return Err(reason!(StopDuringUpdate, deployment));
        }
        // The name of each step stands for its whole run.
        let mut stopped = if current.run.is_some() { self.jobs_of_run(&current) } else { vec![current] };
        stopped.retain(|one| !one.stopped && !one.is_finished_work());
        for one in &stopped {
            self.edit_deployment(one, |d| d.stopped = true);
            self.interrupt_jobs(&one.spec.namespace, &one.spec.name);
            self.event(one.id, EventLevel::Info, EventKind::Scaled, EventSubject::NONE, "stop requested".to_owned());
        }
        Ok(outcome(id, if stopped.is_empty() { DeploymentChange::Unchanged } else { DeploymentChange::Scaled }))
    }

    pub(super) fn start(
        &mut self,
        id: DeploymentId,
        empty: bool,
        (slot, missing, intact): (Option<u32>, &[VolumeId], &[VolumeId]),
    ) -> CommandResult {
        let current = match slot {
            Some(slot) if !empty => self.owner_of_slot(id, slot)?,
            _ => self.current_version(id)?,
        };
        self.check_data_is_free(&current.spec)?;
        let was_held = self.release_from_drill(&current);
        if empty {
            self.start_empty(&current, EmptyStart { slot, missing, intact })?;
        } else if was_held && !current.stopped {
            return Ok(outcome(id, DeploymentChange::Scaled));
        } else if current.spec.kind == Kind::Job {
            return Err(reason!(StartJob, deployment = name_of(&current.spec)));
        }
        let is_selected = |instance: &Instance| slot.is_none_or(|slot| slot == instance.slot);
        let repeats = !empty && self.clear_ended(id, |instance| is_selected(instance) && instance.completes_slot(&current.spec));
        let started = self.amend(&current, &current.spec);
        // A request for the slots that wait for their data says nothing about stopped ones.
        let resumes = (!empty || (slot.is_some() && !current.stopped)) && self.resume_slots(&current, slot);
        self.skip_unusable_jobs(&current);
        if repeats {
            self.await_dependencies(id);
        }
        if empty || repeats {
            self.reopen_verdict(id);
        }
        let has_effect = empty || self.resume_parent(&current) || repeats || resumes;
        Ok(outcome(id, if has_effect { DeploymentChange::Scaled } else { started.outcome }))
    }

    /// A version that has worked must be able to start after the migration of its successor has failed, or was deleted.
    fn skip_unusable_jobs(&mut self, worker: &Deployment) {
        if worker.spec.kind != Kind::Worker || (worker.untested && !worker.released) || worker.is_rolling_out() {
            return;
        }
        let is_unusable = |name: &&String| {
            let found = Name::new(name).ok().and_then(|name| self.state.deployment_named(&worker.spec.namespace, &name));
            found.is_none_or(|job| job.is_finished_job() && job.status != DeploymentStatus::Completed)
        };
        let names = worker.spec.depends_on.iter().map(|one| &one.deployment);
        let new: Vec<_> =
            names.filter(is_unusable).filter(|name| !worker.membership.skipped_dependencies.contains(name)).cloned().collect();
        if !new.is_empty() {
            self.edit_membership(worker.id, |membership| membership.skipped_dependencies.extend(new));
            self.reopen_verdict(worker.id);
        }
    }

    /// Starts the stopped old version of an update that still waits, for example after a failed migration.
    fn resume_parent(&mut self, update: &Deployment) -> bool {
        let waits = self.state.instances_of(update.id).next().is_none();
        self.state.parent_of(update).filter(|_| waits).map(|parent| parent.id).is_some_and(|parent| self.resume(parent))
    }

    pub(super) fn current_version(&self, id: DeploymentId) -> Result<Arc<Deployment>, RefusalReason> {
        let missing = || RefusalReason::not_found(Table::Deployment, id);
        let spec = &self.state.deployment(id).ok_or_else(missing)?.spec;
        let current = self.state.deployment_named(&spec.namespace, &spec.name).ok_or_else(missing)?;
        if current.id != id {
            return Err(reason!(OldVersion, deployment = name_of(spec), id, current = current.id));
        }
        Ok(current.clone())
    }

    /// Removes the instances of a slot, so that the next one starts at once. Finished work keeps its results.
    pub(super) fn clear_slot(&mut self, deployment: &Deployment, slot: u32) {
        let has_result = |i: &Instance| match deployment.spec.kind {
            Kind::Worker => i.completes_slot(&deployment.spec),
            Kind::Job => !i.never_ran(),
        };
        let is_cleared = |i: &&Arc<Instance>| i.goal < Goal::Remove && !has_result(i);
        for instance in self.state.instances_of_slot(deployment.id, slot).filter(is_cleared).cloned().collect::<Vec<_>>() {
            let (generation, stop_cause) = (instance.generation.next(), instance.stop_cause.or(Some(StopCause::Cleared)));
            self.put_instance(Instance { generation, goal: Goal::Remove, stop_cause, ..Instance::clone(&instance) });
            // With `on_node_loss: wait`, the planner would keep waiting for the instance.
            self.lose_instance(instance.id);
        }
    }
}

pub(super) fn outcome(id: DeploymentId, outcome: DeploymentChange) -> Reply {
    Reply::Deployments(vec![DeploymentOutcome { id, outcome }])
}
