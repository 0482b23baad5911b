//! Actions of a plan. Each one is checked against the current state, because it was decided on an older one.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_types::{
    DeploymentStatus, ExitOutcome, Generation, Goal, InstanceId, InstanceState, Kind, RestartOn, StartFailure, StopCause,
    Timestamp, UnknownExit,
};

use super::{CommandResult, EventSubject, Tx};
use crate::workloads::finished::is_final_for_jobs;
use crate::{Action, Deployment, EventKind, EventLevel, Instance, Node, Reply, RowKey, Scale, Strategy};

/// The instance that an action creates.
struct PlannedInstance {
    id: InstanceId,
    slot: u32,
    attempt: u32,
    node: ring_types::NodeId,
    restart: bool,
    hold: bool,
}

impl Tx<'_> {
    pub(super) fn plan(&mut self, actions: &[Action]) -> CommandResult {
        let done = actions.iter().filter(|action| self.apply_action(action)).count();
        Ok(Reply::Planned { skipped: (actions.len() - done) as u32 })
    }

    /// Applies an action. Returns false if the action does not fit the state.
    fn apply_action(&mut self, action: &Action) -> bool {
        match action {
            Action::CreateInstance { id, deployment, slot, attempt, node, restart, hold } => {
                let planned =
                    PlannedInstance { id: *id, slot: *slot, attempt: *attempt, node: *node, restart: *restart, hold: *hold };
                let deployment = self.state.deployment(*deployment).cloned();
                deployment.is_some_and(|deployment| self.create_instance(&deployment, &planned))
            }
            Action::SetGoal { instance, goal, cause } => self.set_goal(*instance, *goal, *cause),
            Action::LoseInstance { instance } => self.lose_instance(*instance),
            Action::DropMove { instance } => self.cancel_migration(*instance),
            Action::ForgetInstance { instance } => self.forget_instance(*instance),
            Action::ReleaseInstance { instance } => self.release_instance(*instance),
            Action::ForgiveInstance { instance } => self.edit_instance(*instance, |i| i.restarts > 0, |i| i.restarts = 0),
            Action::SetStatus { deployment, .. } => {
                // A failed update keeps its status. Outdated plans cannot change it.
                let open = |d: &&Arc<Deployment>| !d.deleting && !d.has_failed_rollout();
                let deployment = self.state.deployment(*deployment).filter(open).cloned();
                deployment.is_some_and(|deployment| self.set_status(&deployment, action))
            }
            Action::NotePlacement(note) => {
                let deployment = self.state.deployment(note.deployment).cloned();
                deployment.filter(|d| d.placement_failure != note.failure).is_some_and(|d| {
                    self.edit_deployment(&d, |d| d.placement_failure.clone_from(&note.failure));
                    true
                })
            }
            Action::ForgiveRestarts { deployment } => {
                let deployment = self.state.deployment(*deployment).filter(|d| d.restart_count > 0).cloned();
                deployment.is_some_and(|d| {
                    self.edit_deployment(&d, |d| d.restart_count = 0);
                    true
                })
            }
            Action::NoteRollout { deployment, ready } => self.record_rollout_progress(*deployment, *ready),
            Action::EndRollout { deployment, phase, reason, message } => self.end_rollout(*deployment, *phase, *reason, message),
            Action::StepCanary { deployment, step, message } => self.step_canary(*deployment, *step, message),
            Action::ForgetDeployment { deployment } => self.forget_deployment(*deployment),
            Action::AdvanceSchedule { deployment, time, run, missed } => self.advance_schedule(*deployment, *time, *run, missed),
            Action::ExpireRun { deployment } => self.expire_run(*deployment),
            Action::ExpireJob { deployment } => self.expire_job(*deployment),
            Action::Autoscale { deployment, from, replicas, message } => self.autoscale(*deployment, *from, *replicas, message),
        }
    }

    fn create_instance(&mut self, deployment: &Arc<Deployment>, planned: &PlannedInstance) -> bool {
        let Some(node) = self.state.node(planned.node).cloned() else { return false };
        let fits = self.accepts_instances(deployment)
            && !self.state.is_held_for_drill(deployment)
            && !self.state.loses_inputs(deployment)
            && self.slot_exists(deployment, planned.slot)
            && self.state.instance(planned.id).is_none()
            && self.slot_is_free(deployment, planned)
            && self.may_create_now(deployment, planned)
            && self.state.home_node(deployment, planned.slot).is_none_or(|home| home == node.id)
            && (planned.hold || self.state.is_only_writer(deployment, planned.slot, node.id))
            && !self.state.splits_group(deployment, node.id)
            && self.node_fits(&node, deployment, planned)
            && self.volumes_allow(node.id, deployment, planned.slot);
        let Some(gpus) = self.state.select_gpus(&node, deployment, planned.slot).filter(|_| fits) else { return false };
        self.follow_job_image(deployment);
        self.keep_inputs(deployment);
        let (restarts, start_failures) = self.slot_history(deployment, planned);
        let instance = Instance {
            id: planned.id,
            deployment: deployment.id,
            slot: planned.slot,
            attempt: planned.attempt,
            node: node.id,
            claim: None,
            generation: Generation(1),
            goal: Goal::Run,
            state: InstanceState::Assigned,
            address: None,
            image_digest: None,
            created_at: self.at,
            started_at: None,
            exit: None,
            stop_cause: None,
            health: None,
            ready_at: None,
            running_since: None,
            moving: None,
            restarts,
            start_failures,
            hold: planned.hold,
            prepared: false,
            gpus,
            network_address: self.state.select_address(&node, &deployment.spec),
            volumes: BTreeMap::new(),
            process_ended: false,
            stop_requested_at: None,
            obstacle: None,
            pull: None,
            version: self.revision,
            interruption: None,
            memory_kills: 0,
            local_image: false,
            lost_output: false,
            lost_artifacts: None,
            primary_since: None,
            listener: self.state.expected_listener(deployment),
            host_suffix: self.state.select_host_suffix(deployment, planned.slot, planned.hold),
        };
        self.put_instance(instance);
        self.start_migration(deployment);
        self.ensure_replica_volumes(deployment, planned.slot, planned.id);
        self.bind_volumes(node.id, deployment, planned.slot);
        self.bind_slot(deployment, planned.slot, node.id);
        self.record_assignment(deployment, planned, &node);
        self.record_creation(deployment, planned.restart);
        true
    }

    fn record_assignment(&mut self, deployment: &Deployment, planned: &PlannedInstance, node: &Node) {
        let sources = self.state.file_sources(deployment, planned.slot);
        let moves = sources.iter().find(|source| source.started_at.is_some()).is_some_and(|source| source.node != node.id);
        let note = if moves { "; the move discards the files outside of volumes" } else { "" };
        let place = || EventSubject(Some(planned.id), Some(planned.node));
        let message = format!("assigned to {}{note}", node.name);
        self.event(deployment.id, EventLevel::Info, EventKind::InstanceAssigned, place(), message);
        if let Some(message) = self.retry_message(deployment, planned) {
            self.event(deployment.id, EventLevel::Warning, EventKind::Retried, place(), message);
        }
    }

    /// Counts a restart, and records that dependencies and concurrency group have allowed the first instance.
    fn record_creation(&mut self, deployment: &Deployment, restart: bool) {
        let released = (!deployment.spec.depends_on.is_empty() || deployment.spec.concurrency.is_some()) && !deployment.released;
        let Some(now) = self.state.deployment(deployment.id).filter(|_| restart || released).cloned() else { return };
        let at = self.at;
        self.edit_deployment(&now, |d| {
            d.restart_count += u32::from(restart);
            d.released |= released;
            if let Some(rollout) = d.rollout.as_mut().filter(|_| released) {
                rollout.progress_at = at;
            }
        });
    }

    fn accepts_instances(&self, deployment: &Deployment) -> bool {
        let has_ended = deployment.deleting
            || deployment.is_finished_job()
            || deployment.has_failed_rollout()
            || deployment.is_replaced_run();
        !has_ended && !deployment.stopped && self.state.group_allows(deployment)
    }

    /// Whether the instance can be created now. On hold, it must belong to an update. Otherwise no excluded version may
    /// run, and the rolling update must allow another instance.
    fn may_create_now(&self, deployment: &Deployment, planned: &PlannedInstance) -> bool {
        if planned.hold {
            let replaces = deployment.is_rolling_out() && !deployment.keeps_parent();
            return replaces && self.may_prepare_slot(deployment, planned.slot);
        }
        !self.state.excluded_version_runs(deployment)
            && self.canary_has_room(deployment)
            && self.state.surge(&deployment.spec.namespace, &deployment.spec.name) != Some(0)
    }

    /// Lets an instance on hold start. This changes its assignment, so its generation grows.
    fn release_instance(&mut self, id: InstanceId) -> bool {
        let held = |i: &&Arc<Instance>| i.hold && i.goal == Goal::Run && i.state.is_live();
        let Some(instance) = self.state.instance(id).filter(held).cloned() else { return false };
        let free = self.state.deployment(instance.deployment).is_some_and(|d| {
            let has_room = self.state.surge(&d.spec.namespace, &d.spec.name) != Some(0);
            has_room && !self.state.excluded_version_runs(d) && self.state.is_only_writer(d, instance.slot, instance.node)
        });
        if free {
            self.put_instance(Instance { hold: false, generation: instance.generation.next(), ..Instance::clone(&instance) });
            self.restart_deadline(instance.deployment);
        }
        free
    }

    /// The deadline of the new version starts when its instances start, not when they were prepared.
    fn restart_deadline(&mut self, id: ring_types::DeploymentId) {
        let rolling = |d: &&Arc<Deployment>| d.is_rolling_out() && d.has_strategy(Strategy::AtOnce);
        let Some(child) = self.state.deployment(id).filter(rolling).cloned() else { return };
        let at = self.at;
        self.edit_deployment(&child, |d| {
            if let Some(rollout) = &mut d.rollout {
                rollout.progress_at = at;
            }
        });
    }

    /// Restarts and failed starts of a slot, including those of its last instance.
    fn slot_history(&self, deployment: &Deployment, planned: &PlannedInstance) -> (u32, u32) {
        let of_slot = self.state.instances_of_slot(deployment.id, planned.slot);
        let Some(last) = of_slot.max_by_key(|i| (i.attempt, i.created_at, i.id)) else { return (0, 0) };
        let start_failures = match last.exit.as_deref().map(|exit| &exit.outcome) {
            // A cancelled start does not count as a failure.
            Some(ExitOutcome::NotStarted { cause: StartFailure::Cancelled | StartFailure::NodeGone, .. }) => last.start_failures,
            Some(ExitOutcome::NotStarted { .. }) => last.start_failures + 1,
            _ => 0,
        };
        (last.restarts + u32::from(planned.restart), start_failures)
    }

    /// Changes an instance. Returns false if it does not exist or if `applies` is false.
    fn edit_instance(&mut self, id: InstanceId, applies: fn(&Instance) -> bool, edit: fn(&mut Instance)) -> bool {
        let Some(current) = self.state.instance(id).filter(|i| applies(i)).cloned() else { return false };
        let mut changed = Instance::clone(&current);
        edit(&mut changed);
        self.put_instance(changed);
        true
    }

    /// Whether the slot exists. A deployment with an instance that leaves its node has one additional slot for the replacement.
    fn slot_exists(&self, deployment: &Deployment, slot: u32) -> bool {
        if let Some(progress) = self.state.index_progress(deployment.id) {
            return self.state.index_may_start(deployment.id, progress, slot);
        }
        if deployment.spec.every_node {
            return self.state.may_fill_node_slot(deployment, slot);
        }
        let limit = deployment.desired_replicas();
        slot < limit || (slot == limit && self.state.has_replacement_slot(deployment))
    }

    /// No other instance of the slot may run. A job starts another attempt only if the outcome of the previous one allows it.
    fn slot_is_free(&self, deployment: &Deployment, planned: &PlannedInstance) -> bool {
        let mut others = self.state.instances_of_slot(deployment.id, planned.slot);
        match deployment.spec.kind {
            Kind::Worker => others.all(|i| !i.state.is_live() && !i.finishes_slot(&deployment.spec)),
            Kind::Job => {
                planned.attempt <= deployment.spec.attempts()
                    && others.all(|i| i.never_ran() || allows_next_attempt(i, deployment, planned))
            }
        }
    }

    /// Event text for the first instance of another attempt.
    fn retry_message(&self, deployment: &Deployment, planned: &PlannedInstance) -> Option<String> {
        let mut others = self.state.instances_of_slot(deployment.id, planned.slot).filter(|i| i.id != planned.id);
        let another = deployment.spec.kind == Kind::Job && planned.attempt > 1;
        (another && others.all(|i| i.attempt < planned.attempt))
            .then(|| format!("attempt {} of {}", planned.attempt, deployment.spec.attempts()))
    }

    /// Placement was decided on an older state. So check the node and its free capacity again.
    fn node_fits(&self, node: &Node, deployment: &Deployment, &PlannedInstance { slot, hold, .. }: &PlannedInstance) -> bool {
        let (cpu, memory) = deployment.spec.resources.reserved();
        let mut used = self.state.usage(node.id);
        // Ignore the resources of excluded versions, and of one old instance that ends before this one starts.
        // In an update slot by slot, that instance can also belong to an update that this one has superseded.
        let writer = self.state.slot_writers(deployment, slot).next().and_then(|writer| self.state.deployment(writer.deployment));
        let replaced = writer.or(self.state.parent_of(deployment)).filter(|_| hold && !deployment.has_strategy(Strategy::AtOnce));
        let others =
            self.state.excluded_versions(deployment).map(|other| (other, usize::MAX)).chain(replaced.map(|parent| (parent, 1)));
        for (other, limit) in others {
            let on_node =
                self.state.instances_of(other.id).filter(|i| i.node == node.id && i.uses_resources()).count().min(limit) as u64;
            let (cpu, memory) = other.spec.resources.reserved();
            used.cpu.0 = used.cpu.0.saturating_sub(cpu.0.saturating_mul(on_node));
            used.memory.0 = used.memory.0.saturating_sub(memory.0.saturating_mul(on_node));
        }
        let capacity = node.info.capacity;
        let runtime = node.info.runtimes.iter().any(|r| r.kind == deployment.spec.runtime && r.problem.is_none());
        node.is_in_service()
            && self.state.passes_cordon(deployment, slot, node)
            && runtime
            && !self.state.has_broken_network(node, &deployment.spec)
            && used.cpu.0.saturating_add(cpu.0) <= capacity.cpu.0.max(used.cpu.0)
            && used.memory.0.saturating_add(memory.0) <= capacity.memory.0.max(used.memory.0)
    }

    fn set_goal(&mut self, id: InstanceId, goal: Goal, cause: Option<StopCause>) -> bool {
        // An instance that has ended did not exceed its time limit. The plan was made before the report arrived.
        let outdated = |i: &Instance| cause == Some(StopCause::TimedOut) && i.state >= InstanceState::Exited;
        let Some(instance) = self.state.instance(id).filter(|i| i.goal < goal && !outdated(i)).cloned() else { return false };
        let has_finished = self.state.deployment(instance.deployment).is_some_and(|d| instance.finishes_slot(&d.spec));
        let may = match cause {
            // The plan is older than the exit, and the stop would let the program run again.
            Some(StopCause::Drained | StopCause::Rebalanced | StopCause::Unhealthy | StopCause::StoppedByCheck)
                if has_finished =>
            {
                false
            }
            // The plan can be older than the claim.
            Some(StopCause::Superseded | StopCause::Deleted) if self.state.runs_to_end(&instance) => false,
            Some(StopCause::Superseded) => self.may_stop_superseded(&instance),
            Some(StopCause::MakesRoom) => self.may_stop_for_room(&instance),
            Some(StopCause::Drained) => self.may_stop_for_drain(&instance),
            Some(StopCause::Rebalanced) => self.may_stop_migrated(&instance),
            _ => true,
        };
        if !may {
            return false;
        }
        let generation = instance.generation.next();
        let stop_cause = instance.stop_cause.or(cause);
        let stop_requested_at = self.stop_time(&instance);
        self.put_instance(Instance { generation, goal, stop_cause, stop_requested_at, ..Instance::clone(&instance) });
        if let Some(cause) = cause.filter(|_| instance.state == InstanceState::Running && instance.goal == Goal::Run) {
            // `ring stop` has no cause of its own.
            let is_stopped = self.state.deployment(instance.deployment).is_some_and(|d| d.stopped);
            let message = format!("told to end: {}", if is_stopped { "stopped".to_owned() } else { cause.to_string() });
            self.event(
                instance.deployment,
                EventLevel::Info,
                EventKind::InstanceStopping,
                EventSubject::instance(&instance),
                message,
            );
        }
        true
    }

    /// The node is still draining. The instance may stop if its deadline has passed. Otherwise it must not run, or enough others
    /// can receive requests.
    fn may_stop_for_drain(&self, instance: &Instance) -> bool {
        let Some(drain) = self.state.node(instance.node).and_then(|node| node.drain) else { return false };
        let Some(deployment) = self.state.deployment(instance.deployment) else { return true };
        let serves = self.state.serves(instance, deployment);
        let job = deployment.spec.kind == Kind::Job && instance.state != InstanceState::Assigned;
        let replaced =
            !serves || self.state.serving_count(deployment) > deployment.phase_replicas() || !self.state.may_surge(deployment);
        drain.deadline <= self.at || (replaced && !job)
    }

    pub(super) fn lose_instance(&mut self, id: InstanceId) -> bool {
        let may_run_on = |i: &Instance| self.state.stopped_at(i, Timestamp(0)).is_some_and(|stopped| self.at < stopped);
        let lost = |i: &&Arc<Instance>| i.state.is_live() && self.state.is_lost(i) && !may_run_on(i);
        let Some(instance) = self.state.instance(id).filter(lost).cloned() else { return false };
        self.mark_lost(&instance, UnknownExit::NodeLost);
        true
    }

    fn forget_instance(&mut self, id: InstanceId) -> bool {
        let Some(instance) = self.state.instance(id).cloned() else { return false };
        let cannot_report = self.state.is_lost(&instance) && instance.goal == Goal::Remove;
        if instance.state != InstanceState::Removed && !cannot_report {
            return false;
        }
        self.delete(RowKey::Instance(id));
        self.keep_host_suffix(&instance);
        true
    }

    fn set_status(&mut self, current: &Arc<Deployment>, action: &Action) -> bool {
        let Action::SetStatus { status, reason, message, conditions, exit, verdict, .. } = action else { return false };
        if current.is_finished_job() && !is_final_for_jobs(*status) {
            return false;
        }
        // The worker can have got another slot since the plan.
        let completes_worker = *status == DeploymentStatus::Completed && current.spec.restart_on != RestartOn::Always;
        if completes_worker && current.spec.kind == Kind::Worker && !self.state.has_completed(current) {
            return false;
        }
        // Another plan can have created an instance in the meantime. The limits would no longer count it.
        let is_counted = current.spec.concurrency.is_some() || current.spec.parallel.is_some();
        if is_counted && is_final_for_jobs(*status) && self.state.startable_count(current.id) > 0 {
            return false;
        }
        let mut changed = Deployment::clone(current);
        changed.status = *status;
        changed.reason = *reason;
        changed.message.clone_from(message);
        changed.conditions.clone_from(conditions);
        changed.exit.clone_from(exit);
        if changed == **current {
            return verdict.is_some_and(|verdict| self.accept_verdict(current.id, verdict));
        }
        let moved = changed.status != current.status;
        let text = if message.is_empty() {
            format!("{} -> {status}", current.status)
        } else {
            format!("{} -> {status}: {message}", current.status)
        };
        self.edit_deployment(current, |d| *d = changed);
        if let Some(verdict) = verdict {
            self.accept_verdict(current.id, *verdict);
        }
        if moved && *status == DeploymentStatus::Completed {
            self.record_completion(current.id);
        }
        if moved {
            self.release_inputs(current, *status);
            let level = match status {
                DeploymentStatus::Pending
                | DeploymentStatus::Creating
                | DeploymentStatus::Running
                | DeploymentStatus::Completed => EventLevel::Info,
                s if is_final_for_jobs(*s) => EventLevel::Error,
                _ => EventLevel::Warning,
            };
            self.event(current.id, level, EventKind::StatusChanged, EventSubject::NONE, text);
            self.emit_status_change(current);
        }
        true
    }

    fn autoscale(&mut self, id: ring_types::DeploymentId, from: u32, replicas: u32, message: &str) -> bool {
        let fits = |d: &&Arc<Deployment>| {
            let bounds = d.spec.autoscale.filter(|_| d.spec.kind == Kind::Worker && !d.deleting);
            d.desired_replicas() == from && from != replicas && bounds.is_some_and(|bounds| bounds.within(replicas) == replicas)
        };
        let Some(deployment) = self.state.deployment(id).filter(fits).cloned() else { return false };
        let scale = Some(Scale { replicas, at: Some(self.at) });
        self.edit_deployment(&deployment, |d| d.scale = scale);
        // Either of two versions that run side by side can get all requests at any moment, so both need the instances.
        if self.state.runs_side_by_side(&deployment) {
            let other = self.state.child_of(&deployment).or_else(|| self.state.parent_of(&deployment));
            if let Some(other) =
                other.filter(|other| other.spec.autoscale.is_some() && other.desired_replicas() < replicas).cloned()
            {
                self.edit_deployment(&other, |d| d.scale = scale);
            }
        }
        self.emit_scaled(&deployment, (from, replicas), "autoscale", message);
        self.event(id, EventLevel::Info, EventKind::Autoscaled, EventSubject::NONE, message.to_owned());
        true
    }

    fn forget_deployment(&mut self, id: ring_types::DeploymentId) -> bool {
        let Some(deployment) = self.state.deployment(id).filter(|d| d.deleting).cloned() else { return false };
        if self.state.instances_of(id).next().is_some() {
            return false;
        }
        let events: Vec<u64> = self.state.events(id).map(|e| e.id).collect();
        for event in events {
            self.delete(RowKey::Event(id, event));
        }
        self.delete(RowKey::Deployment(id));
        self.forget_artifacts(&deployment);
        self.forget_homes(&deployment);
        self.forget_membership(&deployment);
        true
    }
}

/// An earlier attempt with an outcome that allows another one.
fn allows_next_attempt(earlier: &Instance, deployment: &Deployment, planned: &PlannedInstance) -> bool {
    let outcome = earlier.attempt_outcome(&deployment.spec);
    earlier.attempt < planned.attempt && outcome.is_some_and(|outcome| outcome.allows_another(earlier, &deployment.spec))
}
