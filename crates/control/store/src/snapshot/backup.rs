//! Backups: the state at one moment as a file for external storage.
//!
//! A backup has the frames of a snapshot. The last 32 bytes are the SHA-256 of all previous ones, so any tool can check the file.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::path::{Path, PathBuf};

use ring_proto::migrate::{migrate, stored_format};
use ring_proto::raft::v1 as wire;
use ring_state::{State, Table};
use ring_types::{ClusterId, ClusterIncarnation, DataFormat, Revision, Timestamp};
use sha2::{Digest, Sha256};

use crate::Cipher;
use crate::disk::row::encoded_row;
use crate::raft::codec;
use crate::raft::types::{LogId, log_id};
use crate::snapshot::{FORMAT, SnapshotError, read_frames, write_frames};

/// Length of the checksum at the end.
pub const BACKUP_CHECKSUM_LEN: usize = 32;
const BUFFER: usize = 256 << 10;

/// Why a backup cannot be used.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BackupError {
    /// The file cannot be read.
    #[error("cannot read {path}: {cause}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The system error.
        cause: String,
    },
    /// The file is not a complete backup.
    #[error("{path} is not a complete snapshot of a cluster: {cause}")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The problem and its position.
        cause: String,
    },
    /// The file is complete, but another key has encrypted it.
    #[error("the secret key does not fit {path}")]
    WrongKey {
        /// The file.
        path: PathBuf,
    },
    /// A later release has written the file.
    #[error("{path} has data format {found}, but this program has format {}: use a newer release", DataFormat::CURRENT)]
    NewerFormat {
        /// The file.
        path: PathBuf,
        /// The format of the file.
        found: DataFormat,
    },
    /// The rows cannot be converted to the current format.
    #[error("cannot read {path} in data format {}: {cause}", DataFormat::CURRENT)]
    Migration {
        /// The file.
        path: PathBuf,
        /// The reason.
        cause: String,
    },
}

/// The checked metadata of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupSummary {
    /// Version of the file format.
    pub format: u32,
    pub cluster: ClusterId,
    pub generation: ClusterIncarnation,
    /// Creation time.
    pub created_at: Timestamp,
    /// Release that created the backup.
    pub release: String,
    /// Index of the last log entry.
    pub index: u64,
    /// Term of the last log entry.
    pub term: u64,
    /// Revision of the state.
    pub revision: Revision,
    /// Number of rows of each table that is not empty.
    pub counts: Vec<(Table, u64)>,
    /// Length of the file.
    pub bytes: u64,
    /// SHA-256 of the file without its last 32 bytes. Those contain the same checksum.
    pub sha256: [u8; BACKUP_CHECKSUM_LEN],
}

/// A complete and checked backup.
#[derive(Clone, Debug)]
pub struct Backup {
    /// Metadata of the backup.
    pub summary: BackupSummary,
    /// The stored state.
    pub state: State,
    pub(crate) last: LogId,
}

/// Calculates the checksum and the length of all bytes that pass through.
struct HashingStream<T> {
    inner: T,
    sum: Sha256,
    bytes: u64,
}

impl<T> HashingStream<T> {
    fn new(inner: T) -> Self {
        Self { inner, sum: Sha256::new(), bytes: 0 }
    }

    fn add(&mut self, bytes: &[u8]) {
        self.sum.update(bytes);
        self.bytes += bytes.len() as u64;
    }
}

