//! Reads the `files` of configs, because only the client has them.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring_types::{Rule, Violation};

use super::fields::parse_json_object;
use super::syntax::{Entry, Node, Value};
use super::table::{FieldPath, Reader};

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
    // Text stays in `data`, so that each content has one form.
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
    node.as_ref().and_then(Node::entries).map_or_default(<[Entry]>::to_vec)
}
