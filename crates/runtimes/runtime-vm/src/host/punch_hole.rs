//! Frees the beginning of append-only files by punching holes. The files keep their length, so offsets stay valid, and readers
//! continue after the hole.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use rustix::fs::{FallocateFlags, SeekFrom, fallocate, seek};
use rustix::io::Errno;

/// Returns the offset of the first data at or after this offset. Returns None at the end of the file.
pub(crate) fn next_data(file: &File, at: u64) -> io::Result<Option<u64>> {
    match seek(file, SeekFrom::Data(at)) {
        Ok(place) => Ok(Some(place)),
        Err(Errno::NXIO) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Reads up to `limit` bytes of the first data at or after this offset, and returns its offset. Returns None at the end of the
/// file.
pub(crate) fn read_data(file: &File, from: u64, limit: usize) -> io::Result<Option<(u64, Vec<u8>)>> {
    loop {
        let Some(at) = next_data(file, from)? else { return Ok(None) };
        let left = file.metadata()?.len().saturating_sub(at);
        let mut piece = vec![0; usize::try_from(left).unwrap_or(limit).min(limit)];
        let read = file.read_at(&mut piece, at)?;
        // Holes always start at the beginning of the file. So the read data is complete if its first byte still exists.
        if next_data(file, at)? == Some(at) {
            piece.truncate(read);
            return Ok(Some((at, piece)));
        }
    }
}

/// Replaces the range with a hole. Only complete blocks are freed. Fails if the file system does not support holes.
pub(crate) fn punch(file: &File, from: u64, until: u64) -> io::Result<()> {
    Ok(fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, from, until - from)?)
}
