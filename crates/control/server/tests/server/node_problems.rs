//! Tests the problems of nodes in the API, the overview and the metrics.

use reqwest::Method;
use ring_runtime::{FakeScript, FakeStart, RuntimeError, RuntimeErrorKind};
use ring_types::StartFailure;
use serde_json::{Value, json};

use crate::host::{Host, deployment};
use crate::support::{Api, TestControlNode, eventually};

async fn node(api: &Api, name: &str) -> Value {
    let nodes = api.get("/nodes").await.expect(200);
    nodes.as_array().unwrap().iter().find(|node| node["name"] == name).cloned().unwrap_or_default()
}

async fn wait_problem(api: &Api, name: &str, kind: &str) -> Value {
    eventually(kind, async || node(api, name).await["problems"][0]["kind"] == kind).await;
    node(api, name).await["problems"][0].clone()
}

async fn patch(api: &Api, node: &Value, body: Value) -> crate::support::Answer {
    api.send(Method::PATCH, &format!("/nodes/{}", node["id"].as_str().unwrap()), Some(&body), &[]).await
}

async fn run_worker(api: &Api, name: &str) {
    let worker = json!({ "name": name, "namespace": "shop", "runtime": "process", "command": ["serve"],
        "restart": { "backoff": "100ms", "max_backoff": "200ms" } });
    api.post("/deployments", &json!({ "deployments": { name: worker } })).await.expect(200);
    eventually("a ready instance", async || deployment(api, name).await["ready_replicas"] == 1).await;
}

async fn text_until(api: &Api, path: &str, wanted: &str) -> String {
    let (mut response, mut text) = (api.open(path).await, String::new());
    while !text.contains(wanted) {
        let chunk = response.chunk().await.unwrap().unwrap_or_else(|| panic!("{path} lacks {wanted}: {text}"));
        text.push_str(&String::from_utf8_lossy(&chunk));
    }
    text
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_runtime_is_a_problem_and_its_lost_instances_end_a_drain() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let host = Host::join("a1", &control).await;
    run_worker(&admin, "web").await;
    let healthy = node(&admin, "a1").await;
    assert_eq!(healthy["problems"], json!([]));
    patch(&admin, &healthy, json!({ "lost": true })).await.expect(409);
    eventually("the disks", async || admin.get("/nodes/disks?node=a1").await.expect(200)[0]["free_bytes"].as_u64() > Some(0))
        .await;
    assert_eq!(admin.get("/nodes/disks?node=other").await.expect(200), json!([]));

    host.runtime.set_problem(Some("the engine does not answer"));
    let problem = wait_problem(&admin, "a1", "runtime_down").await;
    assert!(problem["message"].as_str().unwrap().starts_with("the engine does not answer"), "{problem}");
    assert!(problem["next_step"].as_str().unwrap().contains("ring node lost a1"), "{problem}");
    text_until(&admin, "/overview", r#""node_problems":{"a1":[{"kind":"runtime_down""#).await;
    text_until(&admin, "/metrics", r#"ring_node_problems{node="a1",kind="runtime_down"} 1"#).await;
    text_until(&admin, "/metrics", r#"ring_node_disk_free_bytes{node="a1",path="#).await;

    let draining = patch(&admin, &healthy, json!({ "drain": {} })).await.expect(200);
    assert_eq!(draining["drain"]["workers"], 1);
    let lost = patch(&admin, &healthy, json!({ "lost": true })).await.expect(200);
    assert_eq!((&lost["status"], &lost["drain"]["workers"]), (&json!("ready"), &json!(0)));

    host.runtime.set_problem(None);
    eventually("the end of the problem", async || node(&admin, "a1").await["problems"] == json!([])).await;
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_starts_are_a_problem_whose_cause_needs_access_to_all_deployments() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let (broken, _healthy) = (Host::join("a1", &control).await, Host::join("a2", &control).await);
    let error = RuntimeError::new(RuntimeErrorKind::Start(StartFailure::FileSystem), "/srv/shop is read-only");
    broken.runtime.script_default(FakeScript { start: FakeStart::Fails(error), ..FakeScript::default() });
    eventually("both nodes", async || {
        node(&admin, "a1").await["status"] == "ready" && node(&admin, "a2").await["status"] == "ready"
    })
    .await;
    for number in 0..5 {
        run_worker(&admin, &format!("web{number}")).await;
    }
    let problem = wait_problem(&admin, "a1", "failed_starts").await;
    assert!(problem["message"].as_str().unwrap().contains("/srv/shop is read-only"), "{problem}");
    assert_eq!(node(&admin, "a2").await["problems"], json!([]));

    let token = admin.post("/tokens", &json!({ "name": "nodes", "scopes": ["nodes:read"] })).await.expect(200);
    let problem = wait_problem(&admin.with_token(token["token"].as_str().unwrap()), "a1", "failed_starts").await;
    assert!(!problem.to_string().contains("/srv/shop"), "{problem}");
    control.stop().await;
}
