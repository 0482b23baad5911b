//! The anonymous volumes of a deleted worker. They stay for the next worker of that name, until a user deletes them.

use std::collections::BTreeSet;

use ring_types::{DeploymentId, Kind, Name, Specification};

use super::{CommandResult, Tx};
use crate::commands::refusal::{full_name, reason};
use crate::{Deployment, RefusalReason, Reply, SlotHome, Table};

impl Tx<'_> {
    /// The owner and the destinations of the volumes with which a new worker continues.
    pub(super) fn left_volumes(&self, spec: &Specification) -> (Option<DeploymentId>, Vec<String>) {
        let versions = || self.state.deployments_named(&spec.namespace, &spec.name).filter(|one| one.spec.kind == Kind::Worker);
        let newest = versions().max_by_key(|one| one.created_at);
        if spec.kind == Kind::Job || newest.is_some_and(|last| !last.spec.keep_anonymous) {
            return (None, Vec::new());
        }
        let homes = || self.state.homes_named(&spec.namespace, &spec.name).filter(|home| home.has_anonymous_data());
        let owner = homes().max_by_key(|home| home.version).and_then(|home| home.owner);
        let paths: BTreeSet<_> = homes().filter(|home| home.owner == owner).flat_map(|home| home.volumes.keys()).collect();
        (owner, paths.into_iter().cloned().collect())
    }

    /// Makes the volumes of a version the newest ones of its name, because those of an earlier version can exist too.
    pub(super) fn note_last_volumes(&mut self, deleted: &Deployment) {
        let homes = self.state.homes_named(&deleted.spec.namespace, &deleted.spec.name);
        let own = homes.filter(|home| home.owner == Some(deleted.volume_owner()) && !deleted.has_failed_rollout());
        for home in own.cloned().collect::<Vec<_>>() {
            self.put_home(SlotHome::clone(&home));
        }
    }

    pub(super) fn delete_anonymous_volumes(&mut self, namespace: &Name, name: &Name) -> CommandResult {
        if self.state.has_worker(namespace, name) {
            return Err(reason!(VolumesInUse, deployment = full_name(namespace, name)));
        }
        let versions: Vec<_> = self.state.deployments_named(namespace, name).cloned().collect();
        if versions.is_empty() && !self.state.homes_named(namespace, name).any(|home| home.has_anonymous_data()) {
            return Err(RefusalReason::not_found(Table::Deployment, full_name(namespace, name)));
        }
        // An instance that still runs can report its volumes again. They then end with its version.
        for version in versions.iter().filter(|version| version.spec.keep_anonymous) {
            self.replace_spec(version, Specification { keep_anonymous: false, ..Specification::clone(&version.spec) });
        }
        let homes: Vec<_> = self.state.homes_named(namespace, name).filter(|home| home.owner.is_some()).cloned().collect();
        self.delete_homes(homes);
        Ok(Reply::Done)
    }

    /// A later namespace with this name can belong to other users.
    pub(super) fn delete_left_volumes_in(&mut self, namespace: &Name) {
        let homes: Vec<_> = self.state.homes_in(namespace).filter(|home| home.folders.is_empty()).cloned().collect();
        self.delete_homes(homes);
    }
}
