//! A control node with objects of every kind in two namespaces, and calls of all its routes.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::sync::atomic::{AtomicU32, Ordering};

use reqwest::Method;
use ring_server::node::{CallerLimits, Settings, WebhookOptions};
use ring_state::{ApiToken, Command, EnrolNode, NewUser, Reply, Role};
use ring_types::{MemberId, Name, NodeId, RequestId, Revision, Timestamp, TokenId, UserId};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use uuid::Uuid;

use super::expected::{Caller, listed};
use crate::limits::with_callers;
use crate::schedules::{apply, scheduled};
use crate::support::{Answer, Api, TestControlNode, job};

/// The namespace of the called objects, and another one.
pub(super) const HERE: &str = "here";
pub(super) const ELSEWHERE: &str = "elsewhere";

/// Headers of a WebSocket request.
const UPGRADE: [(&str, &str); 4] = [
    ("connection", "upgrade"),
    ("upgrade", "websocket"),
    ("sec-websocket-version", "13"),
    ("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA=="),
];

/// A route in the OpenAPI document.
#[derive(Clone, Debug)]
pub(super) struct Route {
    pub(super) method: String,
    pub(super) path: String,
    pub(super) permission: String,
    /// The route can return an endless stream.
    pub(super) follows: bool,
}

impl Route {
    /// The query strings for its calls.
    pub(super) fn queries(&self) -> Vec<&'static str> {
        match self.path.as_str() {
            "/deployments/{id}/exec" => vec!["?command=true"],
            "/deployments/{id}/forward" => vec!["?port=1"],
            "/deployments/{id}/output" => vec!["?instance=00000000-0000-0000-0000-000000000001"],
            _ if self.follows => vec!["", "?follow=true"],
            _ => vec![""],
        }
    }

    fn kind(&self) -> &str {
        let mut parts = self.path.split('/').skip(1);
        match (parts.next(), parts.next()) {
            (Some("cluster"), Some(kind)) => kind,
            (Some(kind), _) => kind,
            _ => "",
        }
    }
}

/// Only an administrator could enter a process.
fn container_job(namespace: &str, name: &str) -> Value {
    let mut manifest = job(namespace, name);
    manifest["deployments"][name]["runtime"] = json!("docker");
    manifest["deployments"][name]["image"] = json!("registry.test/job:1");
    manifest
}

/// The control node and its objects.
pub(super) struct World {
    pub(super) control: TestControlNode,
    pub(super) admin: Api,
    /// Ids of the permanent objects by kind. Objects with a namespace are in [`HERE`].
    standing: BTreeMap<&'static str, String>,
    /// The OpenAPI document.
    described: Value,
    made: AtomicU32,
    /// The receiver of the webhook. It accepts no connection, so that nothing leaves this host.
    _receiver: TcpListener,
}

impl World {
    pub(super) async fn start() -> Self {
        // The test sends all requests from one address without a pause.
        let callers = CallerLimits { requests_per_second: 0, anonymous_per_second: 0, ..CallerLimits::default() };
        let webhooks = WebhookOptions { allow_local: true, ..WebhookOptions::default() };
        let control = TestControlNode::first_with(Settings { webhooks, ..with_callers(callers) }).await;
        let admin = control.admin().await;
        let receiver = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/", receiver.local_addr().unwrap());
        let described = control.anonymous().get("/openapi.json").await.expect(200);
        let mut world =
            Self { control, admin, standing: BTreeMap::new(), described, made: AtomicU32::new(0), _receiver: receiver };
        for kind in ["deployments"].into_iter().chain(listed()).chain(["schedules", "users", "nodes"]) {
            let id = world.make(kind, HERE, "standing").await.unwrap();
            world.standing.insert(kind, id);
        }
        for kind in ["deployments"].into_iter().chain(listed()).chain(["schedules"]) {
            world.make(kind, ELSEWHERE, "standing").await;
        }
        let webhook = json!({ "url": url, "events": ["cluster.leader_changed"] });
        let webhook = world.admin.post("/webhooks", &webhook).await.expect(200);
        world.standing.insert("webhooks", webhook["id"].as_str().unwrap().to_owned());
        world
    }

    async fn commit(&self, command: Command) -> Reply {
        let done = self.control.store.propose(RequestId::NONE, command).await.unwrap();
        assert!(!matches!(done.reply, Reply::Refused(_)), "{:?}", done.reply);
        done.reply
    }

