//! Tests the routes for schedules and parallel jobs. The cluster has no nodes, so no job starts.

use reqwest::Method;
use serde_json::{Value, json};

use crate::support::{Api, TestControlNode, job};

/// A schedule that is not due during a test.
pub(crate) fn scheduled() -> Value {
    json!({ "schedule": "17 3 29 2 *" })
}

fn job_with(namespace: &str, name: &str, fields: Value) -> Value {
    let mut manifest = job(namespace, name);
    manifest["deployments"][name].as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    manifest
}

/// Applies a job with additional fields, and returns its id.
pub(crate) async fn apply(api: &Api, namespace: &str, name: &str, fields: Value) -> String {
    let applied = api.post("/deployments", &job_with(namespace, name, fields)).await.expect(200);
    applied["deployments"][0]["id"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_suspended_schedule_starts_a_valid_manual_run_once() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let id = apply(&admin, "ns", "backup", scheduled()).await;
    let suspended = admin.post(&format!("/schedules/{id}/suspend"), &json!({})).await.expect(200);
    assert_eq!((&suspended["suspended"], &suspended["next_run_at"]), (&json!(true), &Value::Null));
    let job = admin.get(&format!("/deployments/{id}")).await.expect(200);
    assert_eq!((&job["status"], &job["reason"]), (&json!("pending"), &json!("suspended")));

    let path = format!("/schedules/{id}/run");
    admin.post(&path, &json!({ "environment": { "A=B": "1" } })).await.expect(422);
    let body = json!({ "environment": { "A": "1" } });
    for _ in 0..2 {
        admin.send(Method::POST, &path, Some(&body), &[("idempotency-key", "once")]).await.expect(200);
    }
    assert_eq!(admin.post(&path, &body).await.status, 409, "overlap is skip");

    let resumed = admin.post(&format!("/schedules/{id}/resume"), &json!({})).await.expect(200);
    assert!(resumed["next_run_at"].as_str().unwrap().contains("-02-29T03:17:00"), "{resumed}");
    assert_eq!(resumed["runs"].as_array().unwrap().len(), 1, "{resumed}");
    let run = admin.get(&format!("/deployments/{}?reveal=true", resumed["runs"][0]["id"].as_str().unwrap())).await.expect(200);
    assert_eq!((&run["run"]["schedule"], &run["environment"]["A"]), (&json!("backup"), &json!("1")));

    let dependency = json!({ "depends_on": [{ "deployment": "backup", "condition": "completed" }] });
    let step = apply(&admin, "ns", "after", dependency).await;
    assert_eq!(admin.get(&format!("/deployments/{step}")).await.expect(200)["chain"], "backup");

    let idle = apply(&admin, "ns", "idle", scheduled()).await;
    admin.set_level("ns", Some("restricted")).await.expect(200);
    assert_eq!(admin.post(&format!("/schedules/{idle}/run"), &body).await.status, 422, "the security level forbids processes");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_parallel_job_shows_its_indexes() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let path = format!("/deployments/{}", apply(&admin, "ns", "batch", json!({ "completions": 200 })).await);
    assert_eq!(admin.get(&path).await.expect(200)["indexes"]["pending"], 200);
    assert_eq!(admin.get(&format!("{path}/indexes")).await.expect(200)[199]["index"], 199);
    for empty in ["indexes?status=failed", "logs", "logs?index=199"] {
        assert_eq!(admin.get(&format!("{path}/{empty}")).await.expect(200), json!([]), "{empty}");
    }
    admin.get(&format!("{path}/indexes?status=done")).await.expect(400);
    admin.get(&format!("{path}/logs?index=200")).await.expect(404);
    admin.post(&format!("{path}/rerun-failed"), &json!({})).await.expect(409);
    let plan = admin.post("/deployments?dry_run=true", &job_with("ns", "batch", json!({ "completions": 5 }))).await.expect(200);
    assert_eq!(plan["deployments"][0]["changes"], json!([{ "path": "completions", "from": 200, "to": 5 }]));
    control.stop().await;
}
