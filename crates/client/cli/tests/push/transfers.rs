//! Interrupted and parallel pushes.

use ring_api::model::BlobUpload;
use ring_cli::push::{Error, Progress};

use crate::push::archives::{push, saved};
use crate::push::control_node::{Cluster, digest, noise};

const PART: usize = BlobUpload::PART_BYTES;

/// Starts with text, so that it never looks compressed.
fn layer(size: usize) -> Vec<u8> {
    [b"name", &noise(size - 4)[..]].concat()
}

#[tokio::test]
async fn a_push_continues_at_any_offset() {
    for (size, offset) in [(2 * PART, 0), (2 * PART + 1, PART), (2 * PART, 77_777), (PART, PART - 1)] {
        let (cluster, layer) = (Cluster::start().await, layer(size));
        cluster.node(0).partial.insert(digest(&layer), layer[..offset].to_vec());
        let pushed = push(&cluster, &saved(&layer)).await.unwrap();
        assert!((pushed.sent_bytes as usize).abs_diff(size - offset) < 1000, "{pushed:?}");
        assert!(matches!(cluster.take_progress().last(), Some(Progress::Sending { done, total }) if done == total));
    }
}

#[tokio::test]
async fn another_control_node_gets_the_parts_that_it_lacks() {
    for known in [0, 2 * PART, 2 * PART + 5, 3 * PART] {
        let (cluster, layer) = (Cluster::start().await, layer(3 * PART + 9));
        cluster.node(0).fails_at = Some(PART);
        cluster.node(1).partial.insert(digest(&layer), layer[..known].to_vec());
        push(&cluster, &saved(&layer)).await.unwrap();
        assert_eq!((cluster.node(0).has_failed, cluster.node(1).commits), (true, 1));
    }
}

#[tokio::test]
async fn parallel_pushes_of_one_image_succeed() {
    let (cluster, archive) = (Cluster::start().await, saved(&layer(3 * PART)));
    let (first, second) = tokio::join!(push(&cluster, &archive), push(&cluster, &archive));
    assert_eq!(first.unwrap().digest, second.unwrap().digest);
}

#[tokio::test]
async fn lost_blobs_are_sent_again_but_not_for_ever() {
    let cluster = Cluster::start().await;
    cluster.node(0).losses = 1;
    assert_eq!(push(&cluster, &saved(b"code")).await.unwrap().sent_layers, 1);
    cluster.node(0).losses = usize::MAX;
    assert!(matches!(push(&cluster, &saved(b"code")).await, Err(Error::Interrupted(_))));
}
