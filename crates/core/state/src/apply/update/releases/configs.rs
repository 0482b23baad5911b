//! Fixes the contents of configs for the members of a release, and frees them after a change outside it.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::{DeploymentId, Name, Revision, Timestamp};

use crate::apply::Tx;
use crate::{ApplyConfig, ApplyDeployment, Config, ConfigVersion, Deployment, PinnedConfigs, PlainObject, Release, Row, RowKey};

impl Config {
    /// The config of a manifest, before the state machine sets its times and its version.
    pub(super) fn requested(request: &ApplyConfig) -> Arc<Self> {
        let ApplyConfig { id, namespace, name, data, binary, labels, private } = request.clone();
        let (created_at, updated_at, version) = (Timestamp(0), Timestamp(0), Revision(0));
        Arc::new(Self { id, namespace, name, data, binary, labels, private, created_at, updated_at, version })
    }
}

impl Tx<'_> {
    /// Finds or creates the version with these contents. Returns its entry for [`PinnedConfigs`].
    pub(super) fn store_config_version(&mut self, config: Arc<Config>) -> (String, u64) {
        let name = config.name.to_string();
        let versions: Vec<_> = self.state.config_versions_named(&config.namespace, &config.name).collect();
        if let Some(equal) = versions.iter().find(|version| version.config.has_same_contents(&config)) {
            let number = equal.number;
            if equal.config.private != config.private {
                let config = Arc::new(Config { private: config.private.clone(), ..Config::clone(&equal.config) });
                self.put(Row::ConfigVersion(Arc::new(ConfigVersion { number, config })));
            }
            return (name, number);
        }
        let number = versions.last().map_or(1, |last| last.number + 1);
        self.put(Row::ConfigVersion(Arc::new(ConfigVersion { number, config })));
        (name, number)
    }

    /// Makes the configs of a release the current ones. Returns whether one has changed.
    pub(super) fn apply_release_configs(&mut self, release: &Release, members: &[ApplyDeployment]) -> bool {
        let mut has_changed = false;
        for new in self.state.release_configs(release).cloned().collect::<Vec<_>>() {
            let current = self.state.config_named(&new.namespace, &new.name).cloned();
            if let Some(current) = current.filter(|current| !current.has_same_contents(&new)) {
                self.pin_members(current.clone(), members.iter());
                self.pin_rolling_workers(current);
            }
            has_changed |= self.write_plain(PlainObject::Config(new));
        }
        has_changed
    }

    /// Lets the existing versions of these requests keep the contents of a config.
    pub(in crate::apply) fn pin_members<'r>(&mut self, current: Arc<Config>, members: impl Iterator<Item = &'r ApplyDeployment>) {
        let members = members.filter(|one| one.spec.namespace == current.namespace);
        let versions = members.flat_map(|one| self.state.deployments_named(&one.spec.namespace, &one.spec.name));
        let ids = versions.map(|d| d.id).collect();
        self.pin_followers(current, ids);
    }

    /// Fixes the contents for those of the versions that follow a config, so that an old instance that restarts gets its old files.
    pub(in crate::apply) fn pin_followers(&mut self, current: Arc<Config>, mut followers: Vec<DeploymentId>) {
        let name = current.name.as_str();
        let follows = |d: &Arc<Deployment>| !d.deleting && d.follows_config(name) && d.spec.config_refs().contains(&name);
        followers.retain(|id| self.state.deployment(*id).is_some_and(follows));
        if followers.is_empty() {
            return;
        }
        let (name, number) = self.store_config_version(current);
        for id in followers {
            self.edit_membership(id, |membership| membership.configs.extend([(name.clone(), number)]));
        }
    }

    /// Sets the files of a record that this log entry has created. A record with the specification of its predecessor began as a
    /// restart and has inherited its files. With other files it is a version, to whose predecessor a rollback returns.
    pub(in crate::apply) fn pin_new_version(&mut self, id: DeploymentId, configs: &PinnedConfigs) {
        let Some(new) = self.state.deployment(id).filter(|new| new.membership.configs != *configs).cloned() else { return };
        self.edit_deployment(&new, |d| {
            if !d.membership.configs.is_empty() {
                d.become_version();
            }
            d.membership.configs.clone_from(configs);
        });
    }

    /// Lets a config that a request outside a release has stored take effect for the deployments that get no new version for it.
    pub(in crate::apply) fn unpin_config(&mut self, namespace: &Name, name: &Name) {
        let Some(current) = self.state.config_named(namespace, name).cloned() else { return };
        let others = self.state.config_versions_named(namespace, name).filter(|one| !one.config.has_same_contents(&current));
        let others: BTreeSet<_> = others.map(|version| version.number).collect();
        if others.is_empty() {
            return;
        }
        let has_other =
            |d: &&Arc<Deployment>| d.membership.configs.get(name.as_str()).is_some_and(|number| others.contains(number));
        let stays = |d: &&Arc<Deployment>| !d.deleting && !d.spec.rolls_for(name.as_str());
        let pinned: Vec<_> = self.state.deployments_in(namespace).filter(stays).filter(has_other).map(|d| d.id).collect();
        for id in &pinned {
            self.edit_membership(*id, |membership| membership.configs.retain(|pinned, _| pinned != name.as_str()));
        }
        // The time marks their instances as outdated, also if the config had these contents before.
        if !pinned.is_empty() && current.version != self.revision {
            self.put(Row::Config(Arc::new(Config { updated_at: self.at, version: self.revision, ..Config::clone(&current) })));
        }
    }

    /// Deletes the versions that no release, deployment or previous version of a namespace refers to.
    pub(super) fn delete_unused_config_versions(&mut self, namespace: &Name) {
        let of_releases = self.state.releases_in(namespace).map(|release| &release.configs);
        let of_deployments = self.state.deployments_in(namespace).flat_map(|deployment| deployment.pinned_configs());
        let used: BTreeSet<_> =
            of_releases.chain(of_deployments).flatten().map(|(name, number)| (name.as_str(), *number)).collect();
        let unused =
            self.state.config_versions_in(namespace).filter(|one| !used.contains(&(one.config.name.as_str(), one.number)));
        for key in unused.map(|version| version.key()).collect::<Vec<_>>() {
            self.delete(RowKey::ConfigVersion(Box::new(key)));
        }
    }
}
