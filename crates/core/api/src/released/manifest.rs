//! A manifest in its released shape, for other programs. ring itself uses [`ParsedManifest`], which has all fields.

use ring_types::{DeploymentSpec, Specification, Violation};

use crate::manifest::{ConfigEntry, ManifestError, NamespaceEntry, Node, ParsedDeployment, ParsedManifest};
use crate::model::DeploymentOptions;

/// A valid manifest with all defaults filled in.
///
/// The readers validate every field, but the result has only the fields up to cluster version 4. To apply a manifest with all
/// its fields, send [`Node::to_json`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// Namespaces in the order of the text.
    pub namespaces: Vec<NamespaceEntry>,
    /// Configs in the order of the text.
    pub configs: Vec<ConfigEntry>,
    /// Deployments in the order of the text.
    pub deployments: Vec<DeploymentEntry>,
}

/// A deployment of a manifest.
#[derive(Clone, PartialEq, Eq)]
pub struct DeploymentEntry {
    /// Key in the manifest.
    pub label: String,
    /// Specification.
    pub spec: DeploymentSpec,
    /// The value of `config.password`. It is stored encrypted and is never part of the specification.
    pub registry_password: Option<String>,
    /// Warnings about the deployment.
    pub warnings: Vec<String>,
}

impl std::fmt::Debug for DeploymentEntry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut out = f.debug_struct("DeploymentEntry");
        out.field("label", &self.label).field("spec", &self.spec).field("warnings", &self.warnings).finish_non_exhaustive()
    }
}

impl Manifest {
    /// Reads the JSON form that the command line sends. A single deployment is also valid.
    ///
    /// # Errors
    /// [`ManifestError`] if the JSON is invalid or violates rules.
    pub fn from_json(text: &[u8]) -> Result<Self, ManifestError> {
        ParsedManifest::from_json(text).map(Self::of)
    }

    /// Converts a tree to a manifest. The variables must be replaced, and the files must be read.
    ///
    /// # Errors
    /// [`ManifestError::Invalid`] with all violations, or [`ManifestError::Syntax`] for a file of another program.
    pub fn from_tree(tree: &Node) -> Result<Self, ManifestError> {
        ParsedManifest::from_tree(tree).map(Self::of)
    }

    /// Reads the JSON form and returns the valid parts together with all violations.
    ///
    /// # Errors
    /// [`ManifestError::Syntax`] if the JSON is invalid.
    pub fn check_json(text: &[u8]) -> Result<(Self, Vec<Violation>), ManifestError> {
        ParsedManifest::check_json(text).map(|(manifest, violations)| (Self::of(manifest), violations))
    }

    fn of(parsed: ParsedManifest) -> Self {
        let entry = |one: ParsedDeployment| DeploymentEntry {
            label: one.label,
            spec: one.spec.into(),
            registry_password: one.registry_password,
            warnings: one.warnings,
        };
        let deployments = parsed.deployments.into_iter().map(entry).collect();
        Self { namespaces: parsed.namespaces, configs: parsed.configs, deployments }
    }
}

impl From<&DeploymentSpec> for DeploymentOptions {
    fn from(spec: &DeploymentSpec) -> Self {
        Self::from(&Specification::from(spec.clone()))
    }
}
