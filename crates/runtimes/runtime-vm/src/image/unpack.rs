//! Unpacks the layers of an image to a directory.
//!
//! Images are untrusted. All paths are resolved with the directory as root, so neither `..` nor links can leave it. Device nodes
//! are skipped, because the guest creates its own. Nothing else may use the directory during the unpacking.

use std::collections::{BTreeMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, lchown, symlink};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::{
    AtFlags, CWD, FileType, Mode, OFlags, ResolveFlags, Timespec, Timestamps, UTIME_OMIT, XattrFlags, chmodat, fsetxattr,
    mkdirat, mknodat, openat, openat2, utimensat,
};
use rustix::io::Errno;
use tar::{Archive, Entry, EntryType};

/// Name prefix of an entry that deletes a path of the lower layers.
const WHITEOUT: &[u8] = b".wh.";

/// Entry that deletes the earlier content of its directory.
const OPAQUE: &[u8] = b".wh..wh..opq";

/// Key prefix of an extended attribute.
const XATTR: &str = "SCHILY.xattr.";

/// Flag that stops the unpacking.
pub(super) type StopFlag = Arc<AtomicBool>;

/// Unpacks layers to a directory.
pub(super) struct Unpacker {
    root: OwnedFd,
    stop: StopFlag,
    /// Number of bytes that further files may have.
    remaining_bytes: u64,
    /// Paths that the current layer has added, with all parent directories.
    added: HashSet<PathBuf>,
    /// Modification times of directories. They are set at the end, because new entries change them.
    times: BTreeMap<PathBuf, u64>,
    /// The process can set owners.
    can_set_owner: bool,
}

