//! Tests `GET /overview`. The timeout of the HTTP client limits each wait.

use ring_api::model::{OverviewRow, OverviewUpdate};
use ring_types::DeploymentId;
use serde_json::{Value, json};

use crate::cluster::three;
use crate::host::Host;
use crate::support::{Api, TestControlNode, job};

struct Overview {
    response: reqwest::Response,
    buffer: Vec<u8>,
}

impl Overview {
    async fn open(api: &Api) -> Self {
        Self { response: api.open("/overview").await, buffer: Vec::new() }
    }

    /// The next event, or `None` at the end of the stream.
    async fn next(&mut self) -> Option<OverviewUpdate> {
        loop {
            while let Some(end) = self.buffer.windows(2).position(|pair| pair == b"\n\n") {
                let event: Vec<u8> = self.buffer.drain(..end + 2).collect();
                if let Some(data) = event.strip_prefix(b"event: update\ndata: ") {
                    return Some(serde_json::from_slice(data).unwrap());
                }
            }
            let chunk = self.response.chunk().await.unwrap()?;
            self.buffer.extend_from_slice(&chunk);
        }
    }

    async fn wait_row(&mut self, wanted: impl Fn(&OverviewRow) -> bool) -> OverviewUpdate {
        loop {
            let update = self.next().await.unwrap();
            if update.deployments.iter().any(&wanted) {
                return update;
            }
        }
    }
}

async fn apply(api: &Api, manifest: &Value) -> DeploymentId {
    api.post("/deployments", manifest).await.expect(200)["deployments"][0]["id"].as_str().unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_receives_only_visible_changes_until_it_is_revoked() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let (own, foreign) = (apply(&admin, &job("ns", "one")).await, apply(&admin, &job("other", "one")).await);
    let all = Overview::open(&admin).await.next().await.unwrap();
    assert_eq!((all.complete, all.deployments.len(), all.nodes), (true, 2, Some(Vec::new())));
    let request = json!({ "name": "ci", "scopes": ["deployments:read"], "namespaces": ["ns"] });
    let token = admin.post("/tokens", &request).await.expect(200);
    let mut stream = Overview::open(&admin.with_token(token["token"].as_str().unwrap())).await;
    let first = stream.next().await.unwrap();
    assert_eq!((first.deployments.len(), first.deployments[0].id, first.nodes), (1, own, None));
    apply(&admin, &job("other", "two")).await;
    for id in [foreign, own] {
        admin.delete(&format!("/deployments/{id}")).await.expect(200);
    }
    loop {
        let update = stream.next().await.unwrap();
        assert!(!update.complete && update.nodes.is_none() && update.deployments.iter().all(|row| row.id == own), "{update:?}");
        if !update.removed.is_empty() {
            assert_eq!(update.removed, [own]);
            break;
        }
    }
    admin.delete(&format!("/tokens/{}", token["id"].as_str().unwrap())).await.expect(200);
    assert_eq!(stream.next().await, None);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_follows_the_current_version_of_its_schedule() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let mut stream = Overview::open(&admin).await;
    let mut manifest = job("ns", "backup");
    manifest["deployments"]["backup"]["schedule"] = json!("0 2 1 6 *");
    let old = apply(&admin, &manifest).await;
    stream.wait_row(|row| row.id == old && row.is_schedule).await;
    admin.post(&format!("/schedules/{old}/run"), &json!({})).await.expect(200);
    stream.wait_row(|row| row.schedule_id == Some(old) && row.reason.is_some()).await;
    manifest["deployments"]["backup"]["schedule"] = json!("0 3 1 6 *");
    let new = apply(&admin, &manifest).await;
    let update = stream.wait_row(|row| row.schedule_id == Some(new)).await;
    assert!(!update.complete && update.nodes.is_none(), "{update:?}");
    drop(stream);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_stream_ends_without_leader_contact() {
    let [first, second, third] = three().await;
    let mut stream = Overview::open(&first.admin().await).await;
    assert!(stream.next().await.unwrap().complete);
    second.stop().await;
    third.stop().await;
    while stream.next().await.is_some() {}
    first.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_count_the_instances_of_a_scaled_worker() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let host = Host::join("a1", &control).await;
    let mut stream = Overview::open(&admin).await;
    let mut manifest = job("ns", "web");
    manifest["deployments"]["web"]["kind"] = json!("worker");
    let id = apply(&admin, &manifest).await;
    stream.wait_row(|row| row.ready == 1).await;
    let first = control.store.local_state().instances_of(id).next().unwrap().clone();
    admin.client().scale_deployment(id, 3).await.unwrap();
    let update = stream.wait_row(|row| row.nodes.get("a1") == Some(&3)).await;
    assert_eq!((update.deployments[0].desired, update.nodes.unwrap()[0].instances), (3, 3));
    assert_eq!(control.store.local_state().instance(first.id).unwrap().generation, first.generation);
    drop(stream);
    host.stop.cancel();
    control.stop().await;
}
