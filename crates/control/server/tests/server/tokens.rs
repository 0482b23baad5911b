//! Tests API tokens: rotation, last use and expiry.

use std::time::{Duration, Instant};

use crate::support::{TestControlNode, eventually};
use reqwest::Method;
use ring_server::node::Settings;
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread")]
async fn a_rotated_token_has_another_secret_and_is_the_same_token() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let wanted = json!({ "name": "ci", "scopes": ["deployments:read"], "namespaces": ["shop"], "expires_in": "30d" });
    let made = admin.post("/tokens", &wanted).await.expect(200);
    let path = format!("/tokens/{}", made["id"].as_str().unwrap());
    let again = [("idempotency-key", "k1")];
    let rotated = admin.send(Method::POST, &format!("{path}/rotate"), None, &again).await.expect(200);
    assert_ne!(rotated["token"], made["token"]);
    for kept in ["id", "name", "user", "scopes", "namespaces", "created_at", "expires_at"] {
        assert_eq!(rotated[kept], made[kept], "{kept}");
    }
    let with = |token: &Value| control.anonymous().with_token(token.as_str().unwrap());
    assert_eq!(with(&made["token"]).get("/users/me").await.status, 401);
    with(&rotated["token"]).get("/users/me").await.expect(200);
    let repeated = admin.send(Method::POST, &format!("{path}/rotate"), None, &again).await.expect(200);
    assert_eq!(repeated["token"], rotated["token"], "a repeated request must get the same secret");

    let shown = admin.get(&path).await.expect(200);
    assert_eq!((&shown["name"], &shown["token"]), (&json!("ci"), &Value::Null), "later replies must not contain the secret");
    let audit = admin.get("/cluster/audit?action=token.rotate").await.expect(200);
    assert_eq!((audit.as_array().unwrap().len(), &audit[0]["objects"][0]["name"]), (1, &json!("ci")), "{audit}");
    admin.delete(&path).await.expect(200);
    assert_eq!(with(&rotated["token"]).get("/users/me").await.status, 401);
    assert_eq!(admin.post(&format!("{path}/rotate"), &json!({})).await.code(), "token.not_found");
    assert_eq!(admin.get(&path).await.code(), "token.not_found");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_token_is_not_rotated() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let made = admin.post("/tokens", &json!({ "name": "ci", "scopes": ["admin"], "expires_in": "1ms" })).await.expect(200);
    let token = control.anonymous().with_token(made["token"].as_str().unwrap());
    eventually("the token has expired", async || token.get("/users/me").await.status == 401).await;
    let refused = admin.post(&format!("/tokens/{}/rotate", made["id"].as_str().unwrap()), &json!({})).await;
    assert_eq!((refused.status, refused.code()), (409, "object.state"), "{}", refused.body);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_use_is_recorded_without_an_entry_per_request() {
    let interval = Duration::from_millis(300);
    let settings = Settings { token_use_interval: interval, ..Settings::default() };
    let control = TestControlNode::first_with(settings).await;
    let admin = control.admin().await;
    let made = admin.post("/tokens", &json!({ "name": "ci", "scopes": ["deployments:read"] })).await.expect(200);
    let path = format!("/tokens/{}", made["id"].as_str().unwrap());
    assert_eq!(made["last_used_at"], Value::Null);
    let token = control.anonymous().with_token(made["token"].as_str().unwrap());
    let last = async || admin.get(&path).await.expect(200)["last_used_at"].clone();
    // A rejected request also counts as a use.
    assert_eq!(token.get("/secrets").await.status, 403);
    eventually("the first use is recorded", async || last().await.is_string()).await;
    let first = last().await;
    let begun = Instant::now();
    let before = control.store.local_state().revision();
    for _ in 0..200 {
        token.get("/deployments").await.expect(200);
    }
    eventually("a later use is recorded", async || last().await != first).await;
    let entries = control.store.local_state().revision().0 - before.0;
    let intervals = begun.elapsed().div_duration_f64(interval) as u64;
    // A new leader also commits some entries of its own.
    assert!(entries < intervals + 20, "{entries} log entries for 200 requests in {intervals} intervals");
    assert!(last().await.as_str().unwrap() > first.as_str().unwrap());
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_token_uses_are_recorded_at_shutdown() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let made = admin.post("/tokens", &json!({ "name": "ci", "scopes": ["admin"] })).await.expect(200);
    control.anonymous().with_token(made["token"].as_str().unwrap()).get("/users/me").await.expect(200);
    let control = TestControlNode::restart(control.stop().await).await;
    let tokens = control.admin().await.get("/tokens").await.expect(200);
    assert!(tokens[0]["last_used_at"].is_string(), "{tokens}");
    control.stop().await;
}
