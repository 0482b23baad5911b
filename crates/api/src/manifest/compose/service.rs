//! Converts a service to a deployment.

use super::build::{Object, field, pairs, split_at_colons, text, texts};
use super::converter::Converter;
use super::{deploy, devices, environment, files, health, mounts, ports, reasons};
use crate::manifest::fields::DEPLOYMENT;
use crate::manifest::syntax::documents::is_extension;
use crate::manifest::syntax::{Entry, Node, Value};

/// A service with its position in the Compose file.
struct Service<'a> {
    name: &'a str,
    node: &'a Node,
    path: String,
    is_job: bool,
}

/// Returns `None` if the profiles of the service are not active.
pub(super) fn convert(work: &mut Converter<'_>, entry: &Entry) -> Option<Object> {
    let (name, node) = (entry.key.as_str(), &entry.value);
    let path = format!("services.{name}");
    if !is_active(work, node) {
        let profiles = node.get("profiles").map(texts).unwrap_or_default().join(", ");
        let reason = format!("the service belongs to the profiles {profiles}: convert it with --profile NAME");
        work.note(path, entry.line, reason);
        return None;
    }
    let is_job = is_job(work, name, node);
    let service = Service { name, node, path, is_job };
    let mut out = Object::default();
    if let Some(namespace) = work.namespace() {
        out.set("namespace", namespace);
    }
    if is_job {
        out.set("kind", "job");
    }
    for field in node.entries().unwrap_or_default().iter().filter(|field| !is_extension(&field.key)) {
        convert_field(work, &service, field, &mut out);
    }
    program(work, &service, &mut out);
    out.set_filled("environment", environment::convert(work, &service.path, node));
    let mut all_mounts = node
        .get("volumes")
        .map(|items| mounts::convert(work, name, &format!("{}.volumes", service.path), items))
        .unwrap_or_default();
    for map in ["configs", "secrets"] {
        all_mounts.extend(node.get(map).map(|items| files::mounts(work, &service.path, map, items)).unwrap_or_default());
    }
    out.set_filled("volumes", all_mounts);
    set_image(work, &service, &mut out);
    out.sort(&DEPLOYMENT.layout.section.names());
    Some(out)
}

fn is_active(work: &Converter<'_>, service: &Node) -> bool {
    let profiles = service.get("profiles").map(texts).unwrap_or_default();
    profiles.is_empty() || profiles.iter().any(|profile| work.project.profiles.contains(profile))
}

/// True if the service runs once: another service waits for its end, or Compose does not restart it.
fn is_job(work: &Converter<'_>, name: &str, service: &Node) -> bool {
    let conditions = work.dependents.get(name).map(Vec::as_slice).unwrap_or_default();
    if conditions.iter().any(|condition| condition == "service_completed_successfully") {
        return true;
    }
    let mode = service.get("deploy").and_then(|deploy| field(deploy, "mode")).unwrap_or_default();
    let runs_once = matches!(field(service, "restart"), Some(policy) if policy == "no" || policy.starts_with("on-failure"));
    let serves = !conditions.is_empty() || ["ports", "expose", "healthcheck"].into_iter().any(|key| service.get(key).is_some());
    mode.ends_with("-job") || (runs_once && !serves)
}

