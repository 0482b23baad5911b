//! The field `env_file` of a manifest and of its deployments.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use ring_types::{Rule, Violation, without_error_number};

use super::edit::{add, deployments, take};
use crate::manifest::fields::EnvFile;
use crate::manifest::spellings::short_forms;
use crate::manifest::syntax::{Node, Value, documents};
use crate::manifest::table::{FieldPath, FromNode, Reader};
use crate::manifest::variables::dotenv::EnvReader;
use crate::manifest::variables::{Variables, interpolate};

type ReadText<'a> = &'a dyn Fn(&str) -> io::Result<String>;

/// Removes the top-level `env_file`, and returns its values below the `given` ones. `cut` gets each value that lost a part.
pub fn take_variables(
    tree: &mut Node,
    given: &Variables,
    read: ReadText<'_>,
    cut: &mut Vec<Violation>,
) -> Result<Variables, Vec<Violation>> {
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
    Ok(Variables::from_pairs(used_values(values, |name| given.get(name).is_some(), cut)).overridden_by(given.clone()))
}

/// Moves the values of the env files of each deployment into its `environment`. The variables must be replaced, because these
/// values are final.
pub fn take_env_files(tree: &mut Node, variables: &Variables, read: ReadText<'_>, cut: &mut Vec<Violation>) -> Vec<Violation> {
    let mut reader = Reader::default();
    for (_, at, deployment) in deployments(tree) {
        let Some(field) = take(deployment, "env_file") else { continue };
        let values = read_files(&mut reader, &field, &at.field("env_file"), variables, read);
        let mut environment = take(deployment, "environment").unwrap_or(Node { value: Value::Map(Vec::new()), line: field.line });
        short_forms::write_out_environment(&mut reader, &mut environment, &at.field("environment"));
        let written: BTreeSet<_> = environment.entries().unwrap_or_default().iter().map(|entry| entry.key.clone()).collect();
        for (name, value) in used_values(values, |name| written.contains(name), cut) {
            add(&mut environment, &name, Value::Text(value), field.line);
        }
        add(deployment, "environment", environment.value, environment.line);
    }
    reader.into_violations()
}

/// Each value, with the problem of one that refers to a variable without a value.
type Values = BTreeMap<String, (String, Option<Violation>)>;

fn used_values(values: Values, is_overridden: impl Fn(&str) -> bool, cut: &mut Vec<Violation>) -> Vec<(String, String)> {
    let used = values.into_iter().filter(|(name, _)| !is_overridden(name));
    used.inspect(|(_, (_, problem))| cut.extend(problem.clone())).map(|(name, (value, _))| (name, value)).collect()
}

fn read_files(reader: &mut Reader, field: &Node, at: &FieldPath, variables: &Variables, read: ReadText<'_>) -> Values {
    let items = match &field.value {
        Value::List(items) => items.iter().enumerate().map(|(i, item)| (item, at.index(i))).collect(),
        _ => vec![(field, at.clone())],
    };
    let mut values = Values::new();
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
        let earlier = values.iter().map(|(name, (value, _))| (name.clone(), value.clone()));
        let known = Variables::from_pairs(earlier).overridden_by(variables.clone());
        let mut file = EnvReader::new(&known);
        let result = if raw { file.read_raw(&text) } else { file.read(&text) };
        reader.ok_or_fail(result.map_err(|error| format!("'{path}', {error}")), item, &at);
        let incomplete = BTreeSet::from_iter(file.incomplete);
        for (name, value) in file.assignments {
            let message =
                || format!("'{path}' uses a variable without a value in {name}: set it, or keep the $ with single quotes");
            let problem =
                incomplete.contains(&name).then(|| Violation::new(&at.path, "manifest.env_file", Rule::Invalid, message()));
            values.insert(name, (value, problem));
        }
    }
    values
}
