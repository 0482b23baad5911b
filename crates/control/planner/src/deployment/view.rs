//! The instances of a deployment after the actions that are already in the plan.

use ring_state::{Action, Deployment, Instance, Migration, State};
use ring_types::{
    ExitOutcome, ExitStatus, Goal, InstanceId, InstanceState, Interruption, NodeId, Obstacle, Specification, StartFailure,
    StopCause, Timestamp, UnknownExit,
};

use crate::plan_builder::PlanBuilder;

/// One instance.
#[derive(Clone, Debug)]
pub(crate) struct InstanceView<'a> {
    pub(crate) id: InstanceId,
    pub(crate) slot: u32,
    pub(crate) attempt: u32,
    pub(crate) node: NodeId,
    pub(crate) goal: Goal,
    pub(crate) state: InstanceState,
    /// Why the instance has to stop.
    pub(crate) stop_cause: Option<StopCause>,
    /// The recorded instance. None if this plan creates it.
    pub(crate) record: Option<&'a Instance>,
    /// This plan has cancelled the migration of the instance.
    pub(crate) move_cancelled: bool,
    /// See [`Instance::finishes_slot`].
    pub(crate) finished: bool,
    /// This plan deletes the record.
    pub(crate) forgotten: bool,
}

impl<'a> InstanceView<'a> {
    pub(crate) fn from_record(record: &'a Instance, spec: &Specification) -> Self {
        Self {
            id: record.id,
            slot: record.slot,
            attempt: record.attempt,
            node: record.node,
            goal: record.goal,
            state: record.state,
            stop_cause: record.stop_cause,
            record: Some(record),
            finished: record.finishes_slot(spec),
            move_cancelled: false,
            forgotten: false,
        }
    }

    /// Creates the view of a new instance.
    pub(crate) fn planned(id: InstanceId, slot: u32, attempt: u32, node: NodeId) -> Self {
        let (goal, state) = (Goal::Run, InstanceState::Assigned);
        Self {
            id,
            slot,
            attempt,
            node,
            goal,
            state,
            stop_cause: None,
            record: None,
            finished: false,
            move_cancelled: false,
            forgotten: false,
        }
    }

    pub(crate) fn is_live(&self) -> bool {
        self.state.is_live()
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.state >= InstanceState::Exited
    }

    pub(crate) fn claims_primary(&self) -> bool {
        self.record.is_some_and(|record| record.primary_since.is_some())
    }

    pub(crate) fn exit(&self) -> Option<&'a ExitStatus> {
        self.record.and_then(|record| record.exit.as_deref())
    }

    pub(crate) fn interruption(&self) -> Option<Interruption> {
        self.record.and_then(|record| record.interruption)
    }

    /// Returns why the instance never started, if this is certain.
    pub(crate) fn start_failure(&self) -> Option<StartFailure> {
        match self.exit().map(|exit| &exit.outcome) {
            Some(ExitOutcome::NotStarted { cause, .. }) if self.has_ended() => Some(*cause),
            // The node removed the instance without a claim and without an exit status.
            None if self.has_ended() && self.record.is_some_and(|r| r.claim.is_none()) => Some(StartFailure::NodeGone),
            _ => None,
        }
    }

    /// Returns why the instance never started, with the message of the runtime.
    pub(crate) fn start_failure_detail(&self) -> Option<(StartFailure, Obstacle, &'a str)> {
        let detail = match self.exit().map(|exit| &exit.outcome) {
            Some(ExitOutcome::NotStarted { message, .. }) => message.as_str(),
            _ => "",
        };
        let obstacle = self.record.and_then(Instance::start_obstacle).unwrap_or_default();
        self.start_failure().map(|cause| (cause, obstacle, detail))
    }

    /// Returns true if the instance was withdrawn before it started. It has no logs, and it does not count as a failure.
    pub(crate) fn was_withdrawn(&self) -> bool {
        match self.start_failure() {
            Some(StartFailure::NodeGone) => true,
            Some(StartFailure::Cancelled) => self.goal > Goal::Run,
            _ => false,
        }
    }

    /// Returns true if the agent stopped the instance because of `stop_on_disconnect`. This is no crash.
    pub(crate) fn stopped_on_disconnect(&self) -> bool {
        self.goal == Goal::Run && self.has_ended() && self.stop_cause == Some(StopCause::Disconnected)
    }

    /// Returns true if a failing health check stops the instance and a new one replaces it.
    pub(crate) fn was_unhealthy(&self) -> bool {
        self.goal == Goal::Stop && self.stop_cause == Some(StopCause::Unhealthy)
    }

    /// Returns true if a failing health check stops the instance permanently.
    pub(crate) fn was_stopped_by_check(&self) -> bool {
        self.goal == Goal::Stop && self.stop_cause == Some(StopCause::StoppedByCheck)
    }

    /// Returns why the exit status is unknown.
    pub(crate) fn unknown_exit(&self) -> Option<UnknownExit> {
        match self.exit().map(|exit| &exit.outcome) {
            Some(ExitOutcome::Unknown(reason)) => Some(*reason),
            _ => None,
        }
    }

    /// Returns true if the instance runs or can still start. A stopping instance without a claim cannot start.
    pub(crate) fn may_run(&self) -> bool {
        let is_withdrawn = self.state == InstanceState::Assigned && self.goal > Goal::Run;
        self.is_live() && !is_withdrawn && !self.record.is_some_and(|record| record.process_ended)
    }

    /// Returns true if the node or the runtime of the instance is lost.
    pub(crate) fn is_given_up(&self, state: &State) -> bool {
        self.record.is_some_and(|record| state.is_lost(record))
    }

    /// Returns true if the node of the instance is ready and its runtime answers.
    pub(crate) fn is_reachable(&self, state: &State) -> bool {
        self.record.is_none_or(|record| state.is_reachable(record))
    }

    /// Returns the planned migration, unless the instance is stopping.
    pub(crate) fn pending_move(&self) -> Option<Migration> {
        let pending = self.record.and_then(|record| record.pending_migration());
        pending.filter(|_| self.goal == Goal::Run && self.is_live() && !self.move_cancelled).copied()
    }

    /// Sorts instances of a slot by age. The attempt is not enough, because a job keeps its number after a failed start.
    fn age(&self) -> (u32, Option<Timestamp>, InstanceId) {
        (self.attempt, self.record.map(|r| r.created_at), self.id)
    }
}

