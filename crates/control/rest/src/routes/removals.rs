//! Names what a new version removes from a deployment: routes, their access rules, backups and mounts.

use ring_state::State;
use ring_types::ingress::RouteDefinition;
use ring_types::{MountSpec, Specification, VolumeKind};

/// One warning with all removed parts. `before` is the state before the request.
pub(super) fn warnings(before: &State, new: &Specification) -> Vec<String> {
    let Some(current) = before.deployment_named(&new.namespace, &new.name) else { return Vec::new() };
    // Until the end of an update, the old version still has these parts.
    let old = before.parent_of(current).unwrap_or(current);
    let parts = removed(&old.spec, new);
    if parts.is_empty() { Vec::new() } else { vec![format!("this version removes {}", parts.join(", "))] }
}

fn removed(old: &Specification, new: &Specification) -> Vec<String> {
    let routes = old.routes.iter().flat_map(|route| of_route(route, new));
    routes.chain(old.volumes.iter().flat_map(|mount| of_mount(mount, new))).collect()
}

fn of_route(old: &RouteDefinition, spec: &Specification) -> Vec<String> {
    let key = old.key();
    let Some(new) = spec.routes.iter().find(|route| route.key() == key) else { return vec![format!("the route {key}")] };
    let rules = [
        ("allow", !old.rules.allow.is_empty() && new.rules.allow.is_empty()),
        ("basic_auth", old.rules.basic_auth.is_some() && new.rules.basic_auth.is_none()),
        ("rate_limit", old.rules.rate_limit.is_some() && new.rules.rate_limit.is_none()),
    ];
    rules.iter().filter(|(_, is_removed)| *is_removed).map(|(rule, _)| format!("the rule {rule} of the route {key}")).collect()
}

/// A mount of data counts as removed if its source is no longer mounted. Files only need another source at their path, because
/// the names of generated configs change with their contents.
fn of_mount(old: &MountSpec, spec: &Specification) -> Vec<String> {
    let has_data = matches!(old.kind, VolumeKind::Volume | VolumeKind::Bind) && !old.source.is_empty() && old.upload.is_none();
    let is_kept = |new: &&MountSpec| {
        if has_data { new.kind == old.kind && new.source == old.source } else { new.destination == old.destination }
    };
    let kept: Vec<_> = spec.volumes.iter().filter(is_kept).collect();
    let source = if has_data { format!(" of {}", old.source) } else { String::new() };
    let mount = kept.is_empty().then(|| format!("the mount{source} at {}", old.destination));
    let loses_backup = old.backup.is_some() && kept.iter().all(|new| new.backup.is_none());
    mount.into_iter().chain(loses_backup.then(|| format!("the scheduled backups of volume {}", old.source))).collect()
}

#[cfg(test)]
mod tests {
    use ring_api::manifest::Manifest;
    use serde_json::{Value, json};

    use super::*;

    fn spec(routes: &Value, volumes: &Value) -> Specification {
        let manifest = json!({ "deployments": { "web": { "image": "web", "routes": routes, "volumes": volumes } } });
        Manifest::from_json(manifest.to_string().as_bytes()).unwrap().deployments.remove(0).spec
    }

    #[test]
    fn removed_routes_rules_mounts_and_backups_are_named() {
        let data = json!({ "type": "volume", "source": "data", "destination": "/data" });
        let mut saved = data.clone();
        saved["backup"] = json!({ "target": "s3", "schedule": "@daily", "mode": "live" });
        let routes = json!([{ "host": "a.test", "port": 80, "allow": ["10.0.0.0/8"] }, { "host": "b.test", "port": 80 }]);
        let old = spec(&routes, &json!([saved, "/srv/files:/files"]));
        assert_eq!(removed(&old, &old), [""; 0]);

        let new = spec(&json!([{ "host": "a.test", "port": 8080 }]), &json!([data, "/srv/other:/files"]));
        let expected = [
            "the rule allow of the route a.test/",
            "the route b.test/",
            "the scheduled backups of volume data",
            "the mount of /srv/files at /files",
        ];
        assert_eq!(removed(&old, &new), expected);
    }
}
