//! Lists and downloads the cluster snapshots in a folder or bucket.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use ring_cli::output::print_note;
use ring_cli::{BucketKeys, CliError, LocationArgs};
use ring_restic::{Backup, Progress, Repository, Target};
use ring_server::node::{BlobOptions, IMAGES_FILE, restore_images};
use ring_server::pki::SecretKey;
use ring_types::{BackupLocation, BucketOptions, Timestamp};
use tempfile::NamedTempFile;

/// Number of snapshots that an error lists.
const LISTED: usize = 10;

pub(super) struct Download {
    /// Only its owner can read the file. It is outside the data directory, so a failure leaves that directory unchanged.
    pub(super) file: NamedTempFile,
    repository: Repository,
    backup: Backup,
}

impl Download {
    /// Streams the blobs into the image store, because they may not fit into a temporary file.
    pub(super) fn restore_images(&self, data_dir: &Path, key: &SecretKey, options: BlobOptions) -> Result<()> {
        let (reader, writer) = std::io::pipe()?;
        std::thread::scope(|scope| {
            let storing = scope.spawn(|| restore_images(data_dir, key, options, reader));
            let read = self.repository.read_file(&self.backup.id, IMAGES_FILE, writer);
            // A failure at one end of the pipe also ends the other, so either error can be the cause.
            match (storing.join().map_err(|_| anyhow!("internal error in the image store"))?, read) {
                (Err(stored), Err(read)) => bail!("{stored}; {read}"),
                (stored, read) => Ok(stored.map(|()| read)??),
            }
        })
    }
}

/// Returns the repository and its snapshots, the oldest first. There is at least one.
pub(super) fn list(args: &LocationArgs, key: &SecretKey) -> Result<(Repository, Vec<Backup>)> {
    let (location, path) = (args.location().map_err(plain)?, BackupLocation::CLUSTER_REPOSITORY);
    let unreadable = || format!("cannot read the cluster snapshots in {location}");
    let empty = || format!("{location} has no cluster snapshot: use the path, or the bucket and prefix, of the backup target");
    let opened =
        Repository::open(&target(args).map_err(plain)?, path, &key.backup_password(path), Arc::new(Progress::impatient()));
    let all = opened.with_context(unreadable)?.with_context(empty)?.list().with_context(unreadable)?;
    ensure!(!all.is_empty(), empty());
    // The target has answered, so the download waits for the end of an outage.
    let opened = Repository::open(&target(args).map_err(plain)?, path, &key.backup_password(path), Arc::default());
    Ok((opened.with_context(unreadable)?.with_context(empty)?, all))
}

pub(super) fn download(args: &LocationArgs, id: Option<&str>, key: &SecretKey) -> Result<Download> {
    let ((repository, all), location) = (list(args, key)?, args.location().map_err(plain)?);
    let newest = &all[all.len() - 1];
    let backup = id.map_or(Ok(newest), |id| find(&all, id))?;
    print_note(&format!("Downloading snapshot {} from {location}.", describe(backup)));
    let file = NamedTempFile::new().context("cannot create a temporary file; set TMPDIR to a writable folder")?;
    if let Err(error) = repository.read_file(&backup.id, BackupLocation::SNAPSHOT_FILE, file.as_file()) {
        let others = if all.len() > 1 { format!("\n{}", choices(&all)) } else { String::new() };
        bail!("cannot download snapshot {}: {error}{others}", describe(backup));
    }
    Ok(Download { file, repository, backup: backup.clone() })
}

/// The text of this error already contains its cause.
#[expect(clippy::needless_pass_by_value, reason = "the signature that map_err requires")]
fn plain(error: CliError) -> anyhow::Error {
    anyhow!("{error}")
}

fn target(args: &LocationArgs) -> Result<Target, CliError> {
    Ok(match args.location()? {
        BackupLocation::Folder { path } => Target::Folder(path.into()),
        BackupLocation::Bucket { endpoint, bucket, prefix, region } => {
            let BucketKeys { access_key, secret_key, session_token, .. } = args.keys()?;
            let BucketOptions { authority, virtual_hosts } = args.options()?;
            Target::Bucket { endpoint, bucket, prefix, region, access_key, secret_key, session_token, authority, virtual_hosts }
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
