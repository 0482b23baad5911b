//! Tests that a follower receives missing entries through the log or a snapshot.

use crate::common::{Cluster, compaction, digest, has, namespace};
use ring_types::RequestId;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_away_catches_up() {
    let mut cluster = Cluster::with(3, compaction(100, 30)).await;
    let write = async |cluster: &Cluster, names: std::ops::Range<u32>| {
        for n in names {
            cluster.members[0].store.propose(RequestId::NONE, namespace(&format!("ns-{n}"))).await.unwrap();
        }
    };
    write(&cluster, 0..10).await;
    // After a short time offline, the log is sufficient.
    cluster.members[2].stop().await;
    write(&cluster, 10..40).await;
    cluster.members[2].restart().await.unwrap();
    cluster.members[2].sees(|state| has(state, "ns-39")).await;
    assert_eq!(cluster.members[2].store.status().snapshot, 0, "the log was sufficient");
    // After a long time offline, the leader has deleted the missing entries.
    cluster.members[2].stop().await;
    let mut written = 40;
    while cluster.members[0].store.status().snapshot < 200 {
        write(&cluster, written..written + 1).await;
        written += 1;
        assert!(written < 10_000, "there is no snapshot");
    }
    cluster.members[2].restart().await.unwrap();
    let last = format!("ns-{}", written - 1);
    cluster.members[2].sees(|state| has(state, &last)).await;
    cluster.members[2].says("the state came from a snapshot", |status| status.snapshot >= 200).await;
    assert_eq!(digest(&cluster.members[2].store.local_state()), digest(&cluster.members[0].store.local_state()));
    cluster.stop().await;
}
