//! The permission that each route requires. Routes without an entry are closed.

use axum::http::Method;

/// The objects that a kind covers, which decides the access of a token with limited namespaces.
#[derive(Clone, Copy)]
enum Reach {
    /// The token may read and change the objects of its namespaces.
    Namespace,
    /// The token may only read.
    Cluster,
    /// The objects expose data of all namespaces, so the token may not even read.
    AllNamespaces,
}

macro_rules! resources {
    ($($kind:ident = $word:literal, $reach:ident;)+) => {
        /// A kind of object, as in scopes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Resource {
            $($kind,)+
        }

        impl Resource {
            pub(crate) const ALL: &[Self] = &[$(Self::$kind),+];

            /// The name in scopes.
            pub(crate) const fn as_str(self) -> &'static str {
                match self { $(Self::$kind => $word),+ }
            }

            const fn reach(self) -> Reach {
                match self { $(Self::$kind => Reach::$reach),+ }
            }
        }
    };
}

resources! {
    Deployments = "deployments", Namespace;
    Secrets = "secrets", Namespace;
    Configs = "configs", Namespace;
    Volumes = "volumes", Namespace;
    Namespaces = "namespaces", Namespace;
    Users = "users", Cluster;
    Tokens = "tokens", Cluster;
    Webhooks = "webhooks", AllNamespaces;
    Nodes = "nodes", Cluster;
    Cluster = "cluster", Cluster;
}

impl Resource {
    /// Whether objects of this kind belong to a namespace. A token with limited namespaces may change only such objects.
    pub(crate) const fn in_namespace(self) -> bool {
        matches!(self.reach(), Reach::Namespace)
    }

    /// Whether objects of this kind expose data of all namespaces. A token with limited namespaces may not read them.
    pub(crate) const fn is_cluster_wide(self) -> bool {
        matches!(self.reach(), Reach::AllNamespaces)
    }
}

/// Read or write access.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Read,
    Write,
}

impl Verb {
    /// The name in scopes.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
        }
    }
}

/// The text form of a permission, as in scopes.
pub(crate) fn permission(verb: Verb, resource: Resource) -> String {
    format!("{}:{}", resource.as_str(), verb.as_str())
}

/// The requirement of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccessRule {
    /// No token.
    Public,
    /// Any valid token.
    Authenticated,
    Permission(Verb, Resource),
}

use AccessRule::{Authenticated, Permission, Public};
impl AccessRule {
    /// The text form in the OpenAPI document: `nothing`, `account` or a scope.
    pub(crate) fn permission(self) -> String {
        match self {
            Self::Public => "nothing".to_owned(),
            Self::Authenticated => "account".to_owned(),
            Self::Permission(verb, resource) => permission(verb, resource),
        }
    }
}

use Resource::{Cluster, Configs, Deployments, Namespaces, Nodes, Secrets, Tokens, Users, Volumes, Webhooks};
use Verb::{Read, Write};

