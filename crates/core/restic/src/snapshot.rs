//! Snapshot files, and their forms before and after a commit.

use std::collections::HashSet;
use std::sync::Arc;

use rustic_core::jiff::{Timestamp, tz::TimeZone};
use rustic_core::repofile::{SnapshotFile, SnapshotSummary};
use rustic_core::{Id, TreeId};

use crate::error::Result;
use crate::key::Unlocked;

/// The only entry of a snapshot's root. The root itself cannot have an owner or a mode.
pub(crate) const DATA: &str = "data";
pub(crate) const PROGRAM: &str = "ring";

#[derive(Clone, Debug)]
pub struct Backup {
    /// 64 hexadecimal digits.
    pub id: String,
    /// The start of the last pass, since the Unix epoch.
    pub time_ms: i64,
    pub bytes: u64,
    /// All entries except folders.
    pub files: u64,
    /// The bytes that all passes uploaded, after compression.
    pub added: u64,
    /// Sorted, without duplicates.
    pub tags: Vec<String>,
}

impl Backup {
    pub(crate) fn new(id: Id, file: &SnapshotFile) -> Self {
        let counts =
            |summary: &SnapshotSummary| (summary.total_bytes_processed, summary.total_files_processed, summary.data_added_packed);
        let (bytes, files, added) = file.summary.as_ref().map_or_default(counts);
        let (id, time_ms) = (id.to_hex().as_str().to_owned(), file.time.timestamp().as_millisecond());
        Self { id, time_ms, bytes, files, added, tags: file.tags.iter().cloned().collect() }
    }
}

/// Uploaded data without a snapshot file. Only the handle that stored it can commit it, and only before the next `forget`.
#[derive(Debug)]
pub struct Draft {
    pub(crate) generation: u64,
    pub(crate) tree: TreeId,
    /// All packs that the pass could use.
    pub(crate) packs: HashSet<Id>,
    pub(crate) time: Timestamp,
    /// The time before the sync of the live pass. Each later write gives its file a newer change time.
    pub(crate) synced: Timestamp,
    pub(crate) bytes: u64,
    pub(crate) files: u64,
    pub(crate) added: u64,
}

impl Draft {
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn start(generation: u64) -> Self {
        let time = Timestamp::now();
        Self { generation, tree: TreeId::default(), packs: HashSet::new(), time, synced: time, bytes: 0, files: 0, added: 0 }
    }

    pub(crate) fn into_file(self, tags: &[String]) -> SnapshotFile {
        let mut summary = SnapshotSummary::default();
        summary.backup_start = self.synced.to_zoned(TimeZone::UTC);
        summary.total_bytes_processed = self.bytes;
        summary.total_files_processed = self.files;
        summary.data_added_packed = self.added;
        let mut file = SnapshotFile {
            time: self.time.to_zoned(TimeZone::UTC),
            tree: self.tree,
            hostname: PROGRAM.into(),
            program_version: PROGRAM.into(),
            summary: Some(summary),
            ..SnapshotFile::default()
        };
        file.paths.add(format!("/{DATA}"));
        for tag in tags {
            file.tags.add(tag.clone());
        }
        file
    }
}

pub(crate) fn oldest_first(store: &Arc<Unlocked>) -> Result<Vec<(Id, SnapshotFile)>> {
    let mut files = store.load_all::<SnapshotFile>()?;
    files.sort_by_key(|(id, file)| (file.time.timestamp(), *id));
    Ok(files)
}
