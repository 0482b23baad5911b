//! Environment variables and env files.
//!
//! The manifest refers to variables of env files instead of containing their values, because these are often secrets.

use std::collections::BTreeSet;

use super::build::{Object, field, pairs, text};
use super::converter::{Converter, EnvFiles};
use crate::manifest::syntax::{Node, Value};
use crate::manifest::variables::Variables;
use crate::manifest::variables::assignments;
use crate::manifest::variables::interpolate_text;

/// Variables that a shell sets. They would replace the values of an env file.
const SHELL_VARIABLES: [&str; 10] = ["HOME", "HOSTNAME", "LANG", "LOGNAME", "PATH", "PWD", "SHELL", "TERM", "TZ", "USER"];

impl EnvFiles {
    /// The value in the manifest: a reference, or the value itself if a reference would have another value.
    fn value(&mut self, name: &str, value: &str) -> String {
        let known = self.values.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        let is_name =
            !name.starts_with(|c: char| c.is_ascii_digit()) && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
        if *known == value && is_name && !SHELL_VARIABLES.contains(&name) {
            format!("${{{name}}}")
        } else {
            value.replace('$', "$$")
        }
    }
}

pub(super) fn convert(work: &mut Converter<'_>, path: &str, service: &Node) -> Object {
    let mut found = Object::default();
    if let Some(files) = service.get("env_file") {
        let items = if let Value::List(items) = &files.value { items.as_slice() } else { std::slice::from_ref(files) };
        for item in items {
            read_file(work, &format!("{path}.env_file"), item, &mut found);
        }
    }
    for (name, value) in service.get("environment").map(pairs).unwrap_or_default() {
        // Without a value, Compose takes the variable of its own environment.
        found.set(&name, value.unwrap_or_else(|| format!("${{{name}-}}")));
    }
    found
}

fn read_file(work: &mut Converter<'_>, path: &str, item: &Node, found: &mut Object) {
    let Some(file) = text(item).or_else(|| field(item, "path")) else { return };
    // Paths often have a default, such as `${ENV_FILE:-.env}`.
    let file = match interpolate_text(file, &Variables::default()) {
        Ok((path, unset)) if unset.is_empty() => path,
        _ => {
            work.note(path, item.line, "the path contains a variable: write the path, and convert the file again");
            return;
        }
    };
    let content = (work.project.read)(&file).map_err(|error| error.to_string());
    let content = content.and_then(|bytes| String::from_utf8(bytes).map_err(|_| "it is not UTF-8".to_owned()));
    let content = match content {
        Ok(content) => content,
        Err(_) if field(item, "required") == Some("false") => return,
        Err(error) => {
            work.note(path, item.line, format!("cannot read {file}: {error}. Create the file, and convert again"));
            return;
        }
    };
    work.env_files.files.entry(file.clone()).or_insert(item.line);
    let mut known = Variables::default();
    for assignment in assignments(&content) {
        let Ok(assignment) = assignment else {
            work.note(path, item.line, format!("{file} contains an invalid line: correct it, and convert again"));
            return;
        };
        let name = assignment.name.clone();
        if let Ok(Ok(value)) = assignment.value(&known) {
            found.set(&name, work.env_files.value(&name, &value));
            known = known.overridden_by(Variables::from_pairs([(name, value)]));
        }
    }
}

impl Converter<'_> {
    /// Says how to pass the values of the env files.
    pub(super) fn note_env_files(&mut self, text: &str) {
        // Compose reads this file without being asked.
        if text.contains('$') && (self.project.read)(".env").is_ok() {
            self.env_files.files.entry(".env".to_owned()).or_insert(1);
        }
        let files: BTreeSet<_> = self.env_files.files.keys().cloned().collect();
        let Some(line) = self.env_files.files.values().min().copied() else { return };
        let files: Vec<_> = files.into_iter().collect();
        let reason = match files.as_slice() {
            [file] => format!("the manifest contains no values of this file: apply it with --env-file {file}"),
            files => {
                format!("the manifest contains no values of {}: join the files, and apply it with --env-file", files.join(", "))
            }
        };
        self.note("env_file", line, reason);
    }
}
