//! Merges several YAML documents into one manifest.

use std::collections::BTreeMap;

use super::error::{ManifestError, syntax_error};
use super::explain::truncate;
use super::tree::{Entry, Node, Value};

/// The maps that are merged over all documents.
const MERGED_MAPS: [&str; 3] = ["namespaces", "configs", "deployments"];

/// True for extension fields. They are ignored and often contain anchors.
pub(crate) fn is_extension(key: &str) -> bool {
    key.starts_with("x-")
}

/// True if the tree is a single deployment without `deployments`.
pub(crate) fn is_deployment(tree: &Node) -> bool {
    let has = |keys: &[&str]| keys.iter().any(|key| tree.get(key).is_some());
    !has(&MERGED_MAPS) && has(&["image", "build", "command", "runtime"])
}

/// The label of a single deployment: its name.
pub(crate) fn label(tree: &Node) -> &str {
    match tree.get("name").map(|node| &node.value) {
        Some(Value::Text(name) | Value::Number(name)) => name,
        _ => "deployment",
    }
}

/// Merges the documents and removes their extension fields.
///
/// # Errors
/// [`ManifestError::Syntax`] if a document is not a map, a single deployment has no name, or two documents contain the same label.
pub(crate) fn merge(mut documents: Vec<Node>) -> Result<Node, ManifestError> {
    documents.iter_mut().for_each(drop_extensions);
    if documents.len() > 1 {
        documents.retain(|document| document.entries().is_none_or(|entries| !entries.is_empty()));
    }
    if documents.len() <= 1 {
        return Ok(documents.pop().unwrap_or(Node { value: Value::Null, line: 1 }));
    }
    let mut merged: Vec<Entry> = Vec::new();
    for document in documents {
        let line = document.line;
        let Value::Map(entries) = wrap_deployment(document)?.value else {
            return Err(syntax_error(&format!("the document at line {line} is not a map")));
        };
        for entry in entries {
            if let Some(first) = merged.iter().find(|known| known.key == entry.key && entry.key == "release") {
                if first.value.to_plain_json() == entry.value.to_plain_json() {
                    continue;
                }
                let (first, second) = (first.line, entry.line);
                return Err(syntax_error(&format!("release differs at line {first} and at line {second}: keep one of them")));
            }
            merge_entry(&mut merged, entry);
        }
    }
    merged.iter().filter(|entry| MERGED_MAPS.contains(&entry.key.as_str())).try_for_each(check_unique_labels)?;
    Ok(Node { value: Value::Map(merged), line: 1 })
}

fn wrap_deployment(document: Node) -> Result<Node, ManifestError> {
    if !is_deployment(&document) {
        return Ok(document);
    }
    let line = document.line;
    // Its label would become the name.
    if document.get("name").is_none() {
        return Err(syntax_error(&format!("the deployment at line {line} needs a name")));
    }
    let map = |key: String, value: Node| Node { value: Value::Map(vec![Entry { key, line, value }]), line };
    Ok(map("deployments".to_owned(), map(label(&document).to_owned(), document)))
}

fn merge_entry(merged: &mut Vec<Entry>, entry: Entry) {
    let Some(known) = merged.iter_mut().find(|known| known.key == entry.key) else {
        merged.push(entry);
        return;
    };
    match (&mut known.value.value, entry.value.value) {
        (Value::Map(all), Value::Map(more)) => all.extend(more),
        (_, Value::Null) => {}
        // Keep a value of the wrong type, so that it causes an error later.
        (Value::Null | Value::Map(_), other) => known.value = Node { value: other, line: entry.value.line },
        _ => {}
    }
}

fn check_unique_labels(map: &Entry) -> Result<(), ManifestError> {
    let mut lines = BTreeMap::new();
    for entry in map.value.entries().unwrap_or_default() {
        if let Some(first) = lines.insert(&entry.key, entry.line) {
            let key = truncate(&entry.key);
            let message = format!("duplicate key '{key}' in {}: at line {first} and at line {}", map.key, entry.line);
            return Err(syntax_error(&message));
        }
    }
    Ok(())
}

fn drop_extensions(document: &mut Node) {
    let Value::Map(entries) = &mut document.value else { return };
    entries.retain(|entry| !is_extension(&entry.key));
    for map in entries.iter_mut().filter(|entry| MERGED_MAPS.contains(&entry.key.as_str())) {
        let Value::Map(objects) = &mut map.value.value else { continue };
        for object in objects {
            if let Value::Map(fields) = &mut object.value.value {
                fields.retain(|entry| !is_extension(&entry.key));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::Manifest;

    fn names(text: &str) -> Result<Vec<String>, String> {
        let tree = Node::from_yaml(text).map_err(|error| error.to_string())?;
        let manifest = Manifest::from_tree(&tree).map_err(|error| format!("{error:?}"))?;
        Ok(manifest.deployments.iter().map(|d| format!("{}/{}", d.spec.namespace, d.spec.name)).collect())
    }

    const ONE: &str = "deployments:\n  a: {name: a, namespace: n, image: x}\n";

    #[test]
    fn documents_are_merged_like_files() {
        let single = "name: b\nnamespace: n\nimage: x\n";
        assert_eq!(names(&format!("{ONE}---\n")).unwrap(), ["n/a"]);
        assert_eq!(names(&format!("---\n{ONE}...\n")).unwrap(), ["n/a"]);
        assert_eq!(names(&format!("{ONE}---\nconfigs: {{}}\n---\n{single}---\n")).unwrap(), ["n/a", "n/b"]);
        assert_eq!(names(&format!("{single}---\n{ONE}")).unwrap(), ["n/b", "n/a"]);
    }

    #[test]
    fn duplicates_across_documents_are_an_error() {
        let label = names(&format!("{ONE}---\n{ONE}")).unwrap_err();
        assert_eq!(label, "duplicate key 'a' in deployments: at line 2 and at line 5");
        let name = names(&format!("{ONE}---\n{}", ONE.replace("  a:", "  b:"))).unwrap_err();
        assert!(name.contains("deployment.name.duplicate"), "{name}");
        let releases = |second: &str| names(&format!("release: a\n{ONE}---\nrelease: {second}\n"));
        assert_eq!(releases("a").unwrap(), ["n/a"]);
        assert_eq!(releases("b").unwrap_err(), "release differs at line 1 and at line 5: keep one of them");
        let list = names(&format!("{ONE}---\n- a\n")).unwrap_err();
        assert_eq!(list, "the document at line 4 is not a map");
    }

    #[test]
    fn extensions_are_dropped_where_compose_allows_them() {
        let text = "x-common: &c {namespace: n, x-note: $UNSET}\ndeployments:\n  a:\n    <<: *c\n    name: a\n    image: x\n";
        assert_eq!(names(text).unwrap(), ["n/a"]);
        assert_eq!(names("x-note: 1\nname: a\nnamespace: n\nimage: x\n").unwrap(), ["n/a"]);
        let sent = Node::from_yaml(text).unwrap().to_json().to_string();
        assert!(!sent.contains("x-"), "a request has no extension fields: {sent}");
        let labels = Node::from_yaml("deployments: {a: {labels: {x-own: '1'}}}").unwrap().to_json().to_string();
        assert!(labels.contains("x-own"), "{labels}");
    }
}
