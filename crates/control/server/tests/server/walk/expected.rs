//! The specification of all permissions. The rules of the program are repeated intentionally, so that each change needs two
//! edits.

use ring_api::resource::Resource;
use ring_state::Role;

macro_rules! listed {
    ($($kind:ident),+) => {
        /// The kinds with the four common routes. Each one belongs to a namespace, and its scope has the name of its path.
        pub(super) fn listed() -> impl Iterator<Item = &'static str> {
            [$(ring_api::model::$kind::PATH),+].into_iter().map(|path| path.trim_start_matches('/'))
        }
    };
}
ring_api::with_resources!(listed);

/// The other resources in scopes.
const RESOURCES: [&str; 6] = ["deployments", "namespaces", "users", "webhooks", "nodes", "cluster"];

/// The other resources that belong to a namespace.
const IN_NAMESPACE: [&str; 2] = ["deployments", "namespaces"];

/// Resources that operators can only read.
const OF_ADMINS: [&str; 4] = ["users", "tokens", "nodes", "cluster"];

pub(super) fn scopes() -> Vec<String> {
    let each = listed().chain(RESOURCES).flat_map(|resource| [format!("{resource}:read"), format!("{resource}:write")]);
    each.chain(["admin".to_owned()]).collect()
}

/// The permission that a route requires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum AccessRule {
    /// No token.
    Public,
    /// Any valid token.
    Authenticated,
    /// Read or write access to a resource.
    Permission { resource: String, write: bool },
}

impl AccessRule {
    /// Derives the permission from method and path, apart from some exceptions.
    pub(super) fn for_route(method: &str, path: &str) -> Self {
        let may = |resource: &str, write| Self::Permission { resource: resource.to_owned(), write };
        match (method, path) {
            ("GET", "/healthz" | "/readyz" | "/metrics" | "/openapi.json" | "/errors/{code}")
            | ("POST", "/login" | "/session" | "/login/oidc/start")
            | (_, "/login/oidc") => Self::Public,
            ("POST", "/logout" | "/users/me/password") | ("GET", "/users/me") => Self::Authenticated,
            ("GET" | "DELETE", "/session") => Self::Authenticated,
            ("GET", "/node/get") => may("nodes", false),
            // The route runs a command. WebSockets require GET.
            ("GET", "/deployments/{id}/exec" | "/deployments/{id}/attach" | "/deployments/{id}/forward") => {
                may("deployments", true)
            }
            // A reader can stall the job.
            ("GET", "/deployments/{id}/output") => may("deployments", true),
            // The snapshot contains all encrypted values and password hashes.
            ("GET", "/cluster/snapshot") => may("cluster", true),
            // The security level controls access to hosts.
            ("PUT", "/namespaces/{name}/security") => may("cluster", true),
            // The cluster network changes the routes and packet filters of hosts.
            (_, "/network" | "/namespaces/{name}/network") => may("cluster", method != "GET"),
            // An ingress node receives the private keys of all routes.
            (_, "/ingress" | "/nodes/{id}/ingress") => may("cluster", method != "GET"),
            // A zone gives its namespaces certificates for all its names.
            _ if path.starts_with("/ingress/dns-zones") => may("cluster", method != "GET"),
            // Routes and their certificates are parts of deployments.
            (_, "/routes" | "/certificates" | "/certificates/{host}/renew") => may("deployments", method != "GET"),
            // The stream omits the nodes for a caller without `nodes:read`.
            ("GET", "/overview") => may("deployments", false),
            // Problems, events, usage and requests describe deployments.
            ("GET", "/problems" | "/events" | "/usage" | "/namespaces/{name}/requests") => may("deployments", false),
            ("GET", "/deleted-workers") => may("deployments", false),
            // A silence changes the alerts of webhooks.
            (_, "/silences") => may("webhooks", method != "GET"),
            // These routes delete deployments.
            ("POST", "/namespaces/{name}/prune") => may("deployments", true),
            ("DELETE", "/anonymous-volumes/{namespace}/{name}") => may("deployments", true),
            (_, "/namespaces/{name}/retention") => may("deployments", method != "GET"),
            // The output belongs to deployments.
            (_, "/namespaces/{name}/logs") => may("deployments", method != "GET"),
            // Releases, canaries and the requests of routes describe deployments.
            _ if path.starts_with("/releases") => may("deployments", method != "GET"),
            ("GET", "/canaries" | "/ingress/traffic") => may("deployments", false),
            // The handlers of these WebSockets also require `deployments:write`.
            ("GET", "/volumes/{id}/export" | "/imports/{namespace}/{name}") => may("volumes", true),
            // The password also opens the backups of a deleted namespace with the same name.
            ("GET", "/backups/{namespace}/{name}/key") => may("cluster", true),
            _ if path.starts_with("/backups") || path.starts_with("/copies") => may("volumes", method != "GET"),
            // A stored image is the program of a deployment.
            _ if path.contains("/images") || path.contains("/blobs") => may("deployments", method != "GET"),
            // A trust rule creates tokens. Its test changes nothing.
            _ if path.starts_with("/trust-rules") => may("tokens", method != "GET" && !path.ends_with("/test")),
            // A schedule is a deployment.
            _ if path.starts_with("/schedules") => may("deployments", method != "GET"),
            _ => may(path.split('/').nth(1).unwrap_or_default(), method != "GET"),
        }
    }

