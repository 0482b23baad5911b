//! Constraints, and the services that rely on a common host.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::context::{Context, Service};
use super::mount::{Mount, Storage};
use super::ports::has_loopback_port;
use crate::manifest::compose::model::{Item, Rank};

/// A project has one group, so that a later link between two groups needs no move of their data.
pub(super) const GROUP: &str = "host";
/// Each node has its own version of these paths, and services exchange no data through them.
const SYSTEM_PATHS: &str = "/proc /sys /dev /etc/localtime /etc/timezone /etc/machine-id /etc/os-release /etc/passwd /etc/group \
                            /etc/ssl/certs /lib/modules /usr/share/zoneinfo /run/udev /run/dbus /var/lib/docker";
/// Parts of the labels that programs read through the socket of the engine.
const DISCOVERY_LABELS: [&str; 8] =
    ["traefik.", "caddy", "nginx-proxy", "ofelia.", "homepage.", "autoheal", "watchtower", "docker-volume-backup."];

pub(super) fn translate(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) {
    let written = &service["deploy"]["placement"];
    let (mut constraints, mut nodes) = (Vec::new(), Vec::new());
    for constraint in written["constraints"].children() {
        let compact: String = constraint.as_str().split_whitespace().collect();
        if let Some(label) = compact.strip_prefix("node.labels.") {
            constraints.push(constraint.with(label));
        } else if let Some(node) = compact.strip_prefix("node.hostname==") {
            nodes.push(constraint.with(node));
        } else if compact.starts_with("node.hostname!=") {
            cx.report
                .reject(constraint, "ring cannot exclude a node by its name: give it a label, and write node.labels.NAME!=VALUE");
        } else if compact != "node.platform.os==linux" {
            cx.report.warn_about(
                Rank::Behaviour,
                constraint,
                &compact,
                "ring ignores {}: use node.labels or node.hostname==NAME",
            );
        }
    }
    out.set("placement.nodes", Item::from_iter(nodes));
    out.set("placement.constraints", Item::from_iter(constraints));
    out.set("placement.max_per_node", &written["max_replicas_per_node"]);
    let spread = written["preferences"].children().find_map(|one| one["spread"].as_str().strip_prefix("node.labels."));
    out.set("placement.spread", spread.unwrap_or_default());
}

/// The members of [`GROUP`]. Services with a common volume need no group, because the volume has one node.
pub(super) fn services_of_one_host<'a>(cx: &Context<'a>, mounts: &BTreeMap<&str, Vec<Mount>>) -> BTreeSet<&'a str> {
    let (mut folders, mut members) = (Vec::new(), Vec::new());
    for service in cx.services.iter().filter(|service| !service.is_global()) {
        for mount in &mounts[service.name] {
            let Storage::Host(source) = &mount.storage else { continue };
            let path = Path::new(source.as_str());
            if path.ends_with("docker.sock") || path.ends_with("podman.sock") || path == "/var/run" || path == "/run" {
                let reason = "the socket of the engine shows only one node, and containers with the names of ring: give each \
                              service that it must show x-ring: {placement: {group: host}}, unless it has labels for a proxy";
                cx.report.warn(Rank::Behaviour, &mount.item, reason);
                members.extend(cx.services.iter().filter(|other| is_discovered(other)).chain([service]));
            } else if is_user_path(path) {
                let reason = "absolute paths belong to the node, and ring uploads nothing to {}: for existing files, use a \
                              relative path, or select their node with x-ring.placement";
                cx.report.warn_about(Rank::Data, &mount.item, source.as_str(), reason);
                folders.push((service, path));
            }
        }
    }
    for (service, path) in &folders {
        let overlaps = |other: &Path| other.starts_with(path) || path.starts_with(other);
        if folders.iter().any(|(other, other_path)| other.name != service.name && overlaps(other_path)) {
            members.push(service);
        }
    }
    if cx.services.len() > 1 && cx.services.iter().any(|service| connects_to_host(service) && !service.is_global()) {
        let publishes = |service: &Service<'_>| !service["ports"].is_empty() && !service.has_several_instances();
        members.extend(cx.services.iter().filter(|service| connects_to_host(service) || publishes(service)));
    }
    members.into_iter().filter(|service| !service.is_global()).map(|service| service.name).collect()
}

/// One proxy on the host must reach all these ports. Replicas need several nodes for their port.
pub(super) fn services_of_one_proxy<'a>(cx: &Context<'a>) -> BTreeSet<&'a str> {
    let is_free = |service: &&Service<'_>| service["deploy"]["placement"].is_empty() && service["x-ring"]["placement"].is_empty();
    let local = cx.services.iter().filter(|service| has_loopback_port(service) && !service.has_several_instances());
    let names: BTreeSet<_> = local.filter(is_free).map(|service| service.name).collect();
    if names.len() > 1 { names } else { BTreeSet::new() }
}

fn is_user_path(path: &Path) -> bool {
    let is_system = SYSTEM_PATHS.split(' ').any(|system| path.starts_with(system));
    path.parent().is_some() && (!is_system || path.starts_with("/dev/shm") || path.starts_with("/var/lib/docker/volumes"))
}

fn is_discovered(service: &Service<'_>) -> bool {
    let has_label = service["labels"].entries().any(|(name, _)| DISCOVERY_LABELS.iter().any(|part| name.contains(part)));
    has_label || !service["label_file"].is_empty() || service["environment"].find("VIRTUAL_HOST").is_some()
}

fn connects_to_host(service: &Service<'_>) -> bool {
    service.uses_host_network() || service["extra_hosts"].children().any(|host| host.as_str().ends_with("host-gateway"))
}
