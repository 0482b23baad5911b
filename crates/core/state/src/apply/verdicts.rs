//! Stores the verdicts of plans, and withdraws those that a request has made invalid.

use std::sync::Arc;

use ring_types::{Condition, DeploymentId, Specification};

use super::Tx;
use crate::{Deployment, Phase, Row, Verdict};

impl Tx<'_> {
    /// Stores the verdict of a plan, unless a request has overtaken that plan. Returns whether it has changed.
    pub(super) fn accept_verdict(&mut self, id: DeploymentId, verdict: Verdict) -> bool {
        let Some(current) = self.state.deployment(id).cloned() else { return false };
        // The same plan has tried to complete the update, and the state machine has skipped that action.
        let is_early = verdict.phase == Phase::Done && current.is_rolling_out();
        let is_accepted = verdict.round == current.verdict.round && !is_early && current.verdict != verdict;
        if is_accepted {
            self.put_verdict(&current, verdict);
            if verdict.phase == Phase::Done {
                self.confirm_values_of(id);
            }
        }
        is_accepted
    }

    /// Keeps `updated_at`, because deadlines count from it. Two updates that wait for each other would move them forever.
    fn put_verdict(&mut self, current: &Deployment, verdict: Verdict) {
        let untested = current.untested && (verdict.proven == 0 || current.is_rolling_out());
        self.put(Row::Deployment(Arc::new(Deployment { verdict, untested, version: self.revision, ..current.clone() })));
    }

    fn begin_round(&mut self, id: DeploymentId) {
        if let Some(current) = self.state.deployment(id).cloned() {
            self.put_verdict(&current, Verdict::open(current.verdict.round.wrapping_add(1)));
        }
    }

    /// Withdraws the verdicts of a deployment that a request has changed in place, and of those that wait for it. This happens in
    /// the log entry of the request, so that no client reads the earlier result.
    pub(super) fn reopen_verdict(&mut self, id: DeploymentId) {
        let Some(deployment) = self.state.deployment(id).cloned() else { return };
        self.begin_round(id);
        self.reset_dependents(&deployment.spec);
    }

    /// Clears the messages and verdicts of deployments that wait for this name, directly or indirectly. They described its
    /// previous state.
    pub(super) fn reset_dependents(&mut self, spec: &Specification) {
        let mut names = vec![(spec.namespace.clone(), spec.name.clone())];
        while let Some((namespace, name)) = names.pop() {
            let dependents: Vec<_> = self.state.dependents_of(&namespace, &name).collect();
            for dependent in dependents.iter().filter_map(|id| self.state.deployment(*id)).cloned().collect::<Vec<_>>() {
                let explains = dependent.conditions.contains(&Condition::Waiting) && dependent.reason.is_some();
                let reopens = self.has_outdated_verdict(&dependent);
                if dependent.deleting || !(explains || reopens) {
                    continue;
                }
                if explains {
                    self.edit_deployment(&dependent, |d| (d.reason, d.message) = (None, String::new()));
                }
                if reopens {
                    self.begin_round(dependent.id);
                }
                names.push((dependent.spec.namespace.clone(), dependent.spec.name.clone()));
            }
        }
    }

    /// Each dependent is reset once in a log entry, however many of its dependencies the entry changes.
    fn has_outdated_verdict(&self, dependent: &Deployment) -> bool {
        let is_reset = dependent.version == self.revision && dependent.verdict == Verdict::open(dependent.verdict.round);
        let waits = !dependent.released && !dependent.is_finished_job() && !dependent.has_failed_rollout();
        waits && !is_reset
    }
}
