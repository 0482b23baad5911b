//! Reads and atomically writes record files.

use std::fs::{self};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use ring_support::files::{NewFile, sync_parent, with_path};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// One block of a file system.
const RESERVED_BYTES: usize = 4096;

/// Reads a record. None when the file does not exist.
///
/// # Errors
/// When the file cannot be read or has another format. The message contains the path.
pub fn read<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    match fs::read(path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map(Some).map_err(|e| with_path(path, &io::Error::from(e))),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        Err(error) => Err(with_path(path, &error)),
    }
}

/// Writes or replaces a record. Returns after it is on disk.
///
/// # Errors
/// File system errors. The message contains the path.
pub fn write(path: &Path, record: &impl Serialize) -> io::Result<()> {
    stage(path, record).and_then(NewFile::commit).map(drop).map_err(|error| with_path(path, &error))
}

/// Writes or replaces a record that a power cut may lose or damage. Only [`read_volatile`] may read it.
///
/// # Errors
/// File system errors. The message contains the path.
pub fn write_volatile(path: &Path, record: &impl Serialize) -> io::Result<()> {
    stage(path, record).and_then(NewFile::commit_volatile).map_err(|error| with_path(path, &error))
}

/// Like [`read`], but a damaged record counts as missing.
///
/// # Errors
/// When the file cannot be read.
pub fn read_volatile<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    match read(path) {
        Err(error) if matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::InvalidData) => Ok(None),
        other => other,
    }
}

/// Writes a record if none exists. Returns true after this record is on disk.
///
/// # Errors
/// File system errors. The message contains the path.
pub fn write_new(path: &Path, record: &impl Serialize) -> io::Result<bool> {
    match stage(path, record).and_then(NewFile::commit_new) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
        Err(error) => Err(with_path(path, &error)),
    }
}

/// Takes the room for a record now, so that [`write_reserved`] works on a full disk.
///
/// # Errors
/// File system errors. The message contains the path.
pub fn reserve(path: &Path) -> io::Result<()> {
    fs::write(reserved(path), [b' '; RESERVED_BYTES]).map_err(|error| with_path(path, &error))
}

/// Like [`write`], for a record with one writer. It uses the room of [`reserve`] if there is one.
///
/// # Errors
/// File system errors. The message contains the path.
pub fn write_reserved(path: &Path, record: &impl Serialize) -> io::Result<()> {
    let (room, mut text) = (reserved(path), serde_json::to_vec(record)?);
    // The spaces also replace the rest of an earlier attempt.
    text.resize(text.len().max(RESERVED_BYTES), b' ');
    let store = || {
        let mut file = fs::OpenOptions::new().write(true).create(true).truncate(false).open(&room)?;
        file.write_all(&text).and_then(|()| file.sync_all())?;
        fs::rename(&room, path).and_then(|()| sync_parent(path))
    };
    store().map_err(|error| with_path(path, &error))
}

fn reserved(path: &Path) -> PathBuf {
    path.with_extension("reserved")
}

fn stage(path: &Path, record: &impl Serialize) -> io::Result<NewFile> {
    NewFile::unique(path)?.fill(&serde_json::to_vec(record)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volatile_record_that_a_power_cut_has_damaged_is_missing() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("record");
        write_volatile(&path, &[7]).unwrap();
        assert_eq!(read_volatile(&path).unwrap(), Some([7]));
        for damaged in ["", "[7", "\0\0\0"] {
            fs::write(&path, damaged).unwrap();
            assert_eq!(read_volatile::<[u8; 1]>(&path).unwrap(), None);
        }
    }

    #[test]
    fn the_first_of_two_exclusive_records_wins() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("exit");
        assert_eq!(read::<u32>(&path).unwrap(), None);
        assert!(write_new(&path, &1_u32).unwrap());
        assert!(!write_new(&path, &2_u32).unwrap());
        assert_eq!(read::<u32>(&path).unwrap(), Some(1));
        write(&path, &3_u32).unwrap();
        assert_eq!(read::<u32>(&path).unwrap(), Some(3));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "no temporary files remain");
    }
}
