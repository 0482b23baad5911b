//! The result of reading manifest files.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use ring_api::manifest::Manifest;
use ring_api::manifest::compose::Loaded;
use ring_types::{MountSpec, Name, Specification, UploadChanges};

use crate::push::Build;

/// A manifest that has passed all checks of the client.
#[derive(Debug, Default)]
pub(crate) struct LoadedManifest {
    /// It has placeholders for builds and uploads until it is prepared.
    pub(crate) manifest: Manifest,
    pub(crate) warnings: Vec<String>,
    pub(crate) local: LocalSources,
    pub(crate) project: Option<ComposeProject>,
    /// The deployments with each field that was made with a variable without a value: `command`, `entrypoint`, `health_checks`
    /// or `environment.NAME`. `env_file` stands for an optional file that does not exist.
    pub(crate) unset: Vec<(Name, String)>,
    /// The names of the files, without their folders.
    pub(super) files: Vec<String>,
    /// The labels of the deployments that get new instances although they are unchanged.
    pub(super) repeats: BTreeSet<String>,
    /// The namespace whose images replace the builds and the tags.
    pub(super) images_from: Option<Name>,
}

#[derive(Debug)]
pub(crate) struct ComposeProject {
    pub(crate) loaded: Loaded,
    pub(super) folder: PathBuf,
    /// The command names the namespace.
    pub(super) has_given_namespace: bool,
    /// The services that the command names. Empty for the whole project.
    pub(super) named: Vec<String>,
}

/// Identifies a deployment or a secret. A label does not, because a merge can change it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FullName {
    pub(crate) namespace: Name,
    pub(crate) name: Name,
}

impl FullName {
    pub(crate) fn of(spec: &Specification) -> Self {
        Self { namespace: spec.namespace.clone(), name: spec.name.clone() }
    }

    pub(crate) fn is(&self, namespace: &str, name: &str) -> bool {
        self.namespace.as_str() == namespace && self.name.as_str() == name
    }
}

impl fmt::Display for FullName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// The parts of a manifest that come from the workstation.
#[derive(Debug, Default)]
pub(crate) struct LocalSources {
    /// Each build follows those that it needs.
    pub(super) builds: Vec<LocalBuild>,
    pub(super) uploads: Vec<LocalUpload>,
    pub(crate) secrets: Vec<LocalSecret>,
    /// The config mounts that stand for executable files, each with its index.
    pub(super) programs: Vec<(FullName, usize)>,
}

impl LocalSources {
    pub(super) fn append(&mut self, Self { builds, uploads, secrets, programs }: Self) {
        self.builds.extend(builds);
        self.uploads.extend(uploads);
        self.secrets.extend(secrets);
        self.programs.extend(programs);
    }
}

#[derive(Debug)]
pub(super) struct LocalBuild {
    pub(super) deployment: FullName,
    /// Without tags, so that equal builds compare equal.
    pub(super) build: Build,
    /// The name of the result in the local engine.
    pub(super) tag: String,
    /// The field `image` beside `build`.
    pub(super) written_image: Option<String>,
}

#[derive(Debug)]
pub(super) struct LocalUpload {
    pub(super) deployment: FullName,
    pub(super) index: usize,
    pub(super) mount: MountSpec,
    /// The path as the manifest has it.
    pub(super) written: String,
    pub(super) path: PathBuf,
    pub(super) exclude: Vec<String>,
    pub(super) changes: Option<UploadChanges>,
}

pub(crate) struct LocalSecret {
    pub(crate) name: FullName,
    pub(crate) value: Vec<u8>,
}

impl fmt::Debug for LocalSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalSecret").field("name", &self.name).finish_non_exhaustive()
    }
}

impl LoadedManifest {
    /// The labels of the jobs with a concurrency group, in the order of the files.
    pub(crate) fn queue_order(&self) -> Vec<&str> {
        let grouped = self.manifest.deployments.iter().filter(|entry| entry.spec.concurrency.is_some());
        grouped.map(|entry| entry.label.as_str()).collect()
    }

    pub(crate) fn specs(&self) -> impl Iterator<Item = &Specification> {
        self.manifest.deployments.iter().map(|entry| &entry.spec)
    }

    pub(crate) fn secret_names(&self) -> impl Iterator<Item = &FullName> {
        self.local.secrets.iter().map(|secret| &secret.name)
    }

    pub(super) fn set_image(&mut self, deployment: &FullName, image: &str) {
        if let Some(spec) = self.spec_mut(deployment) {
            image.clone_into(&mut spec.image);
        }
    }

    pub(super) fn mount_mut(&mut self, deployment: &FullName, index: usize) -> Option<&mut MountSpec> {
        self.spec_mut(deployment)?.volumes.get_mut(index)
    }

    pub(super) fn spec_mut(&mut self, deployment: &FullName) -> Option<&mut Specification> {
        let mut specs = self.manifest.deployments.iter_mut().map(|entry| &mut entry.spec);
        specs.find(|spec| deployment.is(spec.namespace.as_str(), spec.name.as_str()))
    }

    /// Gives these deployments new instances, even if they are unchanged.
    pub(super) fn repeat(&mut self, names: &[FullName]) {
        let entries = self.manifest.deployments.iter().filter(|entry| names.contains(&FullName::of(&entry.spec)));
        self.repeats.extend(entries.map(|entry| entry.label.clone()));
    }
}
