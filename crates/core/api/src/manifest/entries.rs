//! The result of reading a manifest.

use std::collections::BTreeMap;

use ring_types::{Name, ReleasePolicy, Specification};

use crate::model::Warnings;

/// A valid manifest with all defaults filled in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// With a release, the manifest has a deployment, and all its deployments and configs are in one namespace.
    pub release: Option<ReleasePolicy>,
    /// Namespaces in the order of the text.
    pub namespaces: Vec<NamespaceEntry>,
    /// Configs in the order of the text.
    pub configs: Vec<ConfigEntry>,
    /// The values that the apply stores.
    pub secret_values: Vec<SecretValueEntry>,
    /// Deployments in the order of the text.
    pub deployments: Vec<DeploymentEntry>,
}

/// A namespace of a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamespaceEntry {
    /// Key in the manifest.
    pub label: String,
    /// Name.
    pub name: Name,
}

/// The value of a secret in a request.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretValueEntry {
    /// Namespace.
    pub namespace: Name,
    /// Name.
    pub name: Name,
    /// The bytes of the value.
    pub value: Vec<u8>,
}

impl std::fmt::Debug for SecretValueEntry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SecretValueEntry").field("namespace", &self.namespace).field("name", &self.name).finish_non_exhaustive()
    }
}

/// A config of a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// Key in the manifest.
    pub label: String,
    /// Namespace.
    pub namespace: Name,
    /// Name.
    pub name: Name,
    /// Keys with their contents.
    pub data: BTreeMap<String, String>,
    /// Keys with contents that are not UTF-8. No key is in both maps.
    pub binary: BTreeMap<String, Vec<u8>>,
    /// Labels.
    pub labels: BTreeMap<String, String>,
    /// The sorted keys with private contents.
    pub private: Vec<String>,
}

/// A deployment of a manifest.
#[derive(Clone, PartialEq, Eq)]
pub struct DeploymentEntry {
    /// Key in the manifest.
    pub label: String,
    /// Specification.
    pub spec: Specification,
    /// The value of `config.password`. It is stored encrypted and is never part of the specification.
    pub registry_password: Option<String>,
    /// Warnings about the deployment.
    pub warnings: Warnings,
}

impl std::fmt::Debug for DeploymentEntry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut out = f.debug_struct("DeploymentEntry");
        out.field("label", &self.label).field("spec", &self.spec).field("warnings", &self.warnings).finish_non_exhaustive()
    }
}
