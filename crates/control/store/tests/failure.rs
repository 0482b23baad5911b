//! Tests that a disk error stops the store and is reported.

use crate::common;
use crate::common::{Cluster, DEADLINE, namespace, request};
use ring_store::{ProposeError, StoreError};
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sync_that_fails_ends_the_store() {
    if !ring_guard::has_own_process("failure::a_sync_that_fails_ends_the_store") {
        return;
    }
    let mut cluster = Cluster::of(1).await;
    let member = &mut cluster.members[0];
    member.store.propose(request(1), namespace("before")).await.unwrap();
    fail::cfg("sync-fails", "return").unwrap();
    let refused = member.store.propose(request(2), namespace("after")).await;
    assert!(matches!(refused, Err(ProposeError::Storage(_))), "the write was acknowledged: {refused:?}");
    let error = timeout(DEADLINE, member.store.wait_failed()).await.expect("the failure is reported");
    assert!(matches!(error, StoreError::Disk { action: "sync", .. }), "{error:?}");
    assert!(error.to_string().contains("no space left on device"), "{error}");
    let later = member.store.propose(request(3), namespace("later")).await;
    assert!(matches!(later, Err(ProposeError::Storage(_))), "{later:?}");
    assert!(member.store.read().await.is_err());
    member.stop().await;
    fail::remove("sync-fails");
    member.restart().await.unwrap();
    assert!(common::has(&member.store.read().await.unwrap(), "before"));
    member.stop().await;
}
