//! Tests that the reply of an apply names the version with the new files of a mount with `on_change: rollout`.

use ring_types::DeploymentId;
use serde_json::{Value, json};

use crate::host::{Host, instance};
use crate::support::{Api, TestControlNode, eventually};

fn manifest(content: &str) -> Value {
    let mount = json!({ "type": "config", "source": "settings", "key": "conf", "destination": "/conf", "on_change": "rollout" });
    json!({
        "configs": { "settings": { "namespace": "ns", "data": { "conf": content } } },
        "deployments": { "web": { "namespace": "ns", "runtime": "process", "command": ["serve"], "volumes": [mount] } },
    })
}

/// Applies the content, and asserts that the version in the reply runs with it.
async fn apply(api: &Api, host: &Host, content: &str, outcome: &str) -> DeploymentId {
    let plan = api.post("/deployments?dry_run=true", &manifest(content)).await.expect(200);
    let reply = api.post("/deployments", &manifest(content)).await.expect(200);
    assert_eq!([&plan, &reply].map(|answer| answer["deployments"][0]["outcome"].as_str().unwrap()), [outcome; 2]);
    let id: DeploymentId = reply["deployments"][0]["id"].as_str().unwrap().parse().unwrap();
    let version = async || api.get(&format!("/deployments/{id}")).await.expect(200);
    eventually("a running instance", async || version().await["replicas"] == 1).await;
    let workload = host.runtime.workload(instance(&version().await)).unwrap();
    assert_eq!(workload.files[0].content.to_vec(), content.as_bytes());
    id
}

#[tokio::test(flavor = "multi_thread")]
async fn an_apply_restarts_the_worker_also_during_an_update() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let host = Host::join("a1", &control).await;
    apply(&admin, &host, "first", "created").await;
    let second = apply(&admin, &host, "second", "updated").await;
    // The update lasts until its instance has been ready for 10 seconds.
    let third = apply(&admin, &host, "third", "updated").await;
    assert_ne!(second, third);
    assert_eq!(apply(&admin, &host, "third", "unchanged").await, third);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_equal_value_leaves_a_secret_unchanged() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let put =
        async |value| admin.post("/secrets", &json!({ "namespace": "ns", "name": "key", "value": value })).await.expect(200);
    let (first, equal, other) = (put("a").await, put("a").await, put("b").await);
    assert_eq!((&first["updated_at"], &first["version"]), (&equal["updated_at"], &equal["version"]));
    assert_ne!(first["version"], other["version"]);
    assert_eq!(control.store.local_state().audit().filter(|line| line.record.note.action == "secret.put").count(), 3);
}
