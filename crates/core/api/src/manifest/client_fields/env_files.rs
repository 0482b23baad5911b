//! The field `env_file` of a manifest and of its deployments.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use ring_types::{Rule, ValuePlace, Violation, without_error_number};

use super::edit::{add, deployments, take};
use crate::manifest::fields::EnvFile;
use crate::manifest::origins::mark;
use crate::manifest::spellings::short_forms;
use crate::manifest::syntax::{MAX_MISTAKES, Node, Value, documents};
use crate::manifest::table::{FieldPath, FromNode, Reader};
use crate::manifest::variables::dotenv::EnvReader;
use crate::manifest::variables::{Interpolated, Interpolator, Needed, Variables, incomplete_value, interpolate};

type ReadText<'a> = &'a dyn Fn(&str) -> io::Result<String>;

/// Replaces the variables of a manifest, and its fields `env_file` with their values. Also returns all variables of the manifest.
///
/// # Errors
/// The violations of the top-level `env_file`, without which the other results would mislead.
pub fn replace_variables(
    tree: &mut Node,
    given: &Variables,
    read: ReadText<'_>,
    needed: Needed,
) -> Result<(Variables, Interpolated), Vec<Violation>> {
    let variables = take_variables(tree, given, read, needed)?;
    let mut walk = Interpolator::new(tree, &variables, needed);
    walk.replace_values(tree);
    let read_if_needed = |path: &str| if needed == Needed::Names { Ok(String::new()) } else { read(path) };
    let (violations, lack_env_file) = take_env_files(tree, &variables, &read_if_needed);
    let mut found = walk.replace_commands(tree);
    found.violations.extend(violations);
    Ok((variables, Interpolated { lack_env_file, ..found }))
}

/// Removes the top-level `env_file`, and returns its values below the `given` ones.
fn take_variables(tree: &mut Node, given: &Variables, read: ReadText<'_>, needed: Needed) -> Result<Variables, Vec<Violation>> {
    // In a single deployment, the field sets the environment of the instances.
    let field = if documents::is_deployment(tree) { None } else { take(tree, "env_file") };
    let Some(mut field) = field else { return Ok(given.clone()) };
    let (mut reader, at) = (Reader::default(), FieldPath::new("env_file", "manifest.env_file"));
    let unset = interpolate(&mut field, given).violations;
    if !unset.is_empty() {
        return Err(unset.into_iter().map(|one| Violation { property_path: at.path.clone(), ..one }).collect());
    }
    let (mut values, _) = read_files(&mut reader, &field, &at, given, read);
    values.retain(|name, _| given.get(name).is_none());
    if needed == Needed::Everything {
        reader.violations.extend(problems(&values));
    }
    if !reader.violations.is_empty() {
        return Err(reader.into_violations());
    }
    Ok(as_variables(&values).overridden_by(given.clone()))
}

/// Moves the values of the env files of each deployment into its `environment`. The variables must be replaced, because these
/// values are final. Also returns the labels of the deployments that lack an optional file.
fn take_env_files(tree: &mut Node, variables: &Variables, read: ReadText<'_>) -> (Vec<Violation>, Vec<String>) {
    let mut reader = Reader::default();
    let mut lacking = Vec::new();
    for (label, at, deployment) in deployments(tree) {
        let Some(field) = take(deployment, "env_file") else { continue };
        let (mut values, lacks_file) = read_files(&mut reader, &field, &at.field("env_file"), variables, read);
        if lacks_file {
            lacking.push(label);
        }
        let mut environment = take(deployment, "environment").unwrap_or(Node { value: Value::Map(Vec::new()), line: field.line });
        short_forms::write_out_environment(&mut reader, &mut environment, &at.field("environment"));
        let written: BTreeSet<_> = environment.entries().unwrap_or_default().iter().map(|entry| entry.key.clone()).collect();
        values.retain(|name, _| !written.contains(name));
        reader.violations.extend(problems(&values));
        mark(deployment, values.keys().map(|name| ValuePlace::Variable(name).to_string()).collect());
        for (name, (value, _)) in values {
            add(&mut environment, &name, Value::Text(value), field.line);
        }
        add(deployment, "environment", environment.value, environment.line);
    }
    (reader.into_violations(), lacking)
}

/// Each value, with the problem of one that refers to a variable without a value.
type Values = BTreeMap<String, (String, Option<Violation>)>;

fn problems(values: &Values) -> impl Iterator<Item = Violation> {
    values.values().filter_map(|(_, problem)| problem.clone()).take(MAX_MISTAKES)
}

fn as_variables(values: &Values) -> Variables {
    let mut variables = Variables::from_pairs(values.iter().map(|(name, (value, _))| (name, value)));
    variables.incomplete = values.iter().filter(|(_, (_, problem))| problem.is_some()).map(|(name, _)| name.clone()).collect();
    variables
}

/// Also returns whether an optional file is missing.
fn read_files(reader: &mut Reader, field: &Node, at: &FieldPath, variables: &Variables, read: ReadText<'_>) -> (Values, bool) {
    let items = match &field.value {
        Value::List(items) => items.iter().enumerate().map(|(i, item)| (item, at.index(i))).collect(),
        _ => vec![(field, at.clone())],
    };
    let mut values = Values::new();
    let mut lacks_file = false;
    for (item, at) in items {
        let Some(EnvFile { path, required, raw }) = EnvFile::from_node(reader, item, &at) else { continue };
        let text = match read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound && !required => {
                lacks_file = true;
                continue;
            }
            Err(error) => {
                let cause = error.to_string();
                let message =
                    format!("cannot read '{path}': {}: name a text file, relative to the manifest", without_error_number(&cause));
                reader.fail(&at, item.line, Rule::Invalid, message);
                continue;
            }
        };
        let known = as_variables(&values).overridden_by(variables.clone());
        let mut file = EnvReader::new(&known);
        let result = if raw { file.read_raw(&text) } else { file.read(&text) };
        reader.ok_or_fail(result.map_err(|error| format!("'{path}', {error}")), item, &at);
        for (name, value) in file.assignments {
            let violation =
                || Violation::new(&at.path, "manifest.env_file", Rule::Invalid, format!("'{path}': {}", incomplete_value(&name)));
            let problem = file.incomplete.contains(&name).then(violation);
            values.insert(name, (value, problem));
        }
    }
    (values, lacks_file)
}
