//! Callers cannot grant or change more rights than they have.

use reqwest::Method;
use ring_state::{Command, Reply};
use ring_types::{Name, RequestId, SecurityLevel};
use serde_json::{Value, json};

use crate::host::{Host, deployment};
use crate::support::{Answer, Api, PASSWORD, TestControlNode, eventually, job};

/// A caller with an API token of the user `admin`.
async fn token(control: &TestControlNode, admin: &Api, scopes: &[&str]) -> Api {
    let made = admin.post("/tokens", &json!({ "name": format!("t{}", scopes.len()), "scopes": scopes })).await.expect(200);
    control.anonymous().with_token(made["token"].as_str().unwrap())
}

async fn id_of(admin: &Api, name: &str) -> String {
    let users = admin.get("/users").await.expect(200);
    let user = users.as_array().unwrap().iter().find(|user| user["username"] == name).unwrap();
    user["id"].as_str().unwrap().to_owned()
}

async fn change(api: &Api, id: &str, body: &Value) -> Answer {
    api.send(Method::PUT, &format!("/users/{id}"), Some(body), &[]).await
}

fn forbidden(answer: &Answer, why: &str) {
    assert_eq!((answer.status, answer.code()), (403, "auth.forbidden"), "{why}: {}", answer.body);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_for_accounts_cannot_become_an_administrator() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let (own, users) = (id_of(&admin, "admin").await, token(&control, &admin, &["users:write"]).await);
    for body in [json!({ "password": "taken" }), json!({ "username": "other" }), json!({ "role": "viewer" })] {
        forbidden(&change(&users, &own, &body).await, &body.to_string());
    }
    forbidden(&users.delete(&format!("/users/{own}")).await, "delete an administrator");
    for role in ["admin", "operator", "viewer"] {
        let body = json!({ "username": role, "password": "p", "role": role });
        forbidden(&users.post("/users", &body).await, role);
    }
    assert_eq!(control.anonymous().post("/login", &json!({ "username": "admin", "password": "taken" })).await.status, 401);
    control.anonymous().login("admin", PASSWORD).await;

    admin.post("/users", &json!({ "username": "bob", "password": "p" })).await.expect(200);
    let bob = id_of(&admin, "bob").await;
    forbidden(&change(&users, &bob, &json!({ "password": "taken" })).await, "the password of another user");
    forbidden(&change(&users, &bob, &json!({ "role": "operator" })).await, "rights that the token lacks");
    change(&users, &bob, &json!({ "username": "robert" })).await.expect(200);
    users.delete(&format!("/users/{bob}")).await.expect(200);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_grants_only_its_own_permissions() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let kinds = ["deployments", "secrets", "configs", "volumes", "namespaces", "webhooks", "nodes", "cluster"];
    let reads: Vec<_> = kinds.iter().map(|kind| format!("{kind}:read")).chain(["users:write".to_owned()]).collect();
    let reader = token(&control, &admin, &reads.iter().map(String::as_str).collect::<Vec<_>>()).await;
    reader.post("/users", &json!({ "username": "v", "password": "p", "role": "viewer" })).await.expect(200);
    let refused = reader.post("/users", &json!({ "username": "o", "password": "p", "role": "operator" })).await;
    forbidden(&refused, "the token lacks the write permissions of an operator");
    assert!(refused.body["detail"].as_str().unwrap().contains("deployments:write"), "{}", refused.body);
    let full = token(&control, &admin, &["admin"]).await;
    full.post("/users", &json!({ "username": "a", "password": "p", "role": "admin" })).await.expect(200);
    change(&full, &id_of(&admin, "v").await, &json!({ "password": "q" })).await.expect(200);
    control.anonymous().login("v", "q").await;
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_password_ends_sessions_and_keeps_tokens_unless_asked() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    admin.post("/users", &json!({ "username": "boss", "password": "p", "role": "admin" })).await.expect(200);
    let boss = control.anonymous().login("boss", "p").await;
    let made = boss.post("/tokens", &json!({ "name": "ci", "scopes": ["deployments:read"] })).await.expect(200);
    let ci = control.anonymous().with_token(made["token"].as_str().unwrap());
    let id = id_of(&admin, "boss").await;
    change(&admin, &id, &json!({ "password": "q" })).await.expect(200);
    assert_eq!(boss.get("/users/me").await.status, 401, "the session must end");
    ci.get("/deployments").await.expect(200);
    change(&admin, &id, &json!({ "password": "r", "revoke_tokens": true })).await.expect(200);
    assert_eq!(ci.get("/deployments").await.status, 401);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_role_changes_its_own_password_with_the_current_one() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    for role in ["viewer", "operator", "admin"] {
        let name = format!("a-{role}");
        admin.post("/users", &json!({ "username": name, "password": "old", "role": role })).await.expect(200);
        let session = control.anonymous().login(&name, "old").await;
        let wrong = session.post("/users/me/password", &json!({ "current_password": "no", "new_password": "new" })).await;
        assert_eq!(wrong.status, 403, "{role}: {}", wrong.body);
        session.post("/users/me/password", &json!({ "current_password": "old", "new_password": "new" })).await.expect(200);
        assert_eq!(session.get("/users/me").await.status, 401, "{role}: the session must end");
        control.anonymous().login(&name, "new").await;
        let old = control.anonymous().post("/login", &json!({ "username": name, "password": "old" })).await;
        assert_eq!(old.status, 401, "{role}");
    }
    control.stop().await;
}

