//! Checks the invariants after each log entry and at the end.

use std::collections::{BTreeMap, BTreeSet};

use ring_runtime::Observed;
use ring_state::{Deployment, Instance, RowKey, State, Strategy, may_start};
use ring_types::{
    Condition, DeploymentId, DeploymentStatus, ExitOutcome, Goal, InstanceId, InstanceState, Kind, NodeStatus, OnNodeLoss,
    Reason, StopCause, UnknownExit,
};

use super::run::Sim;

/// The observations of the complete history.
#[derive(Default)]
pub(crate) struct Checks {
    /// Instances with a committed claim.
    claimed: BTreeSet<InstanceId>,
    /// Instances that are recorded as never started.
    never_started: BTreeSet<InstanceId>,
    /// Instances that had to stop before the cluster knew their end.
    interrupted: BTreeSet<InstanceId>,
    /// Instances whose records were deleted.
    forgotten: BTreeSet<InstanceId>,
    /// The attempt number of each instance.
    attempts: BTreeMap<InstanceId, u32>,
    /// The deployment and the slot of each instance.
    pub(super) slots: BTreeMap<InstanceId, (DeploymentId, u32)>,
    /// Finished jobs, with their instances at that time.
    over: BTreeMap<DeploymentId, BTreeSet<InstanceId>>,
    /// The times when dependencies were fulfilled.
    pub(super) dependencies: super::dependencies::DependencyHistory,
    pub(super) ever_ready: super::verdicts::EverReady,
}

pub(super) type Checked = Result<(), String>;

/// Returns true if a slot has used all its restarts.
fn has_given_up_some(state: &State, deployment: &Deployment) -> bool {
    let ended = |i: &Instance| i.state == InstanceState::Exited && i.restarts >= deployment.spec.restart.max;
    state.instances_of(deployment.id).any(|instance| ended(instance))
}

/// Returns true if a slot cannot repeat its failed start, because an instance of a failed update still serves with its data.
fn waits_for_failed_update(state: &State, deployment: &Deployment) -> bool {
    let has_not_started =
        |i: &Instance| i.exit.as_deref().is_some_and(|end| matches!(end.outcome, ExitOutcome::NotStarted { .. }));
    let serves = |i: &Instance| state.deployment(i.deployment).is_some_and(|d| d.has_failed_rollout() && state.serves(i, d));
    state.instances_of(deployment.id).any(|i| has_not_started(i) && state.slot_writers(deployment, i.slot).any(|w| serves(w)))
}

/// Checks that a new instance is on the node with the data of its volumes.
fn check_volumes(instance: &Instance, after: &State) -> Checked {
    let Some(deployment) = after.deployment(instance.deployment) else { return Ok(()) };
    let nodes = after.mounted_volumes(&deployment.spec).map(|(_, volume)| volume.and_then(|volume| volume.node));
    let here = nodes.into_iter().all(|node| node == Some(instance.node));
    ensure(here, || format!("{} is not on the node with its data", instance.id))
}

/// Checks that the indexes of a deployment return the same as a search through its instances.
fn check_indexes(deployment: DeploymentId, after: &State) -> Checked {
    let startable = after.instances_of(deployment).filter(|instance| may_start(instance)).count();
    let counted = after.startable_count(deployment) as usize;
    ensure(counted == startable, || format!("{deployment} has {startable} startable instances, but {counted} are counted"))?;
    let mut slots: BTreeMap<u32, Vec<InstanceId>> = BTreeMap::new();
    for instance in after.instances_of(deployment) {
        slots.entry(instance.slot).or_default().push(instance.id);
    }
    let indexed = |slot| after.instances_of_slot(deployment, slot).map(|instance| instance.id).collect::<Vec<_>>();
    ensure(slots.iter().all(|(slot, ids)| indexed(*slot) == *ids), || format!("a slot of {deployment} has a wrong index"))
}

pub(super) fn ensure(holds: bool, what: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(what()) }
}

