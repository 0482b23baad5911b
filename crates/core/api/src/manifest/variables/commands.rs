//! The variables of a deployment in its commands. They never get the value of the workstation.

use std::collections::{BTreeMap, BTreeSet};

use ring_types::network::ADDRESS_VARIABLE;
use ring_types::{Parallel, Schedule};

use super::expand::{Binding, Expander, references};
use super::shell::{end_of_assignment, script_index};
use super::values::Variables;
use crate::MAX_BODY;
use crate::manifest::spellings::short_forms::write_out_environment;
use crate::manifest::syntax::{Node, Value, truncate};
use crate::manifest::table::{FieldPath, Reader};

/// True for a command that runs in an instance. The path starts below the deployment.
pub(super) fn is_command(path: &[String]) -> bool {
    match path {
        [field] => field == "command" || field == "entrypoint",
        [check, field] => check == "primary" && field == "command",
        [list, _, field] => list == "health_checks" && field == "command",
        [list, _, policy, field] => list == "volumes" && policy == "backup" && field == "command",
        _ => false,
    }
}

enum OwnValue {
    Plain(String),
    Secret,
    /// The agent sets it.
    OfInstance,
}

/// The variables that the instances of a deployment have.
pub(super) struct OwnVariables {
    values: BTreeMap<String, OwnValue>,
    /// It can be the shell that runs `command`.
    entrypoint: Vec<String>,
}

impl OwnVariables {
    /// The `environment` must be final.
    pub(super) fn of(deployment: &Node) -> Self {
        let mut values: BTreeMap<_, _> = set_by_ring(deployment).map(|name| (name.to_owned(), OwnValue::OfInstance)).collect();
        if let Some(mut environment) = deployment.get("environment").cloned() {
            // The parser reports the mistakes later.
            let (mut reader, at) = (Reader::default(), FieldPath::new("", "deployment"));
            write_out_environment(&mut reader, &mut environment, &at);
            for entry in environment.entries().unwrap_or_default() {
                let value = match entry.value.value {
                    Value::Map(_) => OwnValue::Secret,
                    _ => OwnValue::Plain(reader.scalar(&entry.value, &at).unwrap_or_default()),
                };
                values.insert(entry.key.clone(), value);
            }
        }
        Self { values, entrypoint: deployment.get("entrypoint").map_or_default(words) }
    }
}

fn set_by_ring(deployment: &Node) -> impl Iterator<Item = &'static str> {
    let has = |field: &str| deployment.get(field).is_some();
    let is_job = deployment.get("kind").is_some_and(|kind| matches!(&kind.value, Value::Text(text) if text == "job"));
    let names = [
        ("RING_NAMESPACE", true),
        ("RING_DEPLOYMENT", true),
        ("RING_NODE_NAME", true),
        (ADDRESS_VARIABLE, true),
        ("RING_SLOT", !is_job),
        ("RING_GPUS", has("gpus")),
        (Parallel::INDEX_VARIABLE, has("completions")),
        (Parallel::COUNT_VARIABLE, has("completions")),
        (Schedule::TIME_VARIABLE, has("schedule")),
    ];
    names.into_iter().filter_map(|(name, is_set)| is_set.then_some(name))
}

fn words(command: &Node) -> Vec<String> {
    let word = |item: &Node| if let Value::Text(text) = &item.value { text.clone() } else { String::new() };
    match &command.value {
        Value::List(items) => items.iter().map(word).collect(),
        Value::Text(text) => shlex::split(&text.replace("\\\n", "")).unwrap_or_default(),
        _ => Vec::new(),
    }
}

/// A command before its variables are replaced.
pub(super) struct Command<'a> {
    own: &'a OwnVariables,
    words: Vec<String>,
    /// The index of the word that a shell runs.
    script: Option<usize>,
    is_list: bool,
}

