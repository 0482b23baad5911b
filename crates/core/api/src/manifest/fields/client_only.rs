//! Env files and secrets, and the rejection of fields that the command line has to remove.

use ring_types::{Name, Rule};
use serde_json::Value as Json;

use super::name::object_name;
use crate::manifest::syntax::{Entry, Node};
use crate::manifest::table::Shape::{Boolean, Either};
use crate::manifest::table::shape::{NAME, PATH, TEXT, list};
use crate::manifest::table::{FieldPath, FromNode, REQUIRED, Reader, Shape, ToJson, table};

/// The place of a field that no request contains.
#[derive(Default)]
pub(crate) struct ClientOnly;

impl FromNode for ClientOnly {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        reader.fail(at, node.line, Rule::NotInlined, "only the command line can read the files of this field: use ring apply");
        None
    }
}

impl ToJson for ClientOnly {
    fn to_json(&self) -> Json {
        Json::Null
    }
}

pub(crate) struct EnvFile {
    pub(crate) path: String,
    pub(crate) required: bool,
    pub(crate) raw: bool,
}

pub(super) const ENV_FILES: Shape = Either(&[PATH, list(&[PATH, ENV_FILE.shape()])]);

table! {
    input ENV_FILE: EnvFile = EnvFile { path, required, raw },
    "Env file",
    "Lines of the form `NAME=value`, with the syntax of Compose. A later file has priority.";
    "path": PATH, REQUIRED, "Relative to the manifest.", path;
    "required": Boolean, "`true`", "With `false`, the file can be missing.", required;
    "format": Shape::Words(&["raw"]), "none", "`raw` keeps quotes and `$` in values.", raw, read read_format;
}

fn read_format(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<bool> {
    let is_raw = reader.text(node, at)? == "raw";
    reader.ok_or_fail(is_raw.then_some(true).ok_or("this format is unknown: write raw, or remove the field"), node, at)
}

impl FromNode for EnvFile {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let defaults = Self { path: String::new(), required: true, raw: false };
        match node.entries() {
            Some(_) => ENV_FILE.parse(defaults, reader, node, at),
            None => Some(Self { path: reader.text(node, at)?, ..defaults }),
        }
    }
}

#[derive(Default)]
pub(crate) struct SecretFields {
    name: Option<Name>,
    namespace: Option<Name>,
    file: Option<String>,
    environment: Option<String>,
}

table! {
    input SECRET: SecretFields = SecretFields { name, namespace, file, environment },
    "Secret",
    "`ring apply` stores the value of either `file` or `environment`. A changed value updates the deployments of the manifest \
     that use it.";
    "name": NAME, "the key", "", name;
    "namespace": NAME, "from `-n` or the context", "", namespace;
    "file": PATH, "none", "A file with the exact value, relative to the manifest.", file;
    "environment": TEXT, "none", "Name of a variable with the value.", environment;
}

/// A secret of a manifest, without its value.
#[non_exhaustive]
#[doc(hidden)]
pub struct SecretEntry {
    pub name: Name,
    pub namespace: Name,
    pub origin: SecretOrigin,
}

#[doc(hidden)]
pub enum SecretOrigin {
    File(String),
    Variable(String),
}

pub(crate) fn read_secret(reader: &mut Reader, entry: &Entry, at: &FieldPath, namespace: &Name) -> Option<SecretEntry> {
    let mut read = SecretFields::default();
    let fields = SECRET.read(reader, &entry.value, at, &mut read)?;
    let name = object_name(reader, &fields, read.name, &entry.key, Some(entry.line));
    let origin = match (read.file, read.environment) {
        (Some(path), None) => SecretOrigin::File(path),
        (None, Some(variable)) => SecretOrigin::Variable(variable),
        _ => {
            reader.fail(at, entry.line, Rule::Invalid, "a secret has one source: write either file or environment");
            return None;
        }
    };
    Some(SecretEntry { name: name?, namespace: read.namespace.unwrap_or_else(|| namespace.clone()), origin })
}
