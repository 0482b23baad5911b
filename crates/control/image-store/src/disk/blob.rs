//! The file of one blob, from its first part until it is verified and synced.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use ring_store::Cipher;
use ring_support::files::{missing_ok, sync_parent};
use sha2::{Digest as _, Sha256};

use super::file::{PartFile, Stamp, is_damage};
use crate::key::BlobKey;

pub(super) const COMPLETE: &str = "blob";
pub(super) const PARTIAL: &str = "part";
/// A sync of the Raft log can wait for the unsynced data of other files, so this data stays small.
pub(super) const SYNC_BYTES: u64 = 8 << 20;

/// The uncompressed bytes of a blob that a control node has. Both are 0 for an unknown blob.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    pub offset: u64,
    pub size: u64,
}

impl Progress {
    /// The digest is verified, and the file is synced.
    pub const fn is_complete(self) -> bool {
        self.size > 0 && self.offset == self.size
    }
}

pub(super) struct BlobFile {
    cipher: Cipher,
    key: BlobKey,
    pub(super) path: PathBuf,
    pub(super) progress: Progress,
    /// The file at the time of `progress`. It is the default until the first use.
    pub(super) stamp: Stamp,
    hash: Sha256,
}

impl BlobFile {
    pub(super) fn new(root: &Path, cipher: Cipher, key: &BlobKey, extension: &str) -> Self {
        let path = root.join(key.namespace.as_str()).join(key.hex()).with_extension(extension);
        Self { cipher, key: key.clone(), path, progress: Progress::default(), stamp: Stamp::default(), hash: Sha256::new() }
    }

    pub(super) fn open(&self) -> io::Result<PartFile> {
        PartFile::open(&self.cipher, &self.key, &self.path)
    }

    /// Reads the file again if it has changed since the last use.
    pub(super) fn refresh(&mut self) -> io::Result<()> {
        let stamp = match fs::metadata(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return self.delete(),
            found => Stamp::from(found?),
        };
        if stamp == self.stamp {
            return Ok(());
        }
        if self.path.extension().is_some_and(|extension| extension == PARTIAL) {
            return self.resume();
        }
        let mut file = self.open()?;
        let size = file.header()?.blob_size;
        // After a start, the scrub reads the files, so that no request waits for all of them.
        while self.stamp != Stamp::default() && file.offset < size {
            file.part_at(file.offset)?;
        }
        (self.progress, self.stamp) = (Progress { offset: size, size }, stamp);
        Ok(())
    }

    /// Keeps the intact parts of an interrupted upload. The last part is always sent again, so that only `append` completes a blob.
    fn resume(&mut self) -> io::Result<()> {
        let (mut file, mut intact) = (self.open()?, 0);
        (self.progress, self.hash) = Default::default();
        loop {
            match file.part_at(file.offset) {
                Ok(part) if file.offset < part.blob_size => {
                    self.hash.update(part.decompress().map_err(|_| ErrorKind::InvalidData)?);
                    (self.progress, intact) = (Progress { offset: file.offset, size: part.blob_size }, file.position);
                }
                Err(error) if !is_damage(&error) => return Err(error),
                _ => break,
            }
        }
        let file = File::options().write(true).open(&self.path)?;
        file.set_len(intact)?;
        self.stamp = file.metadata()?.into();
        Ok(())
    }

    /// Adds `record`, which is the stored form of `data`. Returns false if the blob ends with another digest. The caller deletes
    /// the file then, and after an error.
    pub(super) fn append(&mut self, record: &[u8], data: &[u8], size: u64) -> io::Result<bool> {
        self.hash.update(data);
        let progress = Progress { offset: self.progress.offset + data.len() as u64, size };
        if progress.is_complete() && hex::encode(self.hash.clone().finalize()) != self.key.hex() {
            return Ok(false);
        }
        self.path.parent().map_or(Ok(()), create_folder)?;
        let file = File::options().write(true).create(true).truncate(false).mode(0o600).open(&self.path)?;
        file.write_all_at(record, self.stamp.bytes)?;
        if progress.is_complete() || self.stamp.bytes % SYNC_BYTES + record.len() as u64 >= SYNC_BYTES {
            file.sync_data()?;
        }
        if progress.is_complete() {
            fs::rename(&self.path, self.path.with_extension(COMPLETE))?;
            self.path.set_extension(COMPLETE);
            sync_parent(&self.path)?;
        }
        (self.progress, self.stamp) = (progress, file.metadata()?.into());
        Ok(true)
    }

    /// Takes another file with the same parts.
    pub(super) fn replace_with(&mut self, copy: &Path) -> io::Result<()> {
        fs::rename(copy, &self.path)?;
        self.stamp = fs::metadata(&self.path)?.into();
        sync_parent(&self.path)
    }

    pub(super) fn delete(&mut self) -> io::Result<()> {
        (self.progress, self.stamp, self.hash) = Default::default();
        missing_ok(fs::remove_file(&self.path))?;
        self.path.set_extension(PARTIAL);
        Ok(())
    }
}

/// Creates a private folder that survives a power failure.
pub(super) fn create_folder(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    path.parent().map_or(Ok(()), create_folder)?;
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    sync_parent(path)
}
