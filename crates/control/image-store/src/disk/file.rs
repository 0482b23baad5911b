//! The format of a blob file: its parts in order, each after a header with checksums.
//!
//! A header is a skippable zstd frame, so `zstd -d < FILE` prints the blob. Its numbers are little-endian:
//!
//! | bytes | content |
//! |---|---|
//! | 8 | [`PREFIX`] |
//! | 8, 8, 8 | size of the blob, of the part and of its frame |
//! | 8 | CRC-32 of the frame |
//! | 8 | CRC-32 of the digest, the offset and the bytes above; it also detects a file with a wrong name |

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

use crate::key::BlobKey;
use crate::part::Part;

const HEADER: usize = 48;
/// The magic number and length of a skippable frame (RFC 8878, 3.1.2).
const PREFIX: u64 = 0x184D_2A50 | ((HEADER as u64 - 8) << 32);

/// Differs after another program has changed or replaced the file.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Stamp {
    pub(super) bytes: u64,
    inode: u64,
    modified: (i64, i64),
}

impl From<Metadata> for Stamp {
    fn from(file: Metadata) -> Self {
        Self { bytes: file.len(), inode: file.ino(), modified: (file.mtime(), file.mtime_nsec()) }
    }
}

/// Other errors, such as too many open files, must not cause a deletion.
pub(super) fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof)
        || error.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error())
}

fn header_checksum(key: &BlobKey, offset: u64, fields: &[u8]) -> u64 {
    crc32fast::hash(&[key.digest().as_bytes(), &offset.to_le_bytes(), fields].concat()).into()
}

pub(super) fn encode(key: &BlobKey, part: &Part, size: u64) -> Vec<u8> {
    let fields = [PREFIX, part.blob_size, size, part.frame.len() as u64, crc32fast::hash(&part.frame).into()];
    let fields = fields.map(u64::to_le_bytes).concat();
    [&fields, header_checksum(key, part.offset, &fields).to_le_bytes().as_slice(), &part.frame].concat()
}

pub(super) struct Header {
    pub(super) blob_size: u64,
    size: u64,
    frame_size: u64,
    checksum: u64,
}

pub(super) struct PartFile {
    key: BlobKey,
    file: File,
    /// Start of the next part in the file.
    pub(super) position: u64,
    /// Start of the next part in the blob.
    pub(super) offset: u64,
}

impl PartFile {
    pub(super) fn open(key: &BlobKey, path: &Path) -> io::Result<Self> {
        Ok(Self { key: key.clone(), file: File::open(path)?, position: 0, offset: 0 })
    }

    pub(super) fn header(&self) -> io::Result<Header> {
        let mut words = [[0; 8]; HEADER / 8];
        self.file.read_exact_at(words.as_flattened_mut(), self.position)?;
        let [_, blob_size, size, frame_size, checksum, own] = words.map(u64::from_le_bytes);
        if own != header_checksum(&self.key, self.offset, words[..5].as_flattened()) || frame_size > Part::MAX_FRAME as u64 {
            return Err(ErrorKind::InvalidData.into());
        }
        Ok(Header { blob_size, size, frame_size, checksum })
    }

    /// Reads the part that contains the byte at `offset`. It cannot go backwards.
    pub(super) fn part_at(&mut self, offset: u64) -> io::Result<Part> {
        let mut header = self.header()?;
        while self.offset + header.size <= offset {
            self.skip(&header);
            header = self.header()?;
        }
        let mut part = Part { blob_size: header.blob_size, offset: self.offset, frame: vec![0; header.frame_size as usize] };
        self.file.read_exact_at(&mut part.frame, self.position + HEADER as u64)?;
        if u64::from(crc32fast::hash(&part.frame)) != header.checksum {
            return Err(ErrorKind::InvalidData.into());
        }
        self.skip(&header);
        Ok(part)
    }

    const fn skip(&mut self, header: &Header) {
        self.position += HEADER as u64 + header.frame_size;
        self.offset += header.size;
    }
}
