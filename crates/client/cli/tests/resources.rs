//! Tests of names without a namespace, and of deletions directly after `ring rm`.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};

use crate::support::{Answer, Home, Ran, Stub, finish};

/// Each kind has these objects. The position is the last digit of the id.
const OBJECTS: [(&str, &str); 4] = [("default", "web"), ("shop", "web"), ("prod", "web"), ("prod", "only")];

fn id(index: usize) -> String {
    format!("1a2b0000-0000-7000-8000-00000000000{index}")
}

/// Has the required fields of all kinds.
fn object(index: usize) -> Value {
    let (namespace, name) = OBJECTS[index];
    json!({
        "id": id(index), "namespace": namespace, "name": name, "driver": "local", "used_by": ["web"], "status": "running",
        "kind": "worker", "runtime": "docker", "image": "i", "replicas": 1, "desired_replicas": 1,
        "created_at": "2026-04-12T13:20:00Z", "updated_at": "2026-04-12T13:20:00Z",
    })
}

/// A deleted deployment whose instance still has this volume.
fn stopping(volume: &str) -> Value {
    let mut deployment = object(0);
    deployment["status"] = json!("deleted");
    deployment["stop_grace"] = json!("10s");
    deployment["volumes"] =
        json!([{ "type": "volume", "source": volume, "destination": "/d", "driver": "local", "permission": "rw" }]);
    deployment["instances"] = json!([{ "id": id(9), "node": "a1", "status": "running" }]);
    deployment
}

/// A control node with [`OBJECTS`]. `deleted` answers each request for deleted deployments, and gets its number from 0.
fn control_node(deleted: impl Fn(usize) -> Answer + Send + Sync + 'static) -> Stub {
    let polls = AtomicUsize::new(0);
    Stub::start(move |request| {
        let (path, query) = request.path.split_once('?').unwrap_or((&request.path, ""));
        let is_selected = |index: &usize| !query.contains("namespace") || query.contains(OBJECTS[*index].0);
        let body = match (0..OBJECTS.len()).find(|index| path.ends_with(&id(*index))) {
            _ if request.method == "DELETE" => json!({ "revision": 9 }),
            _ if query.contains("deleted") => return deleted(polls.fetch_add(1, Ordering::SeqCst)),
            Some(index) => object(index),
            None if query.contains("name=") => json!([]),
            None => (0..OBJECTS.len()).filter(is_selected).map(object).collect(),
        };
        Answer::Json(200, body.to_string())
    })
}

fn list(deployments: &[Value]) -> Answer {
    Answer::Json(200, json!(deployments).to_string())
}

/// Also returns the paths that the command has deleted.
fn run(home: &Home, stub: Stub, line: &str) -> (Ran, Vec<String>) {
    let ran = home.run(&stub.address, &line.split(' ').collect::<Vec<_>>());
    (ran, stub.seen().into_iter().filter(|request| request.method == "DELETE").map(|request| request.path).collect())
}

fn run_quietly(home: &Home, line: &str) -> (Ran, Vec<String>) {
    run(home, control_node(|_| list(&[])), line)
}

fn home_in(namespace: &str) -> Home {
    let home = Home::new();
    assert_eq!(run_quietly(&home, &format!("context set-namespace {namespace}")).0.code, 0);
    home
}

#[test]
fn a_name_means_the_object_in_the_namespace_of_the_context() {
    let (initial, shop) = (Home::new(), home_in("shop"));
    for command in ["config inspect", "volume inspect", "deployment inspect", "status"] {
        let warning = |kind: &str| format!("warning: {kind} 'shop/only' does not exist; using 'prod/only'\n");
        let kind = command.strip_suffix(" inspect").unwrap_or("deployment");
        for (home, name, index, err) in [
            (&initial, "web", 0, String::new()),
            (&initial, "only", 3, String::new()),
            (&shop, "web", 1, String::new()),
            (&shop, "web -n prod", 2, String::new()),
            (&shop, "only", 3, warning(kind)),
        ] {
            let (ran, _) = run_quietly(home, &format!("{command} {name} -o json"));
            assert_eq!((ran.code, ran.err), (0, err), "{command} {name}");
            assert_eq!(serde_json::from_str::<Value>(&ran.out).unwrap()["id"], id(index), "{command} {name}");
        }
    }
}

