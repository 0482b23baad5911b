//! Reads a deployment: applies the defaults that depend on other fields, and checks the rules.

use ring_types::{ContainerOptions, Kind, Name, OnNodeLoss, Rule, RuntimeKind, Specification, check};

use super::deployment_table::{DEPLOYMENT, DeploymentFields};
use super::lifecycle::RestartFields;
use super::name::object_name;
use super::network::NetworkFields;
use super::placement::{PlacementFields, Replicas};
use super::{ignored, private};
use crate::manifest::defaults;
use crate::manifest::entries::DeploymentEntry;
use crate::manifest::spellings::short_forms;
use crate::manifest::syntax::{Entry, MAX_DEPLOYMENTS, Node, Value};
use crate::manifest::table::{FieldPath, Reader};
use crate::model::{WarningKind, Warnings};

pub(super) fn deployments(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Vec<DeploymentEntry>> {
    check_count(reader, node.entries().map_or(0, <[Entry]>::len), at)?;
    let entries = reader.map(node, at)?;
    Some(entries.iter().filter_map(|entry| read_deployment(reader, &entry.key, Some(entry.line), &entry.value)).collect())
}

/// Reports too many deployments, and then returns `None`.
pub(crate) fn check_count(reader: &mut Reader, count: usize, at: &FieldPath) -> Option<()> {
    if count > MAX_DEPLOYMENTS {
        reader.fail(at, 0, Rule::TooMany, format!("{count} deployments in one manifest, at most {MAX_DEPLOYMENTS}"));
        return None;
    }
    Some(())
}

/// Reads a deployment and adds its errors to `reader`. Returns `None` if the errors leave no usable deployment. `key_line` is the
/// line of the key that provides the default of the name.
pub(crate) fn read_deployment(
    reader: &mut Reader,
    label: &str,
    key_line: Option<u32>,
    written: &Node,
) -> Option<DeploymentEntry> {
    let at = FieldPath::new(format!("deployments.{label}"), "deployment");
    let mut node = written.clone();
    short_forms::write_out(reader, &mut node, &at);
    let placeholder = Name::new("unnamed").ok()?;
    let spec = Specification::new(placeholder.clone(), placeholder, Kind::Worker, RuntimeKind::Docker, "");
    let mut read = DeploymentFields::new(spec);
    reader.has_private_command = private::has_private_command(&node);
    let fields = DEPLOYMENT.read(reader, &node, &at, &mut read)?;
    let name = object_name(reader, &fields, read.name, label, key_line);
    let namespace = if fields.get("namespace").is_some() { read.namespace } else { Some(defaults::namespace()) };
    let mut spec = read.spec;
    match read.replicas {
        Replicas::Count(count) => spec.replicas = count,
        Replicas::All => spec.every_node = true,
    }
    PlacementFields { rules: spec.placement, group: spec.node_group } = read.placement;
    RestartFields { on: spec.restart_on, policy: spec.restart } = read.restart;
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
    // The rules reject a `keep` that a job has written.
    spec.keep_anonymous = !read.replaces_anonymous && (spec.kind == Kind::Worker || fields.get("anonymous_volumes").is_some());
    spec.config = read.config.config;
    NetworkFields {
        mode: spec.network,
        allow_from: spec.allow_from,
        aliases: spec.aliases,
        stable_name: spec.stable_name,
        round_robin: spec.round_robin,
        networks: spec.networks,
    } = read.network;
    // The rules of a schedule limit the length of the name.
    if let Some(name) = name.as_ref().filter(|_| spec.schedule.is_some()) {
        spec.name.clone_from(name);
    }
    apply_rules(reader, &spec, &at, &node);
    private::check(reader, &mut spec, &node, &at);
    let mut warnings = Warnings::of(WarningKind::IgnoredField, reader.take_warnings());
    warnings.extend(ignored::warnings(&spec, written));
    spec.name = name?;
    spec.namespace = namespace?;
    Some(DeploymentEntry { label: label.to_owned(), spec, registry_password: read.config.password, warnings })
}

/// Applies the rules of `ring_types`, and adds the full path and the line to each violation.
fn apply_rules(reader: &mut Reader, spec: &Specification, at: &FieldPath, node: &Node) {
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
