//! Values of a manifest that come from its keys and from the caller.

use ring_types::Name;

use super::syntax::documents::is_deployment;
use super::syntax::{Entry, Node, Value};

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

pub(super) fn set_if_absent(object: &mut Node, key: &str, text: &str) {
    let line = object.line;
    let Value::Map(fields) = &mut object.value else { return };
    if fields.iter().any(|entry| entry.key == key && entry.value.value != Value::Null) {
        return;
    }
    fields.retain(|entry| entry.key != key);
    fields.push(Entry { key: key.to_owned(), line, value: Node { value: Value::Text(text.to_owned()), line } });
}
