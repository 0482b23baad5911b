//! The result of reading manifest files.

use std::borrow::Cow;
use std::fmt;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring_api::manifest::Manifest;
use ring_api::manifest::compose::Loaded;
use ring_types::{MountSpec, Name, Specification, UploadChanges};
use serde_json::Value;

use crate::push::Build;

/// A manifest that has passed all checks of the client.
#[derive(Debug, Default)]
pub(crate) struct LoadedManifest {
    pub(crate) manifest: Manifest,
    /// The body of the request. It has placeholders for builds and uploads until it is prepared.
    pub(crate) json: Value,
    pub(crate) warnings: Vec<String>,
    pub(crate) local: LocalSources,
    pub(crate) project: Option<ComposeProject>,
    /// The names of the files, without their folders.
    pub(super) files: Vec<String>,
    /// The labels of the deployments that get new instances although they are unchanged.
    pub(super) repeats: Vec<String>,
    /// The request contains the values of `local.secrets`. They never enter `json`, which `--verbose` prints.
    pub(super) sends_secrets: bool,
    /// The namespace whose images replace the builds and the tags.
    pub(super) images_from: Option<Name>,
}

#[derive(Debug)]
pub(crate) struct ComposeProject {
    pub(crate) loaded: Loaded,
    pub(super) folder: PathBuf,
    /// Only the name of the folder has selected the namespace.
    pub(super) has_implicit_namespace: bool,
    /// The command names single services.
    pub(super) is_partial: bool,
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

    pub(super) fn body(&self) -> Cow<'_, Value> {
        if !self.sends_secrets {
            return Cow::Borrowed(&self.json);
        }
        let mut body = self.json.clone();
        let encode = |secret: &LocalSecret| (secret.name.to_string(), Value::from(STANDARD.encode(&secret.value)));
        body["secret_values"] = self.local.secrets.iter().map(encode).collect();
        Cow::Owned(body)
    }

    pub(super) fn set_image(&mut self, deployment: &FullName, image: &str) {
        self.edit(deployment, |spec, json| {
            image.clone_into(&mut spec.image);
            json["image"] = image.into();
        });
    }

    pub(crate) fn set_label(&mut self, deployment: &FullName, key: &str, value: &str) {
        self.edit(deployment, |spec, json| {
            spec.labels.insert(key.to_owned(), value.to_owned());
            json["labels"] = serde_json::json!(spec.labels);
        });
    }

    /// Sets or removes a field of a mount in the request.
    pub(super) fn set_in_mount(&mut self, deployment: &FullName, index: usize, key: &str, value: Option<Value>) {
        self.edit(deployment, |_, json| {
            if let Some(mount) = json["volumes"].get_mut(index).and_then(Value::as_object_mut) {
                mount.remove(key);
                mount.extend(value.map(|value| (key.to_owned(), value)));
            }
        });
    }

    pub(crate) fn edit(&mut self, deployment: &FullName, change: impl FnOnce(&mut Specification, &mut Value)) {
        let mut entries = self.manifest.deployments.iter_mut();
        let Some(entry) = entries.find(|one| deployment.is(one.spec.namespace.as_str(), one.spec.name.as_str())) else { return };
        // A manifest can be a single deployment without `deployments` around it.
        let json =
            if self.json.get("deployments").is_some() { &mut self.json["deployments"][&entry.label] } else { &mut self.json };
        change(&mut entry.spec, json);
    }
}
