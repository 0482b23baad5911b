//! With default settings, only an administrator reaches the hosts.

use serde_json::{Value, json};

use crate::support::{Answer, Api, TestControlNode, job};

const SCOPES: [&str; 5] = ["deployments:write", "configs:write", "secrets:write", "volumes:write", "cluster:write"];

fn worker(name: &str, fields: &Value) -> Value {
    let mut spec = json!({ "name": name, "namespace": "ns", "runtime": "docker", "image": "registry.test/web:1" });
    spec.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    json!({ "deployments": { name: spec } })
}

fn root_disk() -> Value {
    json!({ "type": "bind", "source": "/", "destination": "/host", "shared": true })
}

async fn apply(api: &Api, manifest: &Value) -> String {
    api.post("/deployments", manifest).await.expect(200)["deployments"][0]["id"].as_str().unwrap().to_owned()
}

/// The refusal names the way to the access.
#[track_caller]
fn assert_refused(answer: &Answer, status: u16, what: &str) {
    let body = answer.body.to_string();
    assert!(answer.status == status && body.contains("ring namespace security ns"), "{what}: {} {body}", answer.status);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_namespace_is_baseline_until_an_administrator_raises_it() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let pipeline = admin.new_token("pipeline", &SCOPES).await;
    apply(&admin, &job("ns", "own")).await;
    apply(&pipeline, &worker("web", &json!({}))).await;
    let requests = [job("ns", "j"), worker("disk", &json!({ "volumes": [root_disk()] }))];
    for manifest in &requests {
        assert_refused(&pipeline.post("/deployments", manifest).await, 422, "apply");
    }
    assert_eq!(admin.get("/cluster").await.expect(200)["privileged_namespaces"], Value::Null);

    for (level, status) in [(Some("privileged"), 403), (Some("restricted"), 200), (Some("baseline"), 403), (None, 403)] {
        assert_eq!(pipeline.set_level("ns", level).await.status, status, "{level:?}");
    }
    admin.set_level("ns", Some("privileged")).await.expect(200);
    for manifest in &requests {
        apply(&pipeline, manifest).await;
    }
    assert_eq!(admin.get("/cluster").await.expect(200)["privileged_namespaces"], json!(["ns"]));
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_deployment_of_an_administrator_is_no_way_to_the_hosts() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let pipeline = admin.new_token("pipeline", &SCOPES).await;
    let id = apply(&admin, &worker("agent", &json!({ "volumes": [root_disk()] }))).await;
    let path = |action: &str| format!("/deployments/{id}/{action}");
    for (action, body) in
        [("restart", json!({})), ("scale", json!({ "replicas": 2 })), ("run", json!({ "command": ["sh"], "with_data": true }))]
    {
        assert_refused(&pipeline.post(&path(action), &body).await, 422, action);
    }
    for action in ["exec?command=sh", "attach"] {
        assert_refused(&pipeline.get(&path(action)).await, 403, action);
    }
    pipeline.post(&path("stop"), &json!({})).await.expect(200);
    assert_refused(&pipeline.post(&path("start"), &json!({})).await, 422, "start");
    admin.post(&path("start"), &json!({})).await.expect(200);

    let confined = apply(&pipeline, &worker("agent", &json!({}))).await;
    assert_refused(&pipeline.post(&format!("/deployments/{confined}/rollback"), &json!({})).await, 422, "rollback");

    let mut nightly = job("ns", "nightly");
    nightly["deployments"]["nightly"]["schedule"] = json!("0 3 1 1 *");
    let schedule = format!("/schedules/{}", apply(&admin, &nightly).await);
    pipeline.post(&format!("{schedule}/suspend"), &json!({})).await.expect(200);
    for action in ["run", "resume"] {
        assert_refused(&pipeline.post(&format!("{schedule}/{action}"), &json!({})).await, 422, action);
    }
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_administrator_changes_what_such_a_deployment_runs() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let pipeline = admin.new_token("pipeline", &SCOPES).await;
    let secret = |name: &str, value: &str| json!({ "namespace": "ns", "name": name, "value": value });
    let config =
        |name: &str, text: &str| json!({ "configs": { name: { "namespace": "ns", "name": name, "data": { "run": text } } } });
    admin.post("/secrets", &secret("preload", "a")).await.expect(200);
    admin.post("/deployments", &config("script", "true")).await.expect(200);
    let script = json!({ "type": "config", "source": "script", "key": "run", "destination": "/run.sh" });
    let fields = json!({ "volumes": [root_disk(), script], "environment": { "LD_PRELOAD": { "secretRef": "preload" } } });
    apply(&admin, &worker("agent", &fields)).await;

    assert_refused(&pipeline.post("/secrets", &secret("preload", "b")).await, 403, "secret");
    assert_refused(&pipeline.post("/deployments", &config("script", "rm -r /host")).await, 403, "config");
    pipeline.post("/deployments", &config("script", "true")).await.expect(200);
    pipeline.post("/deployments", &config("other", "x")).await.expect(200);
    pipeline.post("/secrets", &secret("other", "b")).await.expect(200);
    admin.post("/secrets", &secret("preload", "b")).await.expect(200);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_administrator_chooses_the_export_that_a_host_mounts() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let pipeline = admin.new_token("pipeline", &SCOPES).await;
    let volume = |name: &str| json!({ "namespace": "ns", "name": name, "driver": "nfs", "source": "nas.test:/exports" });
    let mount = |name: &str| json!({ "type": "volume", "driver": "nfs", "source": name, "destination": "/data" });
    apply(&admin, &worker("agent", &json!({ "volumes": [root_disk(), mount("scripts")] }))).await;
    assert_refused(&pipeline.post("/volumes", &volume("scripts")).await, 403, "input of an administrator");
    admin.post("/volumes", &volume("scripts")).await.expect(200);

    // Neither order of the volume and its first mount passes.
    apply(&pipeline, &worker("early", &json!({ "volumes": [mount("late")] }))).await;
    assert_refused(&pipeline.post("/volumes", &volume("late")).await, 403, "volume after the mount");
    pipeline.post("/volumes", &volume("unused")).await.expect(200);
    let late = worker("late", &json!({ "volumes": [mount("unused")] }));
    assert_refused(&pipeline.post("/deployments", &late).await, 422, "mount after the volume");
    control.stop().await;
}