    /// Creates a user that cannot log in.
    pub(super) async fn user(&self, name: &str, role: Role) -> UserId {
        let id = UserId(Uuid::new_v4());
        let username = Name::new(name).unwrap();
        self.commit(Command::CreateUser(NewUser {
            id,
            username,
            password_hash: "none".to_owned(),
            role,
            namespaces: Vec::new(),
        }))
        .await;
        id
    }

    /// Creates a token directly in the state, because some users may not create tokens.
    pub(super) async fn token(&self, user: UserId, who: &Caller, expires_at: Option<Timestamp>) -> (TokenId, Api) {
        let clear = Uuid::new_v4().to_string();
        let id = TokenId(Uuid::new_v4());
        let session = who.scopes.is_empty();
        let token = ApiToken {
            id,
            user,
            name: if session { String::new() } else { format!("t{}", self.number()) },
            hash: Sha256::digest(clear.as_bytes()).into(),
            scopes: who.scopes.clone(),
            namespaces: who.namespaces.iter().map(|name| Name::new(name).unwrap()).collect(),
            created_at: Timestamp(0),
            expires_at,
            last_used_at: None,
            identity: None,
            version: Revision(0),
        };
        self.commit(Command::CreateToken(token)).await;
        (id, self.control.anonymous().with_token(&clear))
    }

    fn number(&self) -> u32 {
        self.made.fetch_add(1, Ordering::Relaxed)
    }

