//! The result of reading a manifest.

use std::collections::BTreeMap;

use ring_types::{Name, ReleasePolicy, Specification};

/// A valid manifest with all defaults filled in. It gains fields, so other programs use `Manifest`.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ParsedManifest {
    /// With a release, the manifest has a deployment, and all its deployments and configs are in one namespace.
    pub release: Option<ReleasePolicy>,
    /// Namespaces in the order of the text.
    pub namespaces: Vec<NamespaceEntry>,
    /// Configs in the order of the text.
    pub configs: Vec<ConfigEntry>,
    /// The values that the apply stores.
    pub secret_values: Vec<SecretValueEntry>,
    /// Deployments in the order of the text.
    pub deployments: Vec<ParsedDeployment>,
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
#[doc(hidden)]
#[derive(Clone, PartialEq, Eq)]
pub struct SecretValueEntry {
    pub namespace: Name,
    pub name: Name,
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
}

/// A deployment of a manifest.
#[doc(hidden)]
#[derive(Clone, PartialEq, Eq)]
pub struct ParsedDeployment {
    /// Key in the manifest.
    pub label: String,
    /// Specification.
    pub spec: Specification,
    /// The value of `config.password`. It is stored encrypted and is never part of the specification.
    pub registry_password: Option<String>,
    /// Warnings about the deployment.
    pub warnings: Vec<String>,
}

impl std::fmt::Debug for ParsedDeployment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut out = f.debug_struct("ParsedDeployment");
        out.field("label", &self.label).field("spec", &self.spec).field("warnings", &self.warnings).finish_non_exhaustive()
    }
}
