//! Copies a directory with owners, modes, times, links and extended attributes.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

use rustix::buffer::spare_capacity;
use rustix::fs::{
    AtFlags, CWD, FileType, Mode, Timespec, Timestamps, XattrFlags, lgetxattr, llistxattr, lsetxattr, mknodat, syncfs, utimensat,
};
use rustix::io::Errno;

/// Creates `to` as a copy of the directory `from`, and returns when it is on disk. Omits devices and sockets, because
/// they mean nothing on the host.
pub(super) fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    let mut pending = vec![(from.to_owned(), to.to_owned())];
    let mut created = Vec::new();
    let mut inodes = BTreeMap::new();
    while let Some((from, to)) = pending.pop() {
        let with_path = |error: io::Error| io::Error::new(error.kind(), format!("cannot copy '{}': {error}", from.display()));
        let Some(source) = create(&from, &to, &mut inodes).map_err(with_path)? else { continue };
        if source.is_dir() {
            for entry in fs::read_dir(&from).map_err(with_path)? {
                let entry = entry.map_err(with_path)?;
                pending.push((entry.path(), to.join(entry.file_name())));
            }
        }
        created.push((from, to, source));
    }
    // Each new entry changes the time of its directory, so the attributes come last.
    created.iter().try_for_each(|(from, to, source)| set_attributes(from, to, source))?;
    // One call for all files is fast, but old versions of virtiofs ignore it. So each file is synced too.
    let _ = syncfs(File::open(to)?);
    created.iter().filter(|(.., source)| source.is_dir() || source.is_file()).try_for_each(|(_, path, _)| sync(path))
}

pub(super) fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Returns the attributes for the new entry. None if it needs none. `inodes` has the copies of files with several names.
fn create(from: &Path, to: &Path, inodes: &mut BTreeMap<(u64, u64), PathBuf>) -> io::Result<Option<Metadata>> {
    let source = fs::symlink_metadata(from)?;
    let (kind, inode) = (source.file_type(), (source.dev(), source.ino()));
    if kind.is_dir() {
        fs::create_dir(to)?;
    } else if kind.is_symlink() {
        symlink(fs::read_link(from)?, to)?;
    } else if kind.is_fifo() {
        mknodat(CWD, to, FileType::Fifo, Mode::empty(), 0)?;
    } else if !kind.is_file() {
        return Ok(None);
    } else if let Some(first) = inodes.get(&inode) {
        return fs::hard_link(first, to).map(|()| None);
    } else {
        io::copy(&mut File::open(from)?, &mut File::create_new(to)?)?;
        if source.nlink() > 1 {
            inodes.insert(inode, to.to_owned());
        }
    }
    Ok(Some(source))
}

fn set_attributes(from: &Path, path: &Path, source: &Metadata) -> io::Result<()> {
    // A change of the owner clears the bits setuid and setgid, so it precedes the mode.
    lchown(path, Some(source.uid()), Some(source.gid()))?;
    if !source.is_symlink() {
        fs::set_permissions(path, Permissions::from_mode(source.mode() & 0o7777))?;
        copy_extended_attributes(from, path)?;
    }
    let time = Timespec { tv_sec: source.mtime(), tv_nsec: source.mtime_nsec() };
    Ok(utimensat(CWD, path, &Timestamps { last_access: time, last_modification: time }, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Omits those that the file system or the host does not allow.
fn copy_extended_attributes(from: &Path, to: &Path) -> io::Result<()> {
    // The limit of Linux for a list and for a value.
    const MAX_BYTES: usize = 65_536;
    let mut names = Vec::with_capacity(MAX_BYTES);
    match llistxattr(from, spare_capacity(&mut names)) {
        Err(Errno::NOTSUP) => return Ok(()),
        other => other?,
    };
    for name in names.split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
        let mut value = Vec::with_capacity(MAX_BYTES);
        lgetxattr(from, name, spare_capacity(&mut value))?;
        match lsetxattr(to, name, &value, XattrFlags::empty()) {
            Err(Errno::NOTSUP | Errno::PERM) => {}
            other => other?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_has_the_extended_attributes() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        fs::create_dir(&from).and_then(|()| fs::write(from.join("file"), "x")).unwrap();
        lsetxattr(from.join("file"), "user.origin", b"image", XattrFlags::empty()).unwrap();
        copy_tree(&from, &to).unwrap();
        let mut value = [0; 5];
        lgetxattr(to.join("file"), "user.origin", &mut value).unwrap();
        assert_eq!(&value, b"image");
    }
}
