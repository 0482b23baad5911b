//! Converts Compose files to manifests.
//!
//! Each service becomes a deployment. The syntax for variables is the same, so variables stay in the manifest. Each key without an
//! equivalent is reported with the reason.

mod build;
mod deploy;
mod devices;
mod environment;
mod files;
mod health;
mod mounts;
mod ports;
mod reasons;
mod service;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use super::ManifestError;
use super::documents::is_extension;
use super::parse::syntax_error;
use super::tree::{Entry, Node, Value};
use build::{Object, text};
use environment::EnvFiles;

/// The surroundings of a Compose file.
pub struct Project<'a> {
    /// Absolute path of its folder.
    pub folder: &'a Path,
    /// Active profiles. Services with other profiles are not converted.
    pub profiles: &'a [String],
    /// Reads a file. The path is relative to the folder.
    pub read: &'a dyn Fn(&str) -> std::io::Result<Vec<u8>>,
}

/// A converted Compose file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conversion {
    /// The manifest.
    pub manifest: Node,
    /// The keys that have no equivalent, or need an action of the user.
    pub notes: Vec<Note>,
}

/// A key of a Compose file that is not converted completely.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// Path of the key, such as `services.web.build`.
    pub path: String,
    /// Line number of the key, from 1.
    pub line: u32,
    /// The reason and the next step.
    pub reason: String,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} (line {})", self.path, self.reason, self.line)
    }
}

/// Converts a Compose file.
///
/// # Errors
/// [`ManifestError::Syntax`] if the text is not valid YAML or contains no services.
pub fn convert(text: &str, project: &Project<'_>) -> Result<Conversion, ManifestError> {
    let file = Node::from_yaml(text)?;
    let Some(services) = file.get("services").and_then(Node::entries) else {
        return Err(syntax_error("this file is not a Compose file: it has no services"));
    };
    let mut work = Converter {
        file: &file,
        project,
        dependents: dependents(services),
        env_files: EnvFiles::default(),
        configs: Object::default(),
        notes: Vec::new(),
    };
    work.top_level();
    let mut deployments = Object::default();
    for entry in services.iter().filter(|entry| !is_extension(&entry.key)) {
        if let Some(deployment) = service::convert(&mut work, entry) {
            deployments.set(&entry.key, deployment);
        }
    }
    work.note_env_files(text);
    let mut manifest = Object::default();
    if !work.configs.is_empty() {
        manifest.set("configs", std::mem::take(&mut work.configs));
    }
    manifest.set("deployments", deployments);
    work.notes.sort_by_key(|note| note.line);
    Ok(Conversion { manifest: Node { value: manifest.into(), line: 0 }, notes: work.notes })
}

/// The state of a conversion.
struct Converter<'a> {
    file: &'a Node,
    project: &'a Project<'a>,
    /// The conditions under which other services wait for a service, by its name.
    dependents: BTreeMap<String, Vec<String>>,
    env_files: EnvFiles,
    /// The configs of the manifest.
    configs: Object,
    notes: Vec<Note>,
}

impl Converter<'_> {
    fn note(&mut self, path: impl Into<String>, line: u32, reason: impl Into<String>) {
        self.notes.push(Note { path: path.into(), line, reason: reason.into() });
    }

    /// The name of the project, which becomes the namespace.
    fn namespace(&self) -> Option<&str> {
        match self.file.get("name").map(|name| &name.value) {
            Some(Value::Text(name) | Value::Number(name)) => Some(name),
            _ => None,
        }
    }

    /// The definition of a volume, config or secret.
    fn definition(&self, map: &str, name: &str) -> Option<&Node> {
        self.file.get(map)?.get(name)
    }

    /// The name of a volume, config or secret outside of the Compose file.
    fn object_name(&self, map: &str, name: &str) -> String {
        match self.definition(map, name).and_then(|definition| definition.get("name")).map(|name| &name.value) {
            Some(Value::Text(other) | Value::Number(other)) => other.clone(),
            _ => name.to_owned(),
        }
    }

    fn top_level(&mut self) {
        let file = self.file;
        for entry in file.entries().unwrap_or_default() {
            match entry.key.as_str() {
                // `version` has no meaning for Compose either.
                "name" | "version" | "services" => {}
                "volumes" => mounts::volumes(self, &entry.value),
                "configs" => files::configs(self, &entry.value),
                "secrets" => files::secrets(self, &entry.value),
                key => self.note(key, entry.line, reasons::top_level(key)),
            }
        }
    }
}

/// The conditions of all `depends_on`, by the name of the required service.
fn dependents(services: &[Entry]) -> BTreeMap<String, Vec<String>> {
    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for required in services.iter().filter_map(|service| service.value.get("depends_on")) {
        match &required.value {
            Value::List(names) => {
                for name in names.iter().filter_map(text) {
                    found.entry(name.to_owned()).or_default().push("service_started".to_owned());
                }
            }
            Value::Map(conditions) => {
                for entry in conditions {
                    let condition = entry.value.get("condition").and_then(text).unwrap_or("service_started");
                    found.entry(entry.key.clone()).or_default().push(condition.to_owned());
                }
            }
            _ => {}
        }
    }
    found
}
