//! Tests the routes of the cluster network. The cluster has no nodes.

use reqwest::Method;
use serde_json::{Value, json};

use crate::schedules::apply;
use crate::support::{TestControlNode, job};

#[tokio::test(flavor = "multi_thread")]
async fn settings_are_checked_kept_and_audited() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let put = async |path: &str, body: Value| admin.send(Method::PUT, path, Some(&body), &[]).await;
    for (field, value) in [("range", json!("x")), ("range", json!("10.0.0.0/32")), ("node_prefix", json!(300))] {
        let rejected = put("/network", json!({ "enabled": true, field: value })).await.expect(422);
        assert_eq!(rejected["violations"][0]["property_path"], field);
    }
    put("/network", json!({ "enabled": true, "range": "10.8.0.0/16" })).await.expect(200);
    let network = put("/network", json!({ "enabled": false, "node_prefix": 22 })).await.expect(200);
    assert_eq!((&network["range"], &network["node_prefix"]), (&json!("10.8.0.0/16"), &json!(22)));

    put("/namespaces/ns/network", json!({ "enabled": true })).await.expect(404);
    admin.post("/namespaces", &json!({ "name": "ns" })).await.expect(200);
    assert_eq!(put("/namespaces/ns/network", json!({ "enabled": true })).await.expect(200)["enabled"], true);
    assert!(admin.client().network().await.unwrap().enabled);
    let audit = admin.get("/cluster/audit").await.expect(200).to_string();
    assert!(audit.contains("network.update") && audit.contains("namespace.network"), "{audit}");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn allowed_namespaces_appear_in_the_deployment_and_in_plans() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let id = apply(&admin, "ns", "one", json!({ "network": { "allow_from": ["shop"] } })).await;
    assert_eq!(admin.get(&format!("/deployments/{id}")).await.expect(200)["allow_from"], json!(["shop"]));
    let plan = admin.post("/deployments?dry_run=true", &job("ns", "one")).await.expect(200);
    let changes = plan["deployments"][0]["changes"].as_array().unwrap();
    assert_eq!((changes.len(), &changes[0]["path"]), (1, &json!("network.allow_from")));
    control.stop().await;
}
