//! Compares two JSON values by field.

use ring_api::model::FieldChange;
use serde_json::value::Index;
use serde_json::{Map, Value};

/// A value, and the same one without its private parts. Both have the same structure.
pub(crate) struct Compared {
    pub(crate) real: Value,
    pub(crate) shown: Value,
}

impl Compared {
    pub(crate) const NONE: Self = Self { real: Value::Null, shown: Value::Null };

    const fn part(&self) -> Part<'_> {
        Part { real: &self.real, shown: &self.shown }
    }
}

#[derive(Clone, Copy)]
struct Part<'a> {
    real: &'a Value,
    shown: &'a Value,
}

impl Part<'_> {
    fn get(self, index: impl Index + Copy) -> Self {
        Self { real: &self.real[index], shown: &self.shown[index] }
    }
}

/// All fields that differ, with their paths. A missing field, null, and an empty list or map are equal.
pub(crate) fn changes(from: &Compared, to: &Compared) -> Vec<FieldChange> {
    let mut found = Vec::new();
    compare("", from.part(), to.part(), &mut found);
    found
}

fn compare(path: &str, from: Part<'_>, to: Part<'_>, found: &mut Vec<FieldChange>) {
    if from.real == to.real || (is_empty(from.real) && is_empty(to.real)) {
        return;
    }
    match (from.real, to.real) {
        (Value::Object(_), Value::Object(_)) => maps(path, from, to, found),
        // An added or removed list item is reported as a whole, and so is a reference to a secret.
        (Value::Object(_), Value::Null) | (Value::Null, Value::Object(_)) if !path.contains(['.', '[']) => {
            maps(path, from, to, found);
        }
        (Value::Array(old), Value::Array(new)) if old.iter().chain(new).all(Value::is_object) => {
            for index in 0..old.len().max(new.len()) {
                compare(&format!("{path}[{index}]"), from.get(index), to.get(index), found);
            }
        }
        _ => found.push(FieldChange { path: path.to_owned(), from: normalize(from.shown), to: normalize(to.shown) }),
    }
}

fn maps(path: &str, from: Part<'_>, to: Part<'_>, found: &mut Vec<FieldChange>) {
    let all: std::collections::BTreeSet<_> =
        [from, to].iter().filter_map(|one| one.real.as_object()).flat_map(Map::keys).collect();
    for key in all {
        let inner = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
        compare(&inner, from.get(key), to.get(key), found);
    }
}

/// Replaces an empty value by null.
fn normalize(value: &Value) -> Value {
    if is_empty(value) { Value::Null } else { value.clone() }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(items) => items.is_empty(),
        Value::Object(map) => map.values().all(is_empty),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn changes(from: &Value, to: &Value) -> Vec<FieldChange> {
        let [from, to] = [from, to].map(|value| Compared { real: value.clone(), shown: value.clone() });
        super::changes(&from, &to)
    }

    fn all(from: &Value, to: &Value) -> Vec<String> {
        changes(from, to).iter().map(|change| format!("{}: {} -> {}", change.path, change.from, change.to)).collect()
    }

    #[test]
    fn the_deepest_field_that_differs_is_reported() {
        let from =
            json!({ "image": "a:1", "environment": { "A": "1", "B": "2" }, "config": { "user": { "id": 1 } }, "replicas": 1 });
        let to =
            json!({ "image": "a:2", "environment": { "A": "1", "C": "3" }, "config": { "user": { "id": 2 } }, "replicas": 1 });
        let expected = [
            "config.user.id: 1 -> 2",
            "environment.B: \"2\" -> null",
            "environment.C: null -> \"3\"",
            "image: \"a:1\" -> \"a:2\"",
        ];
        assert_eq!(all(&from, &to), expected);
    }

    #[test]
    fn scalar_lists_are_compared_whole_and_object_lists_by_index() {
        let from = json!({ "command": ["a", "b"], "ports": [{ "published": 80, "target": 80 }] });
        let to = json!({ "command": ["a"], "ports": [{ "published": 81, "target": 80 }, { "published": 90, "target": 9 }] });
        let expected = [
            "command: [\"a\",\"b\"] -> [\"a\"]",
            "ports[0].published: 80 -> 81",
            "ports[1]: null -> {\"published\":90,\"target\":9}",
        ];
        assert_eq!(all(&from, &to), expected);
    }

    #[test]
    fn all_empty_forms_are_equal() {
        assert_eq!(all(&json!({ "a": null, "b": [], "c": {} }), &json!({ "d": { "e": null } })), Vec::<String>::new());
    }

    #[test]
    fn a_new_object_reports_every_field() {
        let paths: Vec<_> =
            changes(&Value::Null, &json!({ "data": { "a": "1", "b": "2" }, "labels": {} })).into_iter().map(|c| c.path).collect();
        assert_eq!(paths, ["data.a", "data.b"]);
    }
}
