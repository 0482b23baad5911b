//! The blobs in a backup of the cluster, as one stream.
//!
//! Each part is the line `NAMESPACE DIGEST BLOB_SIZE OFFSET FRAME_SIZE` and its frame. The order is stable, so a repository
//! stores unchanged blobs once.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;

use ring_store::Cipher;
use tokio::runtime::Handle;

use crate::blobs::Blobs;
use crate::disk::{Disk, Origin};
use crate::error::{Error, Result};
use crate::key::BlobKey;
use crate::options::BlobOptions;
use crate::part::Part;
use crate::read::Source;

/// The name of the stream beside the snapshot.
pub const BACKUP_FILE: &str = "images";

impl Blobs {
    /// Writes the blobs of all images, and returns the names of the images that lack one. It blocks.
    pub fn back_up(&self, runtime: &Handle, mut out: impl Write) -> io::Result<BTreeSet<String>> {
        let (_context, mut missing) = (runtime.enter(), BTreeSet::new());
        let keys = BlobKey::referenced(&self.store.local_state());
        for key in keys {
            let mut parts = self.read(&key, 0, Source::Complete, None);
            while let Some(part) = runtime.block_on(parts.next()).transpose() {
                if let Ok((Part { blob_size, offset, frame }, _)) = part {
                    writeln!(out, "{} {} {blob_size} {offset} {}", key.namespace, key.digest(), frame.len())?;
                    out.write_all(&frame)?;
                } else {
                    missing.insert(key.clone());
                }
            }
        }
        out.flush()?;
        // An image that was deleted in the meantime is no loss.
        let state = self.store.local_state();
        let incomplete = state.images().filter(|image| BlobKey::of_image(image).any(|key| missing.contains(&key)));
        Ok(incomplete.map(|image| format!("{}/{}", image.namespace, image.name)).collect())
    }
}

/// Verifies and stores the blobs of a backup, while the control node is stopped. It blocks.
pub fn restore(data_dir: &Path, cipher: Cipher, options: BlobOptions, input: impl Read) -> Result<()> {
    // A new host can still have the default quota, and must not lose images for that reason.
    let disk = Disk::open(data_dir, cipher, BlobOptions { quota: u64::MAX, ..options })?;
    let mut input = BufReader::new(input);
    while !input.fill_buf().map_err(Error::unavailable)?.is_empty() {
        let damaged = || Error::Invalid("the images of the backup end early or are damaged".to_owned());
        let (key, part) = read_part(&mut input).ok_or_else(damaged)?;
        disk.append(&key, &part, Origin::ControlNode)?;
    }
    Ok(())
}

fn read_part(input: &mut impl BufRead) -> Option<(BlobKey, Part)> {
    let mut line = String::new();
    input.take(1024).read_line(&mut line).ok()?;
    let [namespace, digest, blob_size, offset, length] = line.split_whitespace().collect::<Vec<_>>()[..] else { return None };
    let mut frame = vec![0; length.parse().ok().filter(|length| *length <= Part::MAX_FRAME)?];
    input.read_exact(&mut frame).ok()?;
    Some((
        BlobKey::parse(namespace, digest).ok()?,
        Part { blob_size: blob_size.parse().ok()?, offset: offset.parse().ok()?, frame },
    ))
}
