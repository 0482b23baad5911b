//! Values of a manifest that come from its keys and from the caller.

use std::borrow::Cow;

use ring_types::Name;

use super::documents::is_deployment;
use super::reader::{FieldPath, Reader};
use super::short_forms;
use super::tree::{Entry, Node, Value};

/// Values that only the caller of the parser knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Defaults {
    /// Namespace of objects without a namespace.
    pub namespace: Name,
}

impl Default for Defaults {
    fn default() -> Self {
        Self { namespace: namespace() }
    }
}

/// The namespace of objects without a namespace, if the caller sets no other.
pub(super) fn namespace() -> Name {
    Name::new("default").unwrap_or_else(|_| Name::least())
}

/// Adds the values of the caller to a manifest. The variables must be replaced.
pub fn set_defaults(tree: &mut Node, defaults: &Defaults) {
    if is_deployment(tree) {
        set_namespace(tree, &defaults.namespace);
        return;
    }
    for map in ["deployments", "configs"] {
        let Some(Value::Map(objects)) = tree.get_mut(map).map(|node| &mut node.value) else { continue };
        for object in objects {
            set_namespace(&mut object.value, &defaults.namespace);
        }
    }
}

fn set_namespace(object: &mut Node, namespace: &Name) {
    set_if_absent(object, "namespace", namespace.as_str());
}

fn set_if_absent(object: &mut Node, key: &str, text: &str) {
    let line = object.line;
    let Value::Map(fields) = &mut object.value else { return };
    if fields.iter().any(|entry| entry.key == key && entry.value.value != Value::Null) {
        return;
    }
    fields.retain(|entry| entry.key != key);
    fields.push(Entry { key: key.to_owned(), line, value: Node { value: Value::Text(text.to_owned()), line } });
}

/// The manifest with all names, namespaces and long forms, as servers of earlier releases need it.
pub(super) fn complete(tree: &Node) -> Cow<'_, Node> {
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
