//! Plans a new version that runs beside all old instances: a canary, or a blue-green version during `keep_previous`.

use ring_state::{Action, CanaryStep};
use ring_types::Reason;

use super::RolloutProgress;
use crate::deployment::DeploymentPlanner;
use crate::messages::canary as messages;

impl DeploymentPlanner<'_, '_> {
    /// Returns true if the state records that all instances of the canary are ready.
    pub(crate) fn is_observed(&self) -> bool {
        self.deployment.is_canary() && self.deployment.canary().is_some_and(|canary| canary.ready_at.is_some())
    }

    /// Begins or interrupts the observation of a canary.
    pub(crate) fn record_canary(&mut self, progress: RolloutProgress) {
        let (canary, replicas) = (self.deployment, self.deployment.phase_replicas());
        let (step, message) = match (self.is_observed(), progress.ready >= replicas) {
            (false, true) if canary.is_canary() => (CanaryStep::Observe, messages::ready(canary)),
            (true, false) => (CanaryStep::Interrupt, messages::interrupted(progress.ready, replicas)),
            _ => return,
        };
        self.out.push_reserved(Action::StepCanary { deployment: canary.id, step, message });
    }

    /// Returns true if the old version has to stay, although enough new instances may be ready. Requests a new plan for the end of
    /// `keep_previous`.
    pub(crate) fn parent_stays(&mut self) -> bool {
        let until = self.deployment.keeps_parent_until().filter(|until| *until > self.now);
        if let Some(until) = until {
            self.out.wake_at(until);
        }
        self.deployment.is_canary() || until.is_some()
    }

    /// Returns true if only a user can continue this canary.
    pub(crate) fn awaits_promotion(&self) -> bool {
        self.is_observed() && self.deployment.canary_policy().is_some_and(|policy| policy.duration.is_none())
    }

    /// Returns the reason and the message for the status of a new version that keeps its parent.
    pub(crate) fn side_by_side_status(&self, progress: RolloutProgress) -> (Reason, String) {
        let (child, replicas) = (self.deployment, self.deployment.phase_replicas());
        match child.keeps_parent_until() {
            _ if progress.ready < replicas => (Reason::RollingOut, messages::starting(progress.ready, replicas)),
            Some(until) => (Reason::KeepingPrevious, messages::keeps_previous(until)),
            None if child.canary_policy().is_some_and(|policy| policy.duration.is_some()) => {
                (Reason::CanaryObserving, messages::ready(child))
            }
            None => (Reason::CanaryWaiting, messages::ready(child)),
        }
    }
}