impl Sim {
    /// Checks that an instance starts at most once and only after a committed claim. A job must not start two instances of the
    /// same attempt of an index.
    pub(crate) fn check_start(&mut self, instance: InstanceId, deployment: DeploymentId, kind: Kind) -> Checked {
        let starts = self.hosts.executions.get(&instance).map_or(0, |execution| execution.starts);
        ensure(starts <= 1, || format!("{instance} was executed {starts} times"))?;
        ensure(self.checks.claimed.contains(&instance), || format!("{instance} was started before its claim was committed"))?;
        ensure(!self.checks.never_started.contains(&instance), || format!("{instance} runs, but is recorded as never started"))?;
        if kind == Kind::Worker {
            return Ok(());
        }
        self.check_not_over(instance, deployment)?;
        self.check_scheduled_process(deployment)?;
        let mut executed = self.hosts.executed.get(&deployment).cloned().unwrap_or_default();
        executed.retain(|id| self.checks.slots.get(id) == self.checks.slots.get(&instance));
        let attempt = |id: &InstanceId| self.checks.attempts.get(id).copied();
        let same = executed.iter().filter(|id| attempt(id) == attempt(&instance)).count();
        ensure(same <= 1, || format!("attempt {:?} of job {deployment} was executed {same} times", attempt(&instance)))?;
        self.check_alone(instance, deployment, &executed)
    }

    /// Checks that an index has only the allowed number of executions, one after the other. Only `on_node_loss: reschedule`
    /// allows an overlap with a lost execution.
    fn check_alone(&self, instance: InstanceId, deployment: DeploymentId, executed: &BTreeSet<InstanceId>) -> Checked {
        let Some(job) = self.control.tip().deployment(deployment) else { return Ok(()) };
        let most = job.spec.attempts() as usize;
        ensure(executed.len() <= most, || format!("job {deployment} was executed {} times of {most}", executed.len()))?;
        if job.spec.on_node_loss == OnNodeLoss::Reschedule {
            return Ok(());
        }
        let others = executed.iter().filter(|id| **id != instance).map(|id| (id, &self.hosts.executions[id]));
        for (id, other) in others {
            let ended = other.outcome.as_ref().ok_or_else(|| format!("job {deployment} runs twice: {id} and {instance}"))?;
            // A success after the timeout or after a request to stop does not count.
            let late = job.spec.timeout.is_some_and(|timeout| other.running_time() >= timeout.0);
            let in_vain = *ended != ExitOutcome::Code(0)
                || late
                || self.checks.interrupted.contains(id)
                || self.hosts.disturbed.contains(id);
            ensure(in_vain, || format!("job {deployment} is executed again after {id} succeeded"))?;
        }
        Ok(())
    }

    /// Checks that no instance of a finished job starts. This does not apply to a lost instance, because its end is unknown.
    fn check_not_over(&self, instance: InstanceId, job: DeploymentId) -> Checked {
        let record = self.control.tip().instance(instance);
        let unknown = record.and_then(|i| i.exit.as_deref()).is_some_and(|exit| matches!(exit.outcome, ExitOutcome::Unknown(_)));
        let over = self.checks.over.contains_key(&job) && self.control.tip().deployment(job).is_some_and(|d| !d.deleting);
        ensure(!over || unknown, || format!("{instance} of job {job} starts after the end of the job"))
    }

    /// Checks the changes of one log entry.
    pub(crate) fn check_commit(&mut self, before: &State, after: &State, keys: &[RowKey], planned: bool) -> Checked {
        self.check_rollouts(before, after, keys, planned)?;
        self.check_releases(before, after, keys)?;
        self.check_dependencies(before, after, keys)?;
        self.checks.ever_ready.check(before, after, keys)?;
        self.check_scales(before, after, keys)?;
        self.check_schedules(before, after, keys)?;
        self.check_limits(before, after, keys)?;
        super::placement::check_placements(before, after, keys)?;
        for key in keys {
            match key {
                RowKey::Instance(id) => {
                    self.check_instance(before.instance(*id).map(|i| &**i), after.instance(*id).map(|i| &**i))?;
                    self.check_drain(before, after, keys, *id)?;
                    self.check_marked_lost(before, after, *id)?;
                    if let (None, Some(made)) = (before.instance(*id), after.instance(*id)) {
                        check_volumes(made, after)?;
                    }
                }
                RowKey::Volume(id) => {
                    let node = |state: &State| state.volume(*id).and_then(|volume| volume.node);
                    // A volume without data can lose its node. The checks of the data find a volume that has lost it wrongly.
                    let is_free = after.volume(*id).is_none_or(|volume| !volume.used);
                    let stays = is_free || node(before).is_none() || node(before) == node(after);
                    ensure(stays, || format!("volume {id} moves to another node"))?;
                }
                RowKey::Deployment(id) => {
                    if let Some(deployment) = after.deployment(*id) {
                        self.check_deployment(deployment, after)?;
                    }
                }
                _ => {}
            }
        }
        ensure(before.clock() <= after.clock(), || "the clock goes back".to_owned())
    }

