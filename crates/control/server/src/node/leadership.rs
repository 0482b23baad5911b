//! Hands the leadership to another control node before a planned stop, so that the cluster needs no election.

use std::time::Duration;

use ring_store::Store;

/// Longest wait for the successor.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// Does nothing on a follower, and without a reachable successor.
pub async fn release_leadership(store: &Store) {
    let status = store.status();
    if status.leader != Some(status.id) {
        return;
    }
    if let Some(to) = status.successor().filter(|peer| peer.last_ack.is_some()).map(|peer| peer.id) {
        if let Ok(Ok(())) = tokio::time::timeout(TRANSFER_TIMEOUT, store.transfer_leader(to)).await {
            tracing::info!("transferred the leadership to control node {to}");
        } else {
            tracing::info!("control node {to} did not accept the leadership in time");
        }
    }
}
