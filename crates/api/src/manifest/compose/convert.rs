//! Converts the top level of a Compose file.

use std::collections::BTreeMap;

use super::build::{Object, text};
use super::converter::{Converter, EnvFiles};
use super::project::{Conversion, Project};
use super::{files, mounts, reasons, service};
use crate::manifest::syntax::documents::is_extension;
use crate::manifest::syntax::{Entry, ManifestError, Node, Value, syntax_error};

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

impl Converter<'_> {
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
