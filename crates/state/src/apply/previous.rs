//! The previous version of a deployment, to which a rollback returns. A version is a specification with an image digest.

use std::sync::Arc;

use ring_types::{DeploymentId, Feature};

use super::Tx;
use super::amend::differs_only_in_place;
use crate::{ApplyDeployment, Deployment, Membership, PinnedConfigs, PreviousVersion};

impl Deployment {
    /// The version that ran before this record. After a restart without a report, it is the restarted one.
    pub fn rollback_target(&self) -> Option<Arc<PreviousVersion>> {
        match &self.restarted_digest {
            Some(digest) => Some(self.with_digest(Some(digest.clone()))),
            None => self.previous.clone(),
        }
    }

    pub(super) fn with_digest(&self, image_digest: Option<String>) -> Arc<PreviousVersion> {
        let volume_origin = (!self.anonymous_volumes.is_empty()).then(|| self.volume_owner());
        let (registry_password, configs) = (self.registry_password.clone(), self.membership.configs.clone());
        Arc::new(PreviousVersion { spec: self.spec.clone(), registry_password, volume_origin, image_digest, configs })
    }

    /// The membership of the next version. Only a restart keeps the files, because another specification can need newer ones.
    pub(super) fn inherited_membership(&self, request: &ApplyDeployment) -> Membership {
        let is_restart = !self.membership.configs.is_empty() && differs_only_in_place(self, request, true);
        let configs = if is_restart { self.membership.configs.clone() } else { PinnedConfigs::new() };
        Membership { release: self.membership.release.clone(), configs, ..Membership::default() }
    }
}

impl Tx<'_> {
    /// The previous version and the restarted digest of a new record. The previous version is the replaced one. If only values
    /// changed that can change in place, it is the predecessor of the replaced one.
    pub(super) fn history(
        &self,
        before: &Deployment,
        request: &ApplyDeployment,
    ) -> (Option<Arc<PreviousVersion>>, Option<String>) {
        // The registry password of a run is encrypted for the name of its schedule.
        if before.run.is_some() {
            return (None, None);
        }
        let digest = before.image_digest.as_ref().or(before.restarted_digest.as_ref());
        let digest = digest.filter(|_| self.state.has(Feature::RollbackDigest)).cloned();
        if differs_only_in_place(before, request, self.state.supports_worker_recovery()) {
            (before.previous.clone(), digest)
        } else {
            (Some(before.with_digest(digest)), None)
        }
    }

    /// Makes a new record run this digest instead of resolving its tag.
    pub(super) fn pin_digest(&mut self, id: DeploymentId, digest: &str) {
        let Some(deployment) = self.state.deployment(id).cloned() else { return };
        self.edit_deployment(&deployment, |d| d.image_digest = Some(digest.to_owned()));
        self.compare_restarted_digest(id, digest);
    }

    /// Records the first known digest of a restart. If it has changed, the restarted version becomes the previous one.
    pub(super) fn compare_restarted_digest(&mut self, id: DeploymentId, digest: &str) {
        let Some(restart) = self.state.deployment(id).filter(|d| d.restarted_digest.is_some()).cloned() else { return };
        self.edit_deployment(&restart, |d| {
            if d.restarted_digest.as_deref() != Some(digest) {
                d.previous = d.rollback_target();
            }
            d.restarted_digest = None;
        });
    }
}
