//! The section `deploy` of a service: replicas, resources, restarts and placement.

use super::build::{Object, field, text, texts};
use super::converter::Converter;
use super::health::duration;
use super::{devices, reasons};
use crate::manifest::syntax::{Entry, Node, Value};

pub(super) fn convert(work: &mut Converter<'_>, path: &str, is_job: bool, deploy: &Node, out: &mut Object) {
    for entry in deploy.entries().unwrap_or_default() {
        let path = format!("{path}.{}", entry.key);
        match entry.key.as_str() {
            "replicas" => out.set("replicas", entry.value.value.clone()),
            "resources" => resources(work, &path, &entry.value, out),
            "restart_policy" => restart_policy(work, &path, is_job, &entry.value, out),
            "placement" => placement(work, &path, &entry.value, out),
            "mode" if text(&entry.value) == Some("global") => {
                work.note(path, entry.line, "ring has no instance on each node: write replicas and placement.max_per_node: 1");
            }
            "mode" => {}
            key => work.note(path, entry.line, reasons::deploy(key)),
        }
    }
}

fn resources(work: &mut Converter<'_>, path: &str, resources: &Node, out: &mut Object) {
    for (section, target) in [("limits", "limits"), ("reservations", "requests")] {
        let Some(amounts) = resources.get(section) else { continue };
        for entry in amounts.entries().unwrap_or_default() {
            match (entry.key.as_str(), text(&entry.value)) {
                ("cpus", Some(cpus)) => set_amount(out, target, "cpu", cpus.to_owned()),
                ("memory", Some(memory)) => set_amount(out, target, "memory", memory_amount(memory)),
                ("devices", _) => devices::gpus(work, &format!("{path}.{section}.devices"), &entry.value, out),
                (key, _) => {
                    work.note(
                        format!("{path}.{section}.{key}"),
                        entry.line,
                        "ring reserves and limits only cpu, memory and GPUs",
                    );
                }
            }
        }
    }
}

/// Sets a limit or request.
pub(super) fn set_amount(out: &mut Object, section: &str, key: &str, amount: String) {
    let mut resources = out.object("resources");
    let mut amounts = resources.object(section);
    amounts.set(key, amount);
    resources.set(section, amounts);
    out.set("resources", resources);
}

/// The same amount with the units of ring. All units of Compose are powers of 1024.
pub(super) fn memory_amount(written: &str) -> String {
    let lower = written.to_lowercase();
    let digits = lower.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(lower.len());
    let unit = match &lower[digits..] {
        "" | "b" => "",
        "k" | "kb" | "kib" => "Ki",
        "m" | "mb" | "mib" => "Mi",
        "g" | "gb" | "gib" => "Gi",
        "t" | "tb" | "tib" => "Ti",
        _ => return written.to_owned(),
    };
    format!("{}{unit}", &lower[..digits])
}

fn restart_policy(work: &mut Converter<'_>, path: &str, is_job: bool, policy: &Node, out: &mut Object) {
    let attempts = policy.get("max_attempts");
    if is_job {
        if let Some(attempts) = attempts {
            out.set("retries", attempts.value.clone());
        }
        return;
    }
    let mut restart = Object::default();
    match (field(policy, "condition"), attempts) {
        (Some("none"), _) => restart.set("max", Value::Number("0".to_owned())),
        (_, Some(attempts)) => restart.set("max", attempts.value.clone()),
        _ => {}
    }
    if let Some(delay) = policy.get("delay").and_then(|delay| duration(work, &format!("{path}.delay"), delay)) {
        restart.set("backoff", delay);
    }
    if let Some(window) = policy.get("window") {
        work.note(format!("{path}.window"), window.line, "ring resets the count of restarts after restart.max_backoff");
    }
    out.set_filled("restart", restart);
}

fn placement(work: &mut Converter<'_>, path: &str, placement: &Node, out: &mut Object) {
    let (mut found, mut constraints, mut nodes) = (Object::default(), Vec::new(), Vec::new());
    for constraint in placement.get("constraints").map(texts).unwrap_or_default() {
        let compact: String = constraint.split_whitespace().collect();
        if let Some(label) = compact.strip_prefix("node.labels.") {
            constraints.push(label.to_owned());
        } else if let Some(node) = compact.strip_prefix("node.hostname==") {
            nodes.push(node.to_owned());
        } else {
            let reason = format!("ring has no constraint '{constraint}': write one with a label of the nodes");
            work.note(format!("{path}.constraints"), placement.line, reason);
        }
    }
    if let Some(Value::List(preferences)) = placement.get("preferences").map(|node| &node.value) {
        let label = preferences.iter().find_map(|one| field(one, "spread")?.strip_prefix("node.labels."));
        if let Some(label) = label {
            found.set("spread", label);
        }
    }
    if let Some(Entry { value, .. }) =
        placement.entries().unwrap_or_default().iter().find(|entry| entry.key == "max_replicas_per_node")
    {
        found.set("max_per_node", value.value.clone());
    }
    found.set_filled("nodes", nodes);
    found.set_filled("constraints", constraints);
    out.set_filled("placement", found);
}