fn convert_field(work: &mut Converter<'_>, service: &Service<'_>, entry: &Entry, out: &mut Object) {
    let path = format!("{}.{}", service.path, entry.key);
    let value = &entry.value;
    match entry.key.as_str() {
        // Other functions convert these fields together.
        "image" | "build" | "command" | "entrypoint" | "environment" | "env_file" | "volumes" | "configs" | "secrets"
        | "profiles" => {}
        "scale" => out.set("replicas", value.value.clone()),
        "restart" => restart(work, &path, service.is_job, entry, out),
        "ports" if field(service.node, "network_mode") == Some("host") => {
            work.note(path, entry.line, "with the network of the host, the instance uses the ports of the node");
        }
        "ports" => {
            let found = ports::convert(work, &path, value);
            out.set_filled("ports", found);
        }
        "labels" => out.set_filled("labels", labels(value)),
        "healthcheck" => {
            let found = health::convert(work, &path, service.is_job, value);
            out.set_filled("health_checks", found.into_iter().collect::<Vec<_>>());
        }
        "deploy" => deploy::convert(work, &path, service.is_job, value, out),
        "depends_on" => {
            let found = dependencies(work, &path, value);
            out.set_filled("depends_on", found);
        }
        "cpus" => deploy::set_amount(out, "limits", "cpu", text(value).unwrap_or_default().to_owned()),
        "mem_limit" => deploy::set_amount(out, "limits", "memory", deploy::memory_amount(text(value).unwrap_or_default())),
        "mem_reservation" => {
            deploy::set_amount(out, "requests", "memory", deploy::memory_amount(text(value).unwrap_or_default()));
        }
        "stop_grace_period" => {
            if let Some(grace) = health::duration(work, &path, value) {
                out.set("stop_grace", grace);
            }
        }
        "stop_signal" if text(value) == Some("SIGTERM") => {}
        "cap_add" | "cap_drop" | "ulimits" | "shm_size" | "sysctls" | "extra_hosts" | "tmpfs" | "read_only" => {
            out.set_filled(&entry.key, value.value.clone());
        }
        "devices" => devices::convert(work, &path, value, out),
        "gpus" => devices::gpus(work, &path, value, out),
        "user" => user(work, &path, entry, out),
        "privileged" => set_user(out, "privileged", value.value.clone()),
        "pull_policy" => pull_policy(work, &path, entry, out),
        "network_mode" => match text(value) {
            Some("host") => {
                let mut network = Object::default();
                network.set("mode", "host");
                out.set("network", network);
            }
            Some("bridge") => {}
            other => work.note(
                path,
                entry.line,
                format!("ring has no network mode '{}', only bridge and host", other.unwrap_or_default()),
            ),
        },
        key => work.note(path, entry.line, reasons::service(key)),
    }
}

fn labels(node: &Node) -> Object {
    let mut found = Object::default();
    for (name, value) in pairs(node) {
        found.set(&name, value.unwrap_or_default());
    }
    found
}

/// Sets the image. A service without one is built by Compose, so its manifest takes the image from a variable.
fn set_image(work: &mut Converter<'_>, service: &Service<'_>, out: &mut Object) {
    let build = service.node.entries().unwrap_or_default().iter().find(|entry| entry.key == "build");
    let image = field(service.node, "image");
    let variable = format!("{}_IMAGE", service.name.to_uppercase().replace(['-', '.'], "_"));
    if let Some(build) = build {
        let next =
            image.map_or_else(|| format!("set {variable} to its name"), |image| format!("{image} has to be in a registry"));
        let reason = format!("ring does not build images: build and push the image; {next}");
        work.note(format!("{}.build", service.path), build.line, reason);
    }
    match (image, build) {
        (Some(image), _) => out.set("image", image),
        (None, Some(_)) => out.set("image", format!("${{{variable}:?build and push the image of {}}}", service.name)),
        (None, None) => work.note(&service.path, service.node.line, "the service has no image: write one into the manifest"),
    }
}

/// Sets the command. ring passes it to the entrypoint of the image, and cannot replace the entrypoint.
fn program(work: &mut Converter<'_>, service: &Service<'_>, out: &mut Object) {
    let entry = |key: &str| service.node.entries().unwrap_or_default().iter().find(|entry| entry.key == key);
    let mut command = Vec::new();
    if let Some(entrypoint) = entry("entrypoint") {
        command = words(&entrypoint.value);
        let reason = "ring keeps the entrypoint of the image and passes this program to it: check that the image starts it";
        work.note(format!("{}.entrypoint", service.path), entrypoint.line, reason);
    }
    command.extend(entry("command").map(|command| words(&command.value)).unwrap_or_default());
    out.set_filled("command", command);
}

