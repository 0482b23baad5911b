//! Measures a volume.

use std::collections::HashSet;
use std::path::Path;

use crate::contents::{Contents, SECTOR, total};
use crate::error::Error;
use crate::inode::Stamp;
use crate::tree::Tree;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// Contents without holes. A file with several hard links counts once.
    pub bytes: u64,
    /// Allocated bytes, also those of folders.
    pub disk: u64,
    /// All names except those of folders and sockets.
    pub files: u64,
}

/// Reads no contents, and ignores files that vanish meanwhile.
pub fn measure(dir: &Path) -> Result<Size, Error> {
    let (mut size, mut linked) = (Size::default(), HashSet::new());
    Tree::open(dir)?.walk(|found| {
        let (stamp, disk) = (Stamp::of(&found.stat), found.stat.st_blocks as u64 * SECTOR);
        if !found.file_type().is_dir() {
            size.files += 1;
            if found.stat.st_nlink > 1 && !linked.insert(stamp.id()) {
                return Ok(());
            }
        }
        size.disk += disk;
        if !found.file_type().is_file() {
            return Ok(());
        }
        if disk >= stamp.size {
            size.bytes += stamp.size;
        } else if let Some(inode) = found.open()?.filter(|inode| inode.file_type().is_file()) {
            // The allocated bytes would be too few on a file system that compresses.
            size.bytes += total(&Contents::open(&inode)?.extents()?);
        }
        Ok(())
    })?;
    Ok(size)
}