impl Unpacker {
    /// `largest` limits the total size of all files.
    pub(super) fn new(dir: &Path, largest: u64, stop: StopFlag) -> io::Result<Self> {
        let root = openat(CWD, dir, OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
        let owners = rustix::process::geteuid().is_root();
        Ok(Self { root, stop, remaining_bytes: largest, added: HashSet::new(), times: BTreeMap::new(), can_set_owner: owners })
    }

    /// Unpacks one layer over the earlier ones. Errors contain the name of the entry.
    pub(super) fn layer(&mut self, archive: impl Read) -> io::Result<()> {
        self.added.clear();
        let mut archive = Archive::new(archive);
        for entry in archive.entries()? {
            if self.stop.load(Ordering::Relaxed) {
                return Err(io::ErrorKind::Interrupted.into());
            }
            let mut entry = entry?;
            let path = PathBuf::from(OsStr::from_bytes(&entry.path_bytes()));
            let put = normalize(&path).and_then(|clean| self.entry(&clean, &mut entry));
            put.map_err(|error| io::Error::new(error.kind(), format!("entry '{}': {error}", path.display())))?;
        }
        Ok(())
    }

    /// Sets the modification times of all directories.
    pub(super) fn finish(self) {
        for (path, time) in self.times.iter().rev() {
            // A later layer may have replaced the directory.
            if let Ok((dir, name)) = self.parent(path) {
                let _ = utimensat(dir, &name, &times(*time), AtFlags::SYMLINK_NOFOLLOW);
            }
        }
    }

    fn entry(&mut self, path: &Path, entry: &mut Entry<'_, impl Read>) -> io::Result<()> {
        let kind = entry.header().entry_type();
        if matches!(kind, EntryType::XGlobalHeader) {
            return Ok(());
        }
        let Some(name) = path.file_name().map(OsStr::to_owned) else { return self.attributes_of_root(entry) };
        let above = path.parent().unwrap_or(Path::new(""));
        if name.as_bytes() == OPAQUE {
            return self.remove_lower_children(above);
        }
        if let Some(hidden) = name.as_bytes().strip_prefix(WHITEOUT) {
            return self.remove_lower(&above.join(OsStr::from_bytes(hidden)));
        }
        if matches!(kind, EntryType::Char | EntryType::Block) {
            return Ok(());
        }
        let parent = self.dir(above, true)?;
        let at = path_at(&parent, &name);
        remove_existing(&at, kind)?;
        match kind {
            EntryType::Directory => self.directory(path, &at, entry)?,
            EntryType::Symlink => {
                symlink(OsStr::from_bytes(&link(entry)?), &at)?;
                self.set_owner(&at, entry)?;
            }
            EntryType::Link => self.hard_link(entry, &at)?,
            EntryType::Fifo => {
                mknodat(&parent, &name, FileType::Fifo, Mode::empty(), 0)?;
                // The mode of a new file would pass the umask.
                chmodat(&parent, &name, mode(entry)?, AtFlags::empty())?;
                self.set_owner(&at, entry)?;
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => self.file(&at, entry)?,
            other => return Err(io::Error::other(format!("unknown entry type {:?}", other.as_byte()))),
        }
        self.added.extend(path.ancestors().map(Path::to_owned));
        Ok(())
    }

    fn directory(&mut self, path: &Path, at: &Path, entry: &mut Entry<'_, impl Read>) -> io::Result<()> {
        if !at.is_dir() {
            fs::create_dir(at)?;
        }
        self.set_owner(at, entry)?;
        fs::set_permissions(at, Permissions::from_mode(entry.header().mode()? & 0o7777))?;
        self.times.insert(path.to_owned(), entry.header().mtime().unwrap_or(0));
        Ok(())
    }

    fn file(&mut self, at: &Path, entry: &mut Entry<'_, impl Read>) -> io::Result<()> {
        let size = entry.size();
        self.remaining_bytes = self.remaining_bytes.checked_sub(size).ok_or_else(|| {
            io::Error::new(io::ErrorKind::FileTooLarge, "the image is too large; increase images.max_size on the node")
        })?;
        // Fails if the path exists, so existing files are never overwritten.
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(at)?;
        io::copy(entry, &mut file)?;
        self.set_owner(at, entry)?;
        // The mode is set after the owner, because a change of the owner clears the setuid and setgid bits.
        file.set_permissions(Permissions::from_mode(entry.header().mode()? & 0o7777))?;
        self.attributes(&file, entry)?;
        let time = times(entry.header().mtime().unwrap_or(0));
        rustix::fs::futimens(&file, &time)?;
        Ok(())
    }

    /// Links to a path in the image. Links in its parent directories are followed, but not a link at the path itself.
    fn hard_link(&self, entry: &Entry<'_, impl Read>, at: &Path) -> io::Result<()> {
        let target = normalize(Path::new(OsStr::from_bytes(&link(entry)?)))?;
        let (dir, name) = self.parent(&target)?;
        fs::hard_link(path_at(&dir, &name), at)
    }

    fn set_owner(&self, at: &Path, entry: &Entry<'_, impl Read>) -> io::Result<()> {
        if !self.can_set_owner {
            return Ok(());
        }
        let number = |number: u64| u32::try_from(number).map_err(io::Error::other);
        lchown(at, Some(number(entry.header().uid()?)?), Some(number(entry.header().gid()?)?))
    }

    /// Sets the extended attributes that are valid in a guest. Others belong to the host that created the layer.
    fn attributes(&self, file: &File, entry: &mut Entry<'_, impl Read>) -> io::Result<()> {
        let Some(extensions) = entry.pax_extensions()? else { return Ok(()) };
        for extension in extensions.flatten() {
            let Some(name) = extension.key().ok().and_then(|key| key.strip_prefix(XATTR)) else { continue };
            if name.starts_with("user.") || (self.can_set_owner && name == "security.capability") {
                match fsetxattr(file, name, extension.value_bytes(), XattrFlags::empty()) {
                    Err(Errno::NOTSUP) | Ok(()) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(())
    }

    /// The root directory keeps its owner, and its owner always has access.
    fn attributes_of_root(&self, entry: &Entry<'_, impl Read>) -> io::Result<()> {
        let mode = entry.header().mode()? & 0o7777;
        let path = format!("/proc/self/fd/{}/.", self.root.as_raw_fd());
        fs::set_permissions(path, Permissions::from_mode(mode | 0o700))
    }

    /// Deletes the path if an earlier layer created it.
    fn remove_lower(&self, path: &Path) -> io::Result<()> {
        let (dir, name) = match self.parent(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            other => other?,
        };
        let at = path_at(&dir, &name);
        match fs::symlink_metadata(&at) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
            Ok(found) if found.is_dir() && self.added.contains(path) => self.remove_lower_children(path),
            Ok(_) if self.added.contains(path) => Ok(()),
            Ok(found) if found.is_dir() => fs::remove_dir_all(&at),
            Ok(_) => fs::remove_file(&at),
        }
    }

    /// Deletes all entries of earlier layers in this directory.
    fn remove_lower_children(&self, path: &Path) -> io::Result<()> {
        let dir = match self.dir(path, false) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            other => other?,
        };
        for child in fs::read_dir(path_at(&dir, OsStr::new(".")))? {
            self.remove_lower(&path.join(child?.file_name()))?;
        }
        Ok(())
    }

    fn parent(&self, path: &Path) -> io::Result<(OwnedFd, OsString)> {
        let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?;
        Ok((self.dir(path.parent().unwrap_or(Path::new("")), false)?, name.to_owned()))
    }

    /// Opens a directory of the image. Links are resolved with the image as root.
    fn dir(&self, path: &Path, make: bool) -> io::Result<OwnedFd> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let resolve = ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS;
        let target = if path.as_os_str().is_empty() { Path::new(".") } else { path };
        match openat2(&self.root, target, flags, Mode::empty(), resolve) {
            Err(Errno::NOENT) if make => {
                let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?;
                let above = self.dir(path.parent().unwrap_or(Path::new("")), true)?;
                let mode = Mode::from_raw_mode(0o755);
                mkdirat(&above, name, mode)?;
                chmodat(&above, name, mode, AtFlags::empty())?;
                Ok(openat2(&self.root, target, flags, Mode::empty(), resolve)?)
            }
            other => Ok(other?),
        }
    }
}

/// Deletes an existing entry, unless both are directories.
fn remove_existing(at: &Path, kind: EntryType) -> io::Result<()> {
    match fs::symlink_metadata(at) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
        Ok(found) if found.is_dir() && kind == EntryType::Directory => Ok(()),
        Ok(found) if found.is_dir() => fs::remove_dir_all(at),
        Ok(_) => fs::remove_file(at),
    }
}

/// Returns a relative path without `..`.
fn normalize(path: &Path) -> io::Result<PathBuf> {
    let mut clean = PathBuf::new();
    for part in path.components() {
        match part {
            Component::Normal(name) => clean.push(name),
            Component::CurDir | Component::RootDir => {}
            Component::ParentDir | Component::Prefix(_) => {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "the path points outside of the image"));
            }
        }
    }
    Ok(clean)
}

/// Returns the path of a name in an open directory. Callers must not follow a link at the last name.
fn path_at(dir: &OwnedFd, name: &OsStr) -> PathBuf {
    Path::new("/proc/self/fd").join(dir.as_raw_fd().to_string()).join(name)
}

fn link<'a>(entry: &'a Entry<'_, impl Read>) -> io::Result<std::borrow::Cow<'a, [u8]>> {
    entry.link_name_bytes().ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the link has no target"))
}

fn mode(entry: &Entry<'_, impl Read>) -> io::Result<Mode> {
    Ok(Mode::from_raw_mode(entry.header().mode()? & 0o7777))
}

fn times(seconds: u64) -> Timestamps {
    let omit = Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT };
    Timestamps { last_access: omit, last_modification: Timespec { tv_sec: i64::try_from(seconds).unwrap_or(0), tv_nsec: 0 } }
}

#[cfg(test)]
mod tests;
