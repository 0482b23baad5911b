//! Environment variables and labels.

use std::collections::BTreeMap;

use ring_types::{EnvValue, Rule};
use serde_json::Value as Json;

use crate::manifest::syntax::{Node, Value};
use crate::manifest::table::Shape::Either;
use crate::manifest::table::shape::{ASSIGNMENT, NAME, TEXT_OR_EMPTY, list, map};
use crate::manifest::table::{FieldPath, FromNode, REQUIRED, Reader, Shape, ToJson, table};

pub(crate) struct SecretRef {
    name: String,
}

table! {
    SECRET_REF: SecretRef = SecretRef { name },
    "Secret reference",
    "Sets an environment variable to the value of a secret in the same namespace.";
    "secretRef": NAME, REQUIRED,
        "Name of the secret. The deployment has the status `config_error` until the secret exists.", name;
}

pub(super) const ENVIRONMENT: Shape = Either(&[map("name", &[TEXT_OR_EMPTY, SECRET_REF.shape()]), list(&[ASSIGNMENT])]);

const LABEL_MAP: Shape = map("name", &[TEXT_OR_EMPTY]);
pub(super) const LABELS: Shape = Either(&[LABEL_MAP, list(&[ASSIGNMENT, LABEL_MAP])]);

impl ToJson for EnvValue {
    fn to_json(&self) -> Json {
        match self {
            Self::Plain(text) => text.to_json(),
            Self::Secret(name) => SecretRef { name: name.clone() }.to_json(),
        }
    }
}

/// Environment variables. Numbers and booleans are converted to texts.
impl FromNode for BTreeMap<String, EnvValue> {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let mut found = Self::new();
        for entry in reader.map(node, at)? {
            let at = at.key(&entry.key);
            let value = if let Value::Map(_) = entry.value.value {
                let secret = SECRET_REF.parse(SecretRef { name: String::new() }, reader, &entry.value, &at);
                secret.map(|secret| EnvValue::Secret(secret.name))
            } else {
                reader.scalar(&entry.value, &at).map(EnvValue::Plain)
            };
            found.extend(value.map(|value| (entry.key.clone(), value)));
        }
        Some(found)
    }
}

/// Labels: a map, or a list of maps with one key.
impl FromNode for BTreeMap<String, String> {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let mut found = Self::new();
        match &node.value {
            Value::List(items) => {
                for (i, item) in items.iter().enumerate() {
                    read_labels(reader, item, &at.index(i), &mut found);
                }
            }
            _ => read_labels(reader, node, at, &mut found),
        }
        Some(found)
    }
}

fn read_labels(reader: &mut Reader, node: &Node, at: &FieldPath, found: &mut BTreeMap<String, String>) {
    for entry in reader.map(node, at).unwrap_or_default() {
        let at = at.key(&entry.key);
        let Some(value) = reader.scalar(&entry.value, &at) else { continue };
        if entry.key.is_empty() {
            reader.fail(&at, entry.line, Rule::Empty, "a label needs a name");
        } else if found.insert(entry.key.clone(), value).is_some() {
            reader.fail(&at, entry.line, Rule::Duplicate, format_args!("duplicate label '{}'", entry.key));
        }
    }
}