impl<T: Write> Write for HashingStream<T> {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(buffer)?;
        self.add(&buffer[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl<T: Read> Read for HashingStream<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(buffer)?;
        self.add(&buffer[..read]);
        Ok(read)
    }
}

/// Writes a backup of a state.
pub(crate) fn write_backup(
    out: impl Write,
    cipher: &Cipher,
    state: &State,
    last: LogId,
    created_at: Timestamp,
    release: &str,
) -> io::Result<()> {
    let meta = state.meta().ok_or_else(|| io::Error::other("this control node has no state yet"))?;
    let mut counts = BTreeMap::new();
    for row in state.rows() {
        *counts.entry(row.key().table() as u32).or_insert(0) += 1;
    }
    let header = wire::SnapshotHeader {
        format: FORMAT,
        cluster: meta.cluster.0.as_bytes().to_vec().into(),
        last_log: Some(codec::log_id_to(&last)),
        membership: None,
        revision: state.revision().0,
        generation: meta.generation.0,
        created_at: created_at.0,
        release: release.to_owned(),
        counts,
    };
    let HashingStream { mut inner, sum, .. } = write_frames(HashingStream::new(out), cipher, header, state)?;
    inner.write_all(&sum.finalize())?;
    inner.flush()
}

/// Reads and checks a backup, and migrates an older format.
///
/// # Errors
/// [`BackupError`] with the problem and its position.
pub fn read_backup(path: &Path, cipher: &Cipher) -> Result<Backup, BackupError> {
    let mut rows = Vec::new();
    let (summary, last) = scan(path, |key, row| rows.push(encoded_row(cipher, key, row)))?;
    let rows = rows.into_iter().collect::<Result<Vec<_>, _>>().map_err(|_| BackupError::WrongKey { path: path.to_owned() })?;
    let damaged = |cause: String| BackupError::Damaged { path: path.to_owned(), cause };
    let migrated = migrate(summary.revision, rows, Vec::new());
    let state = migrated.map_err(|e| BackupError::Migration { path: path.to_owned(), cause: e.to_string() })?.state;
    let says = state.meta().map(|meta| (meta.cluster, meta.generation));
    if says != Some((summary.cluster, summary.generation)) {
        return Err(damaged("header and rows belong to different clusters".to_owned()));
    }
    Ok(Backup { summary, state, last })
}

/// Checks a backup without storing its rows in memory.
///
/// # Errors
/// [`BackupError`] with the problem and its position.
pub fn inspect_backup(path: &Path) -> Result<BackupSummary, BackupError> {
    scan(path, |_, _| ()).map(|(summary, _)| summary)
}

fn scan(path: &Path, mut keep: impl FnMut(&[u8], &[u8])) -> Result<(BackupSummary, LogId), BackupError> {
    let unreadable = |e: io::Error| BackupError::Read { path: path.to_owned(), cause: e.to_string() };
    let file = File::open(path).map_err(unreadable)?;
    let bytes = file.metadata().map_err(unreadable)?.len();
    let damaged = |cause: String| BackupError::Damaged { path: path.to_owned(), cause };
    let mut counts = BTreeMap::new();
    let mut format_row = None;
    let read = read_frames(HashingStream::new(BufReader::with_capacity(BUFFER, file)), check_format, |key, row| {
        let table = *key.first().ok_or("a row has no key")?;
        *counts.entry(table).or_insert(0_u64) += 1;
        if table == Table::Level as u8 {
            format_row = Some(row.to_vec());
        }
        keep(key, row);
        Ok(())
    });
    let (HashingStream { inner, sum, bytes: summed }, header) = read.map_err(|error| match error {
        SnapshotError::Read(e) => unreadable(e),
        SnapshotError::Damaged(cause) => damaged(cause),
        other => damaged(other.to_string()),
    })?;
    let sha256 = check_end(inner, sum, summed).map_err(damaged)?;
    let found = stored_format(format_row.as_deref()).map_err(|e| damaged(e.to_string()))?;
    if found > DataFormat::CURRENT {
        return Err(BackupError::NewerFormat { path: path.to_owned(), found });
    }
    let (summary, last) = summary(header, &counts).map_err(damaged)?;
    Ok((BackupSummary { bytes, sha256, ..summary }, last))
}

fn check_format(header: wire::SnapshotHeader) -> Result<wire::SnapshotHeader, SnapshotError> {
    if header.format == FORMAT { Ok(header) } else { Err(SnapshotError::Format { found: header.format }) }
}

/// Checks that the file ends with the correct checksum.
fn check_end(mut rest: impl Read, sum: Sha256, at: u64) -> Result<[u8; BACKUP_CHECKSUM_LEN], String> {
    let mut found = Vec::new();
    rest.by_ref().take(BACKUP_CHECKSUM_LEN as u64 + 1).read_to_end(&mut found).map_err(|e| e.to_string())?;
    let wanted: [u8; BACKUP_CHECKSUM_LEN] = sum.finalize().into();
    match found.len() {
        0..BACKUP_CHECKSUM_LEN => Err(format!("the SHA-256 at byte {at} is incomplete")),
        BACKUP_CHECKSUM_LEN if found == wanted => Ok(wanted),
        BACKUP_CHECKSUM_LEN => Err(format!("the SHA-256 at byte {at} does not match the content")),
        _ => Err(format!("there is data after the end at byte {}", at + BACKUP_CHECKSUM_LEN as u64)),
    }
}

fn summary(header: wire::SnapshotHeader, counts: &BTreeMap<u8, u64>) -> Result<(BackupSummary, LogId), String> {
    let cluster = uuid::Uuid::from_slice(&header.cluster).map(ClusterId).map_err(|e| e.to_string())?;
    let last = header.last_log.ok_or("the header contains no log entry")?;
    let header_counts: BTreeMap<u32, u64> = header.counts.into_iter().collect();
    let found: BTreeMap<u32, u64> = counts.iter().map(|(table, count)| (u32::from(*table), *count)).collect();
    if header_counts != found {
        return Err("the rows do not match the header".to_owned());
    }
    let summary = BackupSummary {
        format: header.format,
        cluster,
        generation: ClusterIncarnation(header.generation),
        created_at: Timestamp(header.created_at),
        release: header.release,
        index: last.index,
        term: last.term,
        revision: Revision(header.revision),
        counts: counts.iter().filter_map(|(table, count)| Some((Table::from_number(*table)?, *count))).collect(),
        bytes: 0,
        sha256: [0; BACKUP_CHECKSUM_LEN],
    };
    Ok((summary, log_id(last.term, last.index)))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::sync::Arc;

    use ring_state::{ClusterMeta, FormatRow, Namespace, Row};
    use ring_types::MemberId;

    use super::*;

    fn state() -> State {
        let meta = ClusterMeta {
            cluster: ClusterId(uuid::Uuid::from_u128(7)),
            created_at: Timestamp(1),
            next_member: MemberId(4),
            ca_certificate: "certificate".into(),
            ca_key_sealed: vec![1],
            generation: ClusterIncarnation::FIRST.after(9),
            first_member: MemberId(1001),
            address_plan: None,
            network_enabled: false,
            ingress: Default::default(),
            acme_account: None,
            remains: ring_state::Remains::default(),
            dns_zones: Vec::new(),
            drill: None,
            halt: None,
        };
        let namespace = |n: u32| {
            let name = format!("ns{n}").parse().unwrap();
            Row::Namespace(Arc::new(Namespace {
                name,
                security: None,
                keeps_host_access: false,
                job_retention: None,
                created_at: Timestamp(5),
                version: Revision(3),
                network: false,
            }))
        };
        let rows = [Row::Meta(Arc::new(meta)), Row::Level(FormatRow { format: DataFormat::CURRENT })];
        State::from_rows(Revision(9), rows.into_iter().chain((0..20).map(namespace))).unwrap()
    }

    fn bytes() -> Vec<u8> {
        let mut bytes = Vec::new();
        write_backup(&mut bytes, &Cipher::of_tests(), &state(), log_id(2, 11), Timestamp(77), "1.2.3").unwrap();
        bytes
    }

    fn check(bytes: &[u8]) -> Result<Backup, BackupError> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup");
        fs::write(&path, bytes).unwrap();
        read_backup(&path, &Cipher::of_tests())
    }

