//! The format of an archive file: a signature, a frame with the header as JSON, and one frame for each block of lines.
//!
//! A frame has its length and its CRC-32 before its content. A block is compressed with zstd. Each of its lines has a time, flags
//! and a length before its bytes. Numbers are little-endian.

use std::fs::{DirBuilder, File};
use std::io::{self, BufWriter, Read as _, Write};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use bytes::{Buf as _, Bytes};
use ring_runtime::{LogLine, LogSource};
use ring_support::files::NewFile;
use ring_types::{InstanceId, Timestamp};
use serde::{Deserialize, Serialize};

use super::Origin;

const SIGNATURE: [u8; 8] = *b"ringlog1";
pub(super) const EXTENSION: &str = "ringlog";
/// A block with this many bytes before its compression gets no further line.
pub(crate) const BLOCK_BYTES: usize = 128 << 10;
/// Maximum size of a frame and of a decompressed block, so that a damaged length cannot fill the memory.
const MAX_FRAME: usize = 8 << 20;
/// Size of the time, the flags and the length of a line.
const LINE_HEAD: usize = 13;

const STDERR: u8 = 1;
const PARTIAL: u8 = 2;
const GAP: u8 = 4;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    pub(crate) instance: InstanceId,
    pub(crate) origin: Origin,
    /// The time range of the output. It also covers missing output, so that a search in this time reports it.
    pub(crate) first: Timestamp,
    pub(crate) last: Timestamp,
    pub(crate) archived_at: Timestamp,
    pub(crate) blocks: usize,
    /// Output before the first line is missing.
    pub(crate) truncated: bool,
    /// The reason why output after the last line is missing.
    pub(crate) problem: Option<String>,
    /// The file replaces the container of a job that still exists, so no limit applies to it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) held: bool,
}

pub(super) fn path(dir: &Path, instance: InstanceId) -> PathBuf {
    dir.join(format!("{instance}.{EXTENSION}"))
}

pub(super) fn encode_line(block: &mut Vec<u8>, line: &LogLine) {
    let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
    block.extend_from_slice(&line.at.0.to_le_bytes());
    block.push(flag(line.source == LogSource::Stderr, STDERR) | flag(line.partial, PARTIAL) | flag(line.gap, GAP));
    block.extend_from_slice(&(line.line.len() as u32).to_le_bytes());
    block.extend_from_slice(&line.line);
}

pub(super) fn compress(block: &[u8]) -> io::Result<Vec<u8>> {
    zstd::bulk::compress(block, 1)
}

fn decode_block(compressed: &[u8]) -> io::Result<Vec<LogLine>> {
    let mut block = Bytes::from(zstd::bulk::decompress(compressed, MAX_FRAME).map_err(|_| damaged())?);
    let mut lines = Vec::new();
    while block.len() >= LINE_HEAD {
        let (at, flags, length) = (Timestamp(block.get_i64_le()), block.get_u8(), block.get_u32_le() as usize);
        if length > block.len() {
            return Err(damaged());
        }
        let source = if flags & STDERR == 0 { LogSource::Stdout } else { LogSource::Stderr };
        lines.push(LogLine { at, source, line: block.split_to(length), partial: flags & PARTIAL != 0, gap: flags & GAP != 0 });
    }
    if block.is_empty() { Ok(lines) } else { Err(damaged()) }
}

/// Writes a file completely or not at all, and returns its size.
pub(super) fn write(dir: &Path, header: &Header, blocks: &[Vec<u8>]) -> io::Result<u64> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let new = NewFile::create(&path(dir, header.instance))?;
    let mut out = BufWriter::new(new.file());
    out.write_all(&SIGNATURE)?;
    write_frame(&mut out, &serde_json::to_vec(header)?)?;
    for block in blocks {
        write_frame(&mut out, block)?;
    }
    out.into_inner().map_err(io::IntoInnerError::into_error)?;
    Ok(new.commit()?.metadata()?.len())
}

/// Replaces the header of a file, and returns the new size.
pub(super) fn rewrite(dir: &Path, header: &Header) -> io::Result<u64> {
    let (mut file, old) = open(&path(dir, header.instance))?;
    let blocks = (0..old.blocks).map(|_| read_frame(&mut file)).collect::<io::Result<Vec<_>>>()?;
    write(dir, header, &blocks)
}

fn write_frame(out: &mut impl Write, content: &[u8]) -> io::Result<()> {
    out.write_all(&(content.len() as u32).to_le_bytes())?;
    out.write_all(&crc32fast::hash(content).to_le_bytes())?;
    out.write_all(content)
}

/// Opens a file at its first block. The error for a damaged file has the kind `InvalidData`.
pub(super) fn open(path: &Path) -> io::Result<(File, Header)> {
    let (mut file, mut signature) = (File::open(path)?, [0; 8]);
    read_exact(&mut file, &mut signature)?;
    if signature != SIGNATURE {
        return Err(damaged());
    }
    let header = serde_json::from_slice(&read_frame(&mut file)?).map_err(|_| damaged())?;
    Ok((file, header))
}

fn read_frame(file: &mut File) -> io::Result<Vec<u8>> {
    let (mut length, mut checksum) = ([0; 4], [0; 4]);
    read_exact(file, &mut length)?;
    read_exact(file, &mut checksum)?;
    let length = u32::from_le_bytes(length) as usize;
    // A region of zeros would be an empty frame with a correct checksum.
    if !(1..=MAX_FRAME).contains(&length) {
        return Err(damaged());
    }
    let mut content = vec![0; length];
    read_exact(file, &mut content)?;
    if crc32fast::hash(&content) == u32::from_le_bytes(checksum) { Ok(content) } else { Err(damaged()) }
}

fn read_exact(file: &mut File, buffer: &mut [u8]) -> io::Result<()> {
    file.read_exact(buffer).map_err(|error| if error.kind() == io::ErrorKind::UnexpectedEof { damaged() } else { error })
}

fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the file is damaged")
}

/// Reads the blocks of one file.
pub(crate) struct Reader {
    path: PathBuf,
    /// The header counts the remaining blocks.
    open: Option<(File, Header)>,
}

impl Reader {
    pub(super) fn new(path: PathBuf) -> Self {
        Self { path, open: None }
    }

    /// The lines of the next block. None at the end of the file.
    pub(crate) fn next_block(&mut self) -> io::Result<Option<Vec<LogLine>>> {
        let (file, header) = match &mut self.open {
            Some(opened) => opened,
            none => none.insert(open(&self.path)?),
        };
        if header.blocks == 0 {
            return Ok(None);
        }
        header.blocks -= 1;
        let mut lines = decode_block(&read_frame(file)?)?;
        if let Some(first) = lines.first_mut() {
            first.gap |= std::mem::take(&mut header.truncated);
        }
        Ok(Some(lines))
    }
}
