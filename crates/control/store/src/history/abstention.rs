//! A member that has lost acknowledged entries takes no part in elections until it has them again. With its vote, a member that
//! lacks them too could win.

use std::path::Path;
use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ring_support::files;

use crate::StoreError;
use crate::disk::identity::storage_error;
use crate::raft::replica::Replica;

const FILE: &str = "abstains";
const PAUSE: Duration = Duration::from_millis(200);

pub(crate) fn begin(data_dir: &Path) -> Result<(), StoreError> {
    let path = data_dir.join(FILE);
    files::replace(&path, b"").map_err(|e| storage_error("write", &path, &e))
}

pub(crate) fn cancel(data_dir: &Path) -> Result<(), StoreError> {
    let path = data_dir.join(FILE);
    let removed = files::missing_ok(std::fs::remove_file(&path)).and_then(|()| files::sync_parent(&path));
    removed.map_err(|e| storage_error("remove", &path, &e))
}

pub(crate) fn applies(data_dir: &Path) -> bool {
    data_dir.join(FILE).exists()
}

/// Ends the abstention after a linearizable read, which waits for all committed entries. The task ends with the replica.
pub(crate) async fn end_when_current(replica: Weak<Replica>) -> Option<()> {
    loop {
        tokio::time::sleep(PAUSE).await;
        let replica = replica.upgrade().filter(|replica| replica.stop_reason().is_none())?;
        let dir = replica.config.data_dir.clone();
        if replica.read().await.is_ok() && tokio::task::spawn_blocking(move || cancel(&dir)).await.ok()?.is_ok() {
            replica.abstains.store(false, Ordering::Relaxed);
            replica.raft.runtime_config().elect(true);
            tracing::info!("this control node has the state of the cluster again, and votes");
            return None;
        }
    }
}
