//! The input and the result of a conversion.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use ring_types::{Name, Violation};

use crate::manifest::syntax::Node;
use crate::manifest::variables::Variables;

/// The surroundings of a Compose file.
pub struct Project<'a> {
    /// Absolute path of its folder.
    pub folder: &'a Path,
    /// Active profiles. Services with other profiles are not converted.
    pub profiles: &'a [String],
    /// Reads a file. The path is absolute, or relative to the folder. Only the error `NotFound` means that a path does not exist.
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

/// A file that the caller has read.
#[derive(Clone)]
#[non_exhaustive]
pub struct Source {
    /// The name of the file in messages.
    pub path: String,
    /// The content.
    pub text: String,
}

impl Source {
    /// Creates a source from its name and content.
    pub fn new(path: impl Into<String>, text: impl Into<String>) -> Self {
        Self { path: path.into(), text: text.into() }
    }
}

/// The choices of the user for [`super::load`].
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Options {
    /// Later files override earlier ones. Without a file, the loader searches the folder. A single file with a standard name also
    /// gets its override file.
    pub files: Vec<Source>,
    /// These files replace `.env`. Their paths are absolute, or relative to the folder.
    pub env_files: Vec<Source>,
    /// The environment of the process.
    pub environment: Variables,
    /// The default is the name of the project.
    pub namespace: Option<Name>,
    /// The manifest refers to variables and env files, so that it can be stored. Otherwise its values are final, and the caller
    /// must not replace variables in it.
    pub keep_variables: bool,
    /// The manifest has only these services and their dependencies, and their profiles are active. Empty selects all services.
    pub services: Vec<String>,
}

/// A Compose project as a manifest.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Loaded {
    /// The manifest, including the fields of the command line. Its paths are absolute, or relative to the folder.
    pub manifest: Node,
    /// The name of the project.
    pub name: Name,
    /// What has named the project.
    pub name_origin: NameOrigin,
    /// The namespace of all objects.
    pub namespace: Name,
    /// The merged files, without those of `include` and `extends`.
    pub files: Vec<String>,
    /// The environment, with the values of `.env`.
    pub variables: Variables,
    /// The services of the active profiles, including those with errors.
    pub services: Vec<String>,
    /// The services of other profiles.
    pub inactive: Vec<String>,
    /// The reasons why the manifest must not be applied.
    pub errors: Vec<Finding>,
    /// The differences to Compose, with the most important one first.
    pub warnings: Vec<Finding>,
    /// The volumes that must already exist, because a mount would create an empty one.
    pub external_volumes: Vec<String>,
    /// The secrets that must already exist.
    pub external_secrets: Vec<String>,
    /// The configs that must already exist.
    pub external_configs: Vec<String>,
    /// The volumes whose local paths contain each other.
    pub nested_volumes: Vec<NestedVolume>,
    /// The services that are in the placement group only because of their ports on the loopback address.
    pub grouped_for_ports: Vec<String>,
    /// Each service with a field of its deployment that was made with a variable without a value: `command`, `entrypoint`,
    /// `health_checks` or `environment.NAME`. The deployment lacks the last one if the service only passes the variable on.
    pub unset: Vec<(String, String)>,
    /// The places in the Compose files, by the path in the manifest.
    pub(super) origins: BTreeMap<String, Finding>,
}

/// The source of the name of a project.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameOrigin {
    /// The name of its folder.
    Folder,
    /// The text of the key `name`.
    File,
    /// `COMPOSE_PROJECT_NAME`, or a variable in the key `name`.
    Variable,
}

/// The name that Compose makes of a text, such as the name of a folder.
pub fn reduced_name(text: &str) -> String {
    let reduced = text.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_', "");
    reduced.trim_start_matches(['-', '_']).to_owned()
}

impl Loaded {
    /// Finds the key of the Compose files that caused a violation of the manifest.
    pub fn locate(&self, violation: &Violation) -> Finding {
        let (path, reason) = (&violation.property_path, violation.message.clone());
        let mut ends = std::iter::once(path.len()).chain(path.rmatch_indices(['.', '[']).map(|(at, _)| at));
        match ends.find_map(|end| self.origins.get(&path[..end])) {
            Some(origin) => Finding { reason, ..origin.clone() },
            None => Finding {
                file: self.files.first().cloned().unwrap_or_default(),
                line: 1,
                path: path.clone(),
                reason,
                has_unset_variable: false,
            },
        }
    }
}

/// A volume that is mounted inside another one, because the same is true for their local paths.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct NestedVolume {
    /// The name of the outer volume.
    pub parent: String,
    /// The name of the inner volume.
    pub child: String,
    /// The path of the inner volume, relative to the outer one.
    pub path: String,
}

/// An error or a warning about a key of a Compose file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// The file of the first occurrence.
    pub file: String,
    /// Line number of the first occurrence, from 1.
    pub line: u32,
    /// Path of the key, such as `services.web.dns` or `services.{db,web}.dns`.
    pub path: String,
    /// The reason and the next step.
    pub reason: String,
    /// A variable has no value, so the key has lost a part of its text.
    pub has_unset_variable: bool,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} ({}, line {})", self.path, self.reason, self.file, self.line)
    }
}
