//! Tests the rollback and the abort of a release.

use ring_api::model::{AbortRelease, RollbackRelease};
use ring_types::ReleaseStatus::{Aborted, Progressing, Succeeded};
use serde_json::json;

use super::{SHOP, assert_rejected, deploy, history, post_once, shop, summary};
use crate::host::deployment;
use crate::support::{TestControlNode, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_shows_the_changes_of_the_rollback() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    deploy(&control, &admin, &shop("1")).await;
    assert_rejected(admin.post(&format!("{SHOP}/rollback"), &json!({})).await, 409, "nothing to undo");
    let mut second = shop("2");
    second["deployments"]["cache"] = json!({ "namespace": "ns", "image": "registry.test/cache:1" });
    deploy(&control, &admin, &second).await;
    // A rollback deletes a job that still waits for its start, and skips one that has ended.
    let stop = format!("/deployments/{}/stop", deployment(&admin, "migrate").await["id"].as_str().unwrap());
    admin.post(&stop, &json!({})).await.expect(200);
    eventually("the end of the job", async || deployment(&admin, "migrate").await["status"] == "failed").await;
    // A rollback compares with the cluster, so it also undoes a change outside the release.
    let mut outside = shop("2")["deployments"]["web"].clone();
    outside["command"] = json!(["debug"]);
    admin.post("/deployments", &json!({ "deployments": { "web": outside } })).await.expect(200);

    let mut request = RollbackRelease::default();
    (request.dry_run, request.note) = (true, "bad image".to_owned());
    let planned = admin.client().rollback_release("ns", "shop", &request).await.unwrap();
    assert_eq!((planned.from, planned.to, &planned.release), (2, Some(1), &None));
    let web = "web changed command,image,volumes[0].contents";
    assert_eq!(summary(&planned.changes), ["cache kept", "migrate skipped image", web, "settings changed data.conf"]);
    assert_eq!(history(&admin).await, [(2, Succeeded), (1, Succeeded)]);

    assert_rejected(admin.post(&format!("{SHOP}/rollback"), &json!({ "if_release": 1 })).await, 409, "the newest number is 2");
    (request.dry_run, request.if_release) = (false, Some(2));
    let done = admin.client().rollback_release("ns", "shop", &request).await.unwrap();
    assert_eq!((done.from, done.to, &done.changes), (2, Some(1), &planned.changes));
    let release = done.release.unwrap();
    assert_eq!((release.number, release.rollback_to, release.note.as_str()), (3, Some(1), "bad image"));
    assert_eq!(deployment(&admin, "web").await["id"], json!(done.deployments[0].id));
    assert_eq!(deployment(&admin, "web").await["image"], "registry.test/shop:1");
    assert_eq!(admin.get("/configs").await.expect(200)[0]["data"]["conf"], "content-1");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_rollback_request_goes_back_once() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    for version in ["1", "2", "3"] {
        deploy(&control, &admin, &shop(version)).await;
    }
    let (path, body) = (format!("{SHOP}/rollback"), json!({ "if_release": 3 }));
    let first = post_once(&admin, &path, &body, "k").await.expect(200);
    let repeated = post_once(&admin, &path, &body, "k").await.expect(200);
    for field in ["from", "to", "revision"] {
        assert_eq!(repeated[field], first[field], "{field}");
    }
    assert_eq!(repeated["deployments"][0]["id"], first["deployments"][0]["id"]);
    assert_eq!((&first["to"], history(&admin).await[0]), (&json!(2), (4, Progressing)));
    let audit = admin.get("/namespaces/ns/audit?action=release.rollback").await.expect(200);
    assert_eq!(audit.as_array().unwrap().len(), 1, "{audit}");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_abort_returns_to_the_last_success() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let path = format!("{SHOP}/abort");
    deploy(&control, &admin, &shop("1")).await;
    assert_rejected(admin.post(&path, &json!({})).await, 409, "has ended as succeeded");
    admin.post("/deployments", &shop("2")).await.expect(200);
    let mut request = AbortRelease::default();
    request.dry_run = true;
    let planned = admin.client().abort_release("ns", "shop", &request).await.unwrap();
    let expected = ["migrate removed", "web changed image,volumes[0].contents", "settings changed data.conf"];
    assert_eq!(summary(&planned.changes), expected);
    assert_eq!((planned.to, history(&admin).await[0]), (Some(1), (2, Progressing)));
    for _ in 0..2 {
        let done = post_once(&admin, &path, &json!({}), "k").await.expect(200);
        assert_eq!((&done["from"], &done["to"], &done["release"]["number"]), (&json!(2), &json!(1), &json!(3)));
    }
    assert_eq!(history(&admin).await, [(3, Progressing), (2, Aborted), (1, Succeeded)]);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_abort_of_a_first_release_has_no_target() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    admin.post("/deployments", &shop("1")).await.expect(200);
    let done = admin.client().abort_release("ns", "shop", &AbortRelease::default()).await.unwrap();
    assert_eq!((done.from, done.to, done.release.unwrap().status), (1, None, Aborted));
    control.stop().await;
}