    fn check_instance(&mut self, before: Option<&Instance>, after: Option<&Instance>) -> Checked {
        let Some(after) = after else {
            self.checks.forgotten.extend(before.map(|instance| instance.id));
            return Ok(());
        };
        let id = after.id;
        ensure(!self.checks.forgotten.contains(&id), || format!("the deleted instance {id} exists again"))?;
        if after.claim.is_some() {
            self.checks.claimed.insert(id);
        }
        if after.goal > Goal::Run && after.state < InstanceState::Exited {
            self.checks.interrupted.insert(id);
        }
        if before.is_none() {
            self.checks.attempts.insert(id, after.attempt);
            self.checks.slots.insert(id, (after.deployment, after.slot));
            self.summary.retries += u64::from(after.attempt > 1);
        }
        if let Some(before) = before {
            ensure(after.state >= before.state, || format!("{id} goes back from {} to {}", before.state, after.state))?;
            ensure(after.generation >= before.generation, || format!("generation of {id} goes back"))?;
            ensure(after.goal >= before.goal, || format!("goal of {id} goes back"))?;
            ensure(after.node == before.node, || format!("{id} moves to another node"))?;
            let stands = before.exit.is_none() || before.exit == after.exit || before.state == InstanceState::Lost;
            ensure(stands, || format!("exit of {id} changes from {:?} to {:?}", before.exit, after.exit))?;
        }
        self.check_exit(after)
    }

    /// Checks that the recorded exit status is the real one or unknown.
    fn check_exit(&mut self, instance: &Instance) -> Checked {
        let id = instance.id;
        let Some(exit) = instance.exit.as_deref() else { return Ok(()) };
        let execution = self.hosts.executions.get(&id).cloned().unwrap_or_default();
        match &exit.outcome {
            ExitOutcome::NotStarted { .. } => {
                self.checks.never_started.insert(id);
                ensure(execution.starts == 0, || format!("{id} is recorded as never started, but it ran"))
            }
            ExitOutcome::Unknown(UnknownExit::NodeLost | UnknownExit::NodeRemoved) => Ok(()),
            ExitOutcome::Unknown(why) => {
                let disturbed = self.hosts.disturbed.contains(&id);
                ensure(disturbed, || format!("{id}: its end is known, but recorded as {}", why.as_str()))
            }
            known => ensure(execution.outcome.as_ref() == Some(known), || {
                format!("{id} ended with {:?} and is recorded with {known:?}", execution.outcome)
            }),
        }
    }

    fn check_deployment(&mut self, deployment: &Deployment, after: &State) -> Checked {
        check_indexes(deployment.id, after)?;
        let mut live: BTreeMap<u32, u32> = BTreeMap::new();
        for instance in after.instances_of(deployment.id).filter(|instance| instance.state.is_live()) {
            *live.entry(instance.slot).or_default() += 1;
        }
        ensure(live.values().all(|count| *count == 1), || format!("two live instances in a slot of {}", deployment.id))?;
        if deployment.spec.kind == Kind::Worker || !deployment.status.is_final() {
            return Ok(());
        }
        self.check_over(deployment, after)?;
        if deployment.status != DeploymentStatus::Completed {
            return Ok(());
        }
        let executed = self.hosts.executed.get(&deployment.id);
        let well = |id: &InstanceId| self.hosts.executions[id].outcome == Some(ExitOutcome::Code(0));
        let slots: BTreeSet<_> = executed.into_iter().flatten().filter(|id| well(id)).map(|id| self.checks.slots[id].1).collect();
        let completed = slots.into_iter().eq(0..deployment.spec.parallel.map_or(1, |parallel| parallel.completions));
        ensure(completed, || format!("job {} is completed without a successful attempt", deployment.id))
    }

