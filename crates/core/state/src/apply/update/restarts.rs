//! Restarts that reach beyond one deployment: to the dependents with `restart`, and to the jobs that decide its build.

use std::collections::BTreeSet;
use std::slice::from_ref;
use std::sync::Arc;

use ring_types::{DeploymentId, Goal, Kind, Name, Span};

use crate::apply::deployments::ApplyOptions;
use crate::apply::{CommandResult, Tx};
use crate::commands::refusal::{name_of, reason};
use crate::state::uuid_from;
use crate::{ApplyDeployment, Deployment, DeploymentChange, DeploymentOutcome, Instance, Release, ReplaceDeployment, Reply};

impl Tx<'_> {
    pub(in crate::apply) fn restart_with_dependents(&mut self, request: &ReplaceDeployment) -> CommandResult {
        let mut reply = self.restart_member(request, Self::restart_deployment)?;
        if let Reply::Deployments(outcomes) = &mut reply {
            let dependents = self.restart_dependents(outcomes, ApplyOptions::new(false, request.rollout_deadline).deadline);
            outcomes.extend(dependents);
        }
        Ok(reply)
    }

    pub(in crate::apply) fn restart_after_jobs(&mut self, request: &ReplaceDeployment) -> CommandResult {
        let worker = self.find_replaceable(request)?;
        let jobs = self.state.jobs_with_tag_of(&worker).into_iter().map(|job| job.version).filter(|job| job.is_finished_work());
        if let Some(job) = jobs.clone().find(|job| self.state.keeps_cached_image(job)) {
            return Err(reason!(RerunKeepsBuild, job = name_of(&job.spec)));
        }
        let jobs: Vec<_> = jobs.map(|job| (job.id, job.spec.name.to_string())).collect();
        let mut reply = self.restart_with_dependents(request)?;
        let mut workers = vec![request.successor];
        for other in self.other_followers(&worker, &jobs.iter().map(|(id, _)| *id).collect::<Vec<_>>()) {
            let deadline = ApplyOptions::new(false, request.rollout_deadline).deadline;
            let outcome = self.restart_unasked(&other, deadline, Self::restart_in_place);
            workers.extend(outcome.iter().map(|one| one.id));
            if let Reply::Deployments(all) = &mut reply {
                all.extend(outcome);
            }
        }
        let is_repeated = |name: &String| jobs.iter().any(|(_, job)| job == name);
        for id in workers {
            self.edit_membership(id, |membership| membership.skipped_dependencies.retain(|name| !is_repeated(name)));
        }
        for (index, (id, _)) in (1..).zip(&jobs) {
            let rerun = ReplaceDeployment { id: *id, successor: derived_id(request.successor, index), ..*request };
            if let (Reply::Deployments(all), Reply::Deployments(one)) =
                (&mut reply, self.restart_member(&rerun, Self::restart_deployment)?)
            {
                all.extend(one);
            }
        }
        Ok(reply)
    }

    /// Gives the build that `worker` has taken from a job to the unchanged workers of its running release. Only a node can resolve a
    /// tag, so the apply could not know that the build is new for them.
    pub(in crate::apply) fn share_build(&mut self, worker: &Deployment, job: DeploymentId, digest: &str) {
        let release = worker.membership.release.as_ref().and_then(|name| self.state.newest_release(&worker.spec.namespace, name));
        let is_member = |release: &Release, id| release.members.iter().any(|member| member.deployment == Some(id));
        let Some(release) = release.filter(|one| one.is_progressing() && is_member(one, worker.id)).cloned() else { return };
        let is_behind = |other: &Arc<Deployment>| {
            let has_other_build = other.image_digest.as_deref().is_some_and(|own| own != digest);
            has_other_build && is_member(&release, other.id) && other.membership.skipped_dependencies.is_empty()
        };
        for other in self.other_followers(worker, &[job]).into_iter().filter(is_behind) {
            // The release waits for the restart too, and records its build.
            self.edit_members_with(&other, |one, member| {
                if one.is_progressing() {
                    (member.finished, member.image_digest) = (false, None);
                }
            });
            self.restart_unasked(&other, release.deadline, Self::replace_with_copy);
        }
    }

    /// The running workers that would keep the former build of one of `jobs`. A restarted one no longer counts as running.
    fn other_followers(&self, worker: &Deployment, jobs: &[DeploymentId]) -> Vec<Arc<Deployment>> {
        let state = &*self.state;
        let follows = |other: &&Arc<Deployment>| {
            let is_current =
                state.deployment_named(&other.spec.namespace, &other.spec.name).is_some_and(|one| one.id == other.id);
            is_current && has_connected(other) && state.job_to_follow(other).is_some_and(|job| jobs.contains(&job.id))
        };
        state.deployments_in(&worker.spec.namespace).filter(follows).cloned().collect()
    }

    /// Whether the worker of a request restarts, because an earlier one of `requests` has replaced its dependency.
    pub(in crate::apply) fn follows_new_dependency(&self, request: &ApplyDeployment, requests: &[ApplyDeployment]) -> bool {
        let spec = &request.spec;
        let is_new = |name: &String| {
            let version = Name::new(name).ok().and_then(|name| self.state.deployment_named(&spec.namespace, &name));
            version.is_some_and(|version| requests.iter().any(|other| other.id == version.id))
        };
        spec.depends_on.iter().any(|one| one.restart && is_new(&one.deployment))
            && self.state.deployment_named(&spec.namespace, &spec.name).is_some_and(|current| has_connected(current))
    }

    /// Restarts a worker that [follows a new dependency](Self::follows_new_dependency), unless its request has replaced it.
    pub(in crate::apply) fn restart_if_kept(
        &mut self,
        applied: DeploymentOutcome,
        request: &ApplyDeployment,
        deadline: Span,
    ) -> DeploymentOutcome {
        if applied.id == request.id {
            return applied;
        }
        let restart = ReplaceDeployment { id: applied.id, successor: request.id, rollout_deadline: Some(deadline) };
        match self.restart_for_dependency(&restart) {
            Ok(Reply::Deployments(mut outcomes)) => outcomes.pop().unwrap_or(applied),
            _ => applied,
        }
    }

    /// No user has asked for a change of this worker, so it keeps its build and its files.
    fn restart_for_dependency(&mut self, request: &ReplaceDeployment) -> CommandResult {
        let current = self.find_replaceable(request)?;
        let reply = self.restart_in_place(request)?;
        if let Some(digest) = &current.image_digest {
            self.pin_digest(request.successor, digest);
        }
        // The copy of a running update has a reason of its own.
        if let Some(new) = self.state.deployment(request.successor).filter(|_| !current.is_rolling_out()).cloned() {
            self.edit_deployment(&new, |d| d.follows_dependency = true);
        }
        Ok(reply)
    }

    /// Withdraws the restarts that wait for an update of `kept`, after that update has ended without stopping an instance.
    pub(super) fn withdraw_needless_restarts(&mut self, kept: &Deployment) {
        for id in self.state.dependents_of(&kept.spec.namespace, &kept.spec.name).collect::<Vec<_>>() {
            let Some(restart) = self.state.deployment(id).filter(|one| self.is_needless_restart(one)).cloned() else { continue };
            let Some(parent) = self.state.parent_of(&restart).cloned() else { continue };
            self.mark_deleting(&restart, &format!("its dependency '{}' keeps its instances", kept.spec.name));
            // A release would take the deletion for the decision of a user.
            self.edit_members_with(&restart, |_, member| member.deployment = Some(parent.id));
            self.reopen_verdict(parent.id);
            self.withdraw_needless_restarts(&parent);
        }
    }

    /// Whether a restart has not begun, and each dependency with `restart` still has the instances from before it.
    fn is_needless_restart(&self, restart: &Deployment) -> bool {
        let is_undisturbed = |dependency: &Arc<Deployment>| {
            let is_older =
                |one: &&Arc<Instance>| one.goal == Goal::Run && one.state.is_live() && one.created_at < restart.created_at;
            let kept = self.state.instances_of(dependency.id).filter(is_older).count();
            let has_instances = dependency.is_finished_work() || kept >= dependency.desired_replicas() as usize;
            dependency.created_at < restart.created_at && !dependency.is_rolling_out() && has_instances
        };
        let named = |name: &str| self.state.deployment_named(&restart.spec.namespace, &Name::new(name).ok()?);
        let mut causes = restart.spec.depends_on.iter().filter(|one| one.restart);
        let waits = restart.follows_dependency && restart.is_rolling_out() && !restart.released;
        waits && causes.all(|one| named(&one.deployment).is_some_and(is_undisturbed))
    }

    /// Restarts the other workers that have `restart` for one of the new versions, and then their dependents.
    pub(in crate::apply) fn restart_dependents(
        &mut self,
        outcomes: &[DeploymentOutcome],
        deadline: Span,
    ) -> Vec<DeploymentOutcome> {
        let is_new = |one: &&DeploymentOutcome| {
            matches!(one.outcome, DeploymentChange::Created | DeploymentChange::Replaced(_) | DeploymentChange::Updated(_))
        };
        let mut open: Vec<_> = outcomes.iter().filter(is_new).map(|one| one.id).collect();
        let (handled, mut restarted) = (outcomes.iter().map(|one| one.id).collect::<BTreeSet<_>>(), Vec::new());
        while let Some(new) = open.pop().and_then(|id| self.state.deployment(id)).cloned() {
            let (namespace, name) = (&new.spec.namespace, &new.spec.name);
            // A restarted worker waits for its dependencies, so `has_connected` also ends the search.
            let follows = |d: &&Arc<Deployment>| {
                let is_current = self.state.deployment_named(namespace, &d.spec.name).is_some_and(|current| current.id == d.id);
                let asks = d.spec.depends_on.iter().any(|one| one.restart && one.deployment == name.as_str());
                asks && is_current && has_connected(d) && !handled.contains(&d.id)
            };
            let dependents = self.state.dependents_of(namespace, name).filter_map(|id| self.state.deployment(id));
            for worker in dependents.filter(follows).cloned().collect::<Vec<_>>() {
                let outcome = self.restart_unasked(&worker, deadline, Self::restart_for_dependency);
                open.extend(outcome.iter().map(|one| one.id));
                restarted.extend(outcome);
            }
        }
        restarted
    }

    /// Restarts a worker for which the request has no id. A running update begins again. None if the worker cannot start now.
    pub(super) fn restart_unasked(
        &mut self,
        worker: &Deployment,
        deadline: Span,
        restart: fn(&mut Self, &ReplaceDeployment) -> CommandResult,
    ) -> Option<DeploymentOutcome> {
        let successor = derived_id(worker.id, self.revision.0.into());
        let request = ReplaceDeployment { id: worker.id, successor, rollout_deadline: Some(deadline) };
        let Ok(Reply::Deployments(mut outcomes)) = self.restart_member(&request, restart) else { return None };
        let outcome = outcomes.pop()?;
        // An undecided canary stays one, because its version is untested. It has run beside the same parent so far.
        if worker.is_canary() {
            self.start_canaries(from_ref(&outcome)).ok()?;
        }
        Some(outcome)
    }
}

/// Instances of this worker can be connected to the former version of a dependency.
fn has_connected(worker: &Deployment) -> bool {
    worker.spec.kind == Kind::Worker && worker.released && !worker.stopped && !worker.is_finished_worker()
}

/// The id of a new version. All its digits depend on `index`, because users name a deployment by a part of its id.
pub(super) fn derived_id(seed: DeploymentId, index: u128) -> DeploymentId {
    /// 2^128 divided by the golden ratio, which spreads consecutive numbers evenly.
    const SPREAD: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;
    /// The version and the variant of a UUID.
    const FIXED_BITS: u128 = (0xf << 76) | (0x3 << 62);
    DeploymentId(uuid_from(seed.0.as_u128() ^ (index.wrapping_mul(SPREAD) & !FIXED_BITS)))
}