/// Method, path and requirement of all routes.
pub(crate) const ROUTES: &[(Method, &str, AccessRule)] = &[
    (Method::GET, "/healthz", Public),
    (Method::GET, "/readyz", Public),
    (Method::GET, "/metrics", Public),
    (Method::GET, "/openapi.json", Public),
    (Method::GET, "/errors/{code}", Public),
    (Method::POST, "/login", Public),
    (Method::GET, "/login/oidc", Public),
    (Method::POST, "/login/oidc", Public),
    (Method::POST, "/login/oidc/start", Public),
    (Method::POST, "/logout", Authenticated),
    (Method::POST, "/session", Public),
    (Method::GET, "/session", Authenticated),
    (Method::DELETE, "/session", Authenticated),
    (Method::GET, "/deployments", Permission(Read, Deployments)),
    (Method::POST, "/deployments", Permission(Write, Deployments)),
    (Method::GET, "/deployments/{id}", Permission(Read, Deployments)),
    (Method::DELETE, "/deployments/{id}", Permission(Write, Deployments)),
    (Method::GET, "/deleted-workers", Permission(Read, Deployments)),
    (Method::DELETE, "/anonymous-volumes/{namespace}/{name}", Permission(Write, Deployments)),
    (Method::GET, "/deployments/{id}/logs", Permission(Read, Deployments)),
    (Method::GET, "/deployments/{id}/exec", Permission(Write, Deployments)),
    (Method::GET, "/deployments/{id}/attach", Permission(Write, Deployments)),
    (Method::POST, "/deployments/{id}/run", Permission(Write, Deployments)),
    (Method::GET, "/deployments/{id}/forward", Permission(Write, Deployments)),
    // A reader replaces the former one, and can stall the job.
    (Method::GET, "/deployments/{id}/output", Permission(Write, Deployments)),
    (Method::GET, "/deployments/{id}/events", Permission(Read, Deployments)),
    (Method::GET, "/deployments/{id}/metrics", Permission(Read, Deployments)),
    (Method::GET, "/deployments/{id}/health-checks", Permission(Read, Deployments)),
    (Method::GET, "/deployments/{id}/instances", Permission(Read, Deployments)),
    (Method::POST, "/deployments/{id}/restart", Permission(Write, Deployments)),
    (Method::POST, "/deployments/{id}/rollback", Permission(Write, Deployments)),
    (Method::GET, "/deployments/{id}/artifacts", Permission(Read, Deployments)),
    (Method::GET, "/deployments/{id}/artifacts/archive", Permission(Read, Deployments)),
    (Method::GET, "/deployments/{id}/indexes", Permission(Read, Deployments)),
    (Method::POST, "/deployments/{id}/rerun-failed", Permission(Write, Deployments)),
    (Method::POST, "/deployments/{id}/scale", Permission(Write, Deployments)),
    (Method::POST, "/deployments/{id}/stop", Permission(Write, Deployments)),
    (Method::POST, "/deployments/{id}/start", Permission(Write, Deployments)),
    (Method::POST, "/deployments/{id}/promote", Permission(Write, Deployments)),
    (Method::GET, "/canaries", Permission(Read, Deployments)),
    // The handlers also check the permission for the configs of a release.
    (Method::GET, "/releases", Permission(Read, Deployments)),
    (Method::GET, "/releases/{namespace}/{name}/{number}", Permission(Read, Deployments)),
    (Method::GET, "/releases/{namespace}/{name}/diff", Permission(Read, Deployments)),
    (Method::POST, "/releases/{namespace}/{name}/rollback", Permission(Write, Deployments)),
    (Method::POST, "/releases/{namespace}/{name}/abort", Permission(Write, Deployments)),
    (Method::POST, "/releases/{namespace}/{name}/promote", Permission(Write, Deployments)),
    (Method::GET, "/images", Permission(Read, Deployments)),
    (Method::GET, "/images/platforms", Permission(Read, Deployments)),
    (Method::POST, "/namespaces/{name}/blobs", Permission(Write, Deployments)),
    (Method::PUT, "/namespaces/{name}/blobs/{digest}", Permission(Write, Deployments)),
    (Method::POST, "/namespaces/{name}/images", Permission(Write, Deployments)),
    (Method::DELETE, "/namespaces/{name}/images", Permission(Write, Deployments)),
    (Method::GET, "/overview", Permission(Read, Deployments)),
    // The handlers also check the permission for each subject.
    (Method::GET, "/problems", Permission(Read, Deployments)),
    (Method::GET, "/events", Permission(Read, Deployments)),
    (Method::GET, "/usage", Permission(Read, Deployments)),
    (Method::GET, "/namespaces/{name}/requests", Permission(Read, Deployments)),
    (Method::GET, "/schedules", Permission(Read, Deployments)),
    (Method::GET, "/schedules/{id}", Permission(Read, Deployments)),
    (Method::POST, "/schedules/{id}/run", Permission(Write, Deployments)),
    (Method::POST, "/schedules/{id}/suspend", Permission(Write, Deployments)),
    (Method::POST, "/schedules/{id}/resume", Permission(Write, Deployments)),
    (Method::GET, "/secrets", Permission(Read, Secrets)),
    (Method::POST, "/secrets", Permission(Write, Secrets)),
    (Method::GET, "/secrets/rotate-key", Permission(Read, Secrets)),
    (Method::POST, "/secrets/rotate-key", Permission(Write, Secrets)),
    (Method::GET, "/secrets/{id}", Permission(Read, Secrets)),
    (Method::DELETE, "/secrets/{id}", Permission(Write, Secrets)),
    (Method::GET, "/configs", Permission(Read, Configs)),
    (Method::POST, "/configs", Permission(Write, Configs)),
    (Method::GET, "/configs/{id}", Permission(Read, Configs)),
    (Method::PUT, "/configs/{id}", Permission(Write, Configs)),
    (Method::DELETE, "/configs/{id}", Permission(Write, Configs)),
    (Method::GET, "/volumes", Permission(Read, Volumes)),
    (Method::POST, "/volumes", Permission(Write, Volumes)),
    (Method::GET, "/volumes/{id}", Permission(Read, Volumes)),
    (Method::DELETE, "/volumes/{id}", Permission(Write, Volumes)),
    (Method::GET, "/volumes/status", Permission(Read, Volumes)),
    (Method::GET, "/volumes/transfers", Permission(Read, Volumes)),
    (Method::GET, "/volumes/transfers/{id}", Permission(Read, Volumes)),
    (Method::POST, "/volumes/transfers/{id}/cancel", Permission(Write, Volumes)),
    (Method::POST, "/volumes/{id}/move", Permission(Write, Volumes)),
    (Method::GET, "/volumes/{id}/export", Permission(Write, Volumes)),
    (Method::GET, "/imports/{namespace}/{name}", Permission(Write, Volumes)),
    (Method::GET, "/backups/{namespace}/{name}", Permission(Read, Volumes)),
    (Method::POST, "/backups/{namespace}/{name}", Permission(Write, Volumes)),
    (Method::POST, "/backups/{namespace}/{name}/restore", Permission(Write, Volumes)),
    (Method::POST, "/backups/{namespace}/{name}/delete", Permission(Write, Volumes)),
    (Method::POST, "/copies/{namespace}/{name}/adopt", Permission(Write, Volumes)),
    (Method::GET, "/backups/{namespace}/{name}/key", Permission(Write, Cluster)),
    (Method::GET, "/cluster/backup-targets", Permission(Read, Cluster)),
    (Method::POST, "/cluster/backup-targets", Permission(Write, Cluster)),
    (Method::DELETE, "/cluster/backup-targets/{name}", Permission(Write, Cluster)),
    (Method::POST, "/cluster/backup-targets/{name}/resume", Permission(Write, Cluster)),
    (Method::POST, "/cluster/backup-targets/{name}/snapshots", Permission(Write, Cluster)),
    (Method::GET, "/namespaces", Permission(Read, Namespaces)),
    (Method::POST, "/namespaces", Permission(Write, Namespaces)),
    (Method::GET, "/namespaces/{name}", Permission(Read, Namespaces)),
    (Method::DELETE, "/namespaces/{name}", Permission(Write, Namespaces)),
    (Method::GET, "/namespaces/{name}/audit", Permission(Read, Namespaces)),
    // The security level controls access to hosts, so the permission for namespaces is not sufficient.
    (Method::PUT, "/namespaces/{name}/security", Permission(Write, Cluster)),
    (Method::POST, "/namespaces/{name}/prune", Permission(Write, Deployments)),
    (Method::GET, "/namespaces/{name}/retention", Permission(Read, Deployments)),
    (Method::PUT, "/namespaces/{name}/retention", Permission(Write, Deployments)),
    (Method::GET, "/namespaces/{name}/logs", Permission(Read, Deployments)),
    (Method::DELETE, "/namespaces/{name}/logs", Permission(Write, Deployments)),
    (Method::GET, "/users", Permission(Read, Users)),
    (Method::POST, "/users", Permission(Write, Users)),
    (Method::GET, "/users/me", Authenticated),
    (Method::POST, "/users/me/password", Authenticated),
    (Method::GET, "/users/{id}", Permission(Read, Users)),
    (Method::PUT, "/users/{id}", Permission(Write, Users)),
    (Method::DELETE, "/users/{id}", Permission(Write, Users)),
    (Method::GET, "/tokens", Permission(Read, Tokens)),
    (Method::POST, "/tokens", Permission(Write, Tokens)),
    (Method::GET, "/tokens/{id}", Permission(Read, Tokens)),
    (Method::DELETE, "/tokens/{id}", Permission(Write, Tokens)),
    (Method::POST, "/tokens/{id}/rotate", Permission(Write, Tokens)),
    (Method::GET, "/trust-rules", Permission(Read, Tokens)),
    (Method::POST, "/trust-rules", Permission(Write, Tokens)),
    (Method::DELETE, "/trust-rules/{name}", Permission(Write, Tokens)),
    (Method::POST, "/trust-rules/{name}/test", Permission(Read, Tokens)),
    (Method::GET, "/webhooks", Permission(Read, Webhooks)),
    (Method::POST, "/webhooks", Permission(Write, Webhooks)),
    (Method::GET, "/webhooks/{id}", Permission(Read, Webhooks)),
    (Method::DELETE, "/webhooks/{id}", Permission(Write, Webhooks)),
    (Method::POST, "/webhooks/{id}/test", Permission(Write, Webhooks)),
    (Method::POST, "/webhooks/{id}/redeliver", Permission(Write, Webhooks)),
    (Method::GET, "/webhooks/{id}/deliveries", Permission(Read, Webhooks)),
    (Method::POST, "/webhooks/{id}/deliveries/{delivery}/redeliver", Permission(Write, Webhooks)),
    (Method::GET, "/silences", Permission(Read, Webhooks)),
    (Method::PUT, "/silences", Permission(Write, Webhooks)),
    (Method::GET, "/nodes/usage", Permission(Read, Nodes)),
    (Method::GET, "/node/get", Permission(Read, Nodes)),
    (Method::GET, "/nodes", Permission(Read, Nodes)),
    (Method::GET, "/nodes/disks", Permission(Read, Nodes)),
    (Method::GET, "/nodes/rebalance", Permission(Read, Nodes)),
    (Method::POST, "/nodes/rebalance", Permission(Write, Nodes)),
    (Method::GET, "/nodes/{id}", Permission(Read, Nodes)),
    (Method::PATCH, "/nodes/{id}", Permission(Write, Nodes)),
    (Method::DELETE, "/nodes/{id}", Permission(Write, Nodes)),
    (Method::POST, "/nodes/{id}/prune", Permission(Write, Nodes)),
    (Method::GET, "/nodes/{id}/usage", Permission(Read, Nodes)),
    (Method::GET, "/nodes/{id}/tunnels", Permission(Read, Nodes)),
    (Method::GET, "/nodes/{id}/paths", Permission(Read, Nodes)),
    (Method::GET, "/network", Permission(Read, Cluster)),
    (Method::PUT, "/network", Permission(Write, Cluster)),
    // The cluster network changes the routes and packet filters of hosts.
    (Method::PUT, "/namespaces/{name}/network", Permission(Write, Cluster)),
    (Method::GET, "/ingress", Permission(Read, Cluster)),
    (Method::PUT, "/ingress", Permission(Write, Cluster)),
    (Method::GET, "/ingress/dns-zones", Permission(Read, Cluster)),
    // A zone gives its namespaces certificates for all its names, and runs a job of any namespace.
    (Method::POST, "/ingress/dns-zones", Permission(Write, Cluster)),
    (Method::DELETE, "/ingress/dns-zones/{name}", Permission(Write, Cluster)),
    // An ingress node receives the private keys of all routes.
    (Method::PUT, "/nodes/{id}/ingress", Permission(Write, Cluster)),
    (Method::GET, "/routes", Permission(Read, Deployments)),
    (Method::GET, "/ingress/traffic", Permission(Read, Deployments)),
    (Method::GET, "/certificates", Permission(Read, Deployments)),
    (Method::POST, "/certificates/{host}/renew", Permission(Write, Deployments)),
    (Method::GET, "/cluster", Permission(Read, Cluster)),
    (Method::POST, "/cluster/ca/rotate", Permission(Write, Cluster)),
    // A snapshot contains all encrypted values, password hashes, and the encrypted key of the certificate authority.
    (Method::GET, "/cluster/snapshot", Permission(Write, Cluster)),
    (Method::GET, "/cluster/audit", Permission(Read, Cluster)),
    (Method::GET, "/cluster/members", Permission(Read, Cluster)),
    (Method::POST, "/cluster/members/{id}/promote", Permission(Write, Cluster)),
    (Method::DELETE, "/cluster/members/{id}", Permission(Write, Cluster)),
    (Method::POST, "/cluster/transfer-leader", Permission(Write, Cluster)),
    (Method::GET, "/cluster/tokens", Permission(Read, Cluster)),
    (Method::POST, "/cluster/tokens", Permission(Write, Cluster)),
    (Method::DELETE, "/cluster/tokens/{id}", Permission(Write, Cluster)),
];

