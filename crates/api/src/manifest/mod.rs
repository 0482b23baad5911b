//! The manifest format. The command line and the server use the same code.
//!
//! The parser converts the text to a tree with line numbers. Then variables are replaced in the tree, so that a value cannot
//! change the structure. Finally, the tree is converted to specifications. All errors are collected and reported.

mod command;
pub mod compose;
mod config;
mod container;
mod defaults;
mod deployment;
mod documents;
mod env_file;
mod expand;
mod explain;
mod fields;
mod foreign;
mod health_check;
mod interpolate;
mod job;
mod json;
mod local_mounts;
mod mount;
mod parse;
mod parts;
mod reader;
mod replaced;
mod route;
mod schema;
mod short_forms;
mod table;
#[cfg(test)]
mod tests;
mod tree;
mod variables;
mod yaml;

use std::collections::BTreeMap;

use ring_types::{DeploymentSpec, Name, Rule, Violation};

pub use config::{take_in_files, take_in_files_as_bytes};
pub use defaults::{Defaults, set_defaults};
pub use env_file::EnvFileError;
#[allow(deprecated)]
pub use expand::NotReplaced;
pub use expand::{ExpandError, TooLong, Unset, expand, interpolate_text};
pub use fields::SECTIONS;
pub use interpolate::{Interpolated, interpolate};
pub use local_mounts::convert_local_mounts;
pub use schema::schema;
pub use table::{Field, Section};
pub use tree::{Entry, Node, Value};
pub use variables::Variables;

use reader::{FieldPath, Reader};

/// A valid manifest with all defaults filled in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// Namespaces in the order of the text.
    pub namespaces: Vec<NamespaceEntry>,
    /// Configs in the order of the text.
    pub configs: Vec<ConfigEntry>,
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

/// The text is not a valid manifest.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    /// The text is not valid YAML or JSON, or exceeds a limit.
    #[error("{message}")]
    Syntax {
        /// The problem and its position.
        message: String,
    },
    /// The manifest violates validation rules.
    #[error("the manifest has {} violation(s)", .0.len())]
    Invalid(Vec<Violation>),
}

/// Maximum number of deployments in a manifest.
pub const MAX_DEPLOYMENTS: usize = 1000;

/// Maximum number of reported errors. The others are only counted.
pub const MAX_MISTAKES: usize = 100;

impl Manifest {
    /// Reads the JSON form that the command line sends. A single deployment is also valid.
    ///
    /// # Errors
    /// [`ManifestError`] if the JSON is invalid or violates rules.
    pub fn from_json(text: &[u8]) -> Result<Self, ManifestError> {
        Self::from_tree(&Node::from_json(text)?)
    }

    /// Converts a tree to a manifest. The variables must be replaced, and the files must be read.
    ///
    /// # Errors
    /// [`ManifestError::Invalid`] with all violations, or [`ManifestError::Syntax`] for a file of another program.
    pub fn from_tree(tree: &Node) -> Result<Self, ManifestError> {
        if let Some(message) = foreign::explain_tree(tree) {
            return Err(ManifestError::Syntax { message });
        }
        let mut reader = Reader::default();
        let manifest = Self::read(&mut reader, tree);
        match manifest {
            Some(manifest) if reader.violations.is_empty() => Ok(manifest),
            _ => Err(ManifestError::Invalid(reader.into_violations())),
        }
    }

    /// Reads the JSON form and returns the valid parts together with all violations. Callers use this to add violations of their
    /// own rules.
    ///
    /// # Errors
    /// [`ManifestError::Syntax`] if the JSON is invalid.
    pub fn check_json(text: &[u8]) -> Result<(Self, Vec<Violation>), ManifestError> {
        let mut reader = Reader::default();
        let manifest = Self::read(&mut reader, &Node::from_json(text)?).unwrap_or_default();
        Ok((manifest, reader.into_violations()))
    }

    fn read(reader: &mut Reader, tree: &Node) -> Option<Self> {
        if documents::is_deployment(tree) {
            let entry = deployment::read(reader, documents::label(tree), None, tree)?;
            return Some(Self { deployments: vec![entry], ..Self::default() });
        }
        let mut manifest = Self::default();
        let fields = fields::MANIFEST.read(reader, tree, &FieldPath::new("", "manifest"), &mut manifest)?;
        if ["deployments", "configs", "namespaces"].iter().all(|field| fields.get(field).is_none()) {
            let at = FieldPath::new("deployments", "manifest.deployments");
            reader.fail(&at, 0, Rule::Required, "a manifest needs deployments, configs or namespaces");
            return None;
        }
        manifest.check_deployments(reader);
        Some(manifest)
    }

    /// Checks the rules that concern several deployments.
    fn check_deployments(&self, reader: &mut Reader) {
        let mut names = BTreeMap::new();
        for entry in &self.deployments {
            let identity = (&entry.spec.namespace, &entry.spec.name);
            if let Some(first) = names.insert(identity, &entry.label) {
                let at = FieldPath::new(format!("deployments.{}.name", entry.label), "deployment.name");
                let message = format!("'{}' has the same namespace and name: '{}/{}'", first, identity.0, identity.1);
                reader.fail(&at, 0, Rule::Duplicate, message);
            }
        }
        for label in deployment::find_cycle(&self.deployments) {
            let at = FieldPath::new(format!("deployments.{label}.depends_on"), "deployment.depends_on");
            reader.fail(&at, 0, Rule::Cycle, format_args!("'{label}' depends on itself, directly or through other deployments"));
        }
    }
}