#[test]
fn a_deletion_by_name_never_leaves_the_selected_namespace() {
    let (initial, shop) = (Home::new(), home_in("shop"));
    for kind in ["secret", "config", "volume", "deployment"] {
        for (home, name, index) in [(&shop, "web", 1), (&shop, "web -n prod", 2), (&shop, &*id(3), 3), (&initial, "only", 3)] {
            let (ran, deleted) = run_quietly(home, &format!("{kind} delete {name}"));
            assert_eq!((ran.code, deleted), (0, vec![format!("/{kind}s/{}", id(index))]), "{kind} {name}: {}", ran.err);
        }
        let (ran, deleted) = run_quietly(&shop, &format!("{kind} delete only"));
        let error = format!("error: {kind} 'shop/only' not found; did you mean 'prod/only'?\n");
        assert_eq!((ran.code, deleted.len()), (4, 0), "{}", ran.err);
        assert_eq!(ran.err, format!("{error}hint: list all {kind}s with: ring {kind} list\n"));

        let (ran, deleted) = run_quietly(&initial, &format!("{kind} delete web"));
        assert!(ran.err.contains("'web' matches 3") && deleted.is_empty(), "{}", ran.err);
    }
}

const DELETIONS: [(&str, &str); 3] = [
    ("volume delete default/web", "volume default/web"),
    ("volume delete default/web --delete-data", "volume default/web"),
    ("namespace delete default", "namespace default"),
];

#[test]
fn a_deletion_waits_for_a_deployment_that_is_still_stopping() {
    for (line, object) in DELETIONS {
        let stub = control_node(|poll| if poll < 3 { list(&[stopping("web")]) } else { list(&[]) });
        let ran = Home::new().run(&stub.address, &line.split(' ').collect::<Vec<_>>());
        let progress = format!("{object}: waiting at most 70s, because the deleted deployment default/web is still stopping\n");
        assert_eq!((ran.code, ran.err), (0, progress));
        assert!(ran.out.starts_with(&format!("{object} deleted")), "{}", ran.out);
        let steps = stub.seen().into_iter().filter(|request| request.method == "DELETE" || request.path.contains("deleted"));
        assert_eq!(steps.map(|request| request.method).collect::<Vec<_>>(), ["GET", "GET", "GET", "GET", "DELETE"]);
    }
}

#[test]
fn after_the_timeout_nothing_is_deleted() {
    for (line, object) in DELETIONS {
        let (ran, deleted) = run(&Home::new(), control_node(|_| list(&[stopping("web")])), &format!("{line} --timeout 50ms"));
        let error = format!("error: {object} was not deleted, because the deleted deployment default/web is still stopping\n");
        assert_eq!((ran.code, deleted.len(), ran.out.as_str()), (5, 0, ""), "{}", ran.err);
        assert!(ran.err.contains(&error) && ran.err.contains("hint: run the command again"), "{}", ran.err);
    }
}

#[test]
fn a_deletion_does_not_wait_without_a_reason() {
    let denied = || Answer::Problem(403, json!({ "status": 403, "code": "auth.forbidden" }).to_string());
    for (stub, line) in [
        (control_node(|_| list(&[stopping("other")])), "volume delete default/web"),
        (control_node(|_| list(&[stopping("web")])), "volume delete default/web --force"),
        (control_node(|_| list(&[stopping("web")])), "secret delete default/web"),
        (control_node(|_| list(&[stopping("web")])), "config delete default/web"),
        (control_node(move |_| denied()), "namespace delete default"),
    ] {
        let (ran, deleted) = run(&Home::new(), stub, line);
        assert_eq!((ran.code, ran.err.as_str(), deleted.len()), (0, "", 1), "{line}");
    }
}

#[test]
fn the_names_of_each_resource_are_completed() {
    for (kind, verb) in [("secret", "delete"), ("config", "inspect"), ("volume", "delete")] {
        let (home, stub) = (Home::new(), control_node(|_| list(&[])));
        let mut command = home.command(&stub.address, &["--", "ring", kind, verb, "o"]);
        command.env("RING_TOKEN", "secret-token").env("RING_COMPLETE", "fish");
        assert_eq!(finish(command).out, "only\n", "{kind}");
        assert_eq!(stub.seen()[0].path, format!("/{kind}s"));
    }
}
