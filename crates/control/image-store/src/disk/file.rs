//! The format of a blob file: its encrypted parts in order, each after a header.
//!
//! The numbers of a header are little-endian:
//!
//! | bytes | content |
//! |---|---|
//! | 8 | [`PREFIX`] |
//! | 8, 8, 8 | size of the blob, of the part and of its stored frame |
//! | 8 | 0, or the CRC-32 of a frame from before format 7, which is not encrypted |
//! | 8 | CRC-32 of the digest, the offset and the bytes above; it also detects a file with a wrong name |

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

use ring_store::{Cipher, is_sealed};

use crate::key::BlobKey;
use crate::part::Part;

const HEADER: usize = 48;
/// The magic number and length of a skippable frame (RFC 8878, 3.1.2).
const PREFIX: u64 = 0x184D_2A50 | ((HEADER as u64 - 8) << 32);
const MAX_STORED_FRAME: u64 = (Part::MAX_FRAME + Cipher::OVERHEAD) as u64;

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

/// A frame opens only at its own offset of its own blob.
fn place(key: &BlobKey, offset: u64) -> Vec<u8> {
    format!("{} {} {offset}", key.namespace, key.digest()).into_bytes()
}

/// The stored form of a part with `size` uncompressed bytes.
pub(super) fn encode(cipher: &Cipher, key: &BlobKey, part: &Part, size: u64) -> Vec<u8> {
    let frame = cipher.seal(&place(key, part.offset), &part.frame);
    let fields = [PREFIX, part.blob_size, size, frame.len() as u64, 0].map(u64::to_le_bytes).concat();
    [&fields, header_checksum(key, part.offset, &fields).to_le_bytes().as_slice(), &frame].concat()
}

pub(super) struct Header {
    pub(super) blob_size: u64,
    size: u64,
    frame_size: u64,
    checksum: u64,
}

pub(super) struct PartFile {
    cipher: Cipher,
    key: BlobKey,
    file: File,
    /// Start of the next part in the file.
    pub(super) position: u64,
    /// Start of the next part in the blob.
    pub(super) offset: u64,
}

impl PartFile {
    pub(super) fn open(cipher: &Cipher, key: &BlobKey, path: &Path) -> io::Result<Self> {
        Ok(Self { cipher: cipher.clone(), key: key.clone(), file: File::open(path)?, position: 0, offset: 0 })
    }

    pub(super) fn header(&self) -> io::Result<Header> {
        let mut words = [[0; 8]; HEADER / 8];
        self.file.read_exact_at(words.as_flattened_mut(), self.position)?;
        let [_, blob_size, size, frame_size, checksum, own] = words.map(u64::from_le_bytes);
        if own != header_checksum(&self.key, self.offset, words[..5].as_flattened()) || frame_size > MAX_STORED_FRAME {
            return Err(ErrorKind::InvalidData.into());
        }
        Ok(Header { blob_size, size, frame_size, checksum })
    }

    /// Whether the next part is encrypted.
    pub(super) fn is_encrypted(&self) -> io::Result<bool> {
        let mut start = [0];
        self.file.read_exact_at(&mut start, self.position + HEADER as u64)?;
        Ok(is_sealed(&start))
    }

    /// Reads the part that contains the byte at `offset`. It cannot go backwards.
    pub(super) fn part_at(&mut self, offset: u64) -> io::Result<Part> {
        let mut header = self.header()?;
        while self.offset + header.size <= offset {
            self.skip(&header);
            header = self.header()?;
        }
        let mut stored = vec![0; header.frame_size as usize];
        self.file.read_exact_at(&mut stored, self.position + HEADER as u64)?;
        if !is_sealed(&stored) && u64::from(crc32fast::hash(&stored)) != header.checksum {
            return Err(ErrorKind::InvalidData.into());
        }
        let frame = self.cipher.open(&place(&self.key, self.offset), &stored).map_err(|_| ErrorKind::InvalidData)?;
        let part = Part { blob_size: header.blob_size, offset: self.offset, frame };
        self.skip(&header);
        Ok(part)
    }

    const fn skip(&mut self, header: &Header) {
        self.position += HEADER as u64 + header.frame_size;
        self.offset += header.size;
    }
}
