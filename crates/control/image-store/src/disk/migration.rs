//! Encrypts the blob files from before format 7, while they stay readable.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use ring_support::files::missing_ok;

use super::blob::SYNC_BYTES;
use super::file::{PartFile, encode, is_damage};
use super::{Disk, lock};
use crate::error::{Error, Result};
use crate::key::BlobKey;

/// The encrypted copy of one blob, until it replaces the file. No namespace has this name.
const COPY: &str = ".encrypting";

impl Disk {
    /// All blobs, also those without an image.
    pub fn keys(&self) -> Vec<BlobKey> {
        lock(&self.index).blobs.keys().cloned().collect()
    }

    /// Replaces a file without encryption. Call it for one blob at a time, and again after an error.
    pub fn encrypt(&self, key: &BlobKey) -> Result<()> {
        let (copy, Some(shared)) = (self.root.join(COPY), self.file(key)) else { return Ok(()) };
        // A crash can have left the copy of another blob.
        missing_ok(fs::remove_file(&copy)).map_err(Error::at(&copy))?;
        let found = self.with_file(key, &shared, |file| {
            if file.progress.offset == 0 {
                return Ok(None);
            }
            Ok(Some((file.open().map_err(Error::at(&file.path))?, file.progress.offset, file.stamp)))
        })?;
        let Some((parts, end, stamp)) = found else { return Ok(()) };
        // New parts are always encrypted, so the first one decides. The copy finds the cause of an error here.
        if parts.is_encrypted().unwrap_or(false) {
            return Ok(());
        }
        self.check_free(self.free_bytes()?, stamp.bytes)?;
        let result = match self.write_copy(key, parts, end, &copy) {
            Ok(()) => self.with_file(key, &shared, |file| {
                if file.stamp != stamp {
                    return Err(Error::unavailable(format!("blob {} has changed during its encryption", key.digest())));
                }
                file.replace_with(&copy).map_err(Error::at(&file.path))
            }),
            Err(Failure::Read(error)) if is_damage(&error) => self.discard(key, stamp),
            Err(Failure::Read(error) | Failure::Write(error)) => Err(Error::at(&self.root)(error)),
        };
        missing_ok(fs::remove_file(&copy)).map_err(Error::at(&copy))?;
        result
    }

    /// It holds no lock, so a large blob delays no request.
    fn write_copy(&self, key: &BlobKey, mut parts: PartFile, end: u64, path: &Path) -> std::result::Result<(), Failure> {
        let mut copy = File::options().write(true).create_new(true).mode(0o600).open(path).map_err(Failure::Write)?;
        let mut unsynced = 0;
        while parts.offset < end {
            let part = parts.part_at(parts.offset).map_err(Failure::Read)?;
            let record = encode(&self.cipher, key, &part, parts.offset - part.offset);
            copy.write_all(&record).map_err(Failure::Write)?;
            unsynced += record.len() as u64;
            if unsynced >= SYNC_BYTES || parts.offset >= end {
                copy.sync_data().map_err(Failure::Write)?;
                unsynced = 0;
            }
        }
        Ok(())
    }
}

/// Only an error of the original can be a reason to delete it.
enum Failure {
    Read(io::Error),
    Write(io::Error),
}
