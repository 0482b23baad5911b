//! Replaces the variables in a manifest.
//!
//! The replacement works on the parsed tree, so that no value can change the structure of the manifest.

use std::collections::BTreeSet;

use ring_types::{Rule, Violation};

use super::commands::{Command, OwnVariables, is_command};
use super::expand::{Expander, UnresolvedReason};
use super::values::{Variables, incomplete_value};
use crate::MAX_BODY;
use crate::manifest::origins::{Substitution, mark_substitutions};
use crate::manifest::syntax::{Entry, MAX_MISTAKES, Node, Value, documents, truncate};

/// Errors and warnings of the replacement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Interpolated {
    /// Expressions that cannot be replaced.
    pub violations: Vec<Violation>,
    /// Fields that are ignored.
    pub warnings: Vec<String>,
    /// The labels of the deployments with an optional env file that does not exist.
    pub lack_env_file: Vec<String>,
}

/// Maximum number of reported warnings. The others are only counted.
const MAX_WARNINGS: usize = 100;

/// The texts whose variables must have a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needed {
    /// All texts.
    Everything,
    /// Only keys, `name`, `namespace` and `image`. Elsewhere, a variable without a value stays as it is written.
    Names,
}

/// Replaces the variables of a manifest that has no env files. A variable without a value is an error.
///
/// A command never gets a variable of its own deployment from `variables`. All texts together cannot exceed the maximum size of a
/// manifest.
pub fn interpolate(tree: &mut Node, variables: &Variables) -> Interpolated {
    let mut walk = Interpolator::new(tree, variables, Needed::Everything);
    walk.replace_values(tree);
    walk.replace_commands(tree)
}

/// Replaces the commands last, because they need the final `environment` of their deployment.
pub(crate) struct Interpolator<'a> {
    variables: &'a Variables,
    needed: Needed,
    /// The tree is one deployment, without `deployments`.
    is_single: bool,
    /// Number of bytes that all texts together may still grow.
    remaining_bytes: usize,
    /// Number of unreported errors and warnings.
    unreported: usize,
    substitutions: Vec<Substitution>,
    result: Interpolated,
}

impl<'a> Interpolator<'a> {
    pub(crate) fn new(tree: &Node, variables: &'a Variables, needed: Needed) -> Self {
        let is_single = documents::is_deployment(tree);
        Self {
            variables,
            needed,
            is_single,
            remaining_bytes: MAX_BODY,
            unreported: 0,
            substitutions: Vec::new(),
            result: Interpolated::default(),
        }
    }

    /// Replaces the variables outside of commands.
    pub(crate) fn replace_values(&mut self, tree: &mut Node) {
        self.node(tree, &mut Vec::new());
    }

    pub(crate) fn replace_commands(mut self, tree: &mut Node) -> Interpolated {
        if self.is_single {
            self.commands(&OwnVariables::of(tree), tree, &mut Vec::new());
        } else if let Some(Value::Map(deployments)) = tree.get_mut("deployments").map(|node| &mut node.value) {
            for Entry { key, value, .. } in deployments {
                self.commands(&OwnVariables::of(value), value, &mut vec!["deployments".to_owned(), key.clone()]);
            }
        }
        mark_substitutions(tree, &self.substitutions);
        self.finish()
    }