async fn set_level(control: &TestControlNode, name: &str, security: Option<SecurityLevel>) {
    let command = Command::SetNamespaceSecurity { name: Name::new(name).unwrap(), security };
    let done = control.store.propose(RequestId::NONE, command).await.unwrap();
    assert_eq!(done.reply, Reply::Done);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manifest_is_refused_with_the_level_and_the_next_step() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    admin.post("/namespaces", &json!({ "name": "ci" })).await.expect(200);
    set_level(&control, "ci", Some(SecurityLevel::Baseline)).await;
    let refused = admin.post("/deployments", &job("ci", "j")).await;
    assert_eq!(refused.status, 422, "{}", refused.body);
    let violation = &refused.body["violations"][0];
    assert_eq!(violation["property_path"], "deployments.j.runtime");
    let message = violation["message"].as_str().unwrap();
    assert!(message.contains("baseline") && message.contains("ring namespace security ci"), "{message}");
    admin.post("/deployments", &job("other", "j")).await.expect(200);
    let shown = admin.get("/namespaces/ci").await.expect(200);
    assert_eq!((&shown["security"], &shown["effective_security"]), (&json!("baseline"), &json!("baseline")));
    let shown = admin.get("/namespaces/other").await.expect(200);
    assert_eq!((&shown["security"], &shown["effective_security"]), (&Value::Null, &json!("baseline")));
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_level_is_checked_again_before_a_start() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    admin.post("/deployments", &job("ci", "j")).await.expect(200);
    set_level(&control, "ci", Some(SecurityLevel::Baseline)).await;
    let _host = Host::join("a1", &control).await;
    eventually("the agent rejects the instance", async || deployment(&admin, "j").await["status"] == "config_error").await;
    let told = deployment(&admin, "j").await["message"].to_string();
    assert!(told.contains("runtime process") && told.contains("baseline"), "{told}");
    set_level(&control, "ci", None).await;
    eventually("the deployment runs", async || deployment(&admin, "j").await["status"] == "running").await;
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_level_is_not_lost_by_deleting_the_namespace() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    for name in ["ci", "plain"] {
        admin.post("/namespaces", &json!({ "name": name })).await.expect(200);
    }
    set_level(&control, "ci", Some(SecurityLevel::Restricted)).await;
    let scopes = ["deployments:write", "namespaces:write"];
    let made = admin.post("/tokens", &json!({ "name": "ci", "scopes": scopes, "namespaces": ["ci", "plain"] })).await.expect(200);
    let bound = control.anonymous().with_token(made["token"].as_str().unwrap());
    forbidden(&bound.delete("/namespaces/ci").await, "a new namespace would have the default level");
    bound.delete("/namespaces/plain").await.expect(200);
    admin.delete("/namespaces/ci").await.expect(200);
    control.stop().await;
}
