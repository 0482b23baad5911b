//! Tests of defaults, local files and hints that new users meet first.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod support;

use serde_json::{Value, json};
use support::{Answer, Home, Ran, Stub};

/// Runs a command against a control node without objects. Also returns the body of the first request that has one.
fn run(home: &Home, line: &str) -> (Ran, Value) {
    let stub = Stub::start(|request| {
        let body = if request.method == "GET" { json!([]) } else { json!({ "deployments": [], "revision": 1 }) };
        Answer::Json(200, body.to_string())
    });
    let ran = home.run(&stub.address, &line.split(' ').collect::<Vec<_>>());
    let sent = stub.seen().iter().find_map(|request| serde_json::from_str::<Value>(&request.body).ok());
    (ran, sent.unwrap_or_default())
}

#[test]
fn new_objects_get_the_namespace_of_the_context() {
    let home = Home::new();
    home.file("web.yaml", "deployments: {web: {image: x}}");
    let namespace = |line: &str| run(&home, line).1["deployments"]["web"]["namespace"].clone();
    assert_eq!(namespace("apply --detach web.yaml"), "default");
    assert!(run(&home, "volume create data").0.err.contains("--namespace"));
    assert_eq!(run(&home, "context set-namespace shop").0.code, 0);
    assert!(run(&home, "context").0.out.contains("shop"));
    assert_eq!(namespace("apply --detach web.yaml"), "shop");
    assert_eq!(namespace("run -d --name web x"), "shop");
    assert_eq!(namespace("apply --detach -n other web.yaml"), "other");
    assert_eq!(run(&home, "volume create data").1["namespace"], "shop");
}

#[test]
fn every_command_accepts_a_namespace() {
    for line in ["-n shop ps", "nodes -n shop", "user ls -n shop", "-n shop namespace ls", "-n shop context"] {
        let (ran, _) = run(&Home::new(), line);
        assert_eq!(ran.code, 0, "{line}: {}", ran.err);
    }
    assert_eq!(run(&Home::new(), "-n shop volume create data").1["namespace"], "shop");
}

#[test]
fn help_in_a_pipe_has_80_columns() {
    let help = run(&Home::new(), "--help").0.out;
    assert!(help.contains("--namespace") && help.lines().all(|line| line.chars().count() <= 80), "{help}");
}