    /// Checks that a finished job gets no new instances, and that a timeout was really exceeded.
    fn check_over(&mut self, job: &Deployment, after: &State) -> Checked {
        let now: BTreeSet<_> = after.instances_of(job.id).map(|instance| instance.id).collect();
        let then = self.checks.over.entry(job.id).or_insert_with(|| now.clone());
        ensure(now.is_subset(then), || format!("the finished job {} got a new instance", job.id))?;
        if job.reason != Some(Reason::Timeout) {
            return Ok(());
        }
        self.summary.timeouts += 1;
        let (Some(timeout), Some(exit)) = (job.spec.timeout, &job.exit) else {
            return Err(format!("job {} timed out without a time limit or an end", job.id));
        };
        let ran = exit.started_at.map_or(0, |start| exit.finished_at.since(start).0);
        ensure(ran >= timeout.0, || format!("job {} timed out after {ran} of {timeout}", job.id))
    }

    /// Returns the first object that has not recovered, after all faults have ended.
    pub(crate) fn find_unrecovered(&self) -> Option<String> {
        let state = self.control.tip();
        let busy = (!self.control.is_idle()).then(|| "the leader is busy".to_owned());
        let nodes = || {
            state.nodes().find(|node| node.status != NodeStatus::Ready).map(|node| format!("{} is {:?}", node.name, node.status))
        };
        let deployments = || state.deployments().find_map(|deployment| self.find_problem(state, deployment));
        let remains = || (0..self.agents.len()).find_map(|node| self.orphans(state, node));
        let moving = || state.migrating_instances().next().map(|instance| format!("a migration has not ended: {instance:?}"));
        let releases =
            || state.releases().find(|one| one.is_progressing()).map(|one| format!("release {} has not ended", one.number));
        busy.or_else(nodes).or_else(moving).or_else(deployments).or_else(releases).or_else(remains)
    }

    /// Describes a deployment and its instances, for error messages.
    pub(crate) fn describe_deployment(&self, deployment: &Deployment) -> String {
        let instances = self.control.tip().instances_of(deployment.id);
        let lines: Vec<_> = instances.map(|i| format!("\n{i:?}\n  on hosts: {}", self.describe(i.id))).collect();
        format!("{deployment:?}{}", lines.concat())
    }

    fn find_problem(&self, state: &State, deployment: &Deployment) -> Option<String> {
        let fault = |what: &str| Some(format!("{what}: {}", self.describe_deployment(deployment)));
        if deployment.deleting {
            return fault("a deleted deployment still exists");
        }
        if deployment.is_rolling_out() || deployment.conditions.contains(&Condition::RollingOut) {
            return fault("an update has not ended");
        }
        // Stopped attempts stay, because users need their logs.
        let stays = |i: &Instance| i.goal == Goal::Run || (i.goal == Goal::Stop && i.state == InstanceState::Exited);
        if !state.instances_of(deployment.id).all(|instance| stays(instance)) {
            return fault("an instance is not removed");
        }
        if super::dependencies::waits(state, deployment) {
            let live = state.instances_of(deployment.id).any(|instance| instance.state.is_live());
            return live.then(|| fault("a deployment with an unfulfilled dependency has instances")).flatten();
        }
        match deployment.spec.kind {
            Kind::Job if deployment.schedule.is_some() => super::jobs::wrong_schedule(state, deployment).and_then(fault),
            Kind::Job => self.wrong_job(state, deployment).and_then(fault),
            Kind::Worker => self.wrong_worker(state, deployment).and_then(fault),
        }
    }

