//! Decides how many instances each version of a worker has during a rollout.
//!
//! The planner stores no position of a rollout. The number of ready instances determines how many instances the old version
//! keeps. So every leader makes the same decision.

mod by_slot;
pub mod canary;
pub(crate) mod capacity;
pub(crate) mod evidence;
pub(crate) mod handover;
mod hold;
pub(crate) mod pairs;
pub(crate) mod release;
mod side_by_side;
pub(crate) mod watch;

use std::collections::BTreeSet;

use ring_state::{
    Action, Deployment, Instance, RejectedNodes, RejectionReason, RolloutPhase, State, Strategy, may_run, parent_replicas,
};
use ring_types::{
    CheckAction, DeploymentStatus, ExitOutcome, FailingCheck, Goal, InstanceId, InstanceState, Obstacle, Reason, Span, StopCause,
    Timestamp,
};

use crate::deployment::backoff::EventTimes;
use crate::deployment::view::{self, InstanceView};
use crate::deployment::{DeploymentPlanner, PlacementMode, dependencies};
use crate::placement::InstanceCounts;
use crate::status::DerivedStatus;
use crate::{PlanTime, messages};
use pairs::OtherVersions;

/// The role of a deployment among the versions with the same name.
#[derive(Clone, Copy)]
pub(crate) enum RolloutRole<'a> {
    /// No rollout is in progress.
    Alone,
    /// This child replaces the deployment.
    Parent(&'a Deployment),
    /// The deployment replaces its parent.
    Child,
}

impl RolloutRole<'_> {
    /// Returns the stop cause for surplus instances.
    pub(crate) fn surplus_cause(self) -> StopCause {
        if matches!(self, Self::Parent(child) if !child.keeps_parent()) { StopCause::Superseded } else { StopCause::ScaledDown }
    }
}

/// The progress of the new version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RolloutProgress {
    /// The number of ready instances.
    pub(crate) ready: u32,
    /// The number of instances that may run and are not ready.
    pub(crate) unready: u32,
    /// The time when the next instance becomes ready, if its health does not change.
    pub(crate) next_ready_at: Option<Timestamp>,
}

/// Whether an instance can replace one of another version.
pub(crate) enum Readiness {
    Ready,
    /// The instance becomes ready at this time, if its health does not change.
    ReadyAt(Timestamp),
    NotReady,
}

fn readiness(state: &State, instance: &Instance, deployment: &Deployment, times: &EventTimes, when: PlanTime) -> Readiness {
    let PlanTime { now, waits, .. } = when;
    let spec = &deployment.spec;
    if instance.completes_slot(spec) {
        return Readiness::Ready;
    }
    let is_inactive = instance.goal > Goal::Run || instance.state != InstanceState::Running || instance.process_ended;
    // The health of an instance on an unreachable node is unknown.
    if is_inactive || !state.is_reachable(instance) || evidence::lacks(state, instance, deployment) {
        return Readiness::NotReady;
    }
    let failing = instance.health.as_deref().map_or(&[][..], |health| &health.failing);
    let action = |one: &FailingCheck| spec.health_checks.get(one.check as usize).map(|check| check.on_failure);
    // The planner stops this instance because of its health check.
    if failing.iter().filter_map(action).any(|action| action != CheckAction::Alert) {
        return Readiness::NotReady;
    }
    if spec.is_gated() {
        return if instance.ready_at.is_some() { Readiness::Ready } else { Readiness::NotReady };
    }
    if !failing.is_empty() {
        return Readiness::NotReady;
    }
    let window = spec.health_checks.iter().map(|check| check.min_healthy_time).max().unwrap_or(waits.ready_after);
    let status_since = state.node(instance.node).map_or(now, |node| node.status_since);
    let until = times.healthy_since(instance).max(status_since) + window;
    if until <= now { Readiness::Ready } else { Readiness::ReadyAt(until) }
}

