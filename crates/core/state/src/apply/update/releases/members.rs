//! The deployments of a release: their new versions, their owner, and the effect of requests outside the release.

use std::collections::{BTreeMap, BTreeSet};

use ring_types::{DeploymentId, Name};

use crate::apply::deployments::ApplyOptions;
use crate::apply::update::order::apply_order;
use crate::apply::{CommandResult, Tx};
use crate::commands::refusal::{full_name, name_of, reason};
use crate::update::release::mounted_by;
use crate::{
    ApplyDeployment, Deployment, DeploymentChange, DeploymentOutcome, Membership, PinnedConfigs, RefusalReason, Release,
    ReleaseMember, ReplaceDeployment, Reply, State,
};

/// The version that a release wants for one name.
pub(super) struct WantedMember {
    pub(super) request: ApplyDeployment,
    /// None accepts any digest.
    pub(super) image_digest: Option<String>,
    pub(super) skipped_dependencies: Vec<String>,
    /// See [`ReleaseMember::replicas_before`].
    pub(super) replicas_before: Option<u32>,
}

impl WantedMember {
    /// Whether an existing version has the wanted image and files. The specification does not show them.
    pub(super) fn has_contents_of(&self, state: &State, version: &Deployment, configs: &PinnedConfigs) -> bool {
        (self.image_digest.is_none() || self.image_digest == version.image_digest) && state.has_files(version, configs)
    }
}

pub(super) struct AppliedMembers {
    pub(super) outcomes: Vec<DeploymentOutcome>,
    pub(super) changed_contents: bool,
}

impl AppliedMembers {
    pub(super) fn has_changes(&self) -> bool {
        self.changed_contents || self.outcomes.iter().any(|one| one.outcome != DeploymentChange::Unchanged)
    }
}

