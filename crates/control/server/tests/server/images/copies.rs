//! Tests that images survive the loss of files and control nodes.

use std::sync::Arc;

use ring_restic::{Repository, Target};
use ring_server::JoinRole;
use ring_server::node::{BlobOptions, IMAGES_FILE, restore_images};
use ring_server::pki::HostFiles;
use ring_types::BackupLocation;
use serde_json::json;

use super::fixture::{TestImage, send_part, shop, with_quota};
use crate::cluster::three;
use crate::support::{TestControlNode, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn an_image_outlives_its_receiver_and_reaches_late_control_nodes() {
    let ([first, second, third], image) = (three().await, TestImage::new(&[1, 2]));
    let absent = third.stop().await;
    image.push(&second.admin().await.client(), "1").await.unwrap();
    assert!(image.is_intact_on(&first) && image.is_intact_on(&second), "the reply must wait for a quorum");
    let third = TestControlNode::restart(absent).await;
    third.ready().await;
    second.stop().await;
    let token = first.admin().await.post("/cluster/tokens", &json!({ "role": "control" })).await.expect(200);
    let fourth = TestControlNode::joined("c4", token["token"].as_str().unwrap(), &[first.cluster]).await;
    eventually("the late control nodes have the image", async || image.is_intact_on(&third) && image.is_intact_on(&fourth)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_part_can_reach_another_control_node() {
    let (controls, image, mut offsets) = (three().await, TestImage::new(&[1]), vec![0]);
    for (part, control) in controls.iter().cycle().take(4).enumerate() {
        offsets.push(send_part(&control.admin().await.client(), &image.layers[0], offsets[part]).await.unwrap());
    }
    assert_eq!(offsets, [0, 20_000, 40_000, 60_000, 64_000]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_during_the_deletion_of_its_layers_is_complete() {
    let (controls, image) = (three().await, TestImage::new(&[1, 2]));
    let (one, other, shop) = (controls[1].admin().await.client(), controls[2].admin().await.client(), shop());
    image.push(&one, "0").await.unwrap();
    for round in 0..20 {
        let (old, new) = (format!("web:{round}"), (round + 1).to_string());
        tokio::try_join!(other.delete_image(&shop, &old), image.push(&one, &new)).unwrap();
        assert!(other.images(None).await.unwrap()[0].copies >= 2, "round {round}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_control_node_prevents_a_push_and_the_removal_of_the_last_copy() {
    let (first, image) = (TestControlNode::first().await, TestImage::new(&[1]));
    let admin = first.admin().await;
    image.push(&admin.client(), "1").await.unwrap();
    let second = TestControlNode::joined_with("c2", &first.token(JoinRole::Control).await, &[first.cluster], with_quota(0)).await;
    eventually("two voters", async || first.store.status().voters.len() == 2).await;
    let error = TestImage::new(&[2]).push(&admin.client(), "2").await.unwrap_err().to_string();
    assert!(error.contains("'c2'") && error.contains("quota"), "{error}");
    assert_eq!(admin.client().images(None).await.unwrap().len(), 1);
    let member = format!("/cluster/members/{}", first.store.status().id);
    assert!(admin.delete(&member).await.expect(409).to_string().contains("last copy"));
    let second = TestControlNode::restart(second.stop().await).await;
    let admin = second.admin().await;
    eventually("the removal", async || matches!(admin.delete(&member).await.status, 200 | 404)).await;
    assert!(image.is_intact_on(&second));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_blob_is_reported_and_returns_with_a_push_or_a_backup() {
    let (control, image, folder) = (TestControlNode::first().await, TestImage::new(&[1, 2]), tempfile::tempdir().unwrap());
    let admin = control.admin().await;
    image.push(&admin.client(), "1").await.unwrap();
    admin.post("/cluster/backup-targets", &json!({ "name": "nas", "path": folder.path() })).await.expect(200);
    let target = async || admin.get("/cluster/backup-targets").await.expect(200)[0].clone();
    let back_up = async || {
        admin.post("/cluster/backup-targets/nas/snapshots", &json!({})).await.expect(200);
        eventually("the end of the backup", async || target().await["snapshot_pending"] == false).await;
        target().await["snapshots"]["error"].clone()
    };
    image.damage(&control);
    assert!(back_up().await.as_str().unwrap().contains("missing image 'shop/web'"));
    assert!(admin.client().images(None).await.unwrap()[0].missing);
    assert!(admin.get("/metrics").await.body.as_str().unwrap().contains("ring_image_store_damaged_blobs_total 1"));
    assert_eq!(image.push(&admin.client(), "1").await.unwrap(), 1);
    assert!(back_up().await.is_null());

    let (stopped, path, mut blobs) = (control.stop().await, BackupLocation::CLUSTER_REPOSITORY, Vec::new());
    std::fs::remove_dir_all(stopped.0.path().join("blobs")).unwrap();
    let key = HostFiles::new(stopped.0.path()).secret_key().unwrap().unwrap();
    let password = key.backup_password(path);
    let repository = Repository::open(&Target::Folder(folder.path().into()), path, &password, Arc::default()).unwrap().unwrap();
    for backup in repository.list().unwrap() {
        blobs.clear();
        repository.read_file(&backup.id, IMAGES_FILE, &mut blobs).unwrap();
        restore_images(stopped.0.path(), &key, BlobOptions::default(), blobs.as_slice()).unwrap();
    }
    let control = TestControlNode::restart(stopped).await;
    assert!(image.is_intact_on(&control) && !control.admin().await.client().images(None).await.unwrap()[0].missing);
}
