//! Tests `POST /deployments/{id}/scale`.

use reqwest::Method;
use ring_state::Command;
use ring_types::{DeploymentId, Name, SecurityLevel, Specification};
use serde_json::{Value, json};

use crate::support::{Answer, Api, TestControlNode};

async fn apply(api: &Api, name: &str, fields: Value) -> DeploymentId {
    let mut spec = json!({ "name": name, "namespace": "ns", "runtime": "docker", "image": "registry.test/web:1" });
    spec.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    let reply = api.post("/deployments", &json!({ "deployments": { name: spec } })).await.expect(200);
    reply["deployments"][0]["id"].as_str().unwrap().parse().unwrap()
}

async fn scale(api: &Api, id: DeploymentId, replicas: u32, key: &str) -> Answer {
    let body = json!({ "replicas": replicas });
    api.send(Method::POST, &format!("/deployments/{id}/scale"), Some(&body), &[("idempotency-key", key)]).await
}

#[track_caller]
fn assert_rejected(answer: Answer, status: u16, text: &str) {
    let body = answer.expect(status).to_string();
    assert!(body.contains(text), "{body}");
}

#[tokio::test(flavor = "multi_thread")]
async fn scaling_changes_only_the_replicas_and_happens_once() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let routes = json!([{ "host": "a.test", "port": 80, "tls": false }]);
    let id = apply(&admin, "web", json!({ "routes": routes, "config": { "username": "robot", "password": "hush" } })).await;
    let before = control.store.read().await.unwrap().deployment(id).unwrap().clone();
    let first = scale(&admin, id, 3, "k").await.expect(200);
    assert_eq!((&first["id"], &first["desired_replicas"]), (&json!(id), &json!(3)));
    assert_eq!(admin.client().scale_deployment(id, 0).await.unwrap().object.desired_replicas, 0);
    assert_eq!(scale(&admin, id, 3, "k").await.expect(200)["revision"], first["revision"]);
    let state = control.store.read().await.unwrap();
    let after = state.deployment(id).unwrap();
    assert_eq!(*after.spec, Specification { replicas: 0, ..Specification::clone(&before.spec) });
    assert!(after.registry_password.is_some() && after.registry_password == before.registry_password);
    assert_eq!(state.deployments().count(), 1);
    let audit = admin.get("/namespaces/ns/audit").await.expect(200).to_string();
    assert_eq!(audit.matches("deployment.scale").count(), 2, "{audit}");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn scaling_does_not_cancel_an_update() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let checks = json!([{ "type": "tcp", "port": 80, "interval": "1s", "timeout": "1s", "readiness": true }]);
    let old = apply(&admin, "web", json!({ "health_checks": checks, "anonymous_volumes": "replace" })).await;
    let new = apply(&admin, "web", json!({ "health_checks": checks, "anonymous_volumes": "replace", "command": ["new"] })).await;
    assert_rejected(scale(&admin, old, 2, "k").await, 409, &format!("scale {new} instead"));
    assert_eq!(scale(&admin, new, 3, "k").await.expect(200)["rollout"], "progressing");
    assert_eq!(admin.get(&format!("/deployments/{old}")).await.expect(200)["desired_replicas"], 3);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn scaling_follows_the_rules_for_manifests() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let autoscale = json!({ "min": 1, "max": 3, "target_cpu": 50 });
    let automatic = json!({ "autoscale": autoscale, "resources": { "requests": { "cpu": "100m" } } });
    for (name, fields, replicas, status, text) in [
        ("job", json!({ "kind": "job" }), 2, 409, "is a job"),
        ("automatic", automatic, 2, 409, "autoscaling"),
        ("many", json!({}), 10_001, 422, "at most 10000"),
        ("port", json!({ "ports": ["8080:80"] }), 2, 422, "as many nodes"),
    ] {
        let id = apply(&admin, name, fields).await;
        assert_rejected(scale(&admin, id, replicas, "k").await, status, text);
    }
    let id = apply(&admin, "host", json!({ "network": { "mode": "host" }, "replicas": 0 })).await;
    let command = Command::SetNamespaceSecurity { name: Name::new("ns").unwrap(), security: Some(SecurityLevel::Baseline) };
    control.store.propose(ring_types::RequestId::NONE, command).await.unwrap();
    assert_rejected(scale(&admin, id, 1, "k").await, 422, "baseline");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_manifest_of_a_reply_has_all_fields_and_changes_nothing() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let mount = json!({ "type": "bind", "source": "/srv/files", "destination": "/files", "shared": true });
    let id = apply(&admin, "web", json!({ "volumes": [mount], "on_node_loss": "reschedule" })).await;

    let manifest = Value::from(admin.client().deployment_details(id).await.unwrap().manifest.unwrap());
    assert_eq!((&manifest["volumes"][0]["shared"], &manifest["on_node_loss"]), (&json!(true), &json!("reschedule")));
    let again = admin.post("/deployments", &json!({ "deployments": { "web": manifest } })).await.expect(200);
    assert_eq!(again["deployments"][0]["outcome"], "unchanged");
}
