//! A leader whose disk hangs transfers its leadership.
//!
//! Its heartbeats continue, so no follower would replace it. But its state machine stops at the first entry that needs a local sync.

use std::sync::Weak;
use std::time::Duration;

use crate::disk::flush::FlushTimer;
use crate::raft::replica::Replica;

/// A flush that starts a new log file needs several syncs, so this is far above the time of one slow sync.
const MAX_FLUSH_TIME: Duration = Duration::from_secs(10);
const INTERVAL: Duration = Duration::from_secs(1);

/// The task ends with the replica.
pub(crate) async fn run(replica: Weak<Replica>, flush: FlushTimer) -> Option<()> {
    let (mut previous_end, mut transferred_term) = (0, None);
    loop {
        tokio::time::sleep(INTERVAL).await;
        let replica = replica.upgrade()?;
        let status = replica.status();
        let log_end = std::mem::replace(&mut previous_end, status.last_log);
        if flush.elapsed() < MAX_FLUSH_TIME || status.leader != Some(status.id) || transferred_term == Some(status.term) {
            continue;
        }
        // An election helps only if the other voters have working disks and are a majority.
        let current: Vec<_> =
            status.peers.iter().filter(|peer| peer.voter && peer.id != status.id && peer.matched >= Some(log_end)).collect();
        if current.len() > status.voters.len() / 2
            && let Some(next) = current.iter().max_by_key(|peer| peer.matched)
        {
            let (seconds, path) = (MAX_FLUSH_TIME.as_secs(), replica.config.data_dir.display());
            tracing::warn!(
                "the disk of {path} has not completed a write for {seconds} s: transferring the leadership to '{}'",
                next.name
            );
            transferred_term = Some(status.term);
            replica.raft.trigger().transfer_leader(next.id.0).await.ok()?;
        }
    }
}
