//! The sync marker: a small file with the number of the last synced write.
//!
//! A power failure can remove unsynced writes from the end of the write-ahead log. That is normal. But if synced writes are
//! missing, this member would forget acknowledged entries and votes. The marker distinguishes the two cases. It is written after
//! each sync and not synced itself, so any content that survives is correct.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::StoreError;
use crate::disk::identity::storage_error;

/// Name of the file in the data directory.
pub(crate) const FILE: &str = "synced";
/// Length of the number and its CRC-32.
const LENGTH: usize = 12;

/// The open file.
#[derive(Debug)]
pub(crate) struct SyncMarker {
    file: File,
    path: PathBuf,
}

impl SyncMarker {
    /// Opens the file of a data directory, or creates it.
    pub(crate) fn open(root: &Path) -> Result<Self, StoreError> {
        let path = root.join(FILE);
        let file = File::options().create(true).truncate(false).read(true).write(true).open(&path);
        Ok(Self { file: file.map_err(|e| storage_error("open", &path, &e))?, path })
    }

    /// The stored number. None if the file is empty, incomplete or damaged.
    pub(crate) fn read(&self) -> Result<Option<u64>, StoreError> {
        let mut bytes = [0; LENGTH];
        match self.file.read_exact_at(&mut bytes, 0) {
            Ok(()) => Ok(parse(&bytes)),
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
            Err(e) => Err(storage_error("read", &self.path, &e)),
        }
    }

    /// Stores that all writes up to `sequence` are on disk.
    pub(crate) fn write(&self, sequence: u64) -> Result<(), StoreError> {
        self.file.write_all_at(&bytes(sequence), 0).map_err(|e| storage_error("write", &self.path, &e))
    }
}

fn bytes(sequence: u64) -> [u8; LENGTH] {
    let mut bytes = [0; LENGTH];
    let (number, crc) = bytes.split_at_mut(8);
    number.copy_from_slice(&sequence.to_le_bytes());
    crc.copy_from_slice(&crc32fast::hash(number).to_le_bytes());
    bytes
}

fn parse(found: &[u8; LENGTH]) -> Option<u64> {
    let sequence = u64::from_le_bytes(*found.first_chunk()?);
    (bytes(sequence) == *found).then_some(sequence)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_marker_returns_the_last_sequence_or_none() {
        let root = tempfile::tempdir().unwrap();
        let mark = SyncMarker::open(root.path()).unwrap();
        assert_eq!(mark.read().unwrap(), None);
        for sequence in [7, u64::MAX, 8] {
            mark.write(sequence).unwrap();
        }
        assert_eq!(SyncMarker::open(root.path()).unwrap().read().unwrap(), Some(8));
        for bit in 0..LENGTH * 8 {
            let mut bad = bytes(8);
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(parse(&bad), None, "bit {bit}");
        }
    }
}
