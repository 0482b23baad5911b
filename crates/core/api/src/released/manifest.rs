//! A manifest in its released shape, for other programs. ring itself uses [`ParsedManifest`], which has all fields.

use ring_types::{DeploymentSpec, Kind, Specification, Violation};
use serde_json::{Map, Value as Json};

use crate::manifest::fields::DEPLOYMENT;
use crate::manifest::table::{ToJson, present};
use crate::manifest::{ConfigEntry, ManifestError, NamespaceEntry, Node, ParsedDeployment, ParsedManifest};
use crate::model::{Deployment, DeploymentOptions};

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

/// The reply of a control node before cluster version 5 as one deployment of a manifest, without its state and its registry
/// password. Later control nodes send `DeploymentDetails::manifest`, which also has the later fields.
#[doc(hidden)]
pub fn reply_to_manifest(deployment: &Deployment) -> Map<String, Json> {
    // A reply has the names and forms of a manifest, with the following exceptions.
    let mut reply = serde_json::json!(deployment);
    let has_fixed_size = deployment.kind == Kind::Worker && deployment.autoscale.is_none();
    reply["replicas"] = has_fixed_size.then_some(deployment.desired_replicas).into();
    reply["image"] = Some(deployment.image.as_str()).filter(|image| !image.is_empty()).into();
    if !deployment.allow_from.is_empty() {
        reply["network"]["allow_from"] = deployment.allow_from.to_json();
    }
    match present(DEPLOYMENT.layout.fields().map(|(field, _)| (field.name, reply[field.name].take()))) {
        Json::Object(fields) => fields,
        _ => Map::new(),
    }
}
