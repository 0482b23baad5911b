//! Copies a directory with owners, modes, times and links.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, FileType, Mode, Timespec, Timestamps, mknodat, syncfs, utimensat};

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
        created.push((to, source));
    }
    // Each new entry changes the time of its directory, so the attributes come last.
    created.iter().try_for_each(|(path, source)| set_attributes(path, source))?;
    // One call for all files is fast, but old versions of virtiofs ignore it. So each file is synced too.
    let _ = syncfs(File::open(to)?);
    created.iter().filter(|(_, source)| source.is_dir() || source.is_file()).try_for_each(|(path, _)| sync(path))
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

fn set_attributes(path: &Path, source: &Metadata) -> io::Result<()> {
    // A change of the owner clears the bits setuid and setgid, so it precedes the mode.
    lchown(path, Some(source.uid()), Some(source.gid()))?;
    if !source.is_symlink() {
        fs::set_permissions(path, Permissions::from_mode(source.mode() & 0o7777))?;
    }
    let time = Timespec { tv_sec: source.mtime(), tv_nsec: source.mtime_nsec() };
    Ok(utimensat(CWD, path, &Timestamps { last_access: time, last_modification: time }, AtFlags::SYMLINK_NOFOLLOW)?)
}
