//! Tests that a newer cluster version is rejected and not reported as damage.

use std::sync::Arc;

use crate::common::{Member, Plain, namespace, request};
use ring_state::{Command, SUPPORTED_VERSION};
use ring_store::{Store, StoreError};
use ring_types::{DataFormat, MemberId, RequestId};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unsupported_cluster_version_stops_the_store_with_an_error() {
    let root = tempfile::tempdir().unwrap();
    let member = Member::start(1, root.path().join("data"), |_| {}).await;
    member.store.propose(request(1), namespace("before")).await.unwrap();
    let levels = member.store.member_versions().await;
    assert_eq!(levels.iter().map(|one| (one.id, one.supported)).collect::<Vec<_>>(), [(MemberId(1), Some(SUPPORTED_VERSION))]);
    let next = DataFormat(SUPPORTED_VERSION.0 + 1);
    let newer = |error: &StoreError| matches!(error, StoreError::UnsupportedVersion { level, supported, .. } if (*level, *supported) == (next, SUPPORTED_VERSION));
    member.store.propose(RequestId::NONE, Command::RaiseLevel { level: next }).await.unwrap_err();
    let ended = member.store.wait_failed().await;
    assert!(newer(&ended), "{ended}");
    member.stop().await;
    // The entry stays in the log for a release that supports it.
    let again = match Store::open(member.config.clone(), Arc::new(Plain)).await {
        Err(error) => error,
        Ok(store) => store.wait_failed().await,
    };
    assert!(newer(&again), "{again}");
    assert!(again.to_string().contains("release of the other control nodes"), "{again}");
}
