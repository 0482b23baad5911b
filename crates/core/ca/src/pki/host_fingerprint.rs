//! Measures where a data directory is: on which machine, in which boot, and in which file of its file system.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::time::UNIX_EPOCH;

use ring_state::HostFingerprint;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::files::{KEY, read_json, write_json};
use super::{HostFiles, PkiError};

const LAST_START: &str = "last-start.json";

/// Where a control node has last started from this directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastStart {
    /// [`HostFingerprint::machine`]
    pub machine: u64,
    /// [`HostFingerprint::directory`]
    pub directory: u64,
    /// The directory has proved to be a copy. It stays one when its original is switched off.
    pub is_copy: bool,
}

impl From<HostFingerprint> for LastStart {
    fn from(now: HostFingerprint) -> Self {
        Self { machine: now.machine, directory: now.directory, is_copy: false }
    }
}

impl HostFiles {
    /// Returns the fingerprint of this host and directory.
    ///
    /// The file with the key represents the directory, because ring never replaces it. A copy of files has another inode, and
    /// hypervisors give a cloned machine another product UUID. `/etc/machine-id` would not help: clones keep it, and containers
    /// change it.
    ///
    /// # Errors
    /// When the host has no key.
    pub fn fingerprint(&self) -> Result<HostFingerprint, PkiError> {
        let path = self.path(KEY);
        let key = fs::metadata(&path).map_err(|source| PkiError::File { action: "read", path, source })?;
        // A file system reuses inodes, but the new file has another creation time.
        let created = key.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
        let file = format!("{} {}", key.ino(), created.as_nanos());
        // A property that this host does not provide is always empty.
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let (product, kernel) = (read("/sys/class/dmi/id/product_uuid"), read("/proc/sys/kernel/random/boot_id"));
        let network = fs::metadata("/proc/self/ns/net").map_or(0, |namespace| namespace.ino());
        Ok(HostFingerprint {
            machine: digest(&format!("{product} {file}")),
            boot: digest(&format!("{kernel} {network}")),
            // The number of a device can change with each boot, so only this value contains it.
            directory: digest(&format!("{kernel} {} {file}", key.dev())),
        })
    }

    /// Reads the place of the last start. None before the first one.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn last_start(&self) -> Result<Option<LastStart>, PkiError> {
        read_json(&self.path(LAST_START), "the place of the last start")
    }

    /// Stores the place of a start.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn write_last_start(&self, start: LastStart) -> Result<(), PkiError> {
        write_json(&self.path(LAST_START), &start)
    }
}

fn digest(text: &str) -> u64 {
    Sha256::digest(text).iter().take(8).fold(0, |number, byte| (number << 8) | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_has_another_fingerprint_and_a_renamed_directory_keeps_it() {
        let root = tempfile::tempdir().unwrap();
        let [original, copy, renamed] = ["original", "copy", "renamed"].map(|name| HostFiles::new(&root.path().join(name)));
        original.create_dirs().unwrap();
        original.key().unwrap();
        copy.create_dirs().unwrap();
        fs::copy(original.path(KEY), copy.path(KEY)).unwrap();
        let (first, second) = (original.fingerprint().unwrap(), copy.fingerprint().unwrap());
        assert!(first.machine != second.machine && first.directory != second.directory);
        assert_eq!(first.boot, second.boot);
        fs::rename(original.data_dir(), renamed.data_dir()).unwrap();
        assert_eq!(renamed.fingerprint().unwrap(), first);
    }
}
