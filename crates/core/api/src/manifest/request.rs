//! Converts a tree to the body of a request.

use std::borrow::Cow;

use serde_json::Value as Json;

use super::defaults::{Defaults, set_defaults, set_if_absent};
use super::fields::{DEPLOYMENT, MANIFEST};
use super::spellings::short_forms;
use super::syntax::documents::is_deployment;
use super::syntax::{Node, Value};
use super::table::{FieldPath, Reader, Shape};

impl Node {
    /// The JSON form that is sent to the server. A manifest has all its names and namespaces, and no short forms. Numbers that JSON
    /// would change become texts, so that they keep their spelling.
    pub fn to_json(&self) -> Json {
        let root = if is_deployment(self) { DEPLOYMENT.shape() } else { MANIFEST.shape() };
        json(&complete(self), root)
    }
}

fn json(node: &Node, shape: Shape) -> Json {
    match (&node.value, shape) {
        // The schema of a request has only `true` and `false`.
        (Value::Number(_), Shape::Boolean) => node.as_bool().map_or_else(|| node.to_plain_json(), Json::from),
        // As a text, the content keeps the spelling of its numbers.
        (Value::Map(_) | Value::List(_), Shape::Content) => node.to_json_text().into(),
        (Value::List(items), _) => items.iter().map(|item| json(item, shape.of_items())).collect(),
        (Value::Map(entries), _) => {
            entries.iter().map(|entry| (entry.key.clone(), json(&entry.value, shape.of_entry(&entry.key)))).collect()
        }
        _ => node.to_plain_json(),
    }
}

/// The manifest with all names, namespaces and long forms.
fn complete(tree: &Node) -> Cow<'_, Node> {
    let objects = |key: &str| tree.get(key).is_some_and(|node| node.entries().is_some());
    if !is_deployment(tree) && !objects("deployments") && !objects("configs") {
        return Cow::Borrowed(tree);
    }
    let mut tree = tree.clone();
    // The errors of the short forms are already reported.
    let (mut reader, at) = (Reader::default(), FieldPath::new("", "manifest"));
    if is_deployment(&tree) {
        short_forms::write_out(&mut reader, &mut tree, &at);
    }
    for (map, is_deployment) in [("deployments", true), ("configs", false)] {
        let Some(Value::Map(objects)) = tree.get_mut(map).map(|node| &mut node.value) else { continue };
        for object in objects {
            if is_deployment {
                short_forms::write_out(&mut reader, &mut object.value, &at);
            } else {
                short_forms::write_out_labels(&mut reader, &mut object.value, &at);
            }
            set_if_absent(&mut object.value, "name", &object.key);
        }
    }
    set_defaults(&mut tree, &Defaults::default());
    Cow::Owned(tree)
}
