//! A range of an open file, which can be compressed.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

use crate::push::error::{Error, Result, reason};

pub(crate) const BUFFER_BYTES: usize = 256 << 10;

/// Each clone has its own position, so several threads can read one file.
#[derive(Clone, Debug)]
pub(crate) struct Section {
    file: Arc<File>,
    start: u64,
    size: u64,
}

impl Section {
    pub(crate) fn new(file: Arc<File>, start: u64, size: u64) -> Self {
        Self { file, start, size }
    }

    /// Creates an empty file without a name, so a killed client leaves nothing behind.
    pub(crate) fn temporary() -> Result<Self> {
        let file = tempfile::tempfile_in(temporary_folder()).map_err(|error| temporary_error(&error))?;
        Ok(Self::new(Arc::new(file), 0, 0))
    }

    /// Extends a temporary file.
    pub(crate) fn append(&mut self, bytes: &[u8]) -> Result<()> {
        self.file.write_all_at(bytes, self.size).map_err(|error| temporary_error(&error))?;
        self.size += bytes.len() as u64;
        Ok(())
    }

    pub(crate) fn file(&self) -> &Arc<File> {
        &self.file
    }

    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    pub(crate) fn is_compressed(&self) -> io::Result<bool> {
        Ok(Compression::of(BufReader::with_capacity(4, self.clone()).fill_buf()?).is_some())
    }

    /// Writes the uncompressed contents, and returns their size.
    pub(crate) fn copy_to(&self, output: &mut dyn Write) -> io::Result<u64> {
        io::copy(&mut BufReader::with_capacity(BUFFER_BYTES, decompress(self.clone())?), output)
    }
}

impl Read for Section {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let wanted = self.size.min(buffer.len() as u64) as usize;
        let count = self.file.read_at(&mut buffer[..wanted], self.start)?;
        self.start += count as u64;
        self.size -= count as u64;
        Ok(count)
    }
}

enum Compression {
    Gzip,
    Zstd,
}

impl Compression {
    fn of(start: &[u8]) -> Option<Self> {
        match start {
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            // The second pattern is a skippable frame (RFC 8878).
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some(Self::Zstd),
            _ => None,
        }
    }
}

/// Detects the compression from the first bytes, because `manifest.json` has no media types.
pub(crate) fn decompress(input: impl Read + 'static) -> io::Result<Box<dyn Read>> {
    let mut input = BufReader::with_capacity(BUFFER_BYTES, input);
    Ok(match Compression::of(input.fill_buf()?) {
        Some(Compression::Gzip) => Box::new(flate2::bufread::MultiGzDecoder::new(input)),
        Some(Compression::Zstd) => Box::new(zstd::Decoder::with_buffer(input)?),
        None => Box::new(input),
    })
}

/// Prefers `/var/tmp`, because many systems keep `/tmp` in memory.
fn temporary_folder() -> PathBuf {
    let is_usable = std::env::var_os("TMPDIR").is_none() && rustix::fs::access("/var/tmp", rustix::fs::Access::WRITE_OK).is_ok();
    if is_usable { "/var/tmp".into() } else { std::env::temp_dir() }
}

pub(crate) fn temporary_error(error: &io::Error) -> Error {
    Error::Temporary { folder: temporary_folder(), reason: reason(error) }
}
