//! Changes of a manifest tree.

use crate::manifest::syntax::{Entry, Node, Value, documents};
use crate::manifest::table::FieldPath;

/// Each deployment with its label and path.
pub(super) fn deployments(tree: &mut Node) -> Vec<(String, FieldPath, &mut Node)> {
    let found = |label: String, node| (label.clone(), FieldPath::new(format!("deployments.{label}"), "deployment"), node);
    if documents::is_deployment(tree) {
        return vec![found(documents::label(tree).to_owned(), tree)];
    }
    let Some(Value::Map(entries)) = tree.get_mut("deployments").map(|node| &mut node.value) else { return Vec::new() };
    entries.iter_mut().map(|entry| found(entry.key.clone(), &mut entry.value)).collect()
}

/// Removes a field. Null counts as absent.
pub(crate) fn take(map: &mut Node, key: &str) -> Option<Node> {
    let Value::Map(entries) = &mut map.value else { return None };
    let index = entries.iter().position(|entry| entry.key == key)?;
    Some(entries.remove(index).value).filter(|node| node.value != Value::Null)
}

/// Adds a field that the map lacks.
pub(crate) fn add(map: &mut Node, key: &str, value: Value, line: u32) {
    if let Value::Map(entries) = &mut map.value {
        entries.push(Entry { key: key.to_owned(), line, value: Node { value, line } });
    }
}