/// Returns all instances of a deployment by slot, with the oldest first.
pub(crate) fn instances(state: &State, deployment: ring_types::DeploymentId) -> Vec<InstanceView<'_>> {
    state.deployment(deployment).map_or_default(|d| sorted(&d.spec, state.instances_of(deployment)))
}

/// As [`instances`], but without the ended indexes of a parallel job. So the cost of a plan does not grow with their number.
pub(crate) fn instances_to_plan<'a>(state: &'a State, deployment: &Deployment) -> Vec<InstanceView<'a>> {
    match state.index_progress(deployment.id).filter(|_| !deployment.deleting) {
        Some(progress) => {
            sorted(&deployment.spec, progress.open().flat_map(|index| state.instances_of_slot(deployment.id, index)))
        }
        None => instances(state, deployment.id),
    }
}

fn sorted<'a>(spec: &Specification, records: impl Iterator<Item = &'a std::sync::Arc<Instance>>) -> Vec<InstanceView<'a>> {
    let mut views: Vec<_> = records.map(|record| InstanceView::from_record(record, spec)).collect();
    views.sort_by_key(|view| (view.slot, view.age()));
    views
}

/// Moves the goal of an instance forward.
pub(crate) fn set_goal(view: &mut InstanceView<'_>, goal: Goal, cause: StopCause, out: &mut PlanBuilder) {
    if view.goal < goal && !view.forgotten && out.push(Action::SetGoal { instance: view.id, goal, cause: Some(cause) }) {
        (view.goal, view.finished) = (goal, false);
        view.stop_cause = view.stop_cause.or(Some(cause));
    }
}

/// Marks an instance on a lost node as lost. With `stop_on_disconnect`, the agent stops the instance first. Returns false until
/// this has certainly happened.
pub(crate) fn mark_lost(
    state: &State,
    view: &mut InstanceView<'_>,
    (leading_since, now): (Timestamp, Timestamp),
    out: &mut PlanBuilder,
) -> bool {
    let stopped = view.record.and_then(|record| state.stopped_at(record, leading_since));
    if let Some(stopped) = stopped.filter(|stopped| now < *stopped) {
        out.wake_at(stopped);
        return false;
    }
    if out.push(Action::LoseInstance { instance: view.id }) {
        let never_claimed = view.state == InstanceState::Assigned;
        view.state = if never_claimed { InstanceState::Exited } else { InstanceState::Lost };
    }
    true
}

/// Deletes the records of removed instances, and of instances on lost nodes that never started.
///
/// `all` also deletes records of instances that may still exist on lost nodes. When such a node returns, its agent removes all
/// instances without an assignment.
pub(crate) fn forget(state: &State, views: &mut [InstanceView<'_>], all: bool, out: &mut PlanBuilder) {
    for view in views.iter_mut().filter(|view| !view.forgotten && !view.finished) {
        let is_removed = view.goal == Goal::Remove && !view.is_live() && view.is_given_up(state);
        let nothing_left = || all || view.was_withdrawn() || state.node(view.node).is_none();
        if view.state == InstanceState::Removed || (is_removed && nothing_left()) {
            view.forgotten = out.push(Action::ForgetInstance { instance: view.id });
        }
    }
}
