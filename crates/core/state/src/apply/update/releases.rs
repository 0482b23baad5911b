//! Commands that apply, promote and end releases.

mod automatic_rollback;
mod configs;
mod history;
mod jobs;
mod members;
mod partial;
mod rollback;

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::{DeploymentId, Kind, Name, ReleaseStatus, Span};

use self::members::WantedMember;
use crate::apply::deployments::ApplyOptions;
use crate::apply::{CommandResult, Tx};
use crate::commands::refusal::{full_name, reason};
use crate::{
    ApplyDeployment, ApplyRelease, Config, EndRelease, HistoryKey, RefusalReason, Release, ReleaseCommand, ReleaseMember,
    ReleaseOutcome, ReleaseTarget, Reply, Table,
};

/// Names that the message of a prune lists. It counts the others.
const LISTED_NAMES: usize = 20;

impl Tx<'_> {
    pub(in crate::apply) fn apply_release_command(&mut self, command: &ReleaseCommand) -> CommandResult {
        let planned = |is_applied: bool| Reply::Planned { skipped: u32::from(!is_applied) };
        Ok(match command {
            ReleaseCommand::Apply(request) => Reply::Release(self.apply_release(request)?),
            ReleaseCommand::Rollback(request) => Reply::Release(self.rollback_release(request)?),
            ReleaseCommand::Abort(request) => Reply::Release(self.abort_release(request)?),
            ReleaseCommand::Promote(target) => Reply::Release(self.promote_release(target)?),
            ReleaseCommand::Advance { release, finished } => planned(self.advance_release(release, finished)),
            ReleaseCommand::End(request) => planned(self.fail_release(request)),
        })
    }

    fn apply_release(&mut self, request: &ApplyRelease) -> Result<ReleaseOutcome, RefusalReason> {
        let ReleaseTarget { namespace, name, .. } = &request.target;
        let newest = self.checked_newest(&request.target)?;
        check_manifest(request)?;
        for namespace in request.namespaces.iter().chain([namespace]) {
            self.ensure_namespace(namespace);
        }
        let options = ApplyOptions::new(request.force, request.rollout_deadline);
        let store = |config| self.store_config_version(config);
        let configs = request.configs.iter().map(Config::requested).map(store).collect();
        // The new members replace the versions that show this, so it comes first.
        let reached = newest.as_ref().filter(|newest| self.state.has_reached_goal(newest)).map(|newest| newest.key());
        let (mut values, deployments) = self.store_values(&request.secrets, &request.deployments)?;
        // The values of the reached release must be current before newer ones wait for their turn.
        if let Some(reached) = reached.as_ref().and_then(|key| self.progressing_release(key)) {
            self.confirm_values_of_release(&reached);
        }
        let wanted: Vec<_> = deployments.iter().map(|one| self.member_of_manifest(name, one, reached.is_some())).collect();
        let mut release = Release {
            author: request.author.clone(),
            note: request.note.clone(),
            on_failure: request.on_failure,
            prune: request.prune,
            configs,
            secrets: values.remove(namespace).unwrap_or_default(),
            files: request.files.clone(),
            spared: request.spared.clone(),
            watch: request.watch,
            ..self.next_release(namespace, name, options.deadline)
        };
        for (other_namespace, values) in &values {
            self.offer_values(other_namespace, values, &[], None);
            self.delete_unused_values(other_namespace);
        }
        let applied = self.apply_members(&mut release, &wanted, options)?;
        self.finish_apply(&deployments, &applied.outcomes)?;
        self.clear_reverted_updates(&request.deployments);
        if !options.force {
            self.start_canaries(&applied.outcomes)?;
        }
        let newest = newest.and_then(|newest| self.state.release(namespace, name, newest.number).cloned());
        if let Some(newest) = newest.as_ref().filter(|_| request.partial) {
            self.keep_other_members(&mut release, newest)?;
        }
        if let Some(newest) = newest.filter(|newest| !applied.has_changes() && self.repeats(&release, newest)) {
            self.renew_release(&newest, release);
            return Ok(ReleaseOutcome { number: newest.number, created: false, deployments: applied.outcomes });
        }
        if let Some(reached) = reached.and_then(|key| self.progressing_release(&key)) {
            self.succeed_early(&reached, release.number);
        }
        Ok(self.add_release(release, applied.outcomes))
    }

    /// Stores the parts of an unchanged manifest that need no new number.
    fn renew_release(&mut self, newest: &Release, Release { secrets, files, spared, watch, .. }: Release) {
        // After the success, the time of the watch is settled.
        let watch = if newest.is_progressing() { watch } else { newest.watch };
        let mut renewed = Release { files, spared, watch, ..newest.clone() };
        renewed.secrets.extend(secrets);
        if renewed.status == ReleaseStatus::Succeeded {
            self.confirm_values_of_release(&renewed);
        }
        if renewed != *newest {
            self.put_release(renewed);
        }
        self.delete_unused_config_versions(&newest.namespace);
        self.delete_unused_values(&newest.namespace);
    }

    /// `follows_success`: the newest release counts as succeeded, although its status does not show that yet.
    fn member_of_manifest(&self, release: &Name, request: &ApplyDeployment, follows_success: bool) -> WantedMember {
        let current = self.state.deployment_named(&request.spec.namespace, &request.spec.name);
        let replicas_before = current
            .filter(|current| current.spec.kind == Kind::Worker)
            .map(|worker| if follows_success { worker.spec.replicas } else { self.state.confirmed_replicas(release, worker) });
        WantedMember { request: request.clone(), image_digest: None, skipped_dependencies: Vec::new(), replicas_before }
    }

    /// Records the success of a release at the arrival of the next one. It prunes nothing, because the next one decides which
    /// deployments have left.
    fn succeed_early(&mut self, release: &Release, next: u64) {
        let members = release.members.iter().map(|member| ReleaseMember { finished: true, ..member.clone() }).collect();
        let message = if release.prune { format!("release {next} arrived before the prune") } else { String::new() };
        self.end_release(&Release { members, ..release.clone() }, ReleaseStatus::Succeeded, message);
    }

    /// Whether a manifest that has changed no object adds nothing to the newest release.
    fn repeats(&self, new: &Release, newest: &Release) -> bool {
        let is_known = |member: &ReleaseMember| {
            newest.member(&member.spec.name).is_some_and(|known| known.spec.is_same_apart_from_origins(&member.spec))
        };
        let is_pruning = newest.is_progressing() && newest.prune;
        let prunes_same = new.prune == is_pruning || self.state.left_members(new).next().is_none();
        matches!(newest.status, ReleaseStatus::Progressing | ReleaseStatus::Succeeded)
            && (new.on_failure, &new.configs, new.members.len()) == (newest.on_failure, &newest.configs, newest.members.len())
            && new.members.iter().all(is_known)
            && prunes_same
    }

    /// A canary that is not ready refuses the whole request, so that the members do not get different decisions.
    fn promote_release(&mut self, target: &ReleaseTarget) -> Result<ReleaseOutcome, RefusalReason> {
        let release = self.existing_newest(target)?;
        let versions = release.members.iter().filter_map(|member| self.state.deployment(member.deployment?));
        let canaries: Vec<_> = versions.filter(|version| version.is_canary()).cloned().collect();
        let number = release.number;
        if canaries.is_empty() {
            return Err(reason!(ReleaseWithoutCanary, release = full_name(&target.namespace, &target.name), number));
        }
        let deployments = canaries.iter().map(|canary| self.promote_canary(canary)).collect::<Result<_, _>>()?;
        Ok(ReleaseOutcome { number, created: false, deployments })
    }

    fn advance_release(&mut self, key: &HistoryKey, finished: &[DeploymentId]) -> bool {
        let Some(old) = self.progressing_release(key) else { return false };
        // The decision can be older than a cancellation or a failure.
        let is_intact = |id: &DeploymentId| {
            self.state.deployment(*id).is_some_and(|d| !d.deleting && !d.is_rolling_out() && !d.has_failed_rollout())
        };
        let finished: BTreeSet<_> = finished.iter().copied().filter(is_intact).collect();
        let mut release = Release::clone(&old);
        for member in &mut release.members {
            member.finished |= member.deployment.is_some_and(|id| finished.contains(&id));
        }
        if release.members.iter().all(|member| member.finished) && self.state.relapsed_member(&release).is_none() {
            let message = self.prune_members(&release);
            self.end_release(&release, ReleaseStatus::Succeeded, message);
            return true;
        }
        let has_advanced = release.members != old.members;
        if has_advanced {
            self.put_release(Release { progress_at: self.at, ..release });
        }
        has_advanced
    }

    /// Deletes the deployments that have left the manifest, if the release asks for it. Returns a message with their names.
    fn prune_members(&mut self, release: &Release) -> String {
        let names: Vec<_> = self.state.left_members(release).filter(|_| release.prune).map(|d| d.spec.name.clone()).collect();
        let cause = format!("pruned by release {} of '{}'", release.number, release.name);
        for name in &names {
            // Without its update, the old version would stay.
            let versions: Vec<_> = self.state.deployments_named(&release.namespace, name).cloned().collect();
            for version in &versions {
                self.delete_deployment(version.id, &cause);
                self.let_job_finish(version);
            }
        }
        let listed = names.iter().take(LISTED_NAMES).map(Name::as_str).collect::<Vec<_>>().join(", ");
        match names.len() {
            0 => String::new(),
            1..=LISTED_NAMES => format!("pruned {listed}"),
            count => format!("pruned {listed} and {} more", count - LISTED_NAMES),
        }
    }

    fn fail_release(&mut self, request: &EndRelease) -> bool {
        let HistoryKey { namespace, name, number } = &request.release;
        // A decision from before the success can also arrive here. Its member has failed all the same.
        let may_fail_late = |one: &Release| {
            // Only the watch starts a rollback.
            one.status == ReleaseStatus::Succeeded
                && request.member.is_some()
                && (request.id_seed.is_none() || one.watch > Span::ZERO)
        };
        let newest = self.state.newest_release(namespace, name).filter(|one| one.number == *number);
        let Some(release) = newest.filter(|one| one.is_progressing() || may_fail_late(one)) else { return false };
        let release = Release { failed_member: request.member.clone(), ..Release::clone(release) };
        match (request.status, request.id_seed) {
            (ReleaseStatus::Failed, Some(seed)) => self.fail_with_policy(&release, request, seed),
            (ReleaseStatus::Failed | ReleaseStatus::Superseded, _) => {
                self.end_release(&release, request.status, request.message.clone());
            }
            (ReleaseStatus::Progressing | ReleaseStatus::Succeeded | ReleaseStatus::Aborted, _) => return false,
        }
        true
    }

    fn progressing_release(&self, key: &HistoryKey) -> Option<Arc<Release>> {
        self.state.release(&key.namespace, &key.name, key.number).filter(|release| release.is_progressing()).cloned()
    }

    /// The newest release, if its number is the expected one.
    fn checked_newest(&self, target: &ReleaseTarget) -> Result<Option<Arc<Release>>, RefusalReason> {
        let found = self.state.newest_release(&target.namespace, &target.name).cloned();
        let newest = found.as_ref().map_or(0, |release| release.number);
        match target.if_release.filter(|expected| *expected != newest) {
            Some(expected) => {
                Err(reason!(ReleaseChanged, release = full_name(&target.namespace, &target.name), expected, newest))
            }
            None => Ok(found),
        }
    }

    fn existing_newest(&self, target: &ReleaseTarget) -> Result<Arc<Release>, RefusalReason> {
        self.checked_newest(target)?.ok_or_else(|| reason!(ReleaseNotFound, release = full_name(&target.namespace, &target.name)))
    }
}

fn check_manifest(request: &ApplyRelease) -> Result<(), RefusalReason> {
    let release = full_name(&request.target.namespace, &request.target.name);
    // A history ends with its last deployment, so one without any would never end.
    if request.deployments.is_empty() {
        return Err(reason!(ReleaseWithoutDeployments, release));
    }
    let deployments = request.deployments.iter().map(|one| (Table::Deployment, &one.spec.namespace, &one.spec.name));
    let configs = request.configs.iter().map(|one| (Table::Config, &one.namespace, &one.name));
    match deployments.chain(configs).find(|(_, namespace, _)| **namespace != request.target.namespace) {
        Some((table, namespace, name)) => {
            Err(reason!(ReleaseNamespaceDiffers, release, kind = table.object_name(), name = full_name(namespace, name)))
        }
        None => Ok(()),
    }
}
