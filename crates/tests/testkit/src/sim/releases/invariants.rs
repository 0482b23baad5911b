//! Checks releases and canaries after each entry, with other code than the state machine and the planner.

use ring_state::{Deployment, Release, RolloutPhase, RowKey, State};
use ring_types::{DeploymentStatus, Goal, Kind, Reason, ReleaseStatus, StopCause, Timestamp, UpdateParallelism};

use crate::sim::check::{Checked, ensure};
use crate::sim::run::Sim;

fn phase(deployment: &Deployment) -> Option<RolloutPhase> {
    deployment.rollout.map(|rollout| rollout.phase)
}

fn promoted_at(deployment: &Deployment) -> Option<Timestamp> {
    deployment.rollout?.canary?.promoted_at
}

/// Returns true for a canary before its promotion, and for a blue-green version in any phase.
fn leaves_old_slots(deployment: &Deployment) -> bool {
    deployment.rollout.and_then(|rollout| rollout.canary).is_some_and(|canary| canary.promoted_at.is_none() || canary.switched)
}

/// Returns true if the version runs beside all old instances, so that `parallelism` does not apply.
pub(crate) fn is_side_by_side(deployment: &Deployment) -> bool {
    leaves_old_slots(deployment) && !deployment.deleting && phase(deployment) == Some(RolloutPhase::Progressing)
}

/// Returns true if the version has failed or was cancelled before it replaced an old instance.
pub(crate) fn is_withdrawn(deployment: &Deployment) -> bool {
    leaves_old_slots(deployment) && phase(deployment) == Some(RolloutPhase::Failed)
}

fn is_undecided(deployment: &Deployment) -> bool {
    is_side_by_side(deployment) && promoted_at(deployment).is_none()
}

/// Checks that the workers of a successful newest release run its images.
pub(super) fn check_running_images(state: &State) -> Checked {
    let Some(newest) = state.releases().next_back().filter(|one| one.status == ReleaseStatus::Succeeded) else { return Ok(()) };
    for spec in newest.members.iter().map(|member| &member.spec).filter(|spec| spec.kind == Kind::Worker) {
        let mut live = state.deployments_named(&spec.namespace, &spec.name);
        let other = live.find(|d| d.spec.image != spec.image && state.instances_of(d.id).any(|i| i.state.is_live()));
        ensure(other.is_none(), || format!("release {} has succeeded, but {other:?} runs", newest.number))?;
    }
    Ok(())
}

/// Checks that a release ends once, and succeeds only after all its members.
fn check_release(before: &State, after: &State, release: &Release) -> Checked {
    let number = release.number;
    let old = before.release(&release.namespace, &release.name, number).map_or(ReleaseStatus::Progressing, |old| old.status);
    let is_newest = after.newest_release(&release.namespace, &release.name).is_some_and(|newest| newest.number == number);
    ensure(is_newest || release.status != ReleaseStatus::Progressing, || format!("release {number} runs beside a newer one"))?;
    if old == release.status {
        return Ok(());
    }
    ensure(old == ReleaseStatus::Progressing, || format!("release {number} changes from {old:?} to {:?}", release.status))?;
    let has_switched = |member: &Deployment| is_side_by_side(member) && promoted_at(member).is_some();
    let is_done = |member: &Deployment| match member.spec.kind {
        Kind::Job => member.status == DeploymentStatus::Completed,
        Kind::Worker => {
            phase(member).is_none_or(|phase| phase == RolloutPhase::Completed) || (!is_newest && has_switched(member))
        }
    };
    // The entry of a newer release also replaces the members.
    let state = if is_newest { after } else { before };
    let open = release.members.iter().filter_map(|member| state.deployment(member.deployment?)).find(|member| !is_done(member));
    ensure(release.status != ReleaseStatus::Succeeded || open.is_none(), || format!("release {number} succeeds before {open:?}"))
}

/// Checks that a canary has only its own instances, and that all ready old instances stay.
fn check_beside(before: &State, after: &State, canary: &Deployment) -> Checked {
    let allowed = match canary.spec.update.and_then(|update| update.canary).map(|policy| policy.replicas) {
        Some(UpdateParallelism::Count(count)) => count,
        Some(UpdateParallelism::Percent(percent)) => (percent * canary.spec.replicas).div_ceil(100),
        None => 0,
    };
    let count_in = |state: &State| state.instances_of(canary.id).filter(|i| i.goal == Goal::Run && i.state.is_live()).count();
    // An apply can lower `canary.replicas` in place. The surplus instances then exist until the next plan.
    let (count, existing) = (count_in(after), count_in(before));
    ensure(count <= existing.max(allowed as usize), || {
        format!("canary {} has {count} instances, {allowed} expected", canary.id)
    })?;
    let Some(parent) = canary.parent.and_then(|id| before.deployment(id)) else { return Ok(()) };
    let mut replaced = after.instances_of(parent.id).filter(|i| i.stop_cause == Some(StopCause::Superseded));
    let stopped = replaced.find(|i| before.instance(i.id).is_some_and(|old| old.goal == Goal::Run && before.serves(old, parent)));
    ensure(stopped.is_none(), || format!("{stopped:?} stops before the promotion of {}", canary.id))
}

impl Sim {
    pub(crate) fn check_releases(&mut self, before: &State, after: &State, keys: &[RowKey]) -> Checked {
        let Some(newest) = after.releases().next_back() else { return Ok(()) };
        after.releases().try_for_each(|release| check_release(before, after, release))?;
        after.deployments().filter(|d| is_undecided(d)).try_for_each(|canary| check_beside(before, after, canary))?;
        for key in keys {
            let RowKey::Deployment(id) = key else { continue };
            match (before.deployment(*id), after.deployment(*id)) {
                (Some(old), Some(new)) => self.check_decision(old, new)?,
                (Some(old), None) if is_undecided(old) => {
                    self.releases.decisions.insert(*id, false);
                }
                (None, Some(new)) if newest.rollback_to.is_some() => {
                    let is_plain_update = new.spec.kind == Kind::Worker && !is_undecided(new);
                    ensure(is_plain_update, || format!("a rollback starts a job or a canary: {new:?}"))?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that a canary gets one decision, before the end of its update.
    fn check_decision(&mut self, old: &Deployment, new: &Deployment) -> Checked {
        let id = new.id;
        if self.releases.decisions.contains_key(&id) {
            let fails_again =
                phase(old) != phase(new) && matches!(new.reason, Some(Reason::CanaryErrors | Reason::CanaryUnobserved));
            let stays = promoted_at(old) == promoted_at(new) && !is_undecided(new) && !fails_again;
            return ensure(stays, || format!("canary {id} gets a second decision: {new:?}"));
        }
        if !is_undecided(old) || is_undecided(new) {
            return Ok(());
        }
        let is_promoted = promoted_at(new).is_some();
        self.releases.decisions.insert(id, is_promoted);
        ensure(is_promoted || phase(new) != Some(RolloutPhase::Completed), || format!("canary {id} completes without a decision"))
    }
}