    /// The part of a path below its deployment. Empty outside of deployments.
    fn in_deployment<'p>(&self, path: &'p [String]) -> &'p [String] {
        match path {
            _ if self.is_single => path,
            [top, _, rest @ ..] if top == "deployments" => rest,
            _ => &[],
        }
    }

    fn commands(&mut self, own: &OwnVariables, node: &mut Node, path: &mut Vec<String>) {
        if is_command(self.in_deployment(path)) {
            return self.command(&Command::new(own, self.in_deployment(path), node), node, path);
        }
        let children: Vec<_> = match &mut node.value {
            Value::List(items) => items.iter_mut().enumerate().map(|(i, item)| (format!("[{i}]"), item)).collect(),
            Value::Map(entries) => entries.iter_mut().map(|entry| (entry.key.clone(), &mut entry.value)).collect(),
            _ => return,
        };
        for (step, child) in children {
            path.push(step);
            self.commands(own, child, path);
            path.pop();
        }
    }

    fn command(&mut self, command: &Command<'_>, node: &mut Node, path: &[String]) {
        let parts: Vec<_> = match &mut node.value {
            Value::List(items) => items.iter_mut().enumerate().map(|(i, item)| (Some(format!("[{i}]")), item)).collect(),
            _ => vec![(None, node)],
        };
        for (index, (step, part)) in parts.into_iter().enumerate() {
            let Value::Text(text) = &mut part.value else { continue };
            let path: Vec<_> = path.iter().cloned().chain(step).collect();
            let (bindings, problems) = command.bind(index, text, self.variables);
            if self.needed == Needed::Everything {
                for problem in problems {
                    self.fail(&path, part.line, "manifest.variable", Rule::Invalid, &problem);
                }
            }
            let mut work = self.expander();
            work.bindings = bindings;
            let value = self.text(work, text, part.line, &path, self.needed);
            self.substitute(text, value, &path);
        }
    }

    fn substitute(&mut self, text: &mut String, value: String, path: &[String]) {
        let written = std::mem::replace(text, value);
        if *text != written && *text != written.replace("$$", "$") {
            self.substitutions.push(Substitution { path: path.to_vec(), written, value: text.clone() });
        }
    }

    const fn expander(&self) -> Expander<'a> {
        Expander::new(self.variables, self.remaining_bytes)
    }

    fn node(&mut self, node: &mut Node, path: &mut Vec<String>) {
        if is_command(self.in_deployment(path)) {
            return;
        }
        match &mut node.value {
            Value::Text(text) => {
                let needed = if is_identity(path) { Needed::Everything } else { self.needed };
                let value = self.text(self.expander(), text, node.line, path, needed);
                self.substitute(text, value, path);
            }
            Value::List(items) => {
                for (i, item) in items.iter_mut().enumerate() {
                    path.push(format!("[{i}]"));
                    self.node(item, path);
                    path.pop();
                }
            }
            Value::Map(entries) => self.entries(entries, path),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    fn entries(&mut self, entries: &mut [Entry], path: &mut Vec<String>) {
        let verbatim = is_config(path) && entries.iter().any(|e| e.key == "interpolate" && e.value.as_bool() == Some(false));
        let mut keys = BTreeSet::new();
        for entry in entries {
            path.push(entry.key.clone());
            entry.key = self.text(self.expander(), &entry.key, entry.line, path, Needed::Everything);
            path.pop();
            if !keys.insert(entry.key.clone()) {
                let message = format!("duplicate key '{}' after the variables are replaced", entry.key);
                self.fail(path, entry.line, "manifest.key", Rule::Duplicate, &message);
            }
            // The parser has copied the anchors of an extension to their aliases, where the variables have their meaning.
            let is_extension = matches!(path.len(), 0 | 2) && documents::is_extension(&entry.key);
            if is_extension || (verbatim && entry.key == "data") {
                continue;
            }
            path.push(entry.key.clone());
            self.node(&mut entry.value, path);
            path.pop();
            if is_config(path) && entry.key == "interpolate" {
                self.check_switch(entry, path);
            }
        }
    }

    /// A wrong value of `interpolate` is only a warning, because existing manifests have such values.
    fn check_switch(&mut self, entry: &Entry, path: &[String]) {
        if entry.value.value != Value::Null && entry.value.as_bool().is_none() {
            let (config, line) = (join_path(path), entry.line);
            self.warn(format!("{config}: interpolate is not a boolean, so it is ignored: write true or false (line {line})"));
        }
    }

    fn warn(&mut self, warning: String) {
        if self.result.warnings.len() < MAX_WARNINGS { self.result.warnings.push(warning) } else { self.unreported += 1 }
    }

    fn text(&mut self, mut work: Expander<'_>, text: &str, line: u32, path: &[String], needed: Needed) -> String {
        if !text.contains('$') {
            return text.to_owned();
        }
        let Ok(out) = work.replace(text) else {
            let message = format!("with its variables replaced the manifest is larger than {MAX_BODY} bytes");
            self.fail(path, line, "manifest.variable", Rule::TooLarge, &message);
            return String::new();
        };
        self.remaining_bytes = work.remaining_bytes;
        for problem in work.unresolved {
            if needed == Needed::Everything || matches!(problem.reason, UnresolvedReason::Nested | UnresolvedReason::Required) {
                let verbatim = if is_data(path) { "; interpolate: false keeps all data of a config as it is" } else { "" };
                self.fail(path, line, "manifest.variable", Rule::Unset, &format!("{}{verbatim}", problem.message()));
            }
        }
        if let Some(name) = work.incomplete.filter(|_| needed == Needed::Everything) {
            self.fail(path, line, "manifest.variable", Rule::Unset, &incomplete_value(&name));
        }
        out
    }

    fn fail(&mut self, path: &[String], line: u32, field: &str, rule: Rule, message: &str) {
        if self.result.violations.len() >= MAX_MISTAKES {
            self.unreported += 1;
            return;
        }
        self.result.violations.push(Violation::new(join_path(path), field, rule, format!("{message} (line {line})")));
    }

    fn finish(mut self) -> Interpolated {
        if self.unreported > 0 && self.result.violations.is_empty() {
            let warnings = if self.unreported == 1 { "warning of this kind is" } else { "warnings of this kind are" };
            self.result.warnings.push(format!("{} more {warnings} not listed", self.unreported));
        } else if self.unreported > 0 {
            let problems = if self.unreported == 1 { "mistake or warning is" } else { "mistakes and warnings are" };
            let message = format!("{} more {problems} not listed", self.unreported);
            self.result.violations.push(Violation::new("", "manifest.variable", Rule::TooMany, message));
        }
        self.result
    }
}

fn join_path(path: &[String]) -> String {
    let mut out = String::new();
    for part in path {
        if !out.is_empty() && !part.starts_with('[') {
            out.push('.');
        }
        out += &truncate(part);
    }
    out
}

fn is_config(path: &[String]) -> bool {
    matches!(path, [top, _] if top == "configs")
}

fn is_data(path: &[String]) -> bool {
    matches!(path, [top, _, field, ..] if top == "configs" && field == "data")
}

/// True for fields that identify an object. A wrong value would select another object.
fn is_identity(path: &[String]) -> bool {
    let field = match path {
        [field] => field,
        [top, _, field] if matches!(top.as_str(), "deployments" | "configs" | "namespaces") => field,
        _ => return false,
    };
    matches!(field.as_str(), "name" | "namespace" | "image")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables() -> Variables {
        Variables::from_pairs([("A", "1"), ("EMPTY", ""), ("EVIL", "x\nkind: job # ${A} {")])
    }

    #[test]
    fn a_value_never_becomes_syntax() {
        let mut tree = Node::from_yaml("deployments:\n  a:\n    image: $EVIL\n").unwrap();
        assert_eq!(interpolate(&mut tree, &variables()), Interpolated::default());
        let entry = &tree.get("deployments").unwrap().entries().unwrap()[0];
        assert_eq!(entry.value.entries().unwrap().len(), 1);
        assert_eq!(entry.value.get("image").unwrap().value, Value::Text("x\nkind: job # ${A} {".into()));
    }

    #[test]
    fn an_unset_variable_is_an_error_wherever_its_value_is_needed() {
        let written = "deployments:\n  t-${ID}:\n    name: t-${ID}\n    image: i:$TAG\n    command: [sh, -c, 'serve $PORT']\n";
        let mut tree = Node::from_yaml(written).unwrap();
        let variables = variables();
        let mut walk = Interpolator::new(&tree, &variables, Needed::Names);
        walk.replace_values(&mut tree);
        let found = walk.replace_commands(&mut tree);
        let facts: Vec<_> = found.violations.iter().map(|v| v.message.split(": ").next().unwrap()).collect();
        assert_eq!(facts, ["variable 'ID' is not set", "variable 'ID' is not set", "variable 'TAG' is not set"]);
        assert_eq!(found.warnings, [""; 0]);
        let found = interpolate(&mut Node::from_yaml(written).unwrap(), &variables).violations;
        assert_eq!(found.len(), 4);
        assert_eq!(found[3].property_path, "deployments.t-${ID}.command[2]");
        assert_eq!(
            found[3].message,
            "variable 'PORT' is not set: set it in the environment or with -e FILE, write ${PORT:-} for an empty value, or \
             $$PORT for the text itself (line 5)"
        );
    }

    #[test]
    fn a_missing_variable_of_a_config_names_the_way_to_keep_its_text() {
        let mut tree = Node::from_yaml("configs: {web: {data: {site.conf: 'proxy $host;'}}}").unwrap();
        let found = interpolate(&mut tree, &variables());
        assert!(found.violations[0].message.contains("interpolate: false"), "{:?}", found.violations);
    }

    #[test]
    fn required_variables_and_depth_limits_are_errors() {
        let deep = format!("{}x{}", "${B:-".repeat(17), "}".repeat(17));
        let mut tree = Node::from_yaml(&format!("deployments: {{a: {{command: ['{deep}', '${{TAG:?set TAG}}']}}}}")).unwrap();
        let found = interpolate(&mut tree, &variables());
        let messages: Vec<_> = found.violations.iter().map(|v| v.message.as_str()).collect();
        assert_eq!(messages[0], "defaults in defaults are nested deeper than 16 levels (line 1)");
        assert!(messages[1].starts_with("variable 'TAG' is required: set TAG"), "{messages:?}");
    }

    #[test]
    fn the_texts_of_a_manifest_have_one_limit() {
        let variables = Variables::from_pairs([("BIG", "x".repeat(1 << 20))]);
        let mut tree = Node::from_yaml("a: [$BIG, $BIG, $BIG, $BIG, $BIG]").unwrap();
        let found = interpolate(&mut tree, &variables);
        assert_eq!(found.violations.len(), 1);
        assert_eq!(found.violations[0].message, "with its variables replaced the manifest is larger than 4194304 bytes (line 1)");
    }

    #[test]
    fn keys_that_become_equal_are_an_error() {
        let mut tree = Node::from_yaml("deployments:\n  x-$A: {}\n  x-1: {}\n").unwrap();
        let found = interpolate(&mut tree, &variables());
        assert_eq!(found.violations[0].code, "manifest.key.duplicate");
    }

    #[test]
    fn config_data_is_interpolated_unless_disabled() {
        let written = "configs:\n  a: {data: {k: $A}}\n  b: {interpolate: false, data: {k: $A}}\n";
        let mut tree = Node::from_yaml(written).unwrap();
        interpolate(&mut tree, &variables());
        let of = |label: &str| tree.get("configs").unwrap().get(label).unwrap().get("data").unwrap().get("k").unwrap().clone();
        assert_eq!(of("a").value, Value::Text("1".into()));
        assert_eq!(of("b").value, Value::Text("$A".into()));
    }
}
