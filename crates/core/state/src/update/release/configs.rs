//! The contents of configs that releases and their deployments keep.

use std::sync::Arc;

use ring_types::{Name, Specification, VolumeKind};

use crate::{Config, Deployment, HistoryKey, PinnedConfigs, Release, State};

/// A config as a release stored it. Releases and deployments with equal contents share one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigVersion {
    /// Distinguishes the versions of one name. It can be reused when nothing refers to it.
    pub number: u64,
    pub config: Arc<Config>,
}

impl ConfigVersion {
    pub fn key(&self) -> HistoryKey {
        HistoryKey::new(&self.config.namespace, &self.config.name, self.number)
    }
}

impl Config {
    pub fn has_same_contents(&self, other: &Self) -> bool {
        (&self.data, &self.binary, &self.labels) == (&other.data, &other.binary, &other.labels)
    }

    /// The file of a key.
    pub fn file(&self, key: &str) -> Option<&[u8]> {
        self.data.get(key).map(String::as_bytes).or_else(|| self.binary.get(key).map(Vec::as_slice))
    }
}

impl Deployment {
    /// New instances read the current contents of this config, because no release has fixed them.
    pub fn follows_config(&self, name: &str) -> bool {
        !self.membership.configs.contains_key(name)
    }

    /// The fixed configs of this version and of the previous one.
    pub(crate) fn pinned_configs(&self) -> impl Iterator<Item = &PinnedConfigs> {
        std::iter::once(&self.membership.configs).chain(self.previous.iter().map(|previous| &previous.configs))
    }
}

impl State {
    /// The config that a new instance of the deployment mounts.
    pub fn mounted_config(&self, deployment: &Deployment, name: &str) -> Option<&Arc<Config>> {
        self.pinned_or_current(&deployment.spec.namespace, &deployment.membership.configs, name)
    }

    /// The configs of a release by name, with the contents of that time.
    pub fn release_configs<'a>(&'a self, release: &'a Release) -> impl Iterator<Item = &'a Arc<Config>> {
        release.configs.keys().filter_map(|name| self.pinned_or_current(&release.namespace, &release.configs, name))
    }

    pub(crate) fn pinned_or_current(&self, namespace: &Name, pinned: &PinnedConfigs, name: &str) -> Option<&Arc<Config>> {
        let number = pinned.get(name);
        let name = Name::new(name).ok()?;
        match number {
            Some(number) => self.config_versions.get(&HistoryKey::new(namespace, &name, *number)).map(|version| &version.config),
            None => self.config_named(namespace, &name),
        }
    }

    /// The stored versions of all configs of a namespace, by name and number.
    pub fn config_versions_in<'a>(&'a self, namespace: &'a Name) -> impl Iterator<Item = &'a Arc<ConfigVersion>> {
        let all = self.config_versions.range(HistoryKey::new(namespace, &Name::least(), 0)..);
        all.take_while(move |(key, _)| key.namespace == *namespace).map(|(_, version)| version)
    }

    pub(crate) fn config_versions_named(&self, namespace: &Name, name: &Name) -> impl Iterator<Item = &Arc<ConfigVersion>> {
        let range = HistoryKey::new(namespace, name, 0)..=HistoryKey::new(namespace, name, u64::MAX);
        self.config_versions.range(range).map(|(_, version)| version)
    }

    /// Whether all instances of a deployment have the files that `wanted` gives. Keys that it does not mount do not count.
    pub fn has_files(&self, deployment: &Deployment, wanted: &PinnedConfigs) -> bool {
        let spec = &deployment.spec;
        spec.volumes.iter().filter(|mount| mount.kind == VolumeKind::Config).all(|mount| {
            let (name, key) = (mount.source.as_str(), mount.key.as_deref().unwrap_or_default());
            let (old, new) = (self.mounted_config(deployment, name), self.pinned_or_current(&spec.namespace, wanted, name));
            // An instance reads its files once, so one that is older than the config has unknown contents.
            let is_outdated = |config: &Arc<Config>| {
                self.instances_of(deployment.id).any(|i| i.state.is_live() && i.created_at < config.updated_at)
            };
            let is_unknown = deployment.follows_config(name) && wanted.contains_key(name) && old.is_some_and(is_outdated);
            !is_unknown && old.and_then(|config| config.file(key)) == new.and_then(|config| config.file(key))
        })
    }
}

/// The entries of `configs` that a specification mounts.
pub(crate) fn mounted_by(spec: &Specification, configs: &PinnedConfigs) -> PinnedConfigs {
    spec.config_refs().into_iter().filter_map(|name| Some((name.to_owned(), *configs.get(name)?))).collect()
}
