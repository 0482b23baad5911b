//! The field `env_file` of a manifest and of its deployments.

use std::collections::BTreeMap;
use std::io;

use ring_types::{Rule, Violation, without_error_number};

use super::edit::{add, deployments, take};
use crate::manifest::compat::short_forms;
use crate::manifest::compose::{read_env_file, read_raw_env_file};
use crate::manifest::fields::EnvFile;
use crate::manifest::syntax::{Node, Value, documents};
use crate::manifest::table::{FieldPath, FromNode, Reader};
use crate::manifest::variables::{Variables, interpolate};

type ReadText<'a> = &'a dyn Fn(&str) -> io::Result<String>;

/// Removes the top-level `env_file`, and returns its values below the `given` ones.
pub fn take_variables(tree: &mut Node, given: &Variables, read: ReadText<'_>) -> Result<Variables, Vec<Violation>> {
    // In a single deployment, the field sets the environment of the instances.
    let field = if documents::is_deployment(tree) { None } else { take(tree, "env_file") };
    let Some(mut field) = field else { return Ok(given.clone()) };
    let (mut reader, at) = (Reader::default(), FieldPath::new("env_file", "manifest.env_file"));
    let unset = interpolate(&mut field, given, true).violations;
    if !unset.is_empty() {
        return Err(unset.into_iter().map(|one| Violation { property_path: at.path.clone(), ..one }).collect());
    }
    let values = read_files(&mut reader, &field, &at, given, read);
    if !reader.violations.is_empty() {
        return Err(reader.into_violations());
    }
    Ok(Variables::from_pairs(values).overridden_by(given.clone()))
}

/// Moves the values of the env files of each deployment into its `environment`. The variables must be replaced, because these
/// values are final.
pub fn take_env_files(tree: &mut Node, variables: &Variables, read: ReadText<'_>) -> Vec<Violation> {
    let mut reader = Reader::default();
    for (_, at, deployment) in deployments(tree) {
        let Some(field) = take(deployment, "env_file") else { continue };
        let mut values = read_files(&mut reader, &field, &at.field("env_file"), variables, read);
        let mut environment = take(deployment, "environment").unwrap_or(Node { value: Value::Map(Vec::new()), line: field.line });
        short_forms::write_out_environment(&mut reader, &mut environment, &at.field("environment"));
        for entry in environment.entries().unwrap_or_default() {
            values.remove(&entry.key);
        }
        for (name, value) in values {
            add(&mut environment, &name, Value::Text(value), field.line);
        }
        add(deployment, "environment", environment.value, environment.line);
    }
    reader.into_violations()
}

fn read_files(
    reader: &mut Reader,
    field: &Node,
    at: &FieldPath,
    variables: &Variables,
    read: ReadText<'_>,
) -> BTreeMap<String, String> {
    let items = match &field.value {
        Value::List(items) => items.iter().enumerate().map(|(i, item)| (item, at.index(i))).collect(),
        _ => vec![(field, at.clone())],
    };
    let mut values = BTreeMap::new();
    for (item, at) in items {
        let Some(EnvFile { path, required, raw }) = EnvFile::from_node(reader, item, &at) else { continue };
        let text = match read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound && !required => continue,
            Err(error) => {
                let cause = error.to_string();
                let message =
                    format!("cannot read '{path}': {}: name a text file, relative to the manifest", without_error_number(&cause));
                reader.fail(&at, item.line, Rule::Invalid, message);
                continue;
            }
        };
        let known = Variables::from_pairs(values.clone()).overridden_by(variables.clone());
        let found = if raw { read_raw_env_file(&text, &known) } else { read_env_file(&text, &known) };
        values.extend(reader.ok_or_fail(found.map_err(|error| format!("'{path}', {error}")), item, &at).unwrap_or_default());
    }
    values
}