    /// The text form, as in the OpenAPI document.
    pub(super) fn permission(&self) -> String {
        match self {
            Self::Public => "nothing".to_owned(),
            Self::Authenticated => "account".to_owned(),
            Self::Permission { resource, write } => format!("{resource}:{}", if *write { "write" } else { "read" }),
        }
    }
}

/// The expected result of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The request reaches its handler.
    Through,
    /// Status 403.
    Forbidden,
    /// Status 404, as for a missing object.
    Unseen,
}

/// The caller of a route.
#[derive(Clone, Debug)]
pub(super) struct Caller {
    pub(super) role: Role,
    /// Empty for a login session.
    pub(super) scopes: Vec<String>,
    /// Empty for access to all namespaces.
    pub(super) namespaces: Vec<&'static str>,
}

/// The expected result of a call for an object in `namespace`.
pub(super) fn outcome(who: &Caller, method: &str, path: &str, namespace: &str) -> Outcome {
    let AccessRule::Permission { resource, write } = AccessRule::for_route(method, path) else { return Outcome::Through };
    let bound = !who.namespaces.is_empty();
    let in_namespace = listed().chain(IN_NAMESPACE).any(|kind| kind == resource);
    // A token with limited namespaces may not read data of all namespaces. A copy can belong to a deleted namespace.
    let of_all = resource == "webhooks" || path == "/secrets/rotate-key" || path.ends_with("/adopt");
    if bound && of_all {
        return Outcome::Forbidden;
    }
    if !role(who.role, &resource, write) || !scope(&who.scopes, &resource, write) || (bound && write && !in_namespace) {
        return Outcome::Forbidden;
    }
    if !in_namespace || !bound || who.namespaces.contains(&namespace) {
        return Outcome::Through;
    }
    // Lists omit other namespaces. Objects with an id appear missing. A namespace in the path is forbidden, whether it exists or
    // not.
    match (method, path) {
        (_, path) if path.contains("{id}") || path.contains("{host}") => Outcome::Unseen,
        ("GET", path) if !path.contains('{') => Outcome::Through,
        _ => Outcome::Forbidden,
    }
}

fn role(role: Role, resource: &str, write: bool) -> bool {
    match role {
        Role::Viewer => !write,
        Role::Operator => !write || !OF_ADMINS.contains(&resource),
        Role::Admin => true,
    }
}

fn scope(scopes: &[String], resource: &str, write: bool) -> bool {
    let has = |wanted: &str| scopes.iter().any(|scope| scope == wanted);
    scopes.is_empty() || has("admin") || has(&format!("{resource}:write")) || (!write && has(&format!("{resource}:read")))
}
