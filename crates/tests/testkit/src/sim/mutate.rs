//! Inserts known errors into the leader and the state machine. The state machine checks all actions again, so most tests need an
//! error in both.

use std::sync::Arc;

use ring_state::{Action, Command, Deployment, Instance, Node, RolloutPhase, Row, RowKey, Scale, State};
use ring_types::{Goal, InstanceId, InstanceState, NodeInfo, Span, StopCause};

use super::run::{Mutation, Sim};

/// Returns the state as a faulty leader sees it.
pub(crate) fn faulty_state(mutation: Option<Mutation>, state: &State) -> State {
    let change = |row: Row| match (mutation, row) {
        (Some(Mutation::IgnoreDependencies), Row::Deployment(d)) => {
            Row::Deployment(Arc::new(Deployment { released: true, ..Deployment::clone(&d) }))
        }
        (Some(Mutation::StopBeforeReplacement), Row::Instance(i)) if is_new(state, &i) => {
            Row::Instance(Arc::new(Instance { ready_at: i.ready_at.or(Some(i.created_at)), ..Instance::clone(&i) }))
        }
        (Some(Mutation::IgnoreFailedStarts | Mutation::IgnoreDiskPressure), Row::Deployment(d)) => {
            Row::Deployment(Arc::new(Deployment { failed_starts: Vec::new(), ..Deployment::clone(&d) }))
        }
        (Some(Mutation::IgnoreFailedStarts), Row::Node(n)) => {
            Row::Node(Arc::new(Node { failed_starts: None, ..Node::clone(&n) }))
        }
        (Some(Mutation::IgnoreDiskPressure), Row::Node(n)) => {
            let info = NodeInfo { disk_pressure: false, ..n.info.clone() };
            Row::Node(Arc::new(Node { info, failed_starts: None, ..Node::clone(&n) }))
        }
        (_, row) => row,
    };
    use Mutation::{IgnoreDependencies, IgnoreDiskPressure, IgnoreFailedStarts, StopBeforeReplacement};
    if !matches!(mutation, Some(IgnoreDependencies | StopBeforeReplacement | IgnoreFailedStarts | IgnoreDiskPressure)) {
        return state.clone();
    }
    State::from_rows(state.revision(), state.rows().map(change)).unwrap_or_else(|_| state.clone())
}

/// Returns true if a running instance belongs to the new version of a rollout.
fn is_new(state: &State, instance: &Instance) -> bool {
    let rolls = state.deployment(instance.deployment).is_some_and(|d| d.is_rolling_out());
    rolls && instance.state == InstanceState::Running && instance.goal == Goal::Run
}

/// Changes the plan of a faulty leader.
pub(crate) fn corrupt_plan(mutation: Option<Mutation>, actions: &mut Vec<Action>) {
    if mutation == Some(Mutation::NeverEndRollout) {
        actions.retain(|action| !matches!(action, Action::EndRollout { .. }));
    }
    if mutation == Some(Mutation::IgnoreSchedule) {
        actions.retain(|action| !matches!(action, Action::AdvanceSchedule { .. }));
    }
    for action in actions {
        if let (Some(Mutation::OmitRun), Action::AdvanceSchedule { run, .. }) = (mutation, action) {
            *run = None;
        }
    }
}

impl Sim {
    /// Changes the state after an entry, like a faulty state machine.
    pub(crate) fn corrupt_state(&mut self, state: &mut State, command: &Command, keys: &mut Vec<RowKey>) {
        if self.mutated(Mutation::ForgetSlotHomes) && state.slot_homes().next().is_some() {
            let others: Vec<_> = state.rows().filter(|row| !matches!(row, Row::SlotHome(_))).collect();
            *state = State::from_rows(state.revision(), others).unwrap_or_else(|_| state.clone());
        }
        let (Some(mutation), Command::Plan { actions }) = (self.options.mutation, command) else { return };
        let changed: Vec<Row> = actions.iter().filter_map(|action| self.corrupt_row(mutation, state, action)).collect();
        if changed.is_empty() {
            return;
        }
        keys.extend(changed.iter().map(Row::key));
        let touched: Vec<_> = changed.iter().map(Row::key).collect();
        let others = state.rows().filter(|row| !touched.contains(&row.key()));
        if let Ok(broken) = State::from_rows(state.revision(), others.chain(changed).collect::<Vec<_>>()) {
            *state = broken;
        }
    }

    fn corrupt_row(&mut self, mutation: Mutation, state: &State, action: &Action) -> Option<Row> {
        match (mutation, action) {
            (Mutation::StopBeforeReplacement, Action::SetGoal { instance, goal, cause: Some(StopCause::Superseded) }) => {
                let passed_over = state.instance(*instance).filter(|i| i.goal < *goal)?;
                let (generation, stop_cause) = (passed_over.generation.next(), Some(StopCause::Superseded));
                Some(Row::Instance(Arc::new(Instance { goal: *goal, generation, stop_cause, ..Instance::clone(passed_over) })))
            }
            (Mutation::TooManyAtOnce, Action::CreateInstance { id, deployment, slot, .. }) => {
                let rolls = state.deployment(*deployment).is_some_and(|d| d.is_rolling_out() && slot + 1 < d.spec.replicas);
                let made = state.instance(*id).filter(|_| rolls)?;
                let id = InstanceId(self.rng.uuid());
                Some(Row::Instance(Arc::new(Instance { id, slot: slot + 1, ..Instance::clone(made) })))
            }
            (Mutation::CompleteEarly, Action::NoteRollout { deployment, .. }) => {
                let mut child = Deployment::clone(state.deployment(*deployment).filter(|d| d.is_rolling_out())?);
                child.rollout.as_mut()?.phase = RolloutPhase::Completed;
                Some(Row::Deployment(Arc::new(child)))
            }
            (Mutation::ScaleBeyondBounds, Action::Autoscale { deployment, .. }) => {
                let mut scaled = Deployment::clone(state.deployment(*deployment)?);
                let (max, at) = (scaled.spec.autoscale?.max, scaled.scale?.at);
                scaled.scale = Some(Scale { replicas: max + 1, at });
                Some(Row::Deployment(Arc::new(scaled)))
            }
            (Mutation::ForgetScheduledTime, Action::AdvanceSchedule { deployment, time, .. }) => {
                let mut job = Deployment::clone(state.deployment(*deployment)?);
                job.schedule.as_mut()?.handled_until = *time - Span(1);
                Some(Row::Deployment(Arc::new(job)))
            }
            _ => None,
        }
    }
}
