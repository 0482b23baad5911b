//! The format of the files that describe uploads. Backups contain them, so a changed type needs another header.

use std::fs::File;
use std::io::{Read as _, Write as _};

use rustix::fs::{self, AtFlags, Mode, OFlags};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::entry::Access;
use crate::error::{Context, Error, Result, ensure};
use crate::inode::Inode;

/// The file of a volume with the last applied upload.
pub(super) const BASE: &str = ".ring-upload";
/// The folder of a volume with the files of an unfinished merge.
pub(super) const STAGE: &str = ".ring-upload.new";
const TEMPORARY: &str = ".ring-upload.tmp";

const HEADER: &[u8] = b"ring upload 1\n";
/// Enough for about 400,000 files.
const MAX_BYTES: u64 = 128 << 20;

pub(super) fn is_reserved(path: &[u8]) -> bool {
    [BASE, STAGE, TEMPORARY].iter().any(|name| contains(name.as_bytes(), path))
}

/// Whether `path` is `folder` or lies below it.
pub(super) fn contains(folder: &[u8], path: &[u8]) -> bool {
    path.strip_prefix(folder).is_some_and(|rest| matches!(rest, [] | [b'/', ..]))
}

/// None if the file is missing or damaged. An instance can cause both.
pub(super) fn read<T: DeserializeOwned>(folder: &Inode, name: &str) -> Result<Option<T>> {
    let Some(inode) = folder.child(name.as_bytes())?.filter(|inode| inode.file_type().is_file()) else { return Ok(None) };
    let mut bytes = Vec::new();
    let file = inode.open(OFlags::RDONLY).map_err(|error| error.at(name.as_bytes()))?;
    file.take(MAX_BYTES).read_to_end(&mut bytes).cannot(format_args!("read {name}"))?;
    Ok(bytes.strip_prefix(HEADER).and_then(|bytes| postcard::from_bytes(bytes).ok()))
}

/// Replaces the file atomically and durably.
pub(super) fn write(folder: &Inode, name: &str, value: &impl Serialize) -> Result<()> {
    let mut bytes = HEADER.to_vec();
    postcard::to_extend(value, &mut bytes).map_err(|error| Error::new(error.to_string()))?;
    ensure(bytes.len() as u64 <= MAX_BYTES, "the upload has too many files: exclude some, or put them into the image")?;
    // Only a crash leaves this file. The creation reports all other errors.
    let _ = fs::unlinkat(&folder.fd, TEMPORARY, AtFlags::empty());
    let mut file = create(folder, TEMPORARY.as_bytes())?;
    file.write_all(&bytes).and_then(|()| file.sync_all()).cannot(format_args!("write {name}"))?;
    // The owner can copy the whole folder, but a web server with another user cannot publish the list of files.
    let stat = folder.current_stat()?;
    Access { owner: (stat.st_uid, stat.st_gid), mode: 0o600 }.apply(&Inode::new(file.into())?)?;
    fs::renameat(&folder.fd, TEMPORARY, &folder.fd, name).cannot(format_args!("replace {name}"))?;
    sync(folder)
}

/// Creates a private file. It fails for an existing name, so it never follows a link.
pub(super) fn create(folder: &Inode, name: &[u8]) -> Result<File> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    fs::openat(&folder.fd, name, flags, Mode::RUSR | Mode::WUSR).map(File::from).cannot("create the file")
}

pub(super) fn sync(folder: &Inode) -> Result<()> {
    folder.open(OFlags::DIRECTORY)?.sync_all().cannot("sync the folder")
}
