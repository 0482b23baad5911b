//! What a release without a recorded success has achieved, and which numbers of replicas it has set.

use std::sync::Arc;

use ring_types::{DeploymentStatus, Kind, Name, ReleaseStatus};

use crate::{Cause, Deployment, Phase, Release, ReleaseMember, RolloutPhase, State};

impl State {
    /// The release lacks only the record of the leader, or the end of `keep_previous`.
    pub(crate) fn has_reached_goal(&self, release: &Release) -> bool {
        release.is_progressing() && release.members.iter().all(|member| self.is_member_done(release, member))
    }

    /// A finished worker that has crashed or become unhealthy since then. The release cannot succeed until it works again.
    pub fn relapsed_member(&self, release: &Release) -> Option<&Arc<Deployment>> {
        let finished = release.members.iter().filter(|member| member.finished && member.spec.kind == Kind::Worker);
        finished.filter_map(|member| self.deployment(member.deployment?)).find(|worker| {
            let verdict = worker.verdict();
            if verdict.phase == Phase::Done {
                return false;
            }
            let has_relapsed = match verdict.cause {
                Some(Cause::Crashing | Cause::Unhealthy) => true,
                Some(Cause::Stopped | Cause::Deleted) => false,
                // The plan that starts the next instance has not counted this restart yet, so its cause is `starting`.
                _ => worker.restart_count > 0,
            };
            has_relapsed && self.child_of(worker).is_none()
        })
    }

    /// A new worker without an update needs the decision of the leader, because it can still exit after a few seconds.
    fn is_member_done(&self, release: &Release, member: &ReleaseMember) -> bool {
        let Some(version) = member.deployment.and_then(|id| self.deployment(id)).filter(|d| !d.deleting) else {
            return member.finished;
        };
        if version.is_in_phase(Phase::Done) {
            return true;
        }
        if version.spec.kind == Kind::Job {
            return version.spec.is_template() || version.status == DeploymentStatus::Completed;
        }
        if self.has_completed(version) && !version.is_rolling_out() {
            return true;
        }
        let serving = self.serving_count(version);
        let success = self.last_succeeded_release(&release.namespace, &release.name);
        let was_released =
            success.and_then(|one| one.member(&member.spec.name)).is_some_and(|old| old.deployment == Some(version.id));
        let is_proven = version.rollout.map_or(was_released, |rollout| rollout.phase == RolloutPhase::Completed);
        let runs = if version.has_standby_parent() { serving > 0 } else { is_proven && serving >= version.desired_replicas() };
        !self.is_final(version) && (member.finished || (runs && !version.stopped))
    }

    /// The newest release after the last success that contains this deployment.
    pub(crate) fn unconfirmed_release(&self, name: &Name, worker: &Deployment) -> Option<&Arc<Release>> {
        let all = self.releases_named(&worker.spec.namespace, name).rev();
        all.take_while(|one| one.status != ReleaseStatus::Succeeded).find(|one| one.member(&worker.spec.name).is_some())
    }

    /// The replicas of a worker without the changes by releases of this name that have not succeeded.
    pub(crate) fn confirmed_replicas(&self, name: &Name, worker: &Deployment) -> u32 {
        let member = self.unconfirmed_release(name, worker).and_then(|release| release.member(&worker.spec.name));
        let replicas = worker.spec.replicas;
        member.filter(|member| member.spec.replicas == replicas).and_then(|member| member.replicas_before).unwrap_or(replicas)
    }
}