impl Tx<'_> {
    /// Applies the configs of `release` and these deployments, and adds the deployments to its members.
    pub(super) fn apply_members(
        &mut self,
        release: &mut Release,
        wanted: &[WantedMember],
        options: ApplyOptions,
    ) -> Result<AppliedMembers, RefusalReason> {
        let requests: Vec<_> = wanted.iter().map(|one| one.request.clone()).collect();
        self.check_deployments(&requests)?;
        let former_owners = self.former_owners(release, &requests)?;
        // The comparison needs the current configs, so it comes before their change.
        let mut fitting = BTreeSet::new();
        for one in wanted {
            let versions = self.state.deployments_named(&release.namespace, &one.request.spec.name);
            fitting.extend(versions.filter(|d| one.has_contents_of(self.state, d, &release.configs)).map(|d| d.id));
        }
        let changed_contents = self.apply_release_configs(release, &requests);
        let specs: Vec<_> = requests.iter().map(|one| &*one.spec).collect();
        let had_values = self.has_current_values(release);
        self.offer_values(&release.namespace, &release.secrets, &specs, Some(&release.name));
        let changed_contents = changed_contents || had_values != self.has_current_values(release);
        let mut outcomes = Vec::with_capacity(wanted.len());
        let pruning = release.prune.then(|| release.name.clone());
        self.with_route_check(pruning.as_ref(), |tx| {
            let mut applied = BTreeMap::new();
            for position in apply_order(&requests) {
                let one = &wanted[position];
                let restarts = tx.follows_new_dependency(&one.request, &requests);
                let mut outcome = tx.apply_one(&one.request, options, &|version| fitting.contains(&version.id));
                if restarts {
                    outcome = tx.restart_if_kept(outcome, &one.request, options.deadline);
                }
                applied.insert(position, (tx.join_release(release, one, outcome.id), outcome));
            }
            for (member, outcome) in applied.into_values() {
                release.members.push(member);
                outcomes.push(outcome);
            }
            Ok(Reply::Deployments(outcomes.clone()))
        })?;
        for name in release.configs.keys().filter_map(|name| Name::new(name).ok()) {
            self.update_for_config(&release.namespace, &name, Some(&release.name), options.deadline);
        }
        self.restart_dependents(&outcomes, options.deadline);
        for owner in &former_owners {
            self.end_unused_history(&release.namespace, owner);
        }
        Ok(AppliedMembers { outcomes, changed_contents })
    }

    /// Whether each value of a release is the current one of its secret.
    fn has_current_values(&self, release: &Release) -> Vec<bool> {
        let secret = |name: &str| self.state.secret_named(&release.namespace, &Name::new(name).ok()?);
        release.secrets.iter().map(|(name, number)| secret(name).is_some_and(|one| one.history.number == *number)).collect()
    }

    /// The other releases from which this one takes deployments. Each must have succeeded without the deployment, because its
    /// automatic rollback could otherwise need it.
    fn former_owners(&self, release: &Release, requests: &[ApplyDeployment]) -> Result<BTreeSet<Name>, RefusalReason> {
        let mut owners = BTreeSet::new();
        for spec in requests.iter().map(|one| &one.spec) {
            let owner = self.state.deployment_named(&spec.namespace, &spec.name).and_then(|d| d.membership.release.as_ref());
            let Some(owner) = owner.filter(|owner| **owner != release.name) else { continue };
            let needs =
                [self.state.newest_release(&spec.namespace, owner), self.state.last_succeeded_release(&spec.namespace, owner)];
            if needs.into_iter().flatten().any(|other| other.member(&spec.name).is_some()) {
                return Err(reason!(
                    MemberOfOtherRelease,
                    deployment = name_of(spec),
                    release = full_name(&spec.namespace, owner)
                ));
            }
            owners.insert(owner.clone());
        }
        Ok(owners)
    }

    /// Gives the applied version its files, its digest and its release.
    fn join_release(&mut self, release: &Release, wanted: &WantedMember, id: DeploymentId) -> ReleaseMember {
        let request = &wanted.request;
        let configs = mounted_by(&request.spec, &release.configs);
        if id == request.id {
            self.pin_new_version(id, &configs);
            if let Some(digest) = &wanted.image_digest {
                self.pin_digest(id, digest);
            }
        }
        self.edit_membership(id, |membership| {
            membership.configs = configs;
            membership.skipped_dependencies.clone_from(&wanted.skipped_dependencies);
        });
        self.pin_values(id, &release.secrets);
        // The old version stays if the update fails, so it joins too.
        let versions = self.state.deployments_named(&release.namespace, &request.spec.name).filter(|d| !d.deleting);
        for version in versions.map(|d| d.id).collect::<Vec<_>>() {
            self.edit_membership(version, |membership| membership.release = Some(release.name.clone()));
        }
        ReleaseMember {
            spec: request.spec.clone(),
            registry_password: request.registry_password.clone(),
            deployment: Some(id),
            image_digest: self.state.deployment(id).and_then(|version| version.image_digest.clone()),
            finished: false,
            replicas_before: wanted.replicas_before,
            completed: self.state.deployment(id).is_some_and(|version| version.is_completed_worker()),
        }
    }

    /// Records that a user has chosen the replicas of a worker. A rollback keeps them, also if the release has the same.
    pub(in crate::apply) fn confirm_replicas(&mut self, worker: &Deployment) {
        let found = worker.membership.release.as_ref().and_then(|name| self.state.unconfirmed_release(name, worker));
        let Some(mut release) = found.map(|release| Release::clone(release)) else { return };
        let member = release.members.iter_mut().find(|member| member.spec.name == worker.spec.name);
        if member.and_then(|member| member.replicas_before.take()).is_some() {
            self.put_release(release);
        }
    }

    /// Writes the deployment only if the membership changes.
    pub(crate) fn edit_membership(&mut self, id: DeploymentId, edit: impl FnOnce(&mut Membership)) {
        let Some(deployment) = self.state.deployment(id).cloned() else { return };
        let mut membership = deployment.membership.clone();
        edit(&mut membership);
        if membership != deployment.membership {
            self.edit_deployment(&deployment, |d| d.membership = membership);
        }
    }

    /// Runs a restart or a rerun. The successor is the same version, so a progressing release then waits for it.
    pub(in crate::apply) fn restart_member(
        &mut self,
        request: &ReplaceDeployment,
        restart: fn(&mut Self, &ReplaceDeployment) -> CommandResult,
    ) -> CommandResult {
        let reply = restart(self, request)?;
        let Some(old) = self.state.deployment(request.id).cloned() else { return Ok(reply) };
        self.edit_membership(request.successor, |membership| membership.clone_from(&old.membership));
        self.edit_members_with(&old, |release, member| {
            if release.is_progressing() && !member.finished {
                member.deployment = Some(request.successor);
            }
        });
        Ok(reply)
    }

    /// Runs the rollback of one deployment. The previous version returns with its files and its secrets.
    pub(in crate::apply) fn rollback_member(&mut self, request: &ReplaceDeployment) -> CommandResult {
        let previous = self.state.deployment(request.id).and_then(|current| current.rollback_target());
        let reply = self.with_route_check(None, |tx| tx.rollback_deployment(request))?;
        if let Some(previous) = previous {
            self.pin_new_version(request.successor, &previous.configs);
            self.pin_values(request.successor, &previous.secrets);
        }
        Ok(reply)
    }

    /// Copies the first digest of a version into the releases that contain it.
    pub(in crate::apply) fn record_member_digest(&mut self, id: DeploymentId) {
        let Some(version) = self.state.deployment(id).cloned() else { return };
        self.edit_members_with(&version, |_, member| {
            member.image_digest = member.image_digest.take().or_else(|| version.image_digest.clone());
        });
    }

    /// Changes the member with this version in all kept releases.
    pub(in crate::apply) fn edit_members_with(&mut self, version: &Deployment, edit: impl Fn(&Release, &mut ReleaseMember)) {
        let Some(name) = &version.membership.release else { return };
        for old in self.state.releases_named(&version.spec.namespace, name).cloned().collect::<Vec<_>>() {
            let Some(index) = old.members.iter().position(|member| member.deployment == Some(version.id)) else { continue };
            let mut release = Release::clone(&old);
            edit(&old, &mut release.members[index]);
            if release.members[index] != old.members[index] {
                self.put_release(release);
            }
        }
    }
}