/// Counts the ready instances of a deployment.
pub(crate) fn progress(state: &State, deployment: &Deployment, when: PlanTime) -> RolloutProgress {
    let times = EventTimes::from_events(state, deployment, when.now);
    let mut progress = RolloutProgress::default();
    // With data, a slot above the replicas replaces no other one, and stops in this plan.
    let has_data = state.has_slot_data(deployment);
    let counted = state.instances_of(deployment.id).filter(|i| may_run(i) || i.completes_slot(&deployment.spec));
    for instance in counted.filter(|instance| !has_data || state.wants_slot(deployment, instance.slot)) {
        match readiness(state, instance, deployment, &times, when) {
            Readiness::Ready => progress.ready += 1,
            Readiness::ReadyAt(at) => {
                progress.unready += 1;
                progress.next_ready_at = Some(progress.next_ready_at.map_or(at, |earlier| earlier.min(at)));
            }
            Readiness::NotReady => progress.unready += 1,
        }
    }
    progress
}

/// Returns the slots in which a deployment has a ready instance.
pub(crate) fn ready_slots(state: &State, deployment: &Deployment, when: PlanTime) -> BTreeSet<u32> {
    let times = EventTimes::from_events(state, deployment, when.now);
    let ready =
        state.instances_of(deployment.id).filter(|i| matches!(readiness(state, i, deployment, &times, when), Readiness::Ready));
    ready.map(|instance| instance.slot).collect()
}

/// Returns how many more instances a new version may start before one of them has to become ready.
fn next_instances(child: &Deployment, progress: RolloutProgress) -> u32 {
    let remaining = child.desired_replicas().saturating_sub(progress.ready);
    child.update_parallelism().min(remaining).saturating_sub(progress.unready)
}

