//! Stores snapshots of the cluster, with the blobs of its images, in a backup target.

use std::io::{self, BufWriter, Write as _};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ring_restic::{Access, Keep, KnownFolders, Progress, Repository};
use ring_state::{BackupCommand, BackupTarget};
use ring_types::{BackupLocation, Retention, Timestamp};

use crate::cluster::Cluster;
use crate::repository::BucketKeys;

/// Ends the upload together with the task, so that a former leader deletes no snapshot.
struct CancelOnDrop(Arc<Progress>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancelled.store(true, Ordering::Relaxed);
    }
}

pub(crate) async fn run(cluster: Cluster, target: Arc<BackupTarget>, folders: KnownFolders) {
    let (name, request, guard) = (target.name.clone(), target.snapshot_requested, CancelOnDrop(Arc::default()));
    let (own, progress) = (cluster.clone(), guard.0.clone());
    let stored =
        tokio::task::spawn_blocking(move || store(&own, &target, &folders, progress).map_err(|error| error.to_string())).await;
    let error = stored.unwrap_or_else(|error| Err(error.to_string())).err();
    if let Some(error) = &error {
        tracing::warn!(backup_target = %name, error, "cannot store a snapshot of the cluster");
    }
    // Without this entry, the snapshot stays due.
    let _ = cluster.propose(BackupCommand::RecordSnapshot { name, request, error: error.unwrap_or_default() }).await;
}

/// A new cluster often gets the bucket of a lost one. A restore would then take its empty state for the newest snapshot.
fn check_no_other_cluster(
    cluster: &Cluster,
    target: &BackupTarget,
    repository: &Repository,
) -> Result<(), Box<dyn std::error::Error>> {
    let is_unrequested = target.snapshot_requested.is_none_or(|at| at == target.created_at);
    let is_first = target.snapshots.as_ref().is_none_or(|record| record.success_at.is_none());
    let Some(created_at) = cluster.store.local_state().meta().map(|meta| meta.created_at) else { return Ok(()) };
    if is_unrequested && is_first && repository.list()?.iter().any(|snapshot| Timestamp(snapshot.time_ms) < created_at) {
        let name = &target.name;
        return Err(format!(
            "the target has snapshots of an earlier cluster; use another --prefix, or continue them with `ring backup cluster --target {name}`"
        )
        .into());
    }
    Ok(())
}

fn store(
    cluster: &Cluster,
    target: &BackupTarget,
    folders: &KnownFolders,
    progress: Arc<Progress>,
) -> Result<(), Box<dyn std::error::Error>> {
    let place = BucketKeys::open(&cluster.secret, target)?.for_location(target.location.clone(), target.options.clone());
    let depth =
        folders.check(&place, Access::Write, target.mount_depth, &progress).map_err(|error| format!("on the leader, {error}"))?;
    tokio::runtime::Handle::current().block_on(cluster.note_mount(&target.location, depth));
    let path = BackupLocation::CLUSTER_REPOSITORY;
    let mut repository = Repository::open_or_create(&place, path, &cluster.secret.backup_password(path), progress)?;
    check_no_other_cluster(cluster, target, &repository)?;
    let ((state, writer), (images, image_writer)) = (io::pipe()?, io::pipe()?);
    let (store, blobs, runtime) = (cluster.store.clone(), cluster.blobs.clone(), tokio::runtime::Handle::current());
    let writing = std::thread::spawn(move || {
        let mut out = BufWriter::new(writer);
        store.backup(store.now(), env!("CARGO_PKG_VERSION"), &mut out).and_then(|()| out.flush())?;
        drop(out);
        // The blobs come last, so that they include each push before the snapshot.
        blobs.back_up(&runtime, BufWriter::new(image_writer))
    });
    let draft =
        repository.store_streams(vec![(BackupLocation::SNAPSHOT_FILE, state), (ring_image_store::BACKUP_FILE, images)])?;
    // A failed writer also closes the pipe, so the end of the stream proves nothing.
    let missing = writing.join().map_err(|_| "internal error in the export of the state")??;
    repository.commit(draft, &[])?;
    // The retention could delete the last snapshot that has such an image.
    if let Some(image) = missing.first() {
        let next = "push it again or delete it, and see `ring image list` for others";
        return Err(format!("the snapshot is stored, but without the missing image '{image}'; {next}").into());
    }
    if let Some(plan) = &target.snapshot_plan {
        let Retention { last, hourly, daily, weekly, monthly } = plan.keep;
        repository.forget(|all| Keep { last, hourly, daily, weekly, monthly }.expired(all, |_| Some(())))?;
    }
    Ok(())
}
