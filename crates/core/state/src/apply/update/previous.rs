//! The previous version of a deployment, to which a rollback returns. A version is a specification with an image digest.

use std::sync::Arc;

use ring_types::{DeploymentId, Kind};

use crate::apply::Tx;
use crate::apply::amend::{differs_only_in_place, equal_apart_from_policies};
use crate::{ApplyDeployment, Deployment, Membership, PreviousVersion, SkippedVersion};

impl Deployment {
    /// The version that ran before this record. After a restart without a report, it is the restarted one.
    pub fn rollback_target(&self) -> Option<Arc<PreviousVersion>> {
        match &self.restarted_digest {
            Some(digest) => Some(self.with_digest(Some(digest.clone()))),
            None => self.previous.clone(),
        }
    }

    fn with_digest(&self, image_digest: Option<String>) -> Arc<PreviousVersion> {
        let volume_origin = (!self.anonymous_volumes.is_empty()).then(|| self.volume_owner());
        let (registry_password, configs) = (self.registry_password.clone(), self.membership.configs.clone());
        let (spec, secrets, untested) = (self.spec.clone(), self.membership.secrets.clone(), self.untested);
        let completed = self.is_completed_worker();
        Arc::new(PreviousVersion { spec, registry_password, volume_origin, image_digest, configs, secrets, untested, completed })
    }

    /// The last version that has worked, if this one has not. It stays the target of a rollback, with its anonymous volumes.
    fn tested_predecessor(&self) -> Option<Arc<PreviousVersion>> {
        self.previous.clone().filter(|previous| self.untested && !previous.untested)
    }

    /// Turns a restart into a version of its own, because it has another image or other files than the restarted one.
    pub(in crate::apply) fn become_version(&mut self) {
        let digest = self.restarted_digest.take();
        self.files_origin = None;
        (self.membership.data, self.membership.earlier_data) = Default::default();
        if self.tested_predecessor().is_none() {
            self.previous = Some(self.with_digest(digest));
        }
        self.untested = self.spec.kind == Kind::Worker;
    }

    /// The record of this version for a successor that skips it.
    fn as_skipped(&self) -> Option<Arc<SkippedVersion>> {
        let own = || Arc::new(SkippedVersion { spec: self.spec.clone(), volume_origin: self.volume_owner() });
        (!self.anonymous_volumes.is_empty()).then(own).or_else(|| self.skipped.clone())
    }

    /// The membership of the next version. Only a restart keeps files and secrets, because another specification can need newer ones.
    pub(in crate::apply) fn inherited_membership(&self, request: &ApplyDeployment) -> Membership {
        let own = &self.membership;
        let has_pins = !own.configs.is_empty() || !own.secrets.is_empty();
        let is_restart = has_pins && differs_only_in_place(self, request);
        let (configs, secrets) = if is_restart { (own.configs.clone(), own.secrets.clone()) } else { Default::default() };
        let has_same_folders =
            self.spec.placing_folders().eq(request.spec.placing_folders()) && self.spec.placement == request.spec.placement;
        let folder_nodes = if has_same_folders { own.folder_nodes.clone() } else { Vec::new() };
        let moves_data = own.moves_data && self.untested && differs_only_in_place(self, request);
        let is_repeated = !own.data.is_empty() && differs_only_in_place(self, request);
        let (data, earlier_data) = if is_repeated { (own.data.clone(), own.earlier_data.clone()) } else { Default::default() };
        let release = own.release.clone();
        Membership { release, configs, secrets, folder_nodes, moves_data, data, earlier_data, ..Membership::default() }
    }
}

/// What a new record knows about the versions before it. The fields are those of [`Deployment`].
#[derive(Default)]
pub(in crate::apply) struct History {
    pub(in crate::apply) previous: Option<Arc<PreviousVersion>>,
    pub(in crate::apply) restarted_digest: Option<String>,
    pub(in crate::apply) skipped: Option<Arc<SkippedVersion>>,
    pub(in crate::apply) untested: bool,
}

impl Tx<'_> {
    /// Makes a new record run this digest instead of resolving its tag.
    pub(in crate::apply) fn pin_digest(&mut self, id: DeploymentId, digest: &str) {
        let Some(deployment) = self.state.deployment(id).cloned() else { return };
        self.edit_deployment(&deployment, |d| d.image_digest = Some(digest.to_owned()));
        self.compare_restarted_digest(id, digest);
    }

    /// Records the first known digest of a restart. If it has changed, the restarted version becomes the previous one.
    pub(in crate::apply) fn compare_restarted_digest(&mut self, id: DeploymentId, digest: &str) {
        let Some(restart) = self.state.deployment(id).filter(|d| d.restarted_digest.is_some()).cloned() else { return };
        self.edit_deployment(&restart, |d| {
            if d.restarted_digest.as_deref() != Some(digest) {
                d.become_version();
            }
            d.restarted_digest = None;
        });
        if restart.files_origin.is_some() && restart.restarted_digest.as_deref() != Some(digest) {
            self.start_beside_parent(id);
        }
    }
}

/// The previous version is the replaced one. If that one was never ready, or if only values changed that can change in place,
/// it is the predecessor of the replaced one.
pub(in crate::apply) fn history(before: Option<&Deployment>, request: &ApplyDeployment) -> History {
    let first = History { untested: request.spec.kind == Kind::Worker, ..History::default() };
    // The registry password of a run is encrypted for the name of its schedule.
    let Some(before) = before.filter(|before| before.run.is_none()) else { return first };
    let digest = before.image_digest.as_ref().or(before.restarted_digest.as_ref()).cloned();
    if differs_only_in_place(before, request) {
        let (previous, skipped) = (before.previous.clone(), before.skipped.clone());
        return History { previous, restarted_digest: digest, skipped, untested: before.untested };
    }
    let is_requested = |previous: &PreviousVersion| equal_apart_from_policies(&previous.spec, &request.spec);
    if before.previous.as_deref().is_some_and(|previous| !previous.untested && is_requested(previous)) {
        // The new record returns to a version that has worked, so it counts as one also before it starts.
        return History { previous: Some(before.with_digest(digest)), ..History::default() };
    }
    match before.tested_predecessor().filter(|_| request.spec.kind == Kind::Worker) {
        Some(tested) => History { previous: Some(tested), skipped: before.as_skipped(), ..first },
        None => History { previous: Some(before.with_digest(digest)), ..first },
    }
}
