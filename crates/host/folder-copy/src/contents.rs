//! Reads the data between the holes of a file that can change meanwhile.

use std::fs::File;
use std::io::ErrorKind;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use rustix::fs::{OFlags, SeekFrom, seek};
use rustix::io::Errno;

use crate::error::{Context, Result};
use crate::inode::Inode;

/// The unit of reads and of hashes, in bytes.
pub(crate) const BLOCK: usize = 64 << 10;
/// Bytes. It holds several blocks, because a `BufWriter` does not buffer a write of its own size.
pub(crate) const BUFFER: usize = 4 * BLOCK;
/// The unit of tar, in bytes. GNU tar expects that the extents of a sparse file consist of whole sectors.
pub(crate) const SECTOR: u64 = 512;
/// Limits the list for one file to 32 MB.
pub(crate) const MAX_EXTENTS: usize = 2_000_000;

pub(crate) struct Contents {
    file: File,
    pub(crate) size: u64,
    pub(crate) has_shrunk: bool,
}

impl Contents {
    pub(crate) fn open(inode: &Inode) -> Result<Self> {
        Ok(Self { file: inode.open(OFlags::RDONLY)?, size: inode.stat.st_size as u64, has_shrunk: false })
    }

    /// Holes after `MAX_EXTENTS` extents count as data.
    pub(crate) fn extents(&self) -> Result<Vec<Range<u64>>> {
        let (mut extents, mut end) = (Vec::new(), 0);
        while end < self.size {
            let start = match seek(&self.file, SeekFrom::Data(end)) {
                Err(Errno::NXIO) => break,
                // The file system does not report holes.
                Err(Errno::INVAL | Errno::NOTSUP) => end,
                result => (result.cannot("find the data")? / SECTOR * SECTOR).max(end),
            };
            if start >= self.size {
                break;
            }
            end = match seek(&self.file, SeekFrom::Hole(start)) {
                Ok(hole) if extents.len() + 1 < MAX_EXTENTS => hole.max(start + 1).next_multiple_of(SECTOR).min(self.size),
                // Reading the rest loses no data, and reports a broken disk.
                _ => self.size,
            };
            extents.push(start..end);
        }
        Ok(extents)
    }

    /// Returns zeros after the end of a truncated file, because the caller has already announced the size.
    pub(crate) fn read<'a>(&mut self, block: &Range<u64>, buffer: &'a mut [u8]) -> Result<&'a [u8]> {
        let data = &mut buffer[..(block.end - block.start) as usize];
        let mut done = 0;
        while done < data.len() {
            match self.file.read_at(&mut data[done..], block.start + done as u64) {
                Ok(0) => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                result => done += result.cannot("read the file")?,
            }
        }
        self.has_shrunk |= done < data.len();
        data[done..].fill(0);
        Ok(data)
    }
}

/// Cuts at multiples of `BLOCK`, so that a new hole does not shift the blocks after it.
pub(crate) fn blocks(extent: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    let size = BLOCK as u64;
    (extent.start / size..extent.end.div_ceil(size))
        .map(move |index| extent.start.max(index * size)..extent.end.min((index + 1).saturating_mul(size)))
}

pub(crate) fn total(extents: &[Range<u64>]) -> u64 {
    extents.iter().map(|extent| extent.end - extent.start).sum()
}
