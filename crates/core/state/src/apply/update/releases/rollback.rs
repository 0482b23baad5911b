//! The return to a stored release: on request, and after an abort.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::{DeploymentId, Kind, Name, ReleaseStatus, Span, Specification};

use super::automatic_rollback::KeptMembers;
use super::members::{AppliedMembers, WantedMember};
use crate::apply::Tx;
use crate::apply::amend::differs_only_in_place;
use crate::apply::deployments::ApplyOptions;
use crate::apply::update::restarts::derived_id;
use crate::apply::update::rollouts::with_replicas;
use crate::commands::refusal::{full_name, name_of, reason};
use crate::data::backup::with_current_backups;
use crate::update::release::mounted_by;
use crate::{
    AbortRelease, ApplyDeployment, Deployment, DeploymentChange, DeploymentOutcome, RefusalReason, Release, ReleaseMember,
    ReleaseOutcome, RollbackRelease, Table,
};

impl Tx<'_> {
    pub(super) fn rollback_release(&mut self, request: &RollbackRelease) -> Result<ReleaseOutcome, RefusalReason> {
        let newest = self.existing_newest(&request.target)?;
        let (namespace, name) = (&newest.namespace, &newest.name);
        let release = full_name(namespace, name);
        let target = match request.to {
            Some(number) => {
                self.state.release(namespace, name, number).ok_or_else(|| reason!(ReleaseNumberNotFound, release, number))
            }
            None => self.state.default_rollback_target(namespace, name).ok_or_else(|| {
                if newest.rollback_to.is_some() {
                    reason!(NoTargetBeforeRollback, release, number = newest.number)
                } else {
                    reason!(NoRollbackTarget, release)
                }
            }),
        };
        let target = target?.clone();
        let deadline = ApplyOptions::new(false, request.rollout_deadline).deadline;
        let (restored, applied) = self.restore((&target, &KeptMembers::new()), &newest, request.id_seed, deadline)?;
        let prunes = request.prune && self.state.left_members(&restored).next().is_some();
        if !applied.has_changes() && !prunes {
            return Err(reason!(ReleaseRunsAlready, release, number = target.number));
        }
        self.withdraw_jobs(&newest, Some(&target));
        let restored = Release { author: request.author.clone(), note: request.note.clone(), prune: request.prune, ..restored };
        Ok(self.add_release(restored, applied.outcomes))
    }

    pub(super) fn abort_release(&mut self, request: &AbortRelease) -> Result<ReleaseOutcome, RefusalReason> {
        let running = self.existing_newest(&request.target)?;
        let (number, status) = (running.number, running.status);
        if !running.is_progressing() {
            return Err(reason!(ReleaseHasEnded, release = full_name(&running.namespace, &running.name), number, status));
        }
        let user = if request.author.is_empty() { "a user".to_owned() } else { format!("user '{}'", request.author) };
        self.end_release(&running, ReleaseStatus::Aborted, format!("{user} requested it"));
        if let Some(target) = self.state.last_succeeded_release(&running.namespace, &running.name).cloned() {
            let note = format!("release {number} was aborted");
            return self.undo(&running, (&target, &KeptMembers::new()), request.id_seed, (&request.author, note));
        }
        self.withdraw_jobs(&running, None);
        Ok(ReleaseOutcome { number, created: false, deployments: self.cancel_updates(&running.members, &[]) })
    }

    /// Follows an ended release by a rollback, also if nothing differs. The newest release then describes what runs.
    pub(super) fn undo(
        &mut self,
        ended: &Release,
        (target, kept): (&Release, &KeptMembers),
        seed: DeploymentId,
        (author, note): (&str, String),
    ) -> Result<ReleaseOutcome, RefusalReason> {
        let (restored, applied) = self.restore((target, kept), ended, seed, ended.deadline)?;
        self.withdraw_jobs(ended, Some(target));
        Ok(self.add_release(Release { author: author.to_owned(), note, ..restored }, applied.outcomes))
    }

    /// Applies the contents of `target`, and cancels the other updates of `newest`. Returns the release that is not yet stored.
    fn restore(
        &mut self,
        (target, kept): (&Release, &KeptMembers),
        newest: &Release,
        seed: DeploymentId,
        deadline: Span,
    ) -> Result<(Release, AppliedMembers), RefusalReason> {
        let mut release = Release {
            on_failure: target.on_failure,
            rollback_to: Some(target.number),
            configs: target.configs.clone(),
            secrets: target.secrets.clone(),
            files: target.files.clone(),
            spared: newest.spared.clone(),
            ..self.next_release(&target.namespace, &target.name, deadline)
        };
        let (mut wanted, mut amended) = (Vec::new(), Vec::new());
        for (index, member) in (1..).zip(&target.members).filter(|(_, member)| !kept.contains_key(&member.spec.name)) {
            let one = self.wanted_member(target, member, derived_id(seed, index));
            // A worker that returns to the release has to run, because it can be the former name of a member.
            let stopped = self.stopped_version(target, &one).filter(|_| newest.member(&member.spec.name).is_some());
            amended.extend(stopped.and_then(|id| self.restore_policies(id, &one.request.spec)));
            if member.runs_once() || stopped.is_some() {
                release.members.push(ReleaseMember {
                    deployment: stopped,
                    finished: true,
                    replicas_before: None,
                    ..member.clone()
                });
            } else {
                wanted.push(one);
            }
        }
        let mut applied = self.apply_members(&mut release, &wanted, ApplyOptions::new(false, Some(deadline)))?;
        // Existing versions need no check, so that a deleted secret cannot prevent the cancellation of an update.
        let mut created = wanted.iter().filter_map(|one| self.state.deployment(one.request.id));
        created.try_for_each(|version| self.check_references(version, target.number))?;
        let (staying, undone): (Vec<_>, _) = newest.members.iter().cloned().partition(|one| kept.contains_key(&one.spec.name));
        for member in staying {
            for (config, number) in mounted_by(&member.spec, &newest.configs) {
                release.configs.entry(config).or_insert(number);
            }
            // Without its version, a member that crashes cannot fail the rollback of the others.
            release.members.push(ReleaseMember { deployment: None, finished: true, ..member });
        }
        release.members.sort_by_cached_key(|member| target.members.iter().position(|one| one.spec.name == member.spec.name));
        let cancelled = self.cancel_updates(&undone, &applied.outcomes);
        applied.outcomes.extend(cancelled.into_iter().chain(amended));
        Ok((release, applied))
    }

    fn wanted_member(&self, target: &Release, member: &ReleaseMember, id: DeploymentId) -> WantedMember {
        let current = self.state.deployment_named(&target.namespace, &member.spec.name);
        let worker = current.filter(|current| current.spec.kind == Kind::Worker && member.spec.kind == Kind::Worker);
        let replicas_before =
            worker.filter(|worker| !worker.spec.every_node).map(|worker| self.state.confirmed_replicas(&target.name, worker));
        let spec = match replicas_before {
            Some(replicas) => with_replicas(&member.spec, replicas),
            None => member.spec.clone(),
        };
        let spec = with_current_backups(spec, current.map(|current| &*current.spec));
        let is_job = |name: &String| Name::new(name).is_ok_and(|name| target.member(&name).is_some_and(ReleaseMember::runs_once));
        let skipped_dependencies = spec.depends_on.iter().map(|one| one.deployment.clone()).filter(is_job).collect();
        let request = ApplyDeployment { registry_password: member.registry_password.clone(), ..ApplyDeployment::new(id, spec) };
        WantedMember { request, image_digest: member.image_digest.clone(), skipped_dependencies, replicas_before }
    }

    /// The wanted version, if a user has stopped it, or if it can be a step that has ended. A rollback starts neither.
    fn stopped_version(&self, target: &Release, wanted: &WantedMember) -> Option<DeploymentId> {
        let current = self.state.deployment_named(&target.namespace, &wanted.request.spec.name)?;
        let has_ended = current.is_finished_worker() && current.spec.may_be_step();
        let is_stopped = (current.stopped && current.spec.kind == Kind::Worker) || has_ended;
        let is_wanted =
            || differs_only_in_place(current, &wanted.request) && wanted.has_contents_of(self.state, current, &target.configs);
        (is_stopped && is_wanted()).then_some(current.id)
    }

    /// Gives a stopped worker the settings that change in place, such as its restart policy. None if it has them already.
    fn restore_policies(&mut self, id: DeploymentId, spec: &Specification) -> Option<DeploymentOutcome> {
        let stopped = self.state.deployment(id)?.clone();
        self.set_policies(&stopped, spec).then_some(DeploymentOutcome { id, outcome: DeploymentChange::Scaled })
    }

    /// A rollback creates no volume, because the old version would start without its data.
    fn check_references(&self, version: &Deployment, number: u64) -> Result<(), RefusalReason> {
        let (state, spec): (_, &Specification) = (&*self.state, &version.spec);
        let has_secret = |name: &str| Name::new(name).is_ok_and(|name| state.secret_named(&spec.namespace, &name).is_some());
        let secrets = spec.secret_refs().into_iter().filter(|name| !has_secret(name)).map(|name| (Table::Secret, name));
        let configs = spec.config_refs().into_iter().filter(|name| state.mounted_config(version, name).is_none());
        let volumes = state.mounted_volumes(spec).filter(|(_, volume)| volume.is_none());
        let volumes = volumes.map(|(mount, _)| (Table::Volume, mount.source.as_str()));
        match secrets.chain(volumes).chain(configs.map(|name| (Table::Config, name))).next() {
            Some((table, name)) => {
                Err(reason!(RollbackLacksObject, deployment = name_of(spec), number, kind = table.object_name(), name))
            }
            None => Ok(()),
        }
    }

    /// Cancels the running updates of members, except for those that a rollback has kept.
    fn cancel_updates(&mut self, members: &[ReleaseMember], kept: &[DeploymentOutcome]) -> Vec<DeploymentOutcome> {
        let kept: BTreeSet<_> = kept.iter().map(|one| one.id).collect();
        let mut outcomes = Vec::new();
        for id in members.iter().filter_map(|member| member.deployment).filter(|id| !kept.contains(id)) {
            let Some(child) = self.state.deployment(id).filter(|d| d.is_rolling_out()).cloned() else { continue };
            if let Some(parent) = self.state.parent_of(&child).cloned() {
                outcomes.push(self.cancel_rollout(&child, &parent, None));
            }
        }
        outcomes
    }

    /// Deletes the jobs of an undone release that have not started, because they would run beside the restored version. A job that
    /// may have started stays, since an interrupted migration does more harm.
    fn withdraw_jobs(&mut self, undone: &Release, target: Option<&Release>) {
        let cause = format!("release {} of '{}' was undone before the job started", undone.number, undone.name);
        let was_step =
            |member: &ReleaseMember| target.and_then(|one| one.member(&member.spec.name)).is_some_and(|old| old.completed);
        let open = undone.members.iter().filter(|member| (member.runs_once() || was_step(member)) && !member.finished);
        for id in open.filter_map(|member| member.deployment) {
            let waits = |job: &Arc<Deployment>| !job.is_finished_job() && self.state.instances_of(id).all(|i| i.never_ran());
            if self.state.deployment(id).is_some_and(waits) {
                self.delete_deployment(id, &cause);
            }
        }
    }
}
