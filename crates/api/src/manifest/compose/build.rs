//! Creates the tree of the manifest, and reads values of the Compose file.

use crate::manifest::syntax::{Entry, Node, Value};

/// A map of the manifest.
#[derive(Clone, Debug, Default)]
pub(super) struct Object(Vec<Entry>);

impl Object {
    /// Sets a key. An existing value is replaced.
    pub(super) fn set(&mut self, key: &str, value: impl Into<Value>) {
        let value = Node { value: value.into(), line: 0 };
        match self.0.iter_mut().find(|entry| entry.key == key) {
            Some(entry) => entry.value = value,
            None => self.0.push(Entry { key: key.to_owned(), line: 0, value }),
        }
    }

    /// Sets a key unless the list or map is empty.
    pub(super) fn set_filled(&mut self, key: &str, value: impl Into<Value>) {
        let value = value.into();
        if !matches!(&value, Value::List(items) if items.is_empty()) && !matches!(&value, Value::Map(all) if all.is_empty()) {
            self.set(key, value);
        }
    }

    /// The map at a key. It is created if it does not exist.
    pub(super) fn object(&mut self, key: &str) -> Self {
        let found = self.0.iter().position(|entry| entry.key == key).map(|at| self.0.remove(at).value.value);
        if let Some(Value::Map(entries)) = found { Self(entries) } else { Self::default() }
    }

    pub(super) fn contains(&self, key: &str) -> bool {
        self.0.iter().any(|entry| entry.key == key)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Sorts the keys by their position in `order`.
    pub(super) fn sort(&mut self, order: &[&str]) {
        self.0.sort_by_key(|entry| order.iter().position(|key| *key == entry.key));
    }
}

impl From<Object> for Value {
    fn from(object: Object) -> Self {
        Self::Map(object.0)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Self {
        Self::Bool(value)
    }
}

impl<T: Into<Self>> From<Vec<T>> for Value {
    fn from(items: Vec<T>) -> Self {
        Self::List(items.into_iter().map(|item| Node { value: item.into(), line: 0 }).collect())
    }
}

/// The text of a scalar. Numbers keep their spelling.
pub(super) fn text(node: &Node) -> Option<&str> {
    match &node.value {
        Value::Text(text) | Value::Number(text) => Some(text),
        Value::Bool(true) => Some("true"),
        Value::Bool(false) => Some("false"),
        _ => None,
    }
}

/// The texts of a list, or of a single value.
pub(super) fn texts(node: &Node) -> Vec<String> {
    match &node.value {
        Value::List(items) => items.iter().filter_map(text).map(str::to_owned).collect(),
        _ => text(node).map(str::to_owned).into_iter().collect(),
    }
}

/// The text of a field.
pub(super) fn field<'a>(node: &'a Node, name: &str) -> Option<&'a str> {
    node.get(name).and_then(text)
}

/// A map, or a list of `NAME=value`, as pairs. A name without a value has `None`.
pub(super) fn pairs(node: &Node) -> Vec<(String, Option<String>)> {
    if let Value::Map(entries) = &node.value {
        entries.iter().map(|entry| (entry.key.clone(), text(&entry.value).map(str::to_owned))).collect()
    } else {
        let pair = |item: String| match item.split_once('=') {
            Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
            None => (item, None),
        };
        texts(node).into_iter().map(pair).collect()
    }
}

/// Splits at colons that are not part of a variable such as `${DATA:-./data}`.
pub(super) fn split_at_colons(text: &str) -> Vec<&str> {
    let (mut parts, mut start, mut depth) = (Vec::new(), 0, 0usize);
    for (at, c) in text.char_indices() {
        match c {
            '{' => depth += 1,
            '}' => depth = depth.saturating_sub(1),
            ':' if depth == 0 => {
                parts.push(&text[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }
    parts.push(&text[start..]);
    parts
}