    fn wrong_job(&self, state: &State, job: &Deployment) -> Option<&'static str> {
        let done = matches!(job.status, DeploymentStatus::Completed | DeploymentStatus::Failed);
        if !done {
            return Some("a job has not ended");
        }
        let executed = self.hosts.executed.get(&job.id).cloned().unwrap_or_default();
        let recorded = |id: &InstanceId| state.instance(*id).and_then(|i| i.exit.as_deref().map(|exit| exit.outcome.clone()));
        let excused = |id: &InstanceId| self.hosts.disturbed.contains(id);
        let lost = executed.iter().any(|id| recorded(id) != self.hosts.executions[id].outcome && !excused(id));
        if lost {
            return Some("the exit status of an attempt is lost");
        }
        if job.is_replaced_run() && job.status == DeploymentStatus::Failed {
            return None;
        }
        // Lost indexes can exceed max_failed, and report their success later.
        let only_pending = state.index_progress(job.id).is_some_and(|p| p.count(ring_types::IndexStatus::Failed) == 0);
        if job.exit.is_none() && job.reason == Some(Reason::MaxFailed) && only_pending {
            return None;
        }
        let Some(exit) = &job.exit else { return Some("a job ended without an exit status") };
        if let Some(parallel) = job.spec.parallel {
            return self.wrong_indexes(state, job, parallel);
        }
        let unknown = matches!(exit.outcome, ExitOutcome::Unknown(_));
        if executed.is_empty() {
            return (!unknown).then_some("a job ended without an execution");
        }
        // A completed attempt determines the result, or else the last one.
        let newest = executed.iter().max_by_key(|id| self.checks.attempts.get(*id));
        let decides = if job.status == DeploymentStatus::Completed {
            exit.outcome == ExitOutcome::Code(0)
        } else {
            unknown || newest.and_then(recorded).as_ref() == Some(&exit.outcome)
        };
        (!decides).then_some("a job's exit status is not that of the attempt that counts")
    }

    fn wrong_worker(&self, state: &State, deployment: &Deployment) -> Option<&'static str> {
        match deployment.status {
            DeploymentStatus::CrashLoopBackOff | DeploymentStatus::Failed => return None,
            // Slots that have used all restarts are missing.
            DeploymentStatus::Running if has_given_up_some(state, deployment) => return None,
            DeploymentStatus::Running => {}
            DeploymentStatus::Error if deployment.reason == Some(Reason::StoppedByCheck) => {}
            _ if waits_for_failed_update(state, deployment) => {}
            _ => return Some("a worker is not running"),
        }
        let runs = |instance: &Instance| {
            let on = self.agents.iter().find(|agent| agent.node == instance.node);
            let container = on.and_then(|agent| agent.runtime.get(&instance.id));
            instance.state == InstanceState::Running && container.is_some_and(|c| matches!(c.observed, Observed::Running { .. }))
        };
        let count = state.instances_of(deployment.id).filter(|instance| runs(instance)).count();
        let stopped = |instance: &Instance| instance.goal == Goal::Stop && instance.stop_cause == Some(StopCause::StoppedByCheck);
        let count = count + state.instances_of(deployment.id).filter(|instance| stopped(instance)).count();
        // Ready instances of a failed update stay and use the capacity if the old version never becomes ready.
        let failed = |d: &&std::sync::Arc<Deployment>| d.parent == Some(deployment.id) && d.has_failed_rollout();
        let named: Vec<_> = state.deployments_named(&deployment.spec.namespace, &deployment.spec.name).filter(failed).collect();
        let held: usize = named.iter().map(|d| state.instances_of(d.id).filter(|i| i.state.is_live()).count()).sum();
        let wanted = super::scaling::expected_replicas(deployment) as usize;
        // With data or `stop_first`, they stay in place of the old instances of their slots.
        let holds_slots = state.has_slot_data(deployment) || named.iter().any(|d| d.has_strategy(Strategy::BySlot));
        let parallelism = named.iter().map(|d| d.update_parallelism()).fold(deployment.update_parallelism(), u32::max) as usize;
        let totals = if holds_slots { wanted..=wanted + parallelism - 1 } else { wanted + 1..=wanted + parallelism };
        let right = count == wanted || (held > 0 && (totals.contains(&(count + held)) || count + held == wanted + 1));
        (!right).then_some("a worker has too few or too many instances")
    }

    /// Returns an instance on a node without a record.
    fn orphans(&self, state: &State, node: usize) -> Option<String> {
        let known = |id: &InstanceId| state.instance(*id).is_some_and(|instance| instance.node == self.agents[node].node);
        let orphan = self.remains(node).into_iter().find(|id| !known(id));
        orphan.map(|id| format!("{id} still exists on node {node}"))
    }
}
