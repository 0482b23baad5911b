//! Tests searches in the output of a namespace, and their permissions.

use reqwest::Method;
use ring_api::query::LogSearchQuery;
use ring_runtime::LogSource;
use ring_server::JoinRole;
use ring_types::Name;
use serde_json::json;

use crate::host::{Host, deployment, instance};
use crate::support::{Api, TestControlNode, eventually, job};

/// The result of a complete search with the archives, as `DEPLOYMENT: LINE`.
async fn search(api: &Api, namespace: &str) -> Vec<String> {
    let query = LogSearchQuery::parse("all=true").unwrap();
    let (mut events, mut lines) = (api.client().search_logs(&Name::new(namespace).unwrap(), &query), Vec::new());
    loop {
        let event = events.next().await.unwrap().expect("the search must have a last event");
        assert_eq!(event.gap, None);
        if event.end.is_some() {
            return lines;
        }
        lines.push(format!("{}: {}", event.deployment.unwrap(), event.line.unwrap().line));
    }
}

/// Runs a job that writes one line, and deletes it.
async fn run_and_delete(admin: &Api, host: &Host, namespace: &str, line: &str) {
    admin.post("/deployments", &job(namespace, "j")).await.expect(200);
    eventually("running", async || deployment(admin, "j").await["status"] == "running").await;
    let running = deployment(admin, "j").await;
    host.runtime.print(instance(&running), LogSource::Stdout, line);
    let path = format!("/deployments/{}", running["id"].as_str().unwrap());
    admin.delete(&path).await.expect(200);
    eventually("deleted", async || admin.get(&path).await.status == 404).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn archived_output_needs_the_permissions_of_its_namespace() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let host = Host::join("a1", &control).await;
    run_and_delete(&admin, &host, "shop", "order").await;
    run_and_delete(&admin, &host, "bank", "secret").await;
    let token = async |name: &str, scope: &str| {
        let body = json!({ "name": name, "scopes": [scope], "namespaces": ["shop"] });
        let made = admin.post("/tokens", &body).await.expect(200);
        control.anonymous().with_token(made["token"].as_str().unwrap())
    };
    let (reader, writer) = (token("reader", "deployments:read").await, token("writer", "deployments:write").await);
    assert_eq!(search(&reader, "shop").await, ["j: order"]);
    reader.get("/namespaces/bank/logs?all=true").await.expect(403);
    reader.delete("/namespaces/shop/logs").await.expect(403);
    writer.delete("/namespaces/bank/logs").await.expect(403);

    for query in ["grep=(", "follow=true", "until=yesterday"] {
        assert_eq!(reader.get(&format!("/namespaces/shop/logs?{query}")).await.code(), "request.query", "{query}");
    }
    reader.send(Method::GET, "/namespaces/shop/logs", None, &[("last-event-id", "search")]).await.expect(409);
    writer.delete("/namespaces/shop/logs?grep=order").await.expect(400);

    assert_eq!(writer.delete("/namespaces/shop/logs?deployment=other").await.expect(200)["instances"], 0);
    assert_eq!(writer.delete("/namespaces/shop/logs?deployment=j").await.expect(200)["instances"], 1);
    assert!(search(&reader, "shop").await.is_empty());
    assert_eq!(search(&admin, "bank").await, ["j: secret"]);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_control_node_without_the_session_searches_and_a_deleted_namespace_loses_its_files() {
    let first = TestControlNode::first().await;
    let admin = first.admin().await;
    let host = Host::join("a1", &first).await;
    run_and_delete(&admin, &host, "shop", "order").await;
    let second = TestControlNode::joined("c2", &first.token(JoinRole::Control).await, &[first.cluster]).await;
    let elsewhere = second.admin().await;
    assert_eq!(search(&elsewhere, "shop").await, ["j: order"]);
    let files = || std::fs::read_dir(host.dir().join("agent/log-archive")).unwrap().count();
    assert_eq!(files(), 1);
    admin.delete("/namespaces/shop").await.expect(200);
    eventually("an empty archive", async || files() == 0).await;
    second.stop().await;
    first.stop().await;
}
