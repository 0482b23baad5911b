//! Replaces the variables in a manifest.
//!
//! The replacement works on the parsed tree, so that no value can change the structure of the manifest.

use std::collections::BTreeSet;

use ring_types::{Parallel, Rule, Schedule, Violation};

use super::expand::{Expander, Unresolved, UnresolvedReason};
use super::values::Variables;
use crate::MAX_BODY;
use crate::manifest::syntax::{Entry, MAX_MISTAKES, Node, Value, truncate};

/// Errors and warnings of the replacement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Interpolated {
    /// Variables without a value in fields that require one.
    pub violations: Vec<Violation>,
    /// Variables without a value that were not replaced.
    pub warnings: Vec<String>,
}

/// Maximum number of reported warnings. The others are only counted.
const MAX_WARNINGS: usize = 100;

/// Replaces the variables of a manifest. A variable without a value is an error in keys and in `name`, `namespace` and `image`.
/// In other places, the text does not change and there is a warning. With `strict`, it is always an error.
///
/// In a command, some variables are left to the shell of the instance: those that the deployment sets in `environment`, and those
/// that the script sets itself. All texts together cannot exceed the maximum size of a manifest.
pub fn interpolate(tree: &mut Node, variables: &Variables, strict: bool) -> Interpolated {
    let mut walk = Interpolator {
        variables,
        strict,
        remaining_bytes: MAX_BODY,
        unreported: 0,
        deployment_variables: BTreeSet::new(),
        result: Interpolated::default(),
    };
    walk.node(tree, &mut Vec::new());
    walk.finish()
}

struct Interpolator<'a> {
    variables: &'a Variables,
    strict: bool,
    /// Number of bytes that all texts together may still grow.
    remaining_bytes: usize,
    /// Number of unreported errors and warnings.
    unreported: usize,
    /// Variables in the `environment` of the current deployment, and those that ring sets for it.
    deployment_variables: BTreeSet<String>,
    result: Interpolated,
}

