//! The ledger file. Changes are appended as frames. A file with mostly old entries is replaced atomically by a compact one.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ring_support::files::NewFile;
use ring_types::{InstanceId, NodeId};

use super::LedgerError;
use super::frame::{self, Batch, Header};
use crate::instance::record::Record;

/// Version of the file format.
const FORMAT: u32 = 1;
/// The agent does not replace such a file itself, because it can be the only record of an exit status.
const DAMAGED: &str =
    "it is not a ledger file; move only this file away and start the agent again, which then finds its instances";
/// Smaller files are not compacted.
const COMPACT_ABOVE: u64 = 256 * 1024;
/// A file is compacted after it has grown by this factor.
const COMPACT_FACTOR: u64 = 4;

/// The open file and its records.
pub(super) struct LedgerFile {
    dir: PathBuf,
    node: NodeId,
    file: File,
    /// Lock file, held while the ledger is open.
    _lock: File,
    records: BTreeMap<InstanceId, Record>,
    /// End of the last complete frame.
    end: u64,
    /// File size after the last compaction.
    compacted_size: u64,
    /// A write failed, so the content on disk is uncertain. The next write replaces the file.
    uncertain: bool,
}

impl LedgerFile {
    /// Opens the ledger of `node`, or creates it.
    pub(super) fn open(dir: &Path, node: NodeId) -> Result<Self, LedgerError> {
        fs::create_dir_all(dir).map_err(|cause| io_error("create", dir, cause))?;
        let lock = lock(dir)?;
        let path = path_in(dir);
        if !path.exists() {
            let (file, end) = write_new_file(dir, node, &BTreeMap::new())?;
            return Ok(Self {
                dir: dir.into(),
                node,
                file,
                _lock: lock,
                records: BTreeMap::new(),
                end,
                compacted_size: end,
                uncertain: false,
            });
        }
        let mut file = options().open(&path).map_err(|cause| io_error("open", &path, cause))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).map_err(|cause| io_error("read", &path, cause))?;
        let (records, end) = read(&bytes, &path, node)?;
        if end < bytes.len() {
            tracing::warn!(path = %path.display(), torn = bytes.len() - end, "removed an incomplete write from the ledger");
            // The next frame can be shorter than the incomplete one, whose rest would then stay in the file.
            file.set_len(end as u64).map_err(|cause| io_error("truncate", &path, cause))?;
        }
        let end = end as u64;
        Ok(Self { dir: dir.into(), node, file, _lock: lock, records, end, compacted_size: 0, uncertain: false })
    }

    pub(super) fn records(&self) -> &BTreeMap<InstanceId, Record> {
        &self.records
    }

    /// Writes a batch completely or not at all. With `sync`, this batch and all earlier ones are on disk afterwards.
    pub(super) fn append(&mut self, batch: Batch, sync: bool) -> Result<(), LedgerError> {
        let grown = self.end > COMPACT_ABOVE && self.end > self.compacted_size * COMPACT_FACTOR;
        if self.uncertain || grown {
            return self.rewrite(batch);
        }
        let frame = frame::encode(&batch).map_err(|cause| io_error("write", &self.path(), cause.into()))?;
        let written = self.file.write_all_at(&frame, self.end);
        let result = written.and_then(|()| if sync { self.file.sync_data() } else { Ok(()) });
        if let Err(cause) = result {
            // After a failed fsync, the kernel may have dropped the data, and a second fsync can succeed without writing it.
            self.uncertain = true;
            return Err(io_error("write", &self.path(), cause));
        }
        self.end += frame.len() as u64;
        merge(&mut self.records, batch);
        Ok(())
    }

    fn rewrite(&mut self, batch: Batch) -> Result<(), LedgerError> {
        let mut records = self.records.clone();
        merge(&mut records, batch);
        let (file, end) = write_new_file(&self.dir, self.node, &records)?;
        (self.file, self.end, self.compacted_size, self.records, self.uncertain) = (file, end, end, records, false);
        Ok(())
    }

    fn path(&self) -> PathBuf {
        path_in(&self.dir)
    }
}

/// Reads the records without a lock. A batch that is being written is not included.
pub(super) fn peek(dir: &Path, node: NodeId) -> Result<BTreeMap<InstanceId, Record>, LedgerError> {
    let path = path_in(dir);
    let bytes = fs::read(&path).map_err(|cause| io_error("read", &path, cause))?;
    read(&bytes, &path, node).map(|(records, _)| records)
}

fn path_in(dir: &Path) -> PathBuf {
    dir.join("ledger")
}

fn io_error(action: &'static str, path: &Path, cause: io::Error) -> LedgerError {
    LedgerError::Io { action, path: path.to_owned(), cause: Arc::new(cause) }
}

fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(0o600);
    options
}

fn lock(dir: &Path) -> Result<File, LedgerError> {
    let path = dir.join("lock");
    let file = options().create(true).truncate(false).open(&path).map_err(|cause| io_error("open", &path, cause))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(LedgerError::InUse(dir.to_owned())),
        Err(TryLockError::Error(cause)) => Err(io_error("lock", &path, cause)),
    }
}

/// The records of a file and the end of its last complete frame.
fn read(bytes: &[u8], path: &Path, node: NodeId) -> Result<(BTreeMap<InstanceId, Record>, usize), LedgerError> {
    let format = |cause: String| LedgerError::Format { path: path.to_owned(), cause };
    let (payload, mut at) = frame::split(bytes).ok_or_else(|| format(DAMAGED.into()))?;
    let header: Header = frame::decode(payload).map_err(|e| format(e.to_string()))?;
    if header.format != FORMAT {
        return Err(format(format!("format {} is not supported by this release, which uses format {FORMAT}", header.format)));
    }
    if header.node != node {
        return Err(LedgerError::WrongNode { path: path.to_owned(), owner: header.node, node });
    }
    let mut records = BTreeMap::new();
    while let Some((payload, length)) = frame::split(&bytes[at..]) {
        merge(&mut records, frame::decode(payload).map_err(|e| format(e.to_string()))?);
        at += length;
    }
    Ok((records, at))
}

fn merge(records: &mut BTreeMap<InstanceId, Record>, batch: Batch) {
    for (instance, record) in batch {
        match record {
            Some(record) => records.insert(instance, record),
            None => records.remove(&instance),
        };
    }
}

/// Writes the records to a new file and then replaces the old one, which stays intact until then.
fn write_new_file(dir: &Path, node: NodeId, records: &BTreeMap<InstanceId, Record>) -> Result<(File, u64), LedgerError> {
    let path = path_in(dir);
    let batch: Batch = records.iter().map(|(instance, record)| (*instance, Some(record.clone()))).collect();
    let write = || -> io::Result<(File, u64)> {
        let mut bytes = frame::encode(&Header { format: FORMAT, node })?;
        bytes.extend(frame::encode(&batch)?);
        Ok((NewFile::create(&path)?.fill(&bytes)?.commit()?, bytes.len() as u64))
    };
    write().map_err(|cause| io_error("write", &path, cause))
}

#[cfg(test)]
impl LedgerFile {
    /// Makes writes fail like on a full disk, until the file is replaced: the descriptor is read-only.
    pub(super) fn fail_next(&mut self) {
        self.file = File::open(self.path()).unwrap();
    }
}
