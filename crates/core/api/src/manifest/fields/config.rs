//! Namespaces and configs of a manifest.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring_types::{NOT_SHOWN, Name, Rule, placeholder_message};

use super::environment::LABELS;
use super::name::object_name;
use crate::manifest::defaults;
use crate::manifest::entries::{ConfigEntry, NamespaceEntry};
use crate::manifest::spellings::short_forms;
use crate::manifest::syntax::{Entry, Node, Value};
use crate::manifest::table::Shape::{Boolean, Content, Either};
use crate::manifest::table::shape::{BASE64, JSON_OBJECT, NAME, PATH, TEXT, list, map};
use crate::manifest::table::{FieldPath, Reader, parse_name, table};

table! {
    input NAMESPACE: Option<Name> = name,
    "Namespace",
    "Without fields, the key is the name. Missing namespaces of deployments and configs are created even if they are not \
     listed here.";
    "name": NAME, "the key", "1 to 100 letters, digits, `-`, `_` and `.`. The first character is a letter or digit.", name;
}

pub(super) fn namespaces(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Vec<NamespaceEntry>> {
    let entries = reader.map(node, at)?;
    Some(entries.iter().filter_map(|entry| namespace(reader, entry)).collect())
}

/// Reads a namespace. Without fields, its key is its name.
fn namespace(reader: &mut Reader, entry: &Entry) -> Option<NamespaceEntry> {
    let (label, node) = (&entry.key, &entry.value);
    let at = FieldPath::new(format!("namespaces.{label}"), "namespace");
    let mut read = None;
    let name = if node.value == Value::Null {
        reader.ok_or_fail(parse_name(label), node, &at)
    } else {
        let fields = NAMESPACE.read(reader, node, &at, &mut read)?;
        object_name(reader, &fields, read, label, Some(entry.line))
    };
    Some(NamespaceEntry { label: label.clone(), name: name? })
}

/// The fields of a config as they are written.
#[derive(Default)]
pub(crate) struct ConfigFields {
    namespace: Option<Name>,
    name: Option<Name>,
    data: BTreeMap<String, String>,
    binary: Vec<BinaryContent>,
    labels: BTreeMap<String, String>,
    private: Vec<String>,
    /// The place of fields that only the command line uses.
    ignored: (),
}

table! {
    input CONFIG: ConfigFields = ConfigFields { namespace, name, data, binary, labels, private, ignored },
    "Config",
    "Contents that deployments mount as files. A config needs `data`, `files` or `binary`. Each key can be in only one of them.";
    "namespace": NAME, "`default`", "`ring apply` takes the default from `-n` or the context.", namespace;
    "name": NAME, "the key", "", name;
    "data": Either(&[map("key", &[Content]), JSON_OBJECT]), "none",
        "Keys with their contents. A map or list as content is converted to JSON.", data, read read_data;
    "files": map("key", &[PATH]), "none",
        "Files that the command line reads. Paths are relative to the manifest. The contents can be binary.",
        ignored, read reject_files;
    "binary": map("key", &[BASE64]), "none", "Contents that are not UTF-8 text.", binary, read read_binary;
    "interpolate": Boolean, "`data` yes, `files` no",
        "`true` also replaces variables in `files`. `false` replaces none, not even in `data`.", ignored, read ignore;
    "labels": LABELS, "none", "", labels;
    "private": list(&[TEXT]), "none",
        "Keys with [private contents](secrets.md#private-values). The command line adds those with variables, and private files.", private;
}

/// A decoded content and its position.
struct BinaryContent {
    at: FieldPath,
    line: u32,
    key: String,
    bytes: Vec<u8>,
}

pub(super) fn configs(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Vec<ConfigEntry>> {
    let entries = reader.map(node, at)?;
    Some(entries.iter().filter_map(|entry| config(reader, entry)).collect())
}

/// Reads a config. Its files have already been converted to `data`.
fn config(reader: &mut Reader, entry: &Entry) -> Option<ConfigEntry> {
    let label = &entry.key;
    let at = FieldPath::new(format!("configs.{label}"), "config");
    let mut node = entry.value.clone();
    short_forms::write_out_labels(reader, &mut node, &at);
    let mut read = ConfigFields::default();
    let fields = CONFIG.read(reader, &node, &at, &mut read)?;
    let name = object_name(reader, &fields, read.name, label, Some(entry.line));
    let namespace = if fields.get("namespace").is_some() { read.namespace } else { Some(defaults::namespace()) };
    if ["data", "files", "binary"].iter().all(|field| fields.get(field).is_none()) {
        reader.fail(&at.field("data"), node.line, Rule::Required, "a config needs data, files or binary");
    }
    let binary = separate_text(reader, read.binary, &mut read.data);
    let (data, labels, mut private) = (read.data, read.labels, read.private);
    private.sort_unstable();
    private.dedup();
    let is_unknown = |key: &&String| !data.contains_key(*key) && !binary.contains_key(*key);
    // Contents that could not be read have their own error.
    if let Some(key) = private.iter().find(is_unknown).filter(|_| reader.violations.is_empty() && node.get("files").is_none()) {
        reader.fail(
            &at.field("private"),
            node.line,
            Rule::Invalid,
            format!("the config has no key '{key}': correct it, or remove it"),
        );
    }
    for (key, _) in data.iter().filter(|(_, content)| content.contains(NOT_SHOWN)) {
        reader.fail(&at.field("data").key(key), node.line, Rule::Invalid, placeholder_message("config"));
    }
    Some(ConfigEntry { label: label.clone(), namespace: namespace?, name: name?, data, binary, labels, private })
}

fn reject_files(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<()> {
    reader.fail(at, node.line, Rule::NotInlined, "only the command line can read files: send their contents as data");
    None
}

/// Accepts any value of a field that has no effect after the variables are replaced.
#[allow(clippy::unnecessary_wraps, reason = "the table requires this signature")]
fn ignore(_: &mut Reader, _: &Node, _: &FieldPath) -> Option<()> {
    Some(())
}

fn read_data(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<BTreeMap<String, String>> {
    let parsed;
    let map = match &node.value {
        Value::Text(text) => {
            parsed = reader.ok_or_fail(parse_json_object(text), node, at)?;
            &parsed
        }
        _ => node,
    };
    let mut found = BTreeMap::new();
    for entry in reader.map(map, at)? {
        let text = match &entry.value.value {
            Value::Map(_) | Value::List(_) => Some(entry.value.to_json_text()),
            // Accept any text: it can be the content of a file.
            Value::Text(text) => Some(text.clone()),
            _ => reader.scalar(&entry.value, &at.key(&entry.key)),
        };
        found.extend(text.map(|text| (entry.key.clone(), text)));
    }
    Some(found)
}

/// Decodes base64 contents.
fn read_binary(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Vec<BinaryContent>> {
    let mut found = Vec::new();
    for entry in reader.map(node, at)? {
        let at = at.key(&entry.key);
        let Some(text) = reader.text(&entry.value, &at) else { continue };
        let compact: String = text.split_whitespace().collect();
        let bytes = STANDARD.decode(compact).map_err(|error| format!("not valid base64: {error}"));
        let Some(bytes) = reader.ok_or_fail(bytes, &entry.value, &at) else { continue };
        found.push(BinaryContent { at, line: entry.line, key: entry.key.clone(), bytes });
    }
    Some(found)
}

/// Moves text to `data`, so that each content has only one form. Returns the other contents.
fn separate_text(
    reader: &mut Reader,
    contents: Vec<BinaryContent>,
    data: &mut BTreeMap<String, String>,
) -> BTreeMap<String, Vec<u8>> {
    let mut found = BTreeMap::new();
    for BinaryContent { at, line, key, bytes } in contents {
        if data.contains_key(&key) {
            let message = format!("the key '{key}' is in data and in binary: remove one of them");
            reader.fail(&at, line, Rule::Duplicate, message);
            continue;
        }
        match String::from_utf8(bytes) {
            Ok(text) => drop(data.insert(key, text)),
            Err(error) => drop(found.insert(key, error.into_bytes())),
        }
    }
    found
}

pub(crate) fn parse_json_object(text: &str) -> Result<Node, String> {
    let node = Node::from_json(text.as_bytes()).map_err(|error| format!("data is not a JSON object: {error}"))?;
    if node.entries().is_some() { Ok(node) } else { Err(format!("data is not a JSON object but {}", node.kind())) }
}
