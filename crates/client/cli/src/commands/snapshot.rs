//! `ring cluster snapshot save`: downloads a snapshot and verifies its checksum.

use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_support::files::NewFile;
use sha2::{Digest, Sha256};

use crate::error::CliError;
use crate::node::{SnapshotInspect, SnapshotList, SnapshotRestore};
use crate::output::{DownloadProgress, Reply};

/// Size of the SHA-256 checksum at the end of a snapshot.
const CHECKSUM_SIZE: usize = 32;
/// The file name that stands for standard output.
const STDOUT: &str = "-";

/// `ring cluster snapshot`
#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Save the cluster state to a file, without downtime
    ///
    /// The command needs the scope cluster:write. The file contains the complete cluster state, including encrypted secrets and
    /// password hashes. It does not contain the secret key that decrypts them. Store a copy of this key separately.
    Save(Save),
    /// Check a snapshot and show its properties
    Inspect(SnapshotInspect),
    /// List the snapshots in a folder or bucket, oldest first; this needs the secret key, but no cluster
    #[command(visible_alias = "ls")]
    List(SnapshotList),
    /// Create a cluster on this host from a snapshot
    ///
    /// This host must not belong to a cluster yet. The restored cluster has a new generation and rejects the control nodes of the
    /// previous one, which then stop. Nodes that can reach this host at a known address reconnect with their running instances.
    /// Start the control node with `ring server start`.
    ///
    /// The snapshot is a file, or comes from the folder or bucket in which `ring backup cluster` has stored it. Both need the
    /// secret key of the original cluster.
    Restore(SnapshotRestore),
}

#[derive(Debug, Args)]
pub(crate) struct Save {
    /// Target file; '-' writes to standard output
    file: PathBuf,
}

pub(crate) async fn save(client: &Client, args: &Save) -> Result<Reply, CliError> {
    if args.file.as_os_str() != STDOUT {
        return to_file(client, &args.file).await;
    }
    let mut out = io::stdout();
    if out.is_terminal() {
        return Err(CliError::Usage("standard output is a terminal: name a file, or redirect the output".to_owned()));
    }
    let sum = download_to(client, &mut out, CliError::Output).await?;
    Ok(Reply::default().note(saved_message("to standard output", &sum)))
}

/// The file gets its final name when it is complete and synced.
pub(super) async fn to_file(client: &Client, path: &Path) -> Result<Reply, CliError> {
    let failed = |action: &'static str| {
        let path = path.to_owned();
        move |error: io::Error| CliError::Usage(format!("cannot {action} {}: {error}", path.display()))
    };
    let part = NewFile::unique(path).map_err(failed("write"))?;
    let mut file = part.file();
    let sum = download_to(client, &mut file, failed("write")).await?;
    part.commit().map_err(failed("write"))?;
    Ok(Reply::default().note(saved_message(&format!("to {}", path.display()), &sum)))
}

fn saved_message(place: &str, (bytes, sum): &(u64, String)) -> String {
    format!(
        "snapshot saved {place}: {bytes} bytes, SHA-256 {sum} (without the last {CHECKSUM_SIZE} bytes). It does not contain the secret key: store a copy separately."
    )
}

/// Writes the snapshot to `out`. Returns its size and its verified checksum.
async fn download_to(
    client: &Client,
    out: &mut impl Write,
    failed: impl Fn(io::Error) -> CliError,
) -> Result<(u64, String), CliError> {
    let mut download = client.snapshot().await?;
    let (mut tail, mut bytes) = (ChecksumVerifier::default(), 0);
    let progress = DownloadProgress::start();
    while let Some(piece) = download.piece().await? {
        bytes += piece.len() as u64;
        tail.add(&piece);
        out.write_all(&piece).map_err(&failed)?;
        progress.set_received(bytes);
    }
    out.flush().map_err(&failed)?;
    drop(progress);
    let sum = tail.finish().ok_or_else(|| failed(io::Error::other("the snapshot is incomplete or damaged")))?;
    Ok((bytes, sum))
}

/// Verifies the checksum of a snapshot. The last bytes contain the expected value.
#[derive(Default)]
struct ChecksumVerifier {
    sum: Sha256,
    last: Vec<u8>,
}

impl ChecksumVerifier {
    fn add(&mut self, bytes: &[u8]) {
        self.last.extend_from_slice(bytes);
        let ready = self.last.len().saturating_sub(CHECKSUM_SIZE);
        self.sum.update(&self.last[..ready]);
        self.last.drain(..ready);
    }

    fn finish(self) -> Option<String> {
        let sum: [u8; CHECKSUM_SIZE] = self.sum.finalize().into();
        (self.last == sum).then(|| hex::encode(sum))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file() -> Vec<u8> {
        let mut file: Vec<u8> = (0..200).collect();
        let sum = Sha256::digest(&file);
        file.extend(sum);
        file
    }

    fn sum_of(bytes: &[u8], piece: usize) -> Option<String> {
        let mut tail = ChecksumVerifier::default();
        bytes.chunks(piece).for_each(|piece| tail.add(piece));
        tail.finish()
    }

    #[test]
    fn the_checksum_is_verified_across_any_chunk_boundaries() {
        let good = file();
        for piece in [1, 7, 31, 32, 33, 500] {
            assert!(sum_of(&good, piece).is_some(), "pieces of {piece}");
            assert!((0..good.len()).all(|cut| sum_of(&good[..cut], piece).is_none()), "pieces of {piece}, cut");
        }
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            assert_eq!(sum_of(&bad, 64), None, "byte {at}");
        }
    }
}
