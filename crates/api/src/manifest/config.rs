//! Namespaces and configs of a manifest, including the files of configs.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring_types::{Name, Rule, Violation};

use super::defaults;
use super::deployment::name;
use super::fields;
use super::reader::{FieldPath, Reader};
use super::short_forms;
use super::table::parse_name;
use super::tree::{Entry, Node, Value};
use super::{ConfigEntry, NamespaceEntry};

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
        let fields = fields::NAMESPACE.read(reader, node, &at, &mut read)?;
        name(reader, &fields, read, label, Some(entry.line))
    };
    Some(NamespaceEntry { label: label.clone(), name: name? })
}

/// The fields of a config as they are written.
#[derive(Default)]
pub(super) struct ConfigFields {
    pub(super) namespace: Option<Name>,
    pub(super) name: Option<Name>,
    pub(super) data: BTreeMap<String, String>,
    pub(super) binary: Vec<BinaryContent>,
    pub(super) labels: BTreeMap<String, String>,
    /// The place of fields that only the command line uses.
    pub(super) ignored: (),
}

/// A decoded content and its position.
pub(super) struct BinaryContent {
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
    let fields = fields::CONFIG.read(reader, &node, &at, &mut read)?;
    let name = name(reader, &fields, read.name, label, Some(entry.line));
    let namespace = if fields.get("namespace").is_some() { read.namespace } else { Some(defaults::namespace()) };
    if ["data", "files", "binary"].iter().all(|field| fields.get(field).is_none()) {
        reader.fail(&at.field("data"), node.line, Rule::Required, "a config needs data, files or binary");
    }
    let binary = separate_text(reader, read.binary, &mut read.data);
    Some(ConfigEntry { label: label.clone(), namespace: namespace?, name: name?, data: read.data, binary, labels: read.labels })
}

pub(super) fn reject_files(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<()> {
    reader.fail(at, node.line, Rule::NotInlined, "only the command line can read files: send their contents as data");
    None
}

/// Accepts any value of a field that has no effect after the variables are replaced.
#[allow(clippy::unnecessary_wraps, reason = "the table requires this signature")]
pub(super) fn ignore(_: &mut Reader, _: &Node, _: &FieldPath) -> Option<()> {
    Some(())
}

pub(super) fn data(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<BTreeMap<String, String>> {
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
pub(super) fn binary(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Vec<BinaryContent>> {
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

fn parse_json_object(text: &str) -> Result<Node, String> {
    let node = Node::from_json(text.as_bytes()).map_err(|error| format!("data is not a JSON object: {error}"))?;
    if node.entries().is_some() { Ok(node) } else { Err(format!("data is not a JSON object but {}", node.kind())) }
}

/// As [`take_in_files_as_bytes`], for text files.
///
/// # Errors
/// All unreadable files, and all keys that are in `data` and in `files`.
pub fn take_in_files(tree: &mut Node, mut read: impl FnMut(&str, bool) -> Result<String, String>) -> Result<(), Vec<Violation>> {
    take_in_files_as_bytes(tree, |path, interpolate| read(path, interpolate).map(String::into_bytes))
}

/// Reads the `files` of all configs. The contents are added to `data`, or to `binary` if they are not UTF-8. The arguments of
/// `read` are the path in the manifest and the value of `interpolate`.
///
/// # Errors
/// All unreadable files, and all keys that are in `files` and also in `data` or `binary`.
pub fn take_in_files_as_bytes(
    tree: &mut Node,
    mut read: impl FnMut(&str, bool) -> Result<Vec<u8>, String>,
) -> Result<(), Vec<Violation>> {
    let mut reader = Reader::default();
    let Some(Value::Map(configs)) = tree.get_mut("configs").map(|node| &mut node.value) else { return Ok(()) };
    for config in configs {
        inline_files(&mut reader, &config.key, &mut config.value, &mut read);
    }
    if reader.violations.is_empty() { Ok(()) } else { Err(reader.into_violations()) }
}

fn inline_files(
    reader: &mut Reader,
    label: &str,
    config: &mut Node,
    read: &mut impl FnMut(&str, bool) -> Result<Vec<u8>, String>,
) {
    let at = FieldPath::new(format!("configs.{label}.files"), "config.files");
    let interpolate = config.get("interpolate").and_then(Node::as_bool) == Some(true);
    let Some(files) = config.get("files").filter(|node| node.value != Value::Null).cloned() else { return };
    let Some(files) = reader.map(&files, &at) else { return };
    let mut data = entries_of(reader, config, "data", &at);
    let mut binary = entries_of(reader, config, "binary", &at);
    let used_keys: BTreeSet<String> = data.iter().chain(&binary).map(|entry| entry.key.clone()).collect();
    for file in files {
        let at = at.key(&file.key);
        if used_keys.contains(&file.key) {
            let message = format!("the key '{}' is in data and in files: remove one of them", file.key);
            reader.fail(&at, file.line, Rule::Duplicate, message);
            continue;
        }
        let Some(path) = reader.text(&file.value, &at) else { continue };
        let Some(bytes) = reader.ok_or_fail(read(&path, interpolate), &file.value, &at) else { continue };
        let (contents, text) = match String::from_utf8(bytes) {
            Ok(text) => (&mut data, text),
            Err(error) => (&mut binary, STANDARD.encode(error.as_bytes())),
        };
        let value = Node { value: Value::Text(text), line: file.line };
        contents.push(Entry { key: file.key.clone(), line: file.line, value });
    }
    let Value::Map(fields) = &mut config.value else { return };
    fields.retain(|entry| !matches!(entry.key.as_str(), "data" | "files" | "binary"));
    // Servers of earlier releases do not support `binary`.
    let contents = [("data", data), ("binary", binary)].into_iter().filter(|(field, all)| *field == "data" || !all.is_empty());
    fields.extend(contents.map(|(field, all)| {
        let (key, value) = (field.to_owned(), Node { value: Value::Map(all), line: config.line });
        Entry { key, line: config.line, value }
    }));
}

/// The existing entries of `data` or `binary`.
fn entries_of(reader: &mut Reader, config: &Node, field: &str, at: &FieldPath) -> Vec<Entry> {
    let Some(node) = config.get(field) else { return Vec::new() };
    let node = match &node.value {
        Value::Text(text) if field == "data" => reader.ok_or_fail(parse_json_object(text), node, at),
        _ => Some(node.clone()),
    };
    node.as_ref().and_then(Node::entries).map(<[Entry]>::to_vec).unwrap_or_default()
}
