//! Stores snapshots of the cluster in a backup target.

use std::io::{self, BufWriter, Write as _};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ring_backup::{Keep, Progress, Repository};
use ring_state::{BackupCommand, BackupTarget};
use ring_types::{BackupLocation, Retention};

use crate::cluster::Cluster;
use crate::repository::BucketKeys;

/// Ends the upload together with the task, so that a former leader deletes no snapshot.
struct CancelOnDrop(Arc<Progress>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancelled.store(true, Ordering::Relaxed);
    }
}

pub(crate) async fn run(cluster: Cluster, target: Arc<BackupTarget>) {
    let (name, request, guard) = (target.name.clone(), target.snapshot_requested, CancelOnDrop(Arc::default()));
    let (own, progress) = (cluster.clone(), guard.0.clone());
    let stored = tokio::task::spawn_blocking(move || store(&own, &target, progress).map_err(|error| error.to_string())).await;
    let error = stored.unwrap_or_else(|error| Err(error.to_string())).err();
    if let Some(error) = &error {
        tracing::warn!(backup_target = %name, error, "cannot store a snapshot of the cluster");
    }
    // Without this entry, the snapshot stays due.
    let _ = cluster.propose(BackupCommand::RecordSnapshot { name, request, error: error.unwrap_or_default() }).await;
}

fn store(cluster: &Cluster, target: &BackupTarget, progress: Arc<Progress>) -> Result<(), Box<dyn std::error::Error>> {
    let place = BucketKeys::open(&cluster.secret, target)?.for_location(target.location.clone());
    let path = BackupLocation::CLUSTER_REPOSITORY;
    let mut repository = Repository::open_or_create(&place, path, &cluster.secret.backup_password(path), progress)?;
    let (reader, writer) = io::pipe()?;
    let store = cluster.store.clone();
    let writing = std::thread::spawn(move || {
        let mut out = BufWriter::new(writer);
        store.backup(store.now(), env!("CARGO_PKG_VERSION"), &mut out).and_then(|()| out.flush())
    });
    let draft = repository.store_stream(BackupLocation::SNAPSHOT_FILE, reader)?;
    // A failed writer also closes the pipe, so the end of the stream proves nothing.
    writing.join().map_err(|_| "internal error in the export of the state")??;
    repository.commit(draft, &[])?;
    if let Some(plan) = &target.snapshot_plan {
        let Retention { last, hourly, daily, weekly, monthly } = plan.keep;
        repository.forget(Keep { last, hourly, daily, weekly, monthly })?;
    }
    Ok(())
}
