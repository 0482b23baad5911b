//! The state that all parts of a conversion share.

use std::collections::BTreeMap;

use super::build::Object;
use super::project::{Note, Project};
use crate::manifest::syntax::{Node, Value};

pub(super) struct Converter<'a> {
    pub(super) file: &'a Node,
    pub(super) project: &'a Project<'a>,
    /// The conditions under which other services wait for a service, by its name.
    pub(super) dependents: BTreeMap<String, Vec<String>>,
    pub(super) env_files: EnvFiles,
    /// The configs of the manifest.
    pub(super) configs: Object,
    pub(super) notes: Vec<Note>,
}

impl Converter<'_> {
    pub(super) fn note(&mut self, path: impl Into<String>, line: u32, reason: impl Into<String>) {
        self.notes.push(Note { path: path.into(), line, reason: reason.into() });
    }

    /// The name of the project, which becomes the namespace.
    pub(super) fn namespace(&self) -> Option<&str> {
        match self.file.get("name").map(|name| &name.value) {
            Some(Value::Text(name) | Value::Number(name)) => Some(name),
            _ => None,
        }
    }

    /// The definition of a volume, config or secret.
    pub(super) fn definition(&self, map: &str, name: &str) -> Option<&Node> {
        self.file.get(map)?.get(name)
    }

    /// The name of a volume, config or secret outside of the Compose file.
    pub(super) fn object_name(&self, map: &str, name: &str) -> String {
        match self.definition(map, name).and_then(|definition| definition.get("name")).map(|name| &name.value) {
            Some(Value::Text(other) | Value::Number(other)) => other.clone(),
            _ => name.to_owned(),
        }
    }
}

/// All env files of the services, with their variables.
#[derive(Default)]
pub(super) struct EnvFiles {
    /// Path and line of the first use.
    pub(super) files: BTreeMap<String, u32>,
    pub(super) values: BTreeMap<String, String>,
}
