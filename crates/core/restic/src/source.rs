//! Reads a folder that an untrusted workload can change. No function follows a symbolic link.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::fs::{self, AtFlags, Dir, FileType, Mode, OFlags, Stat};
use rustix::io::{self, Errno};

use crate::control::Progress;
use crate::error::{Context, Error, Result};
use crate::metadata::inode_path;

/// Each level needs a descriptor and stack space, and a stack overflow would abort the process.
const MAX_DEPTH: usize = 256;

pub(crate) fn descend(depth: usize) -> Result<usize> {
    if depth > MAX_DEPTH {
        return Err(Error::new(format!("folders are nested more than {MAX_DEPTH} levels deep: move the deepest ones up")));
    }
    Ok(depth + 1)
}

pub(crate) fn open_folder(parent: impl AsFd, name: impl AsRef<Path>) -> io::Result<OwnedFd> {
    // A final slash would make the kernel follow a link.
    let name = name.as_ref().components().as_path();
    fs::openat(parent, name, OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())
}

/// Holds an inode without opening it, because opening a FIFO or a device can block or have effects.
pub(crate) fn pin(parent: impl AsFd, name: &OsStr) -> io::Result<OwnedFd> {
    fs::openat(parent, name, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())
}

pub(crate) fn open_pinned(fd: &OwnedFd) -> io::Result<File> {
    // A lease of the workload would delay a blocking call. Only root and the owner can use `NOATIME`.
    let open = |flags| fs::open(inode_path(fd), OFlags::NONBLOCK | OFlags::CLOEXEC | flags, Mode::empty());
    open(OFlags::NOATIME).or_else(|_| open(OFlags::empty())).map(File::from)
}

pub(crate) fn unless_vanished<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    result.map(Some).or_else(|error| if error == Errno::NOENT { Ok(None) } else { Err(error) })
}

pub(crate) fn stat(parent: &OwnedFd, name: &OsStr) -> io::Result<Option<Stat>> {
    unless_vanished(fs::statat(parent, name, AtFlags::SYMLINK_NOFOLLOW))
}

/// Sorted and unique, as restic demands.
pub(crate) fn names(folder: &OwnedFd) -> io::Result<Vec<OsString>> {
    let entries = unless_vanished(open_folder(folder, ".").and_then(Dir::new))?.into_iter().flatten();
    let mut names =
        entries.map(|entry| Ok(OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned())).collect::<io::Result<Vec<_>>>()?;
    names.retain(|name| name != "." && name != "..");
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

/// Two surveys of a folder differ if an entry has changed between them.
#[derive(Default, PartialEq)]
pub(crate) struct Survey {
    pub(crate) bytes: u64,
    digest: u64,
}

impl Survey {
    pub(crate) fn of(root: &OwnedFd, path: &Path, progress: &Progress) -> Result<Self> {
        let mut survey = Self::default();
        survey.add(&fs::fstat(root).at("read", path)?);
        survey.walk(root, path, 0, progress)?;
        Ok(survey)
    }

    pub(crate) fn add(&mut self, stat: &Stat) {
        let mut hasher = DefaultHasher::new();
        (stat.st_ino, stat.st_size, stat.st_ctime, stat.st_ctime_nsec).hash(&mut hasher);
        self.digest = self.digest.wrapping_add(hasher.finish());
        if FileType::from_raw_mode(stat.st_mode).is_file() {
            self.bytes = self.bytes.saturating_add(stat.st_size as u64);
        }
    }

    fn walk(&mut self, folder: &OwnedFd, path: &Path, depth: usize, progress: &Progress) -> Result<()> {
        let depth = descend(depth)?;
        for name in names(folder).at("list", path)? {
            progress.check()?;
            let Some(stat) = stat(folder, &name).at("list", path)? else { continue };
            self.add(&stat);
            if FileType::from_raw_mode(stat.st_mode).is_dir() {
                let path = path.join(&name);
                match open_folder(folder, &name) {
                    Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => {}
                    child => self.walk(&child.at("open", &path)?, &path, depth, progress)?,
                }
            }
        }
        Ok(())
    }
}