impl<'a> DeploymentPlanner<'a, '_> {
    /// Returns the readiness of an instance of this deployment.
    pub(crate) fn readiness(&mut self, instance: &Instance) -> Readiness {
        let when = self.when();
        readiness(self.state, instance, self.deployment, self.event_times(), when)
    }

    pub(crate) fn role(&self) -> RolloutRole<'a> {
        if self.deployment.is_rolling_out() {
            return RolloutRole::Child;
        }
        self.state.child_of(self.deployment).map_or(RolloutRole::Alone, |child| RolloutRole::Parent(child))
    }

    /// Sets the number of instances for the role of this deployment, and the number of new ones in this plan.
    pub(crate) fn set_rollout_size(&mut self, role: RolloutRole<'a>) -> RolloutProgress {
        let (state, spec) = (self.state, &self.deployment.spec);
        let surge = state.surge(&spec.namespace, &spec.name);
        let progress = match role {
            RolloutRole::Alone => {
                self.max_new = surge;
                return RolloutProgress::default();
            }
            RolloutRole::Parent(child) if child.keeps_parent() => return RolloutProgress::default(),
            RolloutRole::Child if self.deployment.keeps_parent() => {
                self.desired = self.deployment.phase_replicas();
                progress(state, self.deployment, self.when())
            }
            RolloutRole::Parent(child) if child.has_strategy(Strategy::AtOnce) => {
                if state.can_switch(child) {
                    self.desired = 0;
                }
                progress(state, child, self.when())
            }
            RolloutRole::Child if self.deployment.has_strategy(Strategy::AtOnce) => {
                if !state.has_switched(self.deployment) {
                    self.placement = PlacementMode::OnHold { evicted: None };
                }
                progress(state, self.deployment, self.when())
            }
            RolloutRole::Parent(child) if child.has_strategy(Strategy::BySlot) => {
                let progress = progress(state, child, self.when());
                // Without data, a drain can leave instances in slots above the replicas, which no new instance stops.
                if !state.has_slot_data(self.deployment) {
                    self.desired = parent_replicas(self.deployment.desired_replicas(), child.desired_replicas(), progress.ready);
                }
                self.max_new = surge;
                progress
            }
            RolloutRole::Parent(child) => {
                let progress = progress(state, child, self.when());
                self.desired = parent_replicas(self.deployment.desired_replicas(), child.desired_replicas(), progress.ready);
                self.desired = self.desired.max(handover::check(state, child, self.when()).kept(self.deployment));
                // The next instances of the new version have priority.
                let reserved = next_instances(child, progress);
                self.max_new = surge.map(|surge| surge.saturating_sub(reserved));
                progress
            }
            RolloutRole::Child => {
                let progress = progress(state, self.deployment, self.when());
                // An old instance frees capacity for the one on hold only while no other new instance is starting.
                let needs_room =
                    !self.deployment.has_strategy(Strategy::BySlot) && hold::held_instance(state, self.deployment).is_some();
                let next = if needs_room { 0 } else { next_instances(self.deployment, progress) };
                self.max_new = Some(surge.unwrap_or(next).min(next));
                progress
            }
        };
        if let Some(next) = progress.next_ready_at {
            self.out.wake_at(next);
        }
        progress
    }

    /// Returns true if the leader is too new to continue a rollout. Requests a new plan for the end of this time.
    pub(crate) fn is_new_leader(&mut self) -> bool {
        let wait_until = self.leading_since + self.waits.new_leader;
        if self.now < wait_until {
            self.out.wake_at(wait_until);
        }
        self.now < wait_until
    }

    /// Returns true if no further instance became ready before the deadline. Otherwise requests a new plan for the deadline.
    pub(crate) fn deadline_exceeded(&mut self) -> bool {
        let Some((_, due)) = self.deadline() else { return false };
        if due > self.now {
            self.out.wake_at(due);
        }
        due <= self.now
    }

    /// The deadline of this update, unless it moves with the clock because something else delays the update.
    pub(crate) fn running_deadline(&self) -> Option<Timestamp> {
        self.deadline().filter(|(delayed_until, _)| *delayed_until != Some(self.now)).map(|(_, due)| due)
    }

    /// The end of the last delay, and the deadline. None while no deadline applies.
    fn deadline(&self) -> Option<(Option<Timestamp>, Timestamp)> {
        let rollout = self.deployment.rollout?;
        // All new instances are prepared, and the old ones are stopping. The deadline restarts with the release of the new ones.
        let switches = rollout.strategy == Strategy::AtOnce && self.creates_on_hold() && self.state.can_switch(self.deployment);
        if switches || self.is_observed() {
            return None;
        }
        // The old version cannot stop before the end of `keep_previous`, so that time does not count either.
        let delayed_until =
            dependencies::delayed_until(self.state, self.deployment, self.now).max(self.deployment.keeps_parent_until());
        let delayed_until = delayed_until.max(handover::delayed_until(self.state, self.deployment, self.when()));
        let start = delayed_until.map_or(rollout.progress_at, |until| until.max(rollout.progress_at));
        Some((delayed_until, start + self.deployment.rollout_deadline() + start_period(self.deployment)))
    }

    /// Returns the state of the routes that this update gives away, and requests a new plan for the time at which it can change.
    pub(crate) fn handover(&mut self) -> handover::Handover {
        let found = handover::check(self.state, self.deployment, self.when());
        if found != handover::Handover::Done
            && let Some(at) = handover::next_check(self.state, self.deployment, self.when())
        {
            self.out.wake_at(at);
        }
        found
    }

    pub(crate) fn record_progress(&mut self, progress: RolloutProgress) {
        let deployment = self.deployment.id;
        if self.deployment.rollout.is_some_and(|rollout| rollout.ready < progress.ready) {
            self.out.push_reserved(Action::NoteRollout { deployment, ready: progress.ready });
        }
    }

    pub(crate) fn end_rollout(&mut self, end: RolloutEnd) {
        let (phase, reason, message) = match end {
            RolloutEnd::Completed => (RolloutPhase::Completed, None, String::new()),
            RolloutEnd::Failed { reason, message } => (RolloutPhase::Failed, reason, message),
        };
        self.out.push_reserved(Action::EndRollout { deployment: self.deployment.id, phase, reason, message });
    }

    /// Stops the instances of a failed update while the old version returns.
    pub(crate) fn stop_failed_update(&mut self) {
        let held = self.retained_instances();
        for view in self.views.iter_mut().filter(|view| view.is_live() && !held.contains(&view.id)) {
            // The logs of the instance stay available.
            view::set_goal(view, Goal::Stop, StopCause::Superseded, self.out);
        }
        for view in self.views.iter_mut().filter(|view| view.state == InstanceState::Lost || view.was_withdrawn()) {
            view::set_goal(view, Goal::Remove, StopCause::Cleared, self.out);
        }
        view::forget(self.state, &mut self.views, false, self.out);
    }

    /// Returns ready instances of a failed or cancelled update that must keep running. They replace missing instances of the old
    /// version.
    ///
    /// A deleted update keeps them at most until the retention deadline, and not for an old version that has failed.
    pub(crate) fn retained_instances(&mut self) -> Vec<InstanceId> {
        // The old version starts only after all instances of this update have ended.
        if self.deployment.has_strategy(Strategy::AtOnce)
            || self.state.is_withdrawn_canary(self.deployment)
            || self.retention_expired()
        {
            return Vec::new();
        }
        let recovers = |parent: &Deployment| !(self.deployment.deleting && parent.status.is_final());
        let Some(parent) = self.state.parent_of(self.deployment).filter(|parent| recovers(parent)) else {
            return Vec::new();
        };
        if self.state.is_switching(parent) {
            return Vec::new();
        }
        if self
            .state
            .child_of(parent)
            .map_or(self.deployment.has_strategy(Strategy::BySlot), |child| child.has_strategy(Strategy::BySlot))
        {
            return self.retained_slots(parent);
        }
        let named = self.state.deployments_named(&parent.spec.namespace, &parent.spec.name);
        // The current update and earlier failed ones replace missing instances too.
        let holds = |d: &Deployment| d.id < self.deployment.id && retention_deadline(d).is_none_or(|until| until > self.now);
        let others = named.filter(|d| d.parent == Some(parent.id) && (d.is_rolling_out() || holds(d)));
        let others: u32 = others.map(|other| self.state.substitute_count(other)).sum();
        // Instances that the old version is going to stop for the current update do not count.
        let retained = self.state.child_of(parent).filter(|child| !child.keeps_parent()).map_or(u32::MAX, |child| {
            let ready = progress(self.state, child, self.when()).ready;
            parent_replicas(parent.desired_replicas(), child.desired_replicas(), ready)
        });
        let short = parent.desired_replicas().saturating_sub(self.state.serving_count(parent).min(retained) + others) as usize;
        let serves = |view: &&InstanceView<'_>| {
            view.goal == Goal::Run && view.record.is_some_and(|record| self.state.serves(record, self.deployment))
        };
        let mut serving: Vec<_> = self.views.iter().filter(serves).map(|view| (view.slot, view.id)).collect();
        // The instances in slots that another version serves again come last, so they stop first.
        let versions = OtherVersions::of(self.state, self.deployment);
        serving.sort_by_key(|(slot, _)| versions.usage(*slot));
        let mut serving: Vec<InstanceId> = serving.into_iter().map(|(_, id)| id).collect();
        // If fewer instances are ready than needed, one is already stopping to free capacity.
        if serving.len() == short
            && let Some(first) = self.first_to_make_room(parent, &serving)
        {
            serving.remove(first);
        }
        serving.truncate(short);
        serving
    }

    /// Returns the instance that has to stop because the old version has no capacity otherwise.
    fn first_to_make_room(&mut self, parent: &'a Deployment, serving: &[InstanceId]) -> Option<usize> {
        let (state, failure) = (self.state, parent.placement_failure.as_ref()?);
        let waiting = |one: &RejectedNodes| if let RejectionReason::Data { slot, .. } = one.reason { Some(slot) } else { None };
        let counts = InstanceCounts::from_views(state, &parent.spec, &view::instances(state, parent.id));
        // A slot above the replicas has no home, so all nodes count.
        self.placer.for_slot(parent, failure.reasons.iter().find_map(waiting).unwrap_or(u32::MAX), |placer| {
            if placer.fits(parent, &counts) {
                return None;
            }
            serving.iter().position(|id| state.instance(*id).is_some_and(|one| placer.fits_without(parent, &counts, one)))
        })
    }

    /// Returns true if a deleted update must not keep instances any longer. Otherwise requests a new plan for the retention
    /// deadline.
    pub(crate) fn retention_expired(&mut self) -> bool {
        let Some(until) = retention_deadline(self.deployment) else { return false };
        if until > self.now && self.views.iter().any(InstanceView::is_live) {
            self.out.wake_at(until);
        }
        until <= self.now
    }
}