/// The requirement of a route, or `None` for an unknown route.
pub(crate) fn access_rule(method: &Method, path: &str) -> Option<AccessRule> {
    let method = if method == Method::HEAD { &Method::GET } else { method };
    ROUTES.iter().find(|(m, p, _)| m == method && *p == path).map(|(_, _, need)| *need)
}

/// Whether the table has a permission to read and one to write the path `list` + `rest`. The compiler evaluates this for each
/// resource, and constant code cannot use `==` for texts or methods.
pub(crate) const fn has_permissions(list: &str, rest: &str) -> bool {
    let (mut reads, mut writes, mut rows) = (false, false, ROUTES);
    while let [(_, path, rule), others @ ..] = rows {
        if let Some((start, end)) = path.split_at_checked(list.len())
            && start.eq_ignore_ascii_case(list)
            && end.eq_ignore_ascii_case(rest)
        {
            reads |= matches!(rule, Permission(Read, _));
            writes |= matches!(rule, Permission(Write, _));
        }
        rows = others;
    }
    reads && writes
}

/// The supported methods of a path, for the header `Allow`.
pub(crate) fn methods(path: &str) -> String {
    let own = ROUTES.iter().filter(|(_, p, _)| *p == path).map(|(method, ..)| method.as_str());
    own.flat_map(|method| if method == "GET" { vec!["GET", "HEAD"] } else { vec![method] }).collect::<Vec<_>>().join(", ")
}

/// All scopes that a token can have.
pub(crate) fn scopes() -> Vec<String> {
    // Users see only their own tokens, so no scope covers them.
    let resources = Resource::ALL.iter().filter(|resource| **resource != Tokens);
    let mut scopes: Vec<_> = resources.flat_map(|&resource| [permission(Read, resource), permission(Write, resource)]).collect();
    scopes.push("admin".to_owned());
    scopes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resource_needs_rows_to_read_and_to_write() {
        assert!(has_permissions("/volumes", "") && has_permissions("/volumes", "/{id}"));
        assert!(!has_permissions("/backups", "") && !has_permissions("/volume", ""));
        assert!(!has_permissions("/schedules", "/{id}"), "the path has no row to write");
    }

    #[test]
    fn the_scopes_are_the_released_ones() {
        let kinds = "deployments secrets configs volumes namespaces users webhooks nodes cluster".split(' ');
        let expected = kinds.flat_map(|kind| [format!("{kind}:read"), format!("{kind}:write")]).chain(["admin".to_owned()]);
        assert_eq!(scopes(), expected.collect::<Vec<_>>());
    }
}
