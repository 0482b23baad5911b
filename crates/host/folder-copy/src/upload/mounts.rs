//! Prepares uploaded files for the mounts of a runtime.

use std::path::{Path, PathBuf};

use rustix::fs::{self, AtFlags, FileType, Mode};
use rustix::io::Errno;

use super::unpacked::SINGLE_FILE;
use crate::error::{Context, Error, Result, ensure};
use crate::inode::Inode;
use crate::tree::Tree;

/// The destination of a mount inside a folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MountPoint {
    /// Relative to the folder.
    pub path: PathBuf,
    pub is_file: bool,
}

/// Creates the missing mount points, because a runtime cannot create them in a read-only mount.
pub fn create_mount_points(dir: &Path, points: &[MountPoint]) -> Result<(), Error> {
    let mut tree = Tree::open(dir)?;
    points.iter().try_for_each(|point| {
        let path = point.path.as_os_str().as_encoded_bytes();
        create_mount_point(&mut tree, path, point).map_err(|error| error.at(path))
    })
}

fn create_mount_point(tree: &mut Tree, path: &[u8], point: &MountPoint) -> Result<()> {
    // Only the runtime can follow a link, because its target is a path in the instance.
    let Some((parent, name)) = tree.parent(path, |parent, name| create(parent, name, FileType::Directory))? else {
        return Ok(());
    };
    let wanted = if point.is_file { FileType::RegularFile } else { FileType::Directory };
    let fits = create(&parent, name, wanted)?.is_none_or(|inode| [wanted, FileType::Symlink].contains(&inode.file_type()));
    ensure(fits, "another mount would put a file over a folder, or a folder over a file: change its destination")
}

fn create(parent: &Inode, name: &[u8], file_type: FileType) -> Result<Option<Inode>> {
    let created = match file_type {
        FileType::Directory => fs::mkdirat(&parent.fd, name, Mode::RWXU),
        _ => fs::mknodat(&parent.fd, name, file_type, Mode::RUSR, 0),
    };
    if created == Err(Errno::EXIST) {
        return parent.child(name);
    }
    created.cannot("create the mount point")?;
    let Some(inode) = parent.child(name)?.filter(|inode| inode.file_type() == file_type) else { return Ok(None) };
    inode.set_mode(if file_type.is_dir() { 0o755 } else { 0o644 }).map(|()| Some(inode))
}

/// Replaces `link` durably with a hard link to the single file of a volume.
///
/// A runtime must not mount a path inside the volume, because an instance could replace it with a symbolic link to a file of the
/// host. So `link` must be outside of all volumes.
pub fn link_file(volume: &Path, link: &Path) -> Result<(), Error> {
    let found = Tree::open(volume)?.find(SINGLE_FILE.as_bytes())?.filter(|inode| inode.file_type().is_file());
    let missing = || Error::new(format!("the volume has no regular file \"{SINGLE_FILE}\": restore it, or use another volume"));
    let inode = found.ok_or_else(missing)?;
    // If the name stays, the next call reports it.
    let _ = fs::unlink(link);
    fs::linkat(fs::CWD, inode.proc_path(), fs::CWD, link, AtFlags::SYMLINK_FOLLOW).cannot("link the file beside the volume")?;
    link.parent().map_or(Ok(()), |dir| std::fs::File::open(dir)?.sync_all()).cannot("sync the folder")
}
