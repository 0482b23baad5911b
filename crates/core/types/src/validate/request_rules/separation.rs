//! Rules for the networks of a deployment, and for the mode `none`. What ring cannot enforce is invalid.

use crate::specification::spec_limits::MAX_NETWORKS;
use crate::{NetworkMode, Probe, Rule, RuntimeKind, Specification, Violation};

const MAX_NAME: usize = 100;

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    let mut fail = |path: &str, rule: Rule, message: String| {
        found.push(Violation::new(path, &format!("deployment.{path}"), rule, message));
    };
    let is_container = matches!(spec.runtime, RuntimeKind::Docker | RuntimeKind::Podman);
    let runtime = spec.runtime;
    for (path, names) in [("network.join", &spec.networks.open), ("network.join_internal", &spec.networks.internal)] {
        if names.is_empty() {
            continue;
        }
        if !is_container {
            fail(path, Rule::Mismatch, format!("runtime {runtime} cannot separate networks: use runtime docker or podman"));
        } else if spec.network != NetworkMode::Bridge {
            fail(path, Rule::Ambiguous, format!("network mode {} joins no network: use mode bridge", spec.network));
        } else if names.len() > MAX_NETWORKS {
            fail(path, Rule::TooMany, format!("the list has {} entries: write at most {MAX_NETWORKS}", names.len()));
        } else if let Some(name) = names.iter().find(|name| !is_network_name(name)) {
            let name: String = name.escape_debug().take(MAX_NAME).collect();
            fail(
                path,
                Rule::Invalid,
                format!("'{name}' is no name of a network: write 1 to {MAX_NAME} letters, digits, '-', '_' and '.'"),
            );
        }
    }
    if spec.networks.are_internal() && !spec.ports.is_empty() {
        let message = "internal networks publish no ports: add an open network to network.join, or use routes";
        fail("ports", Rule::Ambiguous, message.to_owned());
    }
    if spec.network != NetworkMode::None {
        return;
    }
    if !is_container {
        fail("network.mode", Rule::Mismatch, format!("runtime {runtime} always has a network: use runtime docker or podman"));
    }
    let connects = spec.health_checks.iter().any(|check| matches!(check.kind, Probe::Tcp { .. } | Probe::Http { .. }));
    if connects {
        fail("health_checks", Rule::Ambiguous, "no check can connect with network mode none: use the type command".to_owned());
    }
    for (path, is_set) in [
        ("ports", !spec.ports.is_empty()),
        ("routes", !spec.routes.is_empty()),
        ("network.allow_from", !spec.allow_from.is_empty()),
        ("network.aliases", !spec.aliases.is_empty()),
        ("network.resolve", spec.stable_name),
    ] {
        if is_set {
            fail(
                path,
                Rule::Ambiguous,
                format!("no client can connect with network mode none: remove {path}, or use mode bridge"),
            );
        }
    }
}

/// Compose and both engines accept these characters.
fn is_network_name(name: &str) -> bool {
    (1..=MAX_NAME).contains(&name.len()) && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}