/// Returns how long a deleted update may keep ready instances. None if it is not being deleted.
fn retention_deadline(deployment: &Deployment) -> Option<Timestamp> {
    let is_deleted_update = deployment.deleting && deployment.rollout.is_some();
    is_deleted_update.then(|| deployment.updated_at + deployment.rollout_deadline() + start_period(deployment))
}

/// Returns the time after the start in which failing health checks do not count.
fn start_period(deployment: &Deployment) -> Span {
    deployment.spec.health_checks.iter().map(|check| check.start_period).max().unwrap_or(Span::ZERO)
}

/// The result of a rollout.
pub(crate) enum RolloutEnd {
    Completed,
    Failed { reason: Option<Reason>, message: String },
}

impl RolloutEnd {
    pub(crate) fn is_completed(&self) -> bool {
        matches!(self, Self::Completed)
    }

    pub(crate) fn overdue(state: &State, deployment: &Deployment, progress: RolloutProgress) -> Self {
        let deadline = deployment.rollout_deadline();
        let active = deployment.status.is_active();
        let detail = (!active || deployment.reason != Some(Reason::RollingOut)).then_some(deployment.message.as_str());
        let old = messages::old_version(state, deployment);
        let message =
            messages::rollout_overdue(progress.ready, deployment.phase_replicas(), deadline, detail.unwrap_or_default(), &old);
        Self::Failed { reason: Some(Reason::RolloutDeadline), message }
    }

