//! Collects the actions of a plan.

use ring_state::{Action, limits};
use ring_types::Timestamp;

/// Actions reserved for the last deployment of a full plan: status, placement failure, reset of restarts and rollout.
const RESERVE: usize = 8;

/// The collected actions, and the state of the current deployment.
#[derive(Default)]
pub(crate) struct PlanBuilder {
    actions: Vec<Action>,
    wake: Option<Timestamp>,
    incomplete: bool,
}

impl PlanBuilder {
    /// Starts with the next deployment.
    pub(crate) fn start_deployment(&mut self) {
        self.wake = None;
        self.incomplete = false;
    }

    /// Returns true if the plan has no space for another deployment.
    pub(crate) fn is_full(&self) -> bool {
        self.actions.len() >= limits::ACTIONS_PER_PLAN - RESERVE
    }

    /// Adds an action. Returns false if the plan is full, so that the deployment needs another plan.
    pub(crate) fn push(&mut self, action: Action) -> bool {
        self.incomplete |= self.is_full();
        if self.incomplete {
            return false;
        }
        self.actions.push(action);
        true
    }

    /// Adds one of the final actions of a deployment. They always fit into the reserved space.
    pub(crate) fn push_reserved(&mut self, action: Action) {
        self.actions.push(action);
    }

    /// Requests a new plan for the deployment at this time.
    pub(crate) fn wake_at(&mut self, at: Timestamp) {
        self.wake = Some(self.wake.map_or(at, |earlier| earlier.min(at)));
    }

    pub(crate) fn count(&self) -> usize {
        self.actions.len()
    }

    pub(crate) fn wake(&self) -> Option<Timestamp> {
        self.wake
    }

    pub(crate) fn is_incomplete(&self) -> bool {
        self.incomplete
    }

    pub(crate) fn into_actions(self) -> Vec<Action> {
        self.actions
    }
}
