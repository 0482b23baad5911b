//! Downloads a cluster snapshot from a folder or bucket, for `ring cluster snapshot restore`.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, bail};
use ring_backup::{Backup, Repository, Target};
use ring_cli::output::print_note;
use ring_cli::{BucketKeys, LocationArgs};
use ring_server::node::{BlobOptions, IMAGES_FILE, restore_images};
use ring_server::pki::SecretKey;
use ring_types::{BackupLocation, Timestamp};
use tempfile::NamedTempFile;

/// Number of snapshots that an error lists, because no command can list them without a cluster.
const LISTED: usize = 10;

pub(super) struct Download {
    /// Only its owner can read the file. It is outside the data directory, so a failure leaves that directory unchanged.
    pub(super) file: NamedTempFile,
    repository: Repository,
    backup: Backup,
}

impl Download {
    /// Streams the blobs into the image store, because they may not fit into a temporary file.
    pub(super) fn restore_images(&self, data_dir: &Path, options: BlobOptions) -> Result<()> {
        let (reader, writer) = std::io::pipe()?;
        std::thread::scope(|scope| {
            let storing = scope.spawn(|| restore_images(data_dir, options, reader));
            let read = self.repository.read_file(&self.backup.id, IMAGES_FILE, writer);
            // A failure at one end of the pipe also ends the other, so either error can be the cause.
            match (storing.join().map_err(|_| anyhow!("internal error in the image store"))?, read) {
                (Err(stored), Err(read)) => bail!("{stored}; {read}"),
                (stored, read) => Ok(stored.map(|()| read)??),
            }
        })
    }
}

pub(super) fn download(args: &LocationArgs, id: Option<&str>, key: &SecretKey) -> Result<Download> {
    let (location, path) = (args.location(), BackupLocation::CLUSTER_REPOSITORY);
    let unreadable = || format!("cannot read the cluster snapshots in {location}");
    let empty = || format!("{location} has no cluster snapshot: use the path, or the bucket and prefix, of the backup target");
    let opened = Repository::open(&target(args)?, path, &key.backup_password(path), Arc::default());
    let repository = opened.with_context(unreadable)?.with_context(empty)?;
    let all = repository.list().with_context(unreadable)?;
    let newest = all.last().with_context(empty)?;
    let backup = id.map_or(Ok(newest), |id| find(&all, id))?;
    print_note(&format!("Downloading snapshot {} from {location}.", describe(backup)));
    let file = NamedTempFile::new().context("cannot create a temporary file; set TMPDIR to a writable folder")?;
    if let Err(error) = repository.read_file(&backup.id, BackupLocation::SNAPSHOT_FILE, file.as_file()) {
        let others = if all.len() > 1 { format!("\n{}", choices(&all)) } else { String::new() };
        bail!("cannot download snapshot {}: {error}{others}", describe(backup));
    }
    Ok(Download { file, repository, backup: backup.clone() })
}

fn target(args: &LocationArgs) -> Result<Target> {
    Ok(match args.location() {
        BackupLocation::Folder { path } => Target::Folder(path.into()),
        BackupLocation::Bucket { endpoint, bucket, prefix, region } => {
            // The text of this error already contains its cause.
            let BucketKeys { access_key, secret_key } = args.keys().map_err(|error| anyhow!("{error}"))?;
            Target::Bucket {
                endpoint,
                bucket,
                prefix,
                region,
                access_key,
                secret_key,
                session_token: None,
                authority: None,
                virtual_hosts: false,
            }
        }
    })
}

fn find<'a>(all: &'a [Backup], id: &str) -> Result<&'a Backup> {
    let mut found = all.iter().filter(|backup| backup.id.starts_with(id));
    match (found.next(), found.next()) {
        (Some(backup), None) => Ok(backup),
        (Some(_), Some(_)) => bail!("'{id}' matches several snapshots: write a longer part of the id"),
        (None, _) => bail!("snapshot '{id}' not found\n{}", choices(all)),
    }
}

fn choices(all: &[Backup]) -> String {
    let newest: Vec<_> = all.iter().rev().take(LISTED).map(describe).collect();
    format!("  the newest snapshots, for --backup ID:\n  {}", newest.join("\n  "))
}

fn describe(backup: &Backup) -> String {
    format!("{:.8} of {}", backup.id, Timestamp(backup.time_ms).whole_seconds())
}
