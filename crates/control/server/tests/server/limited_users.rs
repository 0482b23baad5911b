//! Users with namespaces, and the names of tokens in the records of their actions.

use reqwest::Method;
use serde_json::{Value, json};

use crate::support::{Answer, Api, TestControlNode};

fn web(namespace: &str) -> Value {
    json!({ "release": "site", "deployments": { "web": { "name": "web", "namespace": namespace, "image": "registry.test/web:1" } } })
}

async fn change(api: &Api, user: &Value, body: Value) -> Answer {
    api.send(Method::PUT, &format!("/users/{}", user["id"].as_str().unwrap()), Some(&body), &[]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_stays_in_its_namespaces() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    for namespace in ["staging", "shop"] {
        admin.post("/deployments", &web(namespace)).await.expect(200);
    }
    let request = |role: &str| json!({ "username": "dev", "password": "p", "role": role, "namespaces": ["staging"] });
    admin.post("/users", &request("admin")).await.expect(422);
    let user = admin.post("/users", &request("operator")).await.expect(200);
    let visible = async |api: &Api| {
        let all = api.get("/deployments").await.expect(200);
        all.as_array().unwrap().iter().map(|one| one["namespace"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    let dev = control.anonymous().login("dev", "p").await;
    assert_eq!(visible(&dev).await, ["staging"]);
    dev.post("/deployments", &web("staging")).await.expect(200);
    assert!(dev.post("/deployments", &web("shop")).await.expect(403).to_string().contains("user 'dev' has no access"));
    dev.get("/webhooks").await.expect(403);

    change(&admin, &user, json!({ "role": "admin" })).await.expect(422);
    let accounts = admin.new_token("accounts", &["users:write"]).await;
    change(&accounts, &user, json!({ "namespaces": [] })).await.expect(403);
    assert_eq!(change(&admin, &user, json!({ "role": "viewer" })).await.expect(200)["namespaces"], json!(["staging"]));

    let dev = control.anonymous().login("dev", "p").await;
    change(&admin, &user, json!({ "namespaces": ["shop"] })).await.expect(200);
    dev.get("/deployments").await.expect(401);
    assert_eq!(visible(&control.anonymous().login("dev", "p").await).await, ["shop"]);
    change(&admin, &user, json!({ "namespaces": [] })).await.expect(200);
    assert_eq!(visible(&control.anonymous().login("dev", "p").await).await.len(), 2);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_is_named_in_its_actions_and_at_its_end() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let user = admin.post("/users", &json!({ "username": "ana", "password": "p", "role": "admin" })).await.expect(200);
    let pipeline = control.anonymous().login("ana", "p").await.new_token("ci", &["deployments:write", "namespaces:write"]).await;
    let applied = pipeline.post("/deployments", &web("shop")).await.expect(200);
    let id = applied["deployments"][0]["id"].as_str().unwrap();
    pipeline.post(&format!("/deployments/{id}/stop"), &json!({})).await.expect(200);
    assert_eq!(admin.get("/releases").await.expect(200)[0]["author"], "ana (token ci)");
    let events = admin.get("/events").await.expect(200).to_string();
    assert!(events.contains("stopped by ana (token ci)"), "{events}");

    let deleted = admin.delete(&format!("/users/{}", user["id"].as_str().unwrap())).await.expect(200);
    assert_eq!(deleted["revoked_tokens"], json!(["ci"]));
    control.stop().await;
}
