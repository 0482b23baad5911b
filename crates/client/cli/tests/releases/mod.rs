//! Tests of releases and canaries, against a simulated control node.

mod apply;
mod commands;
mod waits;

use std::sync::Mutex;

use serde_json::{Value, json};

use crate::support::{Answer, Home, Ran, Request, Stub, judged, with};

const OLD: &str = "1a2b0000-0000-7000-8000-000000000001";
const NEW: &str = "1a2b0000-0000-7000-8000-000000000002";
const TIME: &str = "2026-04-12T13:20:00Z";
const PLAIN: &str = "deployments:\n  web: {namespace: ci, image: 'app:2'}\n";
const MANIFEST: &str = "release: shop\ndeployments:\n  web: {namespace: ci, image: 'app:2'}\n";

/// A ready version of the worker `web`.
fn web(id: &str) -> Value {
    json!({ "id": id, "created_at": TIME, "updated_at": TIME, "status": "running", "namespace": "ci", "name": "web",
        "kind": "worker", "runtime": "process", "image": "", "replicas": 2, "desired_replicas": 2 })
}

fn updating() -> Value {
    with(web(NEW), json!({ "replicas": 1, "rollout": "progressing", "conditions": ["rolling_out"] }))
}

fn release(number: u64, status: &str, member: &str) -> Value {
    json!({ "namespace": "ci", "name": "shop", "number": number, "status": status, "created_at": TIME, "author": "alice",
        "members": [{ "name": "web", "kind": "worker", "id": member }] })
}

fn canary(phase: &str) -> Value {
    let base = json!({ "image": "app", "ready": 1, "replicas": 1 });
    let version = |id: &str, all: u64, errors: u64| with(base.clone(), json!({ "id": id, "requests": all, "errors": errors }));
    json!({ "namespace": "ci", "name": "web", "release": "shop", "phase": phase, "weight": 10, "max_error_rate": "2%",
        "canary": version(NEW, 200, 1), "previous": version(OLD, 2000, 2), "observed_since": TIME })
}

/// The reply to an apply that creates release 2.
fn applied() -> Value {
    json!({ "deployments": [{ "label": "web", "id": NEW, "namespace": "ci", "name": "web", "outcome": "updated" }], "revision": 7,
        "release": { "namespace": "ci", "name": "shop", "number": 2, "created": true } })
}

fn ok(body: &Value) -> Answer {
    Answer::Json(200, body.to_string())
}

fn problem(status: u16, code: &str, fields: Value) -> Answer {
    Answer::Problem(status, with(json!({ "title": "x", "status": status, "code": code, "detail": "no" }), fields).to_string())
}

/// The state of a simulated cluster.
#[derive(Default)]
struct Cluster {
    deployments: Vec<Value>,
    releases: Vec<Value>,
    canaries: Vec<Value>,
    /// The reply to each change.
    reply: Value,
}

impl Cluster {
    fn start(self) -> Stub {
        self.start_with(|_, _| None)
    }

    /// `before` sees each request first. It can change the state, or answer.
    fn start_with(self, before: impl Fn(&mut Self, &Request) -> Option<Answer> + Send + Sync + 'static) -> Stub {
        let cluster = Mutex::new(self);
        Stub::start(move |request| {
            let mut cluster = cluster.lock().unwrap();
            before(&mut cluster, request).unwrap_or_else(|| cluster.answer(request))
        })
    }

    fn answer(&self, request: &Request) -> Answer {
        let (path, query) = request.path.split_once('?').unwrap_or((&request.path, ""));
        let is_selected = |one: &&Value| {
            let mut filters = query.split('&').filter_map(|pair| pair.split_once('='));
            filters.all(|(key, value)| !["namespace", "name"].contains(&key) || one[key] == value)
        };
        let list = |all: &[Value]| ok(&all.iter().filter(is_selected).cloned().collect());
        let find = |all: &[Value], key: &str, wanted: &str| {
            let found = all.iter().find(|one| one[key].to_string().trim_matches('"') == wanted);
            found.map_or_else(|| problem(404, "object.not_found", json!({})), ok)
        };
        let deployments: Vec<_> = self.deployments.iter().cloned().map(judged).collect();
        match path.split('/').skip(1).collect::<Vec<_>>()[..] {
            _ if request.method == "POST" => ok(&self.reply),
            ["deployments"] => list(&deployments),
            ["releases"] => list(&self.releases),
            ["canaries"] => list(&self.canaries),
            ["releases", _, _, "diff"] => ok(&self.reply),
            ["releases", _, _, number] => find(&self.releases, "number", number),
            ["deployments", id] => find(&deployments, "id", id),
            _ => problem(404, "object.not_found", json!({})),
        }
    }
}

/// Runs a command line whose words contain no spaces. The file `shop.yaml` has the manifest.
fn run(stub: &Stub, manifest: &str, line: &str) -> Ran {
    let home = Home::new();
    home.file("shop.yaml", manifest);
    home.run(&stub.address, &line.split(' ').collect::<Vec<_>>())
}

fn changes(stub: &Stub) -> Vec<(String, Value)> {
    let posts = stub.seen().into_iter().filter(|request| request.method == "POST");
    posts.map(|request| (request.path, serde_json::from_str(&request.body).unwrap_or_default())).collect()
}

fn document(ran: &Ran) -> Value {
    serde_json::from_str(&ran.out).unwrap()
}
