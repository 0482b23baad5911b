//! Derives the verdict of a deployment. No other code decides whether a deployment is done.

use ring_state::{Cause, Phase, Verdict};
use ring_types::{Condition, DeploymentStatus, ExitStatus, Goal, InstanceState, Kind};

use crate::deployment::DeploymentPlanner;
use crate::status::{DerivedStatus, Finding};
use crate::update;

impl DeploymentPlanner<'_, '_> {
    /// Records the status and the verdict, if they have changed.
    pub(crate) fn record_status(&mut self, mut derived: DerivedStatus) {
        derived.explain_pull(self.state, &self.views);
        let verdict = self.verdict(&derived);
        derived.record(self.deployment, verdict, self.out);
    }

    fn verdict(&mut self, derived: &DerivedStatus) -> Verdict {
        let round = self.deployment.verdict.round;
        let (found, proven) = match self.deployment.spec.kind {
            Kind::Job => (self.of_job(derived), 0),
            Kind::Worker => {
                let progress = update::progress(self.state, self.deployment, self.when());
                if let Some(at) = progress.next_ready_at {
                    self.out.wake_at(at);
                }
                let proven = progress.ready.min(self.deployment.desired_replicas());
                (self.of_worker(derived, proven), proven)
            }
        };
        let has_deadline = self.deployment.is_rolling_out() && derived.conditions.contains(&Condition::RollingOut);
        let deadline = if has_deadline { self.running_deadline() } else { None };
        match found {
            Some(Finding { phase, cause }) => Verdict { phase, cause: Some(cause), proven, deadline, round },
            None => Verdict { phase: Phase::Done, cause: None, proven, deadline, round },
        }
    }

    /// None for a completed job.
    fn of_job(&self, derived: &DerivedStatus) -> Option<Finding> {
        Some(match derived.status {
            DeploymentStatus::Completed => return None,
            DeploymentStatus::Failed if derived.exit.as_ref().is_some_and(ExitStatus::may_be_corrected) => {
                Finding::failed(Cause::NodeLost)
            }
            DeploymentStatus::Failed => Finding::failed(if self.deployment.stopped { Cause::Stopped } else { Cause::Exited }),
            DeploymentStatus::InsufficientResources => Finding::failed(Cause::TooLarge),
            _ if derived.conditions.contains(&Condition::NodeUnreachable) => Finding::progressing(Cause::NodeUnreachable),
            // Other indexes can run while some wait.
            _ if self.has_instance(|state| state == InstanceState::Running) => Finding::progressing(Cause::Running),
            _ => derived.finding.unwrap_or(Finding::progressing(Cause::Starting)),
        })
    }

    /// None if all replicas are proven.
    fn of_worker(&self, derived: &DerivedStatus, proven: u32) -> Option<Finding> {
        let has = |condition| derived.conditions.contains(&condition);
        let desired = self.deployment.desired_replicas();
        let stopped = self.state.stopped_slots(self.deployment).count() as u32;
        let is_complete = !has(Condition::RollingOut) && proven + stopped >= desired;
        Some(match (derived.status, derived.finding) {
            (_, Some(finding)) if finding.phase == Phase::Failed => finding,
            (DeploymentStatus::Failed, _) => Finding::failed(Cause::Exited),
            (DeploymentStatus::Running, _) if is_complete && desired == 0 => Finding::new(Phase::Done, Cause::ScaledToZero),
            (DeploymentStatus::Running | DeploymentStatus::Completed, _) if is_complete => return None,
            (_, Some(finding)) => finding,
            _ if has(Condition::NodeUnreachable) => Finding::progressing(Cause::NodeUnreachable),
            _ if has(Condition::Unhealthy) => Finding::progressing(Cause::Unhealthy),
            _ if self.deployment.restart_count > 0 => Finding::progressing(Cause::Crashing),
            _ if self.has_instance(|state| state < InstanceState::Running) => Finding::progressing(Cause::Starting),
            _ if has(Condition::RollingOut) && !self.deployment.is_rolling_out() => Finding::progressing(Cause::Updating),
            _ => Finding::progressing(Cause::Unproven),
        })
    }

    fn has_instance(&self, is_selected: impl Fn(InstanceState) -> bool) -> bool {
        self.views.iter().any(|view| view.goal == Goal::Run && is_selected(view.state))
    }
}
