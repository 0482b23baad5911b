//! Names of actions in the audit log.

use axum::http::Method;

use crate::routes::resource_action;

/// Routes whose action does not follow from the method.
const ACTION_NAMES: &[(Method, &str, &str)] = &[
    (Method::POST, "/login", "session.login"),
    (Method::POST, "/login/oidc", "trust.login"),
    (Method::POST, "/login/oidc/start", "trust.start_login"),
    (Method::POST, "/trust-rules/{name}/test", "trust.test"),
    (Method::POST, "/logout", "session.logout"),
    (Method::POST, "/session", "session.login"),
    (Method::DELETE, "/session", "session.logout"),
    (Method::POST, "/deployments", "deployment.apply"),
    (Method::POST, "/deployments/{id}/restart", "deployment.restart"),
    (Method::POST, "/deployments/{id}/rollback", "deployment.rollback"),
    (Method::DELETE, "/anonymous-volumes/{namespace}/{name}", "deployment.delete_data"),
    (Method::POST, "/deployments/{id}/scale", "deployment.scale"),
    (Method::POST, "/deployments/{id}/stop", "deployment.stop"),
    (Method::POST, "/deployments/{id}/start", "deployment.start"),
    (Method::GET, "/deployments/{id}/logs", "deployment.logs"),
    (Method::GET, "/deployments/{id}/exec", "deployment.exec"),
    (Method::GET, "/deployments/{id}/attach", "deployment.attach"),
    (Method::POST, "/deployments/{id}/run", "deployment.run"),
    (Method::GET, "/deployments/{id}/forward", "deployment.forward"),
    (Method::GET, "/deployments/{id}/output", "deployment.logs"),
    (Method::POST, "/deployments/{id}/rerun-failed", "deployment.rerun_failed"),
    (Method::POST, "/deployments/{id}/promote", "deployment.promote"),
    (Method::POST, "/releases/{namespace}/{name}/rollback", "release.rollback"),
    (Method::POST, "/releases/{namespace}/{name}/abort", "release.abort"),
    (Method::POST, "/releases/{namespace}/{name}/promote", "release.promote"),
    (Method::POST, "/namespaces/{name}/blobs", "image.find_blobs"),
    (Method::PUT, "/namespaces/{name}/blobs/{digest}", "image.upload"),
    (Method::POST, "/namespaces/{name}/images", "image.push"),
    (Method::DELETE, "/namespaces/{name}/images", "image.delete"),
    (Method::POST, "/schedules/{id}/run", "schedule.run"),
    (Method::POST, "/schedules/{id}/suspend", "schedule.suspend"),
    (Method::POST, "/schedules/{id}/resume", "schedule.resume"),
    (Method::POST, "/volumes/transfers/{id}/cancel", "volume.cancel"),
    (Method::POST, "/volumes/{id}/move", "volume.move"),
    (Method::GET, "/volumes/{id}/export", "volume.export"),
    (Method::GET, "/imports/{namespace}/{name}", "volume.import"),
    (Method::POST, "/backups/{namespace}/{name}/restore", "volume.restore"),
    (Method::POST, "/backups/{namespace}/{name}/delete", "backup.delete"),
    (Method::POST, "/copies/{namespace}/{name}/adopt", "volume.adopt"),
    (Method::GET, "/backups/{namespace}/{name}/key", "backup.key"),
    (Method::POST, "/cluster/backup-targets/{name}/resume", "backup-target.resume"),
    (Method::POST, "/cluster/backup-targets/{name}/snapshots", "cluster.backup"),
    (Method::POST, "/secrets/rotate-key", "data-key.rotate"),
    (Method::POST, "/namespaces/{name}/prune", "namespace.prune"),
    (Method::GET, "/namespaces/{name}/audit", "namespace.audit"),
    (Method::GET, "/namespaces/{name}/logs", "namespace.logs"),
    (Method::GET, "/namespaces/{name}/requests", "namespace.requests"),
    (Method::DELETE, "/namespaces/{name}/logs", "namespace.delete_logs"),
    (Method::PUT, "/namespaces/{name}/security", "namespace.security"),
    (Method::PUT, "/namespaces/{name}/retention", "namespace.retention"),
    (Method::PUT, "/namespaces/{name}/network", "namespace.network"),
    (Method::POST, "/users/me/password", "user.change_password"),
    (Method::DELETE, "/tokens/{id}", "token.revoke"),
    (Method::POST, "/tokens/{id}/rotate", "token.rotate"),
    (Method::POST, "/webhooks/{id}/test", "webhook.test"),
    (Method::POST, "/webhooks/{id}/redeliver", "webhook.redeliver_all"),
    (Method::POST, "/webhooks/{id}/deliveries/{delivery}/redeliver", "webhook.redeliver"),
    (Method::POST, "/nodes/rebalance", "node.rebalance"),
    (Method::POST, "/nodes/{id}/prune", "node.prune"),
    (Method::PUT, "/nodes/{id}/ingress", "node.ingress"),
    (Method::POST, "/certificates/{host}/renew", "certificate.renew"),
    (Method::GET, "/cluster/snapshot", "cluster.snapshot"),
    (Method::GET, "/cluster/audit", "cluster.audit"),
    (Method::POST, "/cluster/ca/rotate", "authority.rotate"),
    (Method::POST, "/cluster/members/{id}/promote", "member.promote"),
    (Method::POST, "/cluster/transfer-leader", "cluster.transfer_leader"),
    (Method::DELETE, "/cluster/tokens/{id}", "join-token.revoke"),
];

