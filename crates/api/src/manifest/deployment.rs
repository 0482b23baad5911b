//! Deployments of a manifest.

use std::collections::BTreeMap;

use ring_types::{ContainerOptions, DeploymentSpec, Kind, Name, OnNodeLoss, Rule, RuntimeKind, check};

use super::defaults;
use super::fields;
use super::job::ParallelFields;
use super::parts::ImageFields;
use super::reader::{FieldPath, Fields, Reader};
use super::short_forms;
use super::table::parse_name;
use super::tree::{Entry, Node, Value};
use super::{DeploymentEntry, MAX_DEPLOYMENTS};

/// The fields of a deployment as they are written.
pub(super) struct DeploymentFields {
    pub(super) name: Option<Name>,
    pub(super) namespace: Option<Name>,
    pub(super) image: ImageFields,
    pub(super) on_node_loss: Option<OnNodeLoss>,
    pub(super) parallel: ParallelFields,
    pub(super) container: ContainerOptions,
    /// All other fields. It has a placeholder for the namespace and the name, so that an invalid name does not prevent the other
    /// checks.
    pub(super) spec: DeploymentSpec,
}

pub(super) fn deployments(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Vec<DeploymentEntry>> {
    let count = node.entries().map_or(0, <[Entry]>::len);
    if count > MAX_DEPLOYMENTS {
        let message = format!("{count} deployments in one manifest, at most {MAX_DEPLOYMENTS}");
        reader.fail(at, 0, Rule::TooMany, message);
        return None;
    }
    let entries = reader.map(node, at)?;
    Some(entries.iter().filter_map(|entry| read(reader, &entry.key, Some(entry.line), &entry.value)).collect())
}

/// Reads a deployment and adds its errors to `reader`. Returns `None` if the errors leave no usable deployment. `key_line` is the
/// line of the key that provides the default of the name.
pub(super) fn read(reader: &mut Reader, label: &str, key_line: Option<u32>, written: &Node) -> Option<DeploymentEntry> {
    let at = FieldPath::new(format!("deployments.{label}"), "deployment");
    let mut node = written.clone();
    short_forms::write_out(reader, &mut node, &at);
    let placeholder = Name::new("unnamed").ok()?;
    let spec = DeploymentSpec::new(placeholder.clone(), placeholder, Kind::Worker, RuntimeKind::Docker, "");
    let mut read = DeploymentFields {
        name: None,
        namespace: None,
        image: ImageFields::default(),
        on_node_loss: None,
        parallel: ParallelFields::default(),
        container: ContainerOptions::default(),
        spec,
    };
    let fields = fields::DEPLOYMENT.read(reader, &node, &at, &mut read)?;
    let name = name(reader, &fields, read.name, label, key_line);
    let namespace = if fields.get("namespace").is_some() { read.namespace } else { Some(defaults::namespace()) };
    let mut spec = read.spec;
    spec.parallel = read.parallel.combine(reader, &fields);
    spec.container = (read.container != ContainerOptions::default()).then(|| Box::new(read.container));
    if spec.kind == Kind::Job {
        spec.on_node_loss = OnNodeLoss::Fail;
        if spec.replicas != 1 {
            let ignored = format!("replicas: {} is ignored", spec.replicas);
            reader.warn(if spec.parallel.is_some() {
                format!("parallelism sets the number of instances, so {ignored}: remove replicas")
            } else {
                format!("a job runs only one instance, so {ignored}: for several instances, write completions and parallelism")
            });
            spec.replicas = 1;
        }
    }
    spec.on_node_loss = read.on_node_loss.unwrap_or(spec.on_node_loss);
    spec.reschedule_with_data = spec.kind == Kind::Worker && read.on_node_loss == Some(OnNodeLoss::Reschedule);
    spec.config = read.image.config;
    // The rules of a schedule limit the length of the name.
    if let Some(name) = name.as_ref().filter(|_| spec.schedule.is_some()) {
        spec.name.clone_from(name);
    }
    apply_rules(reader, &spec, &at, &node);
    let warnings = reader.take_warnings();
    spec.name = name?;
    spec.namespace = namespace?;
    Some(DeploymentEntry { label: label.to_owned(), spec, registry_password: read.image.password, warnings })
}

/// The name of an object: the field `name`, or the key of the object. `read` is the value of the field.
pub(super) fn name(
    reader: &mut Reader,
    fields: &Fields<'_>,
    read: Option<Name>,
    key: &str,
    key_line: Option<u32>,
) -> Option<Name> {
    if fields.get("name").is_some() {
        return read;
    }
    let Some(line) = key_line else {
        reader.missing(fields, "name");
        return None;
    };
    let name = parse_name(key);
    name.map_err(|error| reader.fail(&fields.at.keyed("name"), line, Rule::Invalid, format_args!("{error}: set name"))).ok()
}

/// Applies the rules of `ring_types`, and adds the full path and the line to each violation.
fn apply_rules(reader: &mut Reader, spec: &DeploymentSpec, at: &FieldPath, node: &Node) {
    for mut violation in check(spec) {
        let line = line_of(node, &violation.property_path);
        if line > 0 {
            violation.message = format!("{} (line {line})", violation.message);
        }
        violation.property_path = format!("{}.{}", at.path, violation.property_path);
        let known = reader.violations.iter().any(|v| v.property_path == violation.property_path);
        if !known {
            reader.add(violation);
        }
    }
}

/// The line of a path such as `ports[1].published`. If the path does not exist, the line of its nearest parent.
fn line_of(node: &Node, path: &str) -> u32 {
    // The keys of sysctls and extra_hosts contain dots.
    if let Some(value) = path.split_once('.').and_then(|(field, key)| node.get(field)?.get(key)) {
        return value.line;
    }
    let mut current = node;
    for part in path.split(['.', '[']) {
        let next = match (&current.value, part.strip_suffix(']').map(str::parse::<usize>)) {
            (Value::List(items), Some(Ok(index))) => items.get(index),
            _ => current.get(part),
        };
        match next {
            Some(next) => current = next,
            None => break,
        }
    }
    current.line
}

/// The labels of deployments in a dependency cycle. Empty if there is none.
pub(super) fn find_cycle(entries: &[DeploymentEntry]) -> Vec<String> {
    let mut by_name = BTreeMap::new();
    for (i, entry) in entries.iter().enumerate() {
        by_name.insert((entry.spec.namespace.as_str(), entry.spec.name.as_str()), i);
    }
    let next = |i: usize| {
        let spec = &entries[i].spec;
        spec.depends_on.iter().filter_map(|d| by_name.get(&(spec.namespace.as_str(), d.deployment.as_str())).copied()).collect()
    };
    // Repeatedly removes deployments without remaining dependencies. The rest is part of a cycle or depends on one.
    let edges: Vec<Vec<usize>> = (0..entries.len()).map(next).collect();
    let mut waiters: Vec<Vec<usize>> = vec![Vec::new(); entries.len()];
    let mut left: Vec<usize> = edges.iter().map(Vec::len).collect();
    for (from, to) in edges.iter().enumerate().flat_map(|(from, all)| all.iter().map(move |to| (from, *to))) {
        waiters[to].push(from);
    }
    let mut free: Vec<usize> = (0..entries.len()).filter(|i| left[*i] == 0).collect();
    while let Some(done) = free.pop() {
        for waiter in &waiters[done] {
            left[*waiter] -= 1;
            if left[*waiter] == 0 {
                free.push(*waiter);
            }
        }
    }
    (0..entries.len()).filter(|i| left[*i] > 0).map(|i| entries[i].label.clone()).collect()
}
