//! The values for the main process of an instance, in the forms of Compose.

use ring_types::signal;
use serde_json::Value as Json;

use super::command::read_command;
use crate::manifest::syntax::Node;
use crate::manifest::table::{FieldPath, FromNode, Reader, ToJson};

/// The table reads into an `Option`, and an invalid value is a second `None`.
pub(super) type Optional<T> = Option<T>;

/// `[]`, `""` and `[""]` all mean no entrypoint, as for the engines.
pub(super) fn entrypoint(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Optional<Vec<String>>> {
    read_command(reader, node, at).map(|words| Some(if words == [""] { Vec::new() } else { words }))
}

/// A table omits an empty list, so an empty text stands for it.
pub(super) fn write_entrypoint(words: &impl ToJson) -> Json {
    match words.to_json() {
        Json::Array(words) if words.is_empty() => "".into(),
        other => other,
    }
}

pub(super) fn stop_signal(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Optional<String>> {
    reader.text(node, at).map(|text| Some(signal(&text).map_or(text, |(_, name)| name)))
}

/// Converts `NAME:value` and a bare `NAME` to `NAME=value`.
pub(super) fn security_options(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Vec<String>> {
    let with_value = |option: &String| {
        let (name, value) = option.split_once([':', '=']).unwrap_or((option, "true"));
        format!("{name}={value}")
    };
    Some(Vec::from_node(reader, node, at)?.iter().map(with_value).collect())
}