impl<'a> Command<'a> {
    /// `path` starts below the deployment.
    pub(super) fn new(own: &'a OwnVariables, path: &[String], node: &Node) -> Self {
        let field = path.first().map_or("", String::as_str);
        if let ("health_checks" | "primary", Value::Text(script)) = (field, &node.value) {
            return Self { own, words: vec![script.clone()], script: Some(0), is_list: false };
        }
        let before = if field == "command" { own.entrypoint.as_slice() } else { &[] };
        let words = words(node);
        let script = script_index(&[before, &words].concat()).and_then(|index| index.checked_sub(before.len()));
        Self { own, words, script, is_list: matches!(node.value, Value::List(_)) }
    }

    /// The own variables in the item `index` of a list, or in the whole command as a text, and the problems of those that the
    /// program would not get.
    pub(super) fn bind<'t>(&self, index: usize, text: &'t str, given: &Variables) -> (BTreeMap<&'t str, Binding<'t>>, Vec<String>)
    where
        'a: 't,
    {
        let (mut bindings, mut problems) = (BTreeMap::new(), Vec::new());
        let names: BTreeSet<_> = references(text).map(|(_, name)| name).collect();
        for name in names {
            let binding = match self.script_with(index, name) {
                Some(script) => self.in_script(name, script, given),
                None => self.in_argument(name),
            };
            let binding = binding.unwrap_or_else(|problem| {
                problems.push(problem);
                Some(Binding::Shell)
            });
            bindings.extend(binding.map(|binding| (name, binding)));
        }
        (bindings, problems)
    }

    /// The script, if only the shell would read the name in this part of the command.
    fn script_with(&self, index: usize, name: &str) -> Option<&str> {
        let script = self.script?;
        let has_name = |word: &String| references(word).any(|(_, other)| other == name);
        let is_elsewhere = || self.words.iter().enumerate().any(|(at, word)| at != script && has_name(word));
        let is_script = if self.is_list { index == script } else { !is_elsewhere() };
        is_script.then(|| self.words[script].as_str())
    }

    /// `None` for a variable of the workstation.
    fn in_script(&self, name: &str, script: &str, given: &Variables) -> Result<Option<Binding<'a>>, String> {
        let is_read_before = |end: usize| references(script).any(|(at, other)| other == name && at < end);
        match (self.own.values.get(name), end_of_assignment(script, name)) {
            // Both `PATH=$PATH:/app` and `TOKEN=$TOKEN run` are usual, and they mean different values.
            (None, Some(end)) if given.get(name).is_some() && is_read_before(end) => Err(format!(
                "the script reads '{0}' before it sets it: write $${0} for the value of the instance, or add {0}: ${0} to \
                 environment for that of this machine",
                truncate(name)
            )),
            (Some(OwnValue::Plain(value)), None) if is_same_with(script, name, value, given) => Ok(Some(Binding::Value(value))),
            (None, None) => Ok(None),
            _ => Ok(Some(Binding::Shell)),
        }
    }

    /// `None` for a variable of the workstation.
    fn in_argument(&self, name: &str) -> Result<Option<Binding<'a>>, String> {
        let subject = match self.own.values.get(name) {
            None => return Ok(None),
            Some(OwnValue::Plain(value)) => return Ok(Some(Binding::Value(value))),
            Some(OwnValue::Secret) => "is a secret",
            Some(OwnValue::OfInstance) => "is set by ring",
        };
        Err(format!(
            "variable '{0}' {subject}, so only a shell in the instance can replace it: write [sh, -c, 'exec PROGRAM \"${0}\"'], or \
             $${0} for the text itself",
            truncate(name)
        ))
    }
}

/// True if the value of the deployment gives the same script as `given` does, as with `environment: {X: $X}`. The script then
/// contains the value, because a change of a stored command would replace the instances.
fn is_same_with(script: &str, name: &str, value: &str, given: &Variables) -> bool {
    let mut own = Expander::new(given, MAX_BODY);
    own.bindings.insert(name, Binding::Value(value));
    own.replace(script) == Expander::new(given, MAX_BODY).replace(script)
}