    #[test]
    fn a_backup_reads_back() {
        let bytes = bytes();
        let Backup { summary, state: read, last } = check(&bytes).unwrap();
        assert_eq!(ring_proto::rows::digest(&read), ring_proto::rows::digest(&state()));
        assert_eq!((summary.index, summary.term, summary.revision, last), (11, 2, Revision(9), log_id(2, 11)));
        assert_eq!((summary.created_at, summary.release.as_str()), (Timestamp(77), "1.2.3"));
        assert_eq!(summary.counts, [(Table::Meta, 1), (Table::Namespace, 20), (Table::Clock, 1), (Table::Level, 1)]);
        assert_eq!(summary.bytes, bytes.len() as u64);
        let outside: [u8; 32] = Sha256::digest(&bytes[..bytes.len() - BACKUP_CHECKSUM_LEN]).into();
        assert_eq!(summary.sha256, outside);
    }

    #[test]
    fn every_flipped_bit_and_every_cut_is_refused() {
        let good = bytes();
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1 << (at % 8);
            assert!(check(&bad).is_err(), "a bit of byte {at} flipped");
            assert!(check(&good[..at]).is_err(), "cut at {at}");
        }
        let error = check(&[&good[..], b"x"].concat()).unwrap_err().to_string();
        assert!(error.contains(&format!("data after the end at byte {}", good.len())), "{error}");
    }

    #[test]
    fn the_error_locates_the_damage() {
        let good = bytes();
        let mut bad = good.clone();
        bad[30] ^= 4;
        let error = check(&bad).unwrap_err().to_string();
        assert!(error.contains("the frame at byte 8 does not match its checksum"), "{error}");
        let error = check(&good[..good.len() - 5]).unwrap_err().to_string();
        assert!(error.contains("is incomplete"), "{error}");
    }
}