    /// The body that creates an object of a listed kind. A required field gets the example of its schema, or a short text.
    fn request(&self, kind: &str, namespace: &str, name: &str) -> Value {
        let content = &self.described["paths"][format!("/{kind}")]["post"]["requestBody"]["content"];
        let reference = content["application/json"]["schema"]["$ref"].as_str().unwrap();
        let schema = self.described.pointer(&reference[1..]).unwrap();
        // These kinds have several optional fields for their contents.
        let mut body = match kind {
            "secrets" => json!({ "value": "v" }),
            "configs" => json!({ "data": { "k": "v" } }),
            _ => json!({}),
        };
        for field in schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            body[field] = schema["properties"][field].get("example").cloned().unwrap_or_else(|| json!("v"));
        }
        body["namespace"] = json!(namespace);
        body["name"] = json!(name);
        body
    }

    /// Creates an object, or returns `None` for an unsupported kind.
    async fn make(&self, kind: &str, namespace: &str, name: &str) -> Option<String> {
        match kind {
            "deployments" => {
                // Each job is also the only member of a release with its name.
                let mut manifest = container_job(namespace, name);
                manifest["release"] = json!(name);
                let applied = self.admin.post("/deployments", &manifest).await.expect(200);
                applied["deployments"][0]["id"].as_str().map(str::to_owned)
            }
            "schedules" => Some(apply(&self.admin, namespace, &format!("{name}-schedule"), scheduled()).await),
            _ if listed().any(|listed| listed == kind) => {
                let made = self.admin.post(&format!("/{kind}"), &self.request(kind, namespace, name)).await;
                assert_eq!(made.status, 200, "give the required fields of POST /{kind} a `#[schema(example)]`: {}", made.body);
                made.body["id"].as_str().map(str::to_owned)
            }
            "users" => Some(self.user(name, Role::Viewer).await.to_string()),
            // `/cluster/tokens` and `/tokens` have the same kind, so `new_token` creates them.
            "tokens" => None,
            "nodes" => {
                let node = NodeId(Uuid::new_v4());
                let (name, member) = (Name::new(name).unwrap(), Some(MemberId(1)));
                self.commit(Command::EnrolNode(EnrolNode { token: None, node, name, member, labels: Default::default() })).await;
                Some(node.to_string())
            }
            _ => None,
        }
    }

    /// The value for the parameter of a path: a new object for successful changes, otherwise a permanent one.
    async fn parameter(&self, route: &Route, through: bool) -> String {
        let kind = route.kind();
        if route.path.contains("{name}") {
            return HERE.to_owned();
        }
        match kind {
            "errors" => return "auth.required".to_owned(),
            // Member 99 does not exist. The only control node must remain.
            "members" => return "99".to_owned(),
            "tokens" if through => return self.new_token(&route.path).await,
            _ => {}
        }
        if through && route.method != "GET" {
            let name = format!("o{}", self.number());
            return self.make(kind, HERE, &name).await.unwrap_or_else(|| Uuid::nil().to_string());
        }
        // Without an object, an unknown id is used.
        self.standing.get(kind).cloned().unwrap_or_else(|| Uuid::nil().to_string())
    }

    /// The path of a release route. A change gets its own release.
    async fn release_path(&self, route: &Route, through: bool) -> String {
        let mut name = "standing".to_owned();
        if through && route.method != "GET" {
            name = format!("o{}", self.number());
            self.make("deployments", HERE, &name).await;
        }
        route.path.replace("{namespace}", HERE).replace("{name}", &name).replace("{number}", "1")
    }

    async fn new_token(&self, path: &str) -> String {
        let made = if path.starts_with("/cluster") {
            self.admin.post("/cluster/tokens", &json!({ "role": "agent" })).await
        } else {
            self.admin.post("/tokens", &json!({ "name": format!("o{}", self.number()), "scopes": ["admin"] })).await
        };
        made.expect(200)["id"].as_str().unwrap().to_owned()
    }

    /// All routes in the OpenAPI document.
    pub(super) fn routes(&self) -> Vec<Route> {
        let mut routes = Vec::new();
        for (path, item) in self.described["paths"].as_object().unwrap() {
            for (method, operation) in item.as_object().unwrap() {
                let parameters = operation["parameters"].as_array().cloned().unwrap_or_default();
                routes.push(Route {
                    method: method.to_uppercase(),
                    path: path.clone(),
                    permission: operation["x-ring-permission"].as_str().unwrap().to_owned(),
                    follows: parameters.iter().any(|p| p["name"] == "follow"),
                });
            }
        }
        routes
    }

    /// Calls a route. With `through`, the call must succeed, and gets its own object to change.
    pub(super) async fn call(&self, api: &Api, route: &Route, query: &str, through: bool) -> Answer {
        let mut path = route.path.clone();
        if route.path.starts_with("/releases/") {
            path = self.release_path(route, through).await;
        } else if matches!(route.kind(), "backups" | "copies" | "imports" | "backup-targets" | "anonymous-volumes") {
            path = path.replace("{namespace}", HERE).replace("{name}", "standing");
        } else if let Some((before, rest)) = route.path.split_once('{') {
            let after = rest.split_once('}').unwrap().1;
            path = format!("{before}{}{after}", self.parameter(route, through).await);
        }
        let headers: &[(&str, &str)] =
            if route.path.ends_with("/exec") || route.path.ends_with("/attach") { &UPGRADE } else { &[] };
        let kind = route.kind();
        let is_common = route.path.trim_end_matches("/{id}") == format!("/{kind}") && listed().any(|listed| listed == kind);
        let body = match route.method.as_str() {
            "POST" | "PUT" if is_common => Some(self.request(kind, HERE, "standing")),
            method => body(method, &route.path),
        };
        let method = Method::from_bytes(route.method.as_bytes()).unwrap();
        api.begin(method, &format!("{path}{query}"), body.as_ref(), headers).await
    }

    /// All objects, without the last use of tokens.
    pub(super) async fn everything(&self) -> Vec<Value> {
        let mut found = Vec::new();
        for list in listed().chain(["deployments", "releases", "namespaces", "users", "nodes", "cluster/tokens", "tokens"]) {
            let mut listed = self.admin.get(&format!("/{list}")).await.expect(200);
            for token in listed.as_array_mut().into_iter().flatten().filter(|_| list == "tokens") {
                token["last_used_at"] = Value::Null;
                token["version"] = Value::Null;
            }
            found.push(listed);
        }
        found.push(self.admin.get("/network").await.expect(200));
        found.push(self.admin.get("/ingress").await.expect(200));
        found.push(self.admin.get("/ingress/dns-zones").await.expect(200));
        found
    }
}

/// The body of a call. Where possible it changes nothing, or it fails only after the permission check.
fn body(method: &str, path: &str) -> Option<Value> {
    match (method, path) {
        ("GET" | "DELETE", _) => None,
        (_, "/deployments") => Some(container_job(HERE, "standing")),
        (_, "/deployments/{id}/scale") => Some(json!({ "replicas": 1 })),
        (_, "/namespaces/{name}/blobs") => Some(json!({ "digests": [] })),
        (_, "/namespaces/{name}/images") => Some(json!({ "name": "web", "digest": "" })),
        (_, "/namespaces") => Some(json!({ "name": HERE })),
        (_, "/cluster/tokens") => Some(json!({ "role": "agent" })),
        (_, "/network" | "/namespaces/{name}/network") => Some(json!({ "enabled": false })),
        // No node gets the role, so the leader contacts no ACME service.
        (_, "/nodes/{id}/ingress") => Some(json!({ "enabled": false })),
        (_, "/ingress") => Some(json!({ "acme_email": "ops@here.test" })),
        _ => Some(json!({})),
    }
}
