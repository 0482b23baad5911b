//! Tests that a release gives no caller more rights than an apply or a read of the same objects.

use ring_state::Command;
use ring_types::{Name, RequestId, SecurityLevel};
use serde_json::{Value, json};

use super::{SHOP, assert_rejected, deploy, history, shop};
use crate::support::{Api, TestControlNode, eventually};

async fn token(admin: &Api, namespace: &str, scopes: &[&str]) -> Api {
    let body = json!({ "name": format!("{namespace}-{}", scopes.len()), "scopes": scopes, "namespaces": [namespace] });
    admin.with_token(admin.post("/tokens", &body).await.expect(200)["token"].as_str().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn configs_of_a_release_need_the_permissions_for_configs() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    for version in ["1", "2"] {
        let mut manifest = shop(version);
        manifest["deployments"]["web"]["config"] = json!({ "username": "robot", "password": format!("hush-{version}") });
        deploy(&control, &admin, &manifest).await;
    }
    let limited = token(&admin, "ns", &["deployments:write"]).await;
    let reader = token(&admin, "ns", &["deployments:write", "configs:read"]).await;
    for path in [format!("{SHOP}/1"), format!("{SHOP}/diff")] {
        let (hidden, shown) = (limited.get(&path).await.expect(200).to_string(), reader.get(&path).await.expect(200).to_string());
        assert!(hidden.contains("settings") && !hidden.contains("content-"), "{hidden}");
        assert!(shown.contains("content-1") && !shown.contains("hush"), "{shown}");
    }
    let rollback = format!("{SHOP}/rollback");
    for dry_run in [true, false] {
        assert_rejected(reader.post(&rollback, &json!({ "dry_run": dry_run })).await, 403, "configs:write");
    }

    let mut without_configs = shop("3");
    without_configs.as_object_mut().unwrap().remove("configs");
    let mut automatic = without_configs.clone();
    automatic["release"] = json!({ "name": "shop", "on_failure": "rollback" });
    assert_rejected(limited.post("/deployments", &automatic).await, 403, "configs:write");
    limited.post("/deployments", &without_configs).await.expect(200);
    assert_rejected(limited.post(&format!("{SHOP}/abort"), &json!({})).await, 403, "configs:write");
    assert_eq!(history(&admin).await.len(), 3);
    let writer = token(&admin, "ns", &["deployments:write", "configs:write", "secrets:read"]).await;
    writer.post(&rollback, &json!({})).await.expect(200);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_namespace_learns_nothing_and_its_attempt_is_audited() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    deploy(&control, &admin, &shop("1")).await;
    let other = token(&admin, "other", &["admin"]).await;
    assert_eq!(other.get("/releases?namespace=ns").await.expect(200), json!([]));
    assert_eq!(other.get(&format!("{SHOP}/1")).await.expect(403), other.get("/releases/ns/missing/1").await.expect(403));
    other.post(&format!("{SHOP}/abort"), &json!({})).await.expect(403);
    let records = async || admin.get("/namespaces/ns/audit?action=release.abort").await.expect(200);
    eventually("the audit record", async || records().await[0] != Value::Null).await;
    let record = records().await[0].clone();
    assert_eq!((&record["outcome"], &record["objects"][0]["id"]), (&json!("refused"), &json!("ns/shop")));
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_follows_the_present_security_level() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let mut on_host = shop("1");
    on_host["deployments"]["web"]["network"] = json!({ "mode": "host" });
    deploy(&control, &admin, &on_host).await;
    admin.post("/deployments", &shop("2")).await.expect(200);
    let stricter = Command::SetNamespaceSecurity { name: Name::new("ns").unwrap(), security: Some(SecurityLevel::Baseline) };
    control.store.propose(RequestId::NONE, stricter).await.unwrap();
    for (action, dry_run) in [("rollback", true), ("rollback", false), ("abort", false)] {
        let answer = admin.post(&format!("{SHOP}/{action}"), &json!({ "dry_run": dry_run })).await;
        assert_rejected(answer, 422, "deployments.web.network");
    }
    assert_eq!(history(&admin).await.len(), 2);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejection_names_the_token_and_the_config_that_needs_the_permission() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    deploy(&control, &admin, &shop("1")).await;
    let problem =
        token(&admin, "ns", &["deployments:write"]).await.post("/deployments", &shop("2")).await.expect(403).to_string();
    assert!(problem.contains("token 'ns-1' of user 'admin' lacks the permission configs:write"), "{problem}");
    assert!(problem.contains("the config 'settings'") && problem.contains("`upload`"), "{problem}");
    let limited = token(&admin, "other", &["cluster:write"]).await;
    assert_rejected(limited.post("/cluster/tokens", &json!({})).await, 403, "is limited to namespaces");
    control.stop().await;
}
