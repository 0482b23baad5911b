//! Counts the bytes in the write-ahead log of a control node. It contains each log entry and each row that an entry changes.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

/// The files of the log. They stay open, so their size is known after the database has deleted them.
pub(super) struct WriteAheadLog {
    dir: PathBuf,
    files: BTreeMap<PathBuf, File>,
}

impl WriteAheadLog {
    pub(super) fn new(data_dir: &Path) -> Self {
        Self { dir: data_dir.join("store/db"), files: BTreeMap::new() }
    }

    /// Must be called at least once in the life of each file, which receives several megabytes.
    pub(super) fn open_new_files(&mut self) -> Result<()> {
        for entry in fs::read_dir(&self.dir).with_context(|| format!("cannot list {}", self.dir.display()))? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "log") && !self.files.contains_key(&path) {
                let file = File::open(&path)?;
                self.files.insert(path, file);
            }
        }
        Ok(())
    }

    /// The size of all files so far.
    pub(super) fn written(&mut self) -> Result<u64> {
        self.open_new_files()?;
        ensure!(!self.files.is_empty(), "{} contains no write-ahead log", self.dir.display());
        self.files.values().map(|file| Ok(file.metadata()?.len())).sum()
    }
}