impl Interpolator<'_> {
    fn node(&mut self, node: &mut Node, path: &mut Vec<String>) {
        match &mut node.value {
            Value::Text(text) => {
                let needed = self.strict || is_identity(path);
                *text = self.text(text, node.line, path, needed);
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
        if matches!(path.as_slice(), [top, _] if top == "deployments") {
            self.deployment_variables = own_variables(entries);
        }
        let mut keys = BTreeSet::new();
        for entry in entries {
            path.push(entry.key.clone());
            entry.key = self.text(&entry.key, entry.line, path, true);
            path.pop();
            if !keys.insert(entry.key.clone()) {
                let message = format!("duplicate key '{}' after the variables are replaced", entry.key);
                self.fail(path, entry.line, "manifest.key", Rule::Duplicate, &message);
            }
            if verbatim && entry.key == "data" {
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

    fn text(&mut self, text: &str, line: u32, path: &[String], needed: bool) -> String {
        if !text.contains('$') {
            return text.to_owned();
        }
        let mut work = Expander::new(self.variables, self.remaining_bytes);
        let Ok(out) = work.replace(text) else {
            let message = format!("with its variables replaced the manifest is larger than {MAX_BODY} bytes");
            self.fail(path, line, "manifest.variable", Rule::TooLarge, &message);
            return String::new();
        };
        self.remaining_bytes = work.remaining_bytes;
        let sets = |name: &str| self.deployment_variables.contains(name) || script_assigns(text, name);
        let is_own = |problem: &Unresolved| is_command(path) && problem.unset().is_some_and(sets);
        let problems: Vec<_> = work.unresolved.into_iter().filter(|problem| !is_own(problem)).collect();
        for problem in problems {
            self.report_unresolved(&problem, text, line, path, needed);
        }
        out
    }

    fn report_unresolved(&mut self, problem: &Unresolved, text: &str, line: u32, path: &[String], needed: bool) {
        if needed || matches!(problem.reason, UnresolvedReason::Nested | UnresolvedReason::Required) {
            let verbatim = if is_data(path) { "; interpolate: false keeps all data of a config as it is" } else { "" };
            let message = format!("{}{verbatim}", problem.message());
            self.fail(path, line, "manifest.variable", Rule::Unset, &message);
        } else {
            let subject = if is_password(path) { "the password".to_owned() } else { format!("'{}'", truncate(text)) };
            self.warn(format!("{}, {subject} stays as it is written (line {line})", problem.summary()));
        }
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

fn own_variables(deployment: &[Entry]) -> BTreeSet<String> {
    let field = |key: &str| deployment.iter().find(|entry| entry.key == key).map(|entry| &entry.value.value);
    let mut names: BTreeSet<String> = match field("environment") {
        Some(Value::Map(entries)) => entries.iter().map(|entry| entry.key.clone()).collect(),
        Some(Value::List(items)) => items.iter().filter_map(assigned_name).collect(),
        _ => BTreeSet::new(),
    };
    if field("completions").is_some() {
        names.extend([Parallel::INDEX_VARIABLE, Parallel::COUNT_VARIABLE].map(str::to_owned));
    }
    if field("schedule").is_some() {
        names.insert(Schedule::TIME_VARIABLE.to_owned());
    }
    names
}

/// The name in a text `NAME=value`.
fn assigned_name(item: &Node) -> Option<String> {
    let Value::Text(text) = &item.value else { return None };
    text.split_once('=').map(|(name, _)| name.to_owned())
}

/// True if the script sets the variable: `NAME=…`, `for NAME in …` or `read NAME`.
fn script_assigns(script: &str, name: &str) -> bool {
    let in_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    script.match_indices(name).any(|(at, _)| {
        let (before, after) = (&script[..at], &script[at + name.len()..]);
        if before.ends_with(|c| in_name(c) || c == '$' || c == '{') || after.starts_with(in_name) {
            return false;
        }
        let statement = before.rsplit([';', '|', '&', '\n', '(']).next().unwrap_or_default();
        let is_prefix = |word: &&str| matches!(*word, "do" | "then" | "while" | "until" | "if" | "!") || word.contains('=');
        let command = statement.split_whitespace().find(|word| !is_prefix(word));
        after.starts_with('=') || (before.ends_with(char::is_whitespace) && matches!(command, Some("for" | "read")))
    })
}

/// True for texts that a shell in the instance can read: the command, and commands of health checks.
fn is_command(path: &[String]) -> bool {
    match path {
        [top, _, field, ..] if top == "deployments" && field == "command" => true,
        [top, _, field, .., last] => top == "deployments" && field == "health_checks" && last == "command",
        _ => false,
    }
}

fn is_config(path: &[String]) -> bool {
    matches!(path, [top, _] if top == "configs")
}

fn is_data(path: &[String]) -> bool {
    matches!(path, [top, _, field, ..] if top == "configs" && field == "data")
}

/// True for passwords. Messages never contain them, because the output can become part of a log.
fn is_password(path: &[String]) -> bool {
    matches!(path, [.., config, field] if config == "config" && field == "password")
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
        assert_eq!(interpolate(&mut tree, &variables(), false), Interpolated::default());
        let entry = &tree.get("deployments").unwrap().entries().unwrap()[0];
        assert_eq!(entry.value.entries().unwrap().len(), 1);
        assert_eq!(entry.value.get("image").unwrap().value, Value::Text("x\nkind: job # ${A} {".into()));
    }

    #[test]
    fn an_unset_variable_is_an_error_in_names_and_a_warning_elsewhere() {
        let written = "deployments:\n  t-${ID}:\n    name: t-${ID}\n    image: i:$TAG\n    command: [sh, -c, 'serve $PORT']\n";
        let mut tree = Node::from_yaml(written).unwrap();
        let found = interpolate(&mut tree, &variables(), false);
        let facts: Vec<_> = found.violations.iter().map(|v| v.message.split(": ").next().unwrap()).collect();
        assert_eq!(facts, ["variable 'ID' is not set", "variable 'ID' is not set", "variable 'TAG' is not set"]);
        assert_eq!(found.warnings, ["variable 'PORT' is not set, 'serve $PORT' stays as it is written (line 5)"]);
        let mut tree = Node::from_yaml(written).unwrap();
        let found = interpolate(&mut tree, &variables(), true).violations;
        assert_eq!(found.len(), 4);
        assert_eq!(
            (found[3].property_path.as_str(), found[3].message.as_str()),
            (
                "deployments.t-${ID}.command[2]",
                "variable 'PORT' is not set: set it in the environment or in --env-file, write ${PORT:-default}, or $$PORT for \
                 the text itself (line 5)"
            )
        );
    }

    #[test]
    fn a_command_keeps_the_variables_that_its_own_deployment_sets() {
        let written =
            "deployments:\n  a: {command: [sh, -c, 'echo $OWN $OTHER'], environment: {OWN: $OWN}}\n  b: {command: [$OWN]}";
        let mut tree = Node::from_yaml(written).unwrap();
        let found = interpolate(&mut tree, &variables(), true).violations;
        let paths: Vec<_> = found.iter().map(|v| (v.property_path.as_str(), v.message.split('\'').nth(1).unwrap())).collect();
        assert_eq!(
            paths,
            [
                ("deployments.a.command[2]", "OTHER"),
                ("deployments.a.environment.OWN", "OWN"),
                ("deployments.b.command[0]", "OWN")
            ]
        );
    }

    #[test]
    fn a_script_keeps_the_variables_that_it_sets() {
        let script = "i=0; for file in *; do read -r line; read word; echo $i $file $word $line $other; i=$((i+1)); done";
        let mut tree = Node::from_yaml(&format!("deployments: {{a: {{command: [sh, -c, '{script}']}}}}")).unwrap();
        let found = interpolate(&mut tree, &variables(), true).violations;
        let names: Vec<_> = found.iter().map(|v| v.message.split('\'').nth(1).unwrap()).collect();
        assert_eq!(names, ["other"]);
        assert!(
            !script_assigns("DB_URL=x", "URL") && !script_assigns("x $URL=1 ${URL=2}", "URL") && script_assigns("(URL=1)", "URL")
        );
    }

    #[test]
    fn a_missing_variable_of_a_config_names_the_way_to_keep_its_text() {
        let mut tree = Node::from_yaml("configs: {web: {data: {site.conf: 'proxy $host;'}}}").unwrap();
        let found = interpolate(&mut tree, &variables(), true);
        assert!(found.violations[0].message.contains("interpolate: false"), "{:?}", found.violations);
    }

    #[test]
    fn required_variables_and_depth_limits_apply_without_strict_mode() {
        let deep = format!("{}x{}", "${B:-".repeat(17), "}".repeat(17));
        let mut tree = Node::from_yaml(&format!("deployments: {{a: {{command: ['{deep}', '${{TAG:?set TAG}}']}}}}")).unwrap();
        let found = interpolate(&mut tree, &variables(), false);
        let messages: Vec<_> = found.violations.iter().map(|v| v.message.as_str()).collect();
        assert_eq!(messages[0], "defaults in defaults are nested deeper than 16 levels (line 1)");
        assert!(messages[1].starts_with("variable 'TAG' is required: set TAG"), "{messages:?}");
    }

    #[test]
    fn the_texts_of_a_manifest_have_one_limit() {
        let variables = Variables::from_pairs([("BIG", "x".repeat(1 << 20))]);
        let mut tree = Node::from_yaml("a: [$BIG, $BIG, $BIG, $BIG, $BIG]").unwrap();
        let found = interpolate(&mut tree, &variables, false);
        assert_eq!(found.violations.len(), 1);
        assert_eq!(found.violations[0].message, "with its variables replaced the manifest is larger than 4194304 bytes (line 1)");
    }

    #[test]
    fn a_password_with_a_dollar_sign_is_not_repeated_in_the_warning() {
        let written = "deployments: {a: {config: {username: u$x, password: hus$h}}}";
        let mut tree = Node::from_yaml(written).unwrap();
        let found = interpolate(&mut tree, &variables(), false);
        assert_eq!(
            found.warnings,
            [
                "variable 'x' is not set, 'u$x' stays as it is written (line 1)",
                "variable 'h' is not set, the password stays as it is written (line 1)"
            ]
        );
    }

    #[test]
    fn keys_that_become_equal_are_an_error() {
        let mut tree = Node::from_yaml("deployments:\n  x-$A: {}\n  x-1: {}\n").unwrap();
        let found = interpolate(&mut tree, &variables(), false);
        assert_eq!(found.violations[0].code, "manifest.key.duplicate");
    }

    #[test]
    fn config_data_is_interpolated_unless_disabled() {
        let written = "configs:\n  a: {data: {k: $A}}\n  b: {interpolate: false, data: {k: $A}}\n";
        let mut tree = Node::from_yaml(written).unwrap();
        interpolate(&mut tree, &variables(), true);
        let of = |label: &str| tree.get("configs").unwrap().get(label).unwrap().get("data").unwrap().get("k").unwrap().clone();
        assert_eq!(of("a").value, Value::Text("1".into()));
        assert_eq!(of("b").value, Value::Text("$A".into()));
    }
}
