//! Configs and secrets, and their mounts.

use super::build::{Object, field, text};
use super::converter::Converter;
use crate::manifest::syntax::{Node, Value};

/// Converts the top-level configs. Their files stay files.
pub(super) fn configs(work: &mut Converter<'_>, definitions: &Node) {
    for entry in definitions.entries().unwrap_or_default() {
        let (name, definition) = (&entry.key, &entry.value);
        let path = format!("configs.{name}");
        let mut contents = Object::default();
        let kind = if let Some(file) = field(definition, "file") {
            contents.set(&config_key(definition, name), file);
            "files"
        } else if let Some(content) = field(definition, "content") {
            contents.set(name, content);
            "data"
        } else if let Some(variable) = field(definition, "environment") {
            contents.set(name, format!("${{{variable}}}"));
            "data"
        } else {
            work.note(
                path,
                entry.line,
                format!("the config is not in this file: apply a manifest with a config '{name}' and the key '{name}'"),
            );
            continue;
        };
        let object_name = work.object_name("configs", name);
        add_config(work, name, &object_name, kind, contents);
    }
}

/// Adds contents to a config of the manifest.
fn add_config(work: &mut Converter<'_>, label: &str, name: &str, kind: &str, contents: Object) {
    let mut config = work.configs.object(label);
    if let Some(namespace) = work.namespace() {
        config.set("namespace", namespace);
    }
    if name != label {
        config.set("name", name);
    }
    config.set(kind, contents);
    work.configs.set(label, config);
}

/// The key of a converted config: the name of its file, or its own name.
fn config_key(definition: &Node, name: &str) -> String {
    field(definition, "file").map_or(name, file_name).to_owned()
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Mounts a file of the project as a config of this service. Returns the mount.
pub(super) fn mount_file(work: &mut Converter<'_>, service: &str, file: &str, destination: &str) -> Value {
    let label = format!("{service}-files");
    let mut config = work.configs.object(&label);
    let mut files = config.object("files");
    work.configs.set(&label, config);
    let name = file_name(file);
    // Two files can have the same name in different folders.
    let key = if files.contains(name) { file.trim_start_matches(['.', '/']).replace('/', "-") } else { name.to_owned() };
    files.set(&key, file);
    add_config(work, &label, &label, "files", files);
    mount("config", &label, Some(&key), destination)
}

fn mount(kind: &str, source: &str, key: Option<&str>, destination: &str) -> Value {
    let mut mount = Object::default();
    mount.set("type", kind);
    mount.set("source", source);
    if let Some(key) = key {
        mount.set("key", key);
    }
    mount.set("destination", destination);
    mount.into()
}

/// Says how to create the top-level secrets. The manifest never contains their values.
pub(super) fn secrets(work: &mut Converter<'_>, definitions: &Node) {
    let namespace = work.namespace().unwrap_or("default").to_owned();
    for entry in definitions.entries().unwrap_or_default() {
        let command = format!("ring secret create {} -n {namespace}", work.object_name("secrets", &entry.key));
        let command = match (field(&entry.value, "file"), field(&entry.value, "environment")) {
            (Some(file), _) => format!("{command} --value-file {file}"),
            (None, Some(variable)) => format!("{command} -v \"${variable}\""),
            (None, None) => command,
        };
        work.note(
            format!("secrets.{}", entry.key),
            entry.line,
            format!("a manifest contains no secrets: create it with {command}"),
        );
    }
}

/// Converts the configs or secrets of a service to mounts. `map` is `configs` or `secrets`.
pub(super) fn mounts(work: &mut Converter<'_>, path: &str, map: &str, items: &Node) -> Vec<Value> {
    let Value::List(items) = &items.value else { return Vec::new() };
    let mut found = Vec::new();
    for item in items {
        let Some(source) = text(item).or_else(|| field(item, "source")) else { continue };
        for entry in item.entries().unwrap_or_default() {
            if matches!(entry.key.as_str(), "uid" | "gid" | "mode") {
                work.note(format!("{path}.{map}.{}", entry.key), entry.line, "ring mounts the file read-only for all users");
            }
        }
        let target = field(item, "target").unwrap_or(source);
        let name = work.object_name(map, source);
        found.push(if map == "configs" {
            let key = work.definition(map, source).map_or_else(|| source.to_owned(), |definition| config_key(definition, source));
            mount("config", &name, Some(&key), &absolute(target, "/"))
        } else {
            mount("secret", &name, None, &absolute(target, "/run/secrets/"))
        });
    }
    found
}

fn absolute(target: &str, folder: &str) -> String {
    if target.starts_with('/') { target.to_owned() } else { format!("{folder}{target}") }
}