/// Kinds of objects by path prefix, longest prefix first. Resources name their own actions.
const KINDS: &[(&str, &str)] = &[
    ("/cluster/backup-targets", "backup-target"),
    ("/backups", "backup"),
    ("/volumes", "volume"),
    ("/cluster/tokens", "join-token"),
    ("/cluster/members", "member"),
    ("/cluster/ca", "authority"),
    ("/cluster", "cluster"),
    ("/deployments", "deployment"),
    ("/overview", "deployment"),
    ("/canaries", "deployment"),
    ("/usage", "deployment"),
    ("/problems", "problem"),
    ("/events", "event"),
    ("/silences", "silence"),
    ("/images", "image"),
    ("/releases", "release"),
    ("/schedules", "schedule"),
    ("/secrets/rotate-key", "data-key"),
    ("/namespaces", "namespace"),
    ("/network", "network"),
    ("/ingress/traffic", "route"),
    ("/ingress/dns-zones", "dns-zone"),
    ("/ingress", "ingress"),
    ("/routes", "route"),
    ("/certificates", "certificate"),
    ("/session", "session"),
    ("/users", "user"),
    ("/tokens", "token"),
    ("/trust-rules", "trust"),
    ("/webhooks", "webhook"),
    ("/nodes", "node"),
    ("/node", "node"),
];

/// The name of a request's action: object kind and verb, such as `secret.delete`.
pub(crate) fn action_name(method: &Method, path: &str) -> String {
    if let Some((.., name)) = ACTION_NAMES.iter().find(|(m, p, _)| m == method && *p == path) {
        return (*name).to_owned();
    }
    let verb = match method.as_str() {
        "GET" | "HEAD" => "read",
        "POST" => "create",
        "PUT" | "PATCH" => "update",
        "DELETE" => "delete",
        _ => "other",
    };
    resource_action(path, verb).unwrap_or_else(|| {
        let kind = KINDS.iter().find(|(start, _)| path.starts_with(start)).map_or("server", |(_, kind)| kind);
        format!("{kind}.{verb}")
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::super::auth::ROUTES;
    use super::*;

    #[test]
    fn every_change_has_a_name_of_its_own() {
        let mut seen: BTreeMap<String, String> = BTreeMap::new();
        // The dashboard shares the names of login and logout, so that one filter finds all logins.
        for (method, path, _) in ROUTES.iter().filter(|(method, path, _)| method != Method::GET && *path != "/session") {
            let name = action_name(method, path);
            assert!(!name.starts_with("server."), "{method} {path} has no object kind");
            let route = format!("{method} {path}");
            assert_eq!(seen.insert(name.clone(), route.clone()), None, "{name} names {route} and another route");
        }
    }

    #[test]
    fn names_belong_to_routes() {
        for (method, path, name) in ACTION_NAMES {
            assert!(ROUTES.iter().any(|(m, p, _)| m == method && p == path), "{name}: {method} {path}");
        }
        assert_eq!(action_name(&Method::GET, "/secrets/{id}"), "secret.read");
        assert_eq!(action_name(&Method::PATCH, "/nodes/{id}"), "node.update");
    }

    #[test]
    fn resources_keep_their_released_names() {
        for (method, path, name) in [
            (Method::GET, "/secrets", "secret.read"),
            (Method::POST, "/secrets", "secret.put"),
            (Method::DELETE, "/secrets/{id}", "secret.delete"),
            (Method::GET, "/secrets/rotate-key", "data-key.read"),
            (Method::POST, "/configs", "config.create"),
            (Method::PUT, "/configs/{id}", "config.update"),
            (Method::POST, "/volumes", "volume.create"),
            (Method::DELETE, "/volumes/{id}", "volume.delete"),
        ] {
            assert_eq!(action_name(&method, path), name);
        }
    }
}
