//! Adds the values from variables, env files and private files to the fields `private`, because only the client knows them.

use ring_types::ValuePlace;

use super::client_fields::edit::{add, take};
use super::fields::{parse_json_object, split_command};
use super::syntax::{Node, Value, documents};

/// A text of a manifest that has got a part from outside.
pub(crate) struct Substitution {
    /// The keys from the root. An item of a list is `[INDEX]`.
    pub(crate) path: Vec<String>,
    pub(crate) written: String,
    pub(crate) value: String,
}

pub(crate) fn mark_substitutions(tree: &mut Node, all: &[Substitution]) {
    let is_single = documents::is_deployment(tree);
    for one in all {
        let path: Vec<_> = one.path.iter().map(String::as_str).collect();
        let (section, label, names) = match &path[..] {
            inner if is_single => {
                mark(tree, places(inner, one));
                continue;
            }
            ["deployments", label, inner @ ..] => ("deployments", label, places(inner, one)),
            ["configs", label, "data" | "binary", key, ..] => ("configs", label, vec![(*key).to_owned()]),
            ["configs", label, "data"] => ("configs", label, parse_json_object(&one.value).as_ref().map_or_default(keys)),
            _ => continue,
        };
        if let Some(object) = tree.get_mut(section).and_then(|objects| objects.get_mut(label)) {
            mark(object, names);
        }
    }
}

/// Marks the `files` of configs that get variables, or for whose path `is_private` holds.
pub fn mark_private_files(tree: &mut Node, is_private: impl Fn(&str) -> bool) {
    let Some(Value::Map(configs)) = tree.get_mut("configs").map(|node| &mut node.value) else { return };
    for config in configs.iter_mut().map(|entry| &mut entry.value) {
        let has_variables = config.get("interpolate").and_then(Node::as_bool) == Some(true);
        let files = config.get("files").and_then(Node::entries).unwrap_or_default().iter();
        let private = files.filter(|file| has_variables || matches!(&file.value.value, Value::Text(path) if is_private(path)));
        let keys = private.map(|file| file.key.clone()).collect();
        mark(config, keys);
    }
}

/// Adds names to the field `private` of a deployment or config. The parser reports a field that is no list.
pub(crate) fn mark(object: &mut Node, names: Vec<String>) {
    if names.is_empty() {
        return;
    }
    let mut field = take(object, "private").unwrap_or(Node { value: Value::List(Vec::new()), line: object.line });
    if let Value::List(items) = &mut field.value {
        items.extend(names.into_iter().map(|name| Node { value: Value::Text(name), line: field.line }));
    }
    add(object, "private", field.value, field.line);
}

fn keys(map: &Node) -> Vec<String> {
    map.entries().unwrap_or_default().iter().map(|entry| entry.key.clone()).collect()
}

/// `path` starts below the deployment.
fn places(path: &[&str], text: &Substitution) -> Vec<String> {
    let place = match path {
        [field @ ("command" | "entrypoint")] => return words(field, text),
        [field @ ("command" | "entrypoint"), index] => return vec![format!("{field}{index}")],
        ["environment", key] if key.starts_with('[') => ValuePlace::Variable(text.value.split('=').next().unwrap_or_default()),
        ["environment", name] => ValuePlace::Variable(name),
        ["health_checks", _, "command" | "url", ..] | ["primary", "command" | "url", ..] => ValuePlace::HealthChecks,
        ["volumes", _, "backup", "command", ..] => ValuePlace::Backup,
        _ => return Vec::new(),
    };
    vec![place.to_string()]
}

/// The words of a command in one text that the manifest does not have as they are.
fn words(field: &str, text: &Substitution) -> Vec<String> {
    let Some((words, written)) = split_command(&text.value).zip(split_command(&text.written)) else {
        return vec![field.to_owned()];
    };
    let new = words.iter().enumerate().filter(|(_, word)| !written.contains(word));
    new.map(|(index, _)| format!("{field}[{index}]")).collect()
}
