//! Tests of `--wait` during the update of a worker, against a simulated control node.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::support::{Answer, Home, Ran, Stub, judged};
use serde_json::{Value, json};

const OLD: &str = "1a2b0000-0000-7000-8000-000000000001";
const NEW: &str = "1a2b0000-0000-7000-8000-000000000002";
const TIME: &str = "2026-04-12T13:20:00Z";

fn version(id: &str, name: &str, replicas: usize) -> Value {
    let instance = json!({ "id": id, "node": "host-1", "status": "running", "ready": true });
    let instances = vec![instance; replicas];
    json!({ "id": id, "created_at": TIME, "updated_at": TIME, "status": "running", "namespace": "ci", "name": name,
        "kind": "worker", "runtime": "docker", "image": "app:1", "replicas": replicas, "desired_replicas": 3,
        "instances": instances })
}

/// Both versions of `web`. The update is completed when three new instances are ready.
fn versions(ready: usize, left: usize) -> Vec<Value> {
    let (mut new, mut old) = (version(NEW, "web", ready), version(OLD, "web", left));
    old["conditions"] = json!(["rolling_out"]);
    if ready < 3 {
        new["rollout"] = json!("progressing");
        new["conditions"] = json!(["rolling_out"]);
    } else {
        new["rollout"] = json!("completed");
        old["status"] = json!("deleted");
    }
    vec![new, old]
}

/// Applies the workers of the first state. Each request for a list returns the next state.
fn apply(states: Vec<Vec<Value>>, timeout: &str) -> Ran {
    let states: Vec<Vec<_>> = states.into_iter().map(|state| state.into_iter().map(judged).collect()).collect();
    let looks = AtomicUsize::new(0);
    let stub = Stub::start(move |request| {
        let body = if request.method == "POST" {
            let applied = |one: &Value| {
                let name = &one["name"];
                json!({ "label": name, "id": one["id"], "namespace": "ci", "name": name, "outcome": "updated" })
            };
            let all: Vec<_> = states[0].iter().filter(|one| one["id"] != OLD).map(applied).collect();
            json!({ "deployments": all, "revision": 7 })
        } else if request.path.starts_with("/deployments?") {
            let state = &states[looks.fetch_add(1, Ordering::SeqCst).min(states.len() - 1)];
            let shown: Vec<_> =
                state.iter().filter(|one| one["status"] != "deleted" || request.path.contains("=deleted")).collect();
            json!(shown)
        } else {
            states[0][0].clone()
        };
        Answer::Json(200, body.to_string())
    });
    let home = Home::new();
    let file = home.file("web.yaml", "deployments:\n  web: {name: web, namespace: ci, image: 'app:1'}\n");
    home.run(&stub.address, &["apply", "-f", &file, "--wait", "--timeout", timeout])
}

#[test]
fn an_update_prints_its_steps_and_ends_after_the_last_old_instance() {
    // A busy client merges successive states, so each one is returned several times.
    let states = [(0, 3), (2, 3), (3, 1), (3, 0)].into_iter().flat_map(|(ready, left)| vec![versions(ready, left); 6]);
    let ran = apply(states.collect(), "60s");
    assert_eq!(ran.code, 0, "{ran:?}");
    assert_eq!(ran.out, format!("deployment ci/web updated (id {NEW})\n"));
    let expected = [
        "ci/web: 2 new instances are ready (2 of 3 ready, 3 old left)",
        "ci/web: 1 new instance is ready, 2 old instances have stopped (3 of 3 ready, 1 old left)",
        "ci/web waits for the stop of 1 old instance on host-1",
        "ci/web: 1 old instance has stopped (3 of 3 ready, 0 old left)",
        "deployment ci/web running",
    ];
    assert_eq!(ran.err.lines().collect::<Vec<_>>(), expected);
}

#[test]
fn an_old_instance_on_an_unreachable_node_is_explained() {
    let mut state = versions(3, 1);
    state[1]["conditions"] = json!(["node_unreachable"]);
    let ran = apply(vec![state], "2s");
    assert_eq!(ran.code, 124, "{ran:?}");
    let warning = "warning: ci/web waits for the stop of 1 old instance on host-1, and a node may be unreachable";
    assert_eq!(ran.err.matches(warning).count(), 1, "{ran:?}");
    assert!(ran.err.contains("3 of 3 ready\n    ring waits for the stop of 1 old instance on host-1\n"), "{ran:?}");
}

#[test]
fn many_workers_wait_for_their_old_instances_too() {
    let other = |n: u32| version(&format!("1a2b0000-0000-7000-8000-0000000001{n:02}"), &format!("w{n}"), 3);
    let state: Vec<_> = versions(3, 1).into_iter().chain((0..29).map(other)).collect();
    let ran = apply(vec![state], "2s");
    assert_eq!(ran.code, 124, "{ran:?}");
    assert!(ran.err.contains("error: 1 of 30 deployments not done after 2.0s: ci/web\n"), "{ran:?}");
}
