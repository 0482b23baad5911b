//! Tests of pushes to one control node.

mod copies;
mod fixture;
mod readers;

use serde_json::json;

use self::fixture::{TestImage, commit, digest, manifest, shop, with_quota};
use crate::support::{TestControlNode, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn a_push_resumes_and_sends_only_missing_layers() {
    let (control, old, new) = (TestControlNode::first().await, TestImage::new(&[1, 2]), TestImage::new(&[1, 3, 1]));
    let offset = fixture::send_part(&control.admin().await.client(), &old.layers[0], 0).await.unwrap();
    let control = TestControlNode::restart(control.stop().await).await;
    let admin = control.admin().await;
    let client = admin.client();
    assert_eq!(client.missing_blobs(&shop(), &[digest(&old.layers[0])]).await.unwrap()[0].offset, offset);
    assert_eq!((old.push(&client, "1").await.unwrap(), new.push(&client, "2").await.unwrap()), (3, 2));
    let listed = &client.images(Some("shop")).await.unwrap()[0];
    assert_eq!((&listed.digest, listed.copies, listed.tags.join("")), (&digest(&new.config), 1, "2".to_owned()));
    client.delete_image(&shop(), "web:1").await.unwrap();
    let state = control.store.read().await.unwrap();
    let actions: Vec<_> = state.audit().map(|line| &line.record.note.action).filter(|name| name.starts_with("image")).collect();
    assert_eq!(actions, ["image.push", "image.push", "image.delete"]);
    eventually("the unused layer is deleted", async || !old.file(&control, 1).exists()).await;
    assert!(old.file(&control, 0).exists());
    admin.delete("/namespaces/shop").await.expect(200);
    eventually("the namespace has no blobs", async || !new.file(&control, 0).exists()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_namespace_can_neither_probe_nor_use_foreign_layers() {
    let (control, image) = (TestControlNode::first().await, TestImage::new(&[1]));
    let admin = control.admin().await;
    image.push(&admin.client(), "1").await.unwrap();
    let token = json!({ "name": "ci", "scopes": ["deployments:write"], "namespaces": ["other"] });
    let limited = admin.with_token(admin.post("/tokens", &token).await.expect(200)["token"].as_str().unwrap());
    let (client, other, layers) = (limited.client(), "other".parse().unwrap(), [digest(&image.layers[0])]);
    assert!(client.missing_blobs(&other, &layers).await.unwrap_err().to_string().contains("namespaces"));
    admin.post("/namespaces", &json!({ "name": "other" })).await.expect(200);
    assert_eq!(client.missing_blobs(&other, &layers).await.unwrap()[0].offset, 0);
    let frame = zstd::bulk::compress(&image.config, 1).unwrap();
    client.upload_blob_part(&other, &digest(&image.config), image.config.len() as u64, 0, frame).await.unwrap();
    assert_eq!(client.commit_image(&other, &commit(&image.config, "1")).await.unwrap().missing[0].digest, layers[0]);
    assert_eq!(client.images(None).await.unwrap(), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_and_a_failed_push_free_the_quota_at_once() {
    let control = TestControlNode::first_with(with_quota(2)).await;
    let client = control.admin().await.client();
    let error = TestImage::new(&[1, 2, 3]).push(&client, "large").await.unwrap_err().to_string();
    assert!(error.contains("quota") && error.contains("ring image delete"), "{error}");
    for layer in [4, 6, 8] {
        TestImage::new(&[layer, layer + 1]).push(&client, "1").await.unwrap();
        client.delete_image(&shop(), "web").await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_needs_the_image_and_a_plan_only_its_digest() {
    let (control, image) = (TestControlNode::first().await, TestImage::new(&[]));
    let (admin, by_digest) = (control.admin().await, manifest(&format!("web@{}", digest(&image.config))));
    admin.post("/deployments?dry_run=true", &by_digest).await.expect(200);
    admin.post("/deployments", &by_digest).await.expect(422);
    let problem = admin.post("/deployments?dry_run=true", &manifest("web:1")).await.expect(422).to_string();
    assert!(problem.contains("ring image push web:1 -n shop"), "{problem}");
    image.push(&admin.client(), "1").await.unwrap();
    admin.post("/deployments", &manifest("web:1")).await.expect(200);
    assert_eq!(admin.get("/deployments").await.expect(200)[0]["image_digest"], digest(&image.config));
    assert_eq!(admin.client().images(None).await.unwrap()[0].used_by, ["deployment web"]);
    admin.delete("/namespaces/shop/images?image=web").await.expect(409);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_config_or_tag_adds_no_image() {
    let control = TestControlNode::first().await;
    let client = control.admin().await.client();
    for (config, tag, cause) in [
        (json!([1]), "1", "rootfs.diff_ids"),
        (json!({ "os": "linux", "rootfs": {} }), "1", "architecture"),
        (json!({ "rootfs": { "diff_ids": ["sha256:1"] } }), "1", "not a digest"),
        (json!({ "rootfs": { "diff_ids": vec![""; 257] } }), "1", "256 layers"),
        (json!({ "rootfs": {} }), "a b", "image.tag"),
    ] {
        let error = TestImage { config: config.to_string().into(), layers: Vec::new() }.push(&client, tag).await.unwrap_err();
        assert!(format!("{error:?}").contains(cause), "{error:?}");
    }
    assert!(control.store.read().await.unwrap().namespace(&shop()).is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_build_of_a_worker_without_its_job_is_refused() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let apply = async |layer: u8, with_job: bool| {
        let image = TestImage::new(&[layer]);
        image.push(&admin.client(), "1").await.unwrap();
        let mut all = manifest(&format!("web:1@{}", digest(&image.config)));
        let worker = all["deployments"]["web"].clone();
        all["deployments"]["web"]["depends_on"] = json!([{ "deployment": "migrate" }]);
        all["deployments"]["migrate"] = json!({ "namespace": "shop", "kind": "job", "image": worker["image"] });
        all["deployments"].as_object_mut().unwrap().retain(|name, _| with_job || name == "web");
        admin.post("/deployments", &all).await
    };
    apply(1, true).await.expect(200);
    let reply = apply(2, false).await.expect(409).to_string();
    assert!(reply.contains("apply both together"), "{reply}");
    apply(2, true).await.expect(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_administrator_replaces_the_image_of_a_deployment_that_reaches_its_host() {
    let (control, good, other) = (TestControlNode::first().await, TestImage::new(&[1]), TestImage::new(&[2]));
    let admin = control.admin().await;
    let pipeline = admin.new_token("pipeline", &["deployments:write"]).await.client();
    good.push(&admin.client(), "1").await.unwrap();
    let mut agent = manifest("web:1");
    agent["deployments"]["web"]["config"] = json!({ "user": { "privileged": true } });
    admin.post("/deployments", &agent).await.expect(200);

    // A restart would resolve the moved tag.
    let refusal = other.push(&pipeline, "1").await.unwrap_err().to_string();
    assert!(refusal.contains("only an administrator can change its image"), "{refusal}");
    assert!(pipeline.delete_image(&shop(), "web:1").await.is_err());
    let state = control.store.read().await.unwrap();
    assert_eq!(state.stored_image(&shop(), "ring.internal/web:1").unwrap().contents.digest, digest(&good.config));
    other.push(&pipeline, "2").await.unwrap();
    other.push(&admin.client(), "1").await.unwrap();
}