fn words(node: &Node) -> Vec<String> {
    match &node.value {
        Value::Text(text) => shlex::split(text).unwrap_or_else(|| vec![text.clone()]),
        _ => texts(node),
    }
}

fn restart(work: &mut Converter<'_>, path: &str, is_job: bool, entry: &Entry, out: &mut Object) {
    let policy = text(&entry.value).unwrap_or_default();
    let limit = policy.strip_prefix("on-failure").map(|rest| rest.trim_start_matches(':'));
    match (policy, limit) {
        (_, Some(limit)) if is_job && !limit.is_empty() => out.set("retries", Value::Number(limit.to_owned())),
        (_, Some("")) if is_job => work.note(path, entry.line, "a job has a limited number of attempts: write retries"),
        (_, Some(limit)) => {
            work.note(path, entry.line, "ring restarts a worker after every exit, not only after a failure");
            if !limit.is_empty() {
                let mut restart = Object::default();
                restart.set("max", Value::Number(limit.to_owned()));
                out.set("restart", restart);
            }
        }
        ("always" | "unless-stopped", _) if is_job => {
            work.note(path, entry.line, "other services wait for the end of this one, so it is a job");
        }
        ("no", _) if is_job => {}
        ("always" | "unless-stopped" | "no", _) => out.set("restart", policy),
        _ => work.note(path, entry.line, format!("ring has no restart policy '{policy}'")),
    }
}

fn dependencies(work: &mut Converter<'_>, path: &str, node: &Node) -> Vec<Value> {
    let conditions: Vec<(String, &str, u32)> = match &node.value {
        Value::Map(entries) => entries
            .iter()
            .map(|entry| (entry.key.clone(), field(&entry.value, "condition").unwrap_or("service_started"), entry.line))
            .collect(),
        _ => texts(node).into_iter().map(|name| (name, "service_started", node.line)).collect(),
    };
    let mut found = Vec::new();
    for (name, condition, line) in conditions {
        let required = work.file.get("services").and_then(|services| services.get(&name));
        if required.is_none_or(|required| !is_active(work, required)) {
            work.note(path, line, format!("the service {name} is not converted, so nothing waits for it"));
            continue;
        }
        let mut dependency = Object::default();
        dependency.set("deployment", name);
        dependency.set("condition", if condition == "service_completed_successfully" { "completed" } else { "running" });
        found.push(dependency.into());
    }
    found
}

fn user(work: &mut Converter<'_>, path: &str, entry: &Entry, out: &mut Object) {
    let written = text(&entry.value).unwrap_or_default();
    let parts = split_at_colons(written);
    for (key, number) in [("id", parts.first().copied()), ("group", parts.get(1).copied())] {
        match number {
            Some(number) if !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit()) => {
                set_user(out, key, Value::Number(number.to_owned()));
            }
            Some(number) if number.contains('$') => set_user(out, key, number.into()),
            Some("root") => set_user(out, key, Value::Number("0".to_owned())),
            Some(name) => work.note(path, entry.line, format!("ring needs the number of '{name}', not its name")),
            None => {}
        }
    }
}

fn set_user(out: &mut Object, key: &str, value: Value) {
    let mut config = out.object("config");
    let mut user = config.object("user");
    user.set(key, value);
    config.set("user", user);
    out.set("config", config);
}

fn pull_policy(work: &mut Converter<'_>, path: &str, entry: &Entry, out: &mut Object) {
    let policy = match text(&entry.value) {
        Some("always") => "Always",
        Some("missing" | "if_not_present") => "IfNotPresent",
        Some("never") => "Never",
        _ => return work.note(path, entry.line, "ring pulls an image always, if it is missing, or never"),
    };
    let mut config = out.object("config");
    config.set("image_pull_policy", policy);
    out.set("config", config);
}
