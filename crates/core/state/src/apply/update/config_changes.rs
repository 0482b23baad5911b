//! Makes other contents of a config a new version of the deployments that mount it with `on_change: rollout`.
//!
//! Such a version follows the current contents until they change. It then keeps the former ones, so that a failed update and a
//! rollback return to them.

use std::sync::Arc;

use ring_types::{DeploymentId, Kind, MountSpec, Name, Span, Specification};

use crate::apply::Tx;
use crate::{ApplyDeployment, Config, Deployment, State};

impl State {
    /// The version has other files than the current ones, in a mount for which `wanted` rolls.
    pub(in crate::apply) fn has_other_files(&self, version: &Deployment, wanted: &Specification) -> bool {
        let differs = |mount: &MountSpec| {
            let (name, key) = (mount.source.as_str(), mount.key.as_deref().unwrap_or_default());
            let current = Name::new(name).ok().and_then(|name| self.config_named(&wanted.namespace, &name));
            let Some((own, current)) = self.mounted_config(version, name).zip(current) else { return false };
            // The version has ignored the changes so far, so an older instance has unknown contents.
            let is_unknown = version.follows_config(name)
                && !version.spec.rolls_for(name)
                && self.instances_of(version.id).any(|one| one.state.is_live() && one.created_at < current.updated_at);
            is_unknown || own.file(key) != current.file(key)
        };
        wanted.volumes.iter().filter(|mount| mount.rollout_on_change && wanted.rolls_for(&mount.source)).any(differs)
    }
}

impl Tx<'_> {
    /// Lets the workers that roll for a config keep its `former` contents.
    pub(in crate::apply) fn pin_rolling_workers(&mut self, former: Arc<Config>) {
        let rolls = |d: &&Arc<Deployment>| d.spec.kind == Kind::Worker && d.spec.rolls_for(former.name.as_str());
        let workers = self.state.deployments_in(&former.namespace).filter(rolls).map(|d| d.id).collect();
        self.pin_followers(former, workers);
    }

    /// Gives the result of an apply without a release the current contents of the configs.
    pub(in crate::apply) fn settle_files(&mut self, id: DeploymentId, request: &ApplyDeployment) {
        let Some(version) = self.state.deployment(id).cloned() else { return };
        if id == request.id {
            return self.follow_current_files(&version);
        }
        if version.membership.release.is_none() {
            self.edit_membership(id, |membership| membership.configs.retain(|name, _| request.spec.rolls_for(name)));
        }
    }

    /// A new record with an unchanged specification has inherited the files of its predecessor.
    fn follow_current_files(&mut self, new: &Deployment) {
        if self.state.has_other_files(new, &new.spec) {
            let mut configs = new.membership.configs.clone();
            configs.retain(|name, _| !new.spec.rolls_for(name));
            self.pin_new_version(new.id, &configs);
        }
    }

    /// Updates the workers that still have other files of this config, except those of a release that has set theirs.
    pub(in crate::apply) fn update_for_config(&mut self, namespace: &Name, name: &Name, except: Option<&Name>, deadline: Span) {
        // A config that is stored again must not undo a rollback, or repeat a failed update.
        if self.state.config_named(namespace, name).is_none_or(|config| config.version != self.revision) {
            return;
        }
        let state = &*self.state;
        let is_outdated = |d: &&Arc<Deployment>| {
            let is_exempt = except.is_some() && d.membership.release.as_ref() == except;
            let rolls = d.spec.kind == Kind::Worker && d.spec.rolls_for(name.as_str()) && !d.is_completed_worker();
            let is_current = || state.deployment_named(namespace, &d.spec.name).is_some_and(|current| current.id == d.id);
            rolls && !is_exempt && is_current() && state.has_other_files(d, &d.spec)
        };
        for worker in state.deployments_in(namespace).filter(is_outdated).cloned().collect::<Vec<_>>() {
            if worker.stopped || worker.is_finished_worker() {
                // Nothing runs, and a new version would start.
                self.edit_membership(worker.id, |membership| membership.configs.retain(|pinned, _| pinned != name.as_str()));
            } else if let Some(new) = self
                .restart_unasked(&worker, deadline, Self::replace_with_copy)
                .and_then(|one| self.state.deployment(one.id).cloned())
            {
                self.follow_current_files(&new);
            }
        }
    }
}
