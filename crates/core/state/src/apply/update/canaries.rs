//! The start of canaries, their steps and their promotion.

use std::sync::Arc;

use ring_types::{CanaryPolicy, DeploymentId, Goal, Kind, Reason, Timestamp};

use crate::apply::{CommandResult, EventSubject, Tx};
use crate::commands::refusal::{name_of, reason};
use crate::{
    Canary, CanaryStep, Deployment, DeploymentChange, DeploymentOutcome, EventKind, EventLevel, RefusalReason, Reply,
    RolloutPhase, Strategy, Table,
};

impl Tx<'_> {
    /// Gives the new versions among these results the canary that their manifests request. A replacement without this call has no
    /// canary. After an error, the caller has to reject its whole command.
    pub(in crate::apply) fn start_canaries(&mut self, outcomes: &[DeploymentOutcome]) -> Result<(), RefusalReason> {
        for one in outcomes {
            let is_new = matches!(one.outcome, DeploymentChange::Updated(_) | DeploymentChange::Replaced(_));
            // A restart that keeps its files has the same build, and never runs beside the old version.
            let needs_canary = |d: &&Arc<Deployment>| is_new && d.canary_policy().is_some() && d.files_origin.is_none();
            if let Some(child) = self.state.deployment(one.id).filter(needs_canary).cloned() {
                self.start_canary(&child)?;
            }
        }
        Ok(())
    }

    fn start_canary(&mut self, child: &Arc<Deployment>) -> Result<(), RefusalReason> {
        let overlaps = child.has_strategy(Strategy::StartFirst);
        let is_active = |old: &Deployment| old.spec.kind == Kind::Worker && !old.stopped && old.desired_replicas() > 0;
        let has_old_version = if overlaps {
            self.state.parent_of(child).is_some_and(|parent| is_active(parent))
        } else {
            self.state.versions(child).any(|old| is_active(old) && self.state.has_running_instance(old))
        };
        if !has_old_version || child.desired_replicas() == 0 {
            let message = "starts without a canary, because one of the two versions has no instance to compare".to_owned();
            self.event(child.id, EventLevel::Warning, EventKind::CanaryChanged, EventSubject::NONE, message);
            return Ok(());
        }
        let deployment = name_of(&child.spec);
        if !overlaps {
            return Err(reason!(CanaryCannotOverlap, deployment));
        }
        self.edit_canary(child, Canary::default(), |progress_at| progress_at);
        let Some(canary) = self.state.deployment(child.id) else { return Ok(()) };
        let share = if canary.has_routes() { format!(" and {}% of the requests", canary.canary_weight()) } else { String::new() };
        let message =
            format!("begins as a canary with {} of {} instances{share}", canary.phase_replicas(), canary.desired_replicas());
        self.event(child.id, EventLevel::Info, EventKind::CanaryStarted, EventSubject::NONE, message);
        Ok(())
    }

    /// Promotes a canary for a user. `id` is the canary or its parent. A repetition during the same update changes nothing.
    pub(in crate::apply) fn promote_deployment(&mut self, id: DeploymentId) -> CommandResult {
        let found = self.state.deployment(id).filter(|d| !d.deleting);
        let found = found.ok_or_else(|| RefusalReason::not_found(Table::Deployment, id))?;
        let child = self.state.child_of(found).unwrap_or(found).clone();
        let is_promoted = !child.has_failed_rollout() && child.canary().is_some_and(|canary| canary.promoted_at.is_some());
        if is_promoted {
            return Ok(Reply::Deployments(vec![DeploymentOutcome { id: child.id, outcome: DeploymentChange::Unchanged }]));
        }
        Ok(Reply::Deployments(vec![self.promote_canary(&child)?]))
    }

    /// Promotes one canary for a user. It changes nothing if `child` is no canary, or if one of its instances is not ready.
    pub(in crate::apply) fn promote_canary(&mut self, child: &Arc<Deployment>) -> Result<DeploymentOutcome, RefusalReason> {
        let deployment = name_of(&child.spec);
        if !child.is_canary() {
            return Err(reason!(NoCanary, deployment, id = child.id));
        }
        let (ready, replicas) = (self.state.serving_count(child), child.phase_replicas());
        if ready < replicas {
            return Err(reason!(CanaryNotReady, deployment, ready, replicas));
        }
        self.promote(child, "a user requested it");
        Ok(DeploymentOutcome { id: child.id, outcome: DeploymentChange::Scaled })
    }

    /// Continues an update whose manifest no longer has a canary. It would otherwise wait without a policy.
    pub(in crate::apply) fn promote_without_policy(&mut self, id: DeploymentId) {
        if let Some(child) = self.state.deployment(id).filter(|d| d.is_canary() && d.canary_policy().is_none()).cloned() {
            self.promote(&child, "the manifest no longer has update.canary");
        }
    }

    /// Applies a step of the leader. Each one needs an undecided canary, so a late plan cannot change a decision.
    pub(in crate::apply) fn step_canary(&mut self, id: DeploymentId, step: CanaryStep, message: &str) -> bool {
        let Some(child) = self.state.deployment(id).filter(|d| d.is_canary()).cloned() else { return false };
        let is_ready = self.state.serving_count(&child) >= child.phase_replicas();
        let (at, duration) = (self.at, child.canary_policy().and_then(|policy| policy.duration));
        match (step, child.canary().and_then(|canary| canary.ready_at)) {
            (CanaryStep::Observe, None) if is_ready => {
                self.edit_canary(&child, Canary { ready_at: Some(at), ..Canary::default() }, |progress_at| progress_at);
                self.emit_rollout(&child, Some("started"), "canary_ready", message);
                self.event(id, EventLevel::Info, EventKind::CanaryChanged, EventSubject::NONE, message.to_owned());
            }
            (CanaryStep::Interrupt, Some(ready_at)) => {
                // The deadline continues instead of starting again, so a canary that is ready only at times fails in the end.
                self.edit_canary(&child, Canary::default(), |progress_at| (progress_at + at.since(ready_at)).min(at));
                self.event(id, EventLevel::Warning, EventKind::CanaryChanged, EventSubject::NONE, message.to_owned());
            }
            (CanaryStep::Promote, Some(ready_at)) if is_ready && duration.is_some_and(|duration| ready_at + duration <= at) => {
                self.promote(&child, message);
            }
            (CanaryStep::FailErrors, _) => {
                return self.end_rollout(id, RolloutPhase::Failed, Some(Reason::CanaryErrors), message);
            }
            (CanaryStep::FailUnobserved, _) => {
                return self.end_rollout(id, RolloutPhase::Failed, Some(Reason::CanaryUnobserved), message);
            }
            (CanaryStep::Observe | CanaryStep::Interrupt | CanaryStep::Promote, _) => return false,
        }
        true
    }

    fn promote(&mut self, child: &Arc<Deployment>, cause: &str) {
        let at = self.at;
        let switched = child.canary_policy().is_some_and(CanaryPolicy::is_blue_green);
        let ready_at = child.canary().and_then(|canary| canary.ready_at);
        self.edit_canary(child, Canary { ready_at, promoted_at: Some(at), switched }, |_| at);
        let message = format!("the canary was promoted: {cause}");
        self.emit_rollout(child, Some("started"), "promoted", &message);
        self.event(child.id, EventLevel::Info, EventKind::CanaryPromoted, EventSubject::NONE, message);
    }

    /// Stores the canary, and moves the start of the deadline.
    fn edit_canary(&mut self, child: &Arc<Deployment>, canary: Canary, progress_at: impl FnOnce(Timestamp) -> Timestamp) {
        self.edit_deployment(child, |d| {
            if let Some(rollout) = &mut d.rollout {
                rollout.canary = Some(canary);
                rollout.progress_at = progress_at(rollout.progress_at);
            }
        });
    }

    /// Whether a canary may have another instance. Stopping ones do not count, because they receive no requests.
    pub(in crate::apply) fn canary_has_room(&self, child: &Deployment) -> bool {
        let limit = child.phase_replicas();
        // The slots already limit a version with all its replicas.
        if limit == child.desired_replicas() {
            return true;
        }
        let wanted = self.state.instances_of(child.id).filter(|i| i.goal == Goal::Run && i.state.is_live()).count() as u32;
        wanted < limit + u32::from(self.state.has_replacement_slot(child))
    }
}