    /// Returns the failure of a new version that more time cannot correct.
    pub(crate) fn from_status(state: &State, update: &Deployment, derived: &DerivedStatus, stopped: bool) -> Option<Self> {
        let failed = |detail: &str| messages::rollout_failed(detail, &messages::old_version(state, update));
        // The old instance may have stopped already, so the wait for the deadline would be downtime.
        if derived.finding.is_some_and(|finding| finding.cause.is_permanent_start_failure()) {
            let mut refused =
                state.instances_of(update.id).filter(|one| one.start_obstacle().is_some_and(Obstacle::is_permanent));
            let detail = refused.find_map(|one| match &one.exit.as_deref()?.outcome {
                ExitOutcome::NotStarted { message, .. } => Some(message),
                _ => None,
            });
            return Some(Self::Failed { reason: failure_reason(derived), message: failed(detail.unwrap_or(&derived.message)) });
        }
        let has_failed =
            matches!(derived.status, DeploymentStatus::CrashLoopBackOff | DeploymentStatus::InsufficientResources) || stopped;
        has_failed.then(|| {
            let reason = if stopped { derived.reason } else { failure_reason(derived) };
            Self::Failed { reason, message: failed(&derived.message) }
        })
    }
}

/// A failed update has the status `failed`, so its reason names the status that has caused the failure.
fn failure_reason(derived: &DerivedStatus) -> Option<Reason> {
    match derived.status {
        DeploymentStatus::CrashLoopBackOff => Some(Reason::CrashLoopBackOff),
        DeploymentStatus::InsufficientResources => Some(Reason::InsufficientResources),
        DeploymentStatus::CreateContainerError => Some(Reason::CreateContainerError),
        DeploymentStatus::ConfigError => Some(Reason::ConfigError),
        DeploymentStatus::FileSystemError => Some(Reason::FileSystemError),
        _ => derived.reason,
    }
}
