//! Reads one layer of an image: a tar archive in a file or a part of it, optionally compressed.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};

/// First bytes of compressed data.
const GZIP: &[u8] = &[0x1f, 0x8b];
const ZSTD: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];

/// Position of a layer in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Layer {
    pub(super) file: PathBuf,
    pub(super) offset: u64,
    pub(super) length: u64,
}

impl Layer {
    pub(super) fn from_file(file: &Path) -> io::Result<Self> {
        Ok(Self { file: file.to_owned(), offset: 0, length: std::fs::metadata(file)?.len() })
    }

    /// Opens the archive and decompresses it if necessary.
    pub(super) fn open(&self) -> io::Result<HashingReader<Box<dyn Read>>> {
        let mut file = File::open(&self.file)?;
        file.seek(SeekFrom::Start(self.offset))?;
        let mut begin = [0; 4];
        let known = read_some(&mut file, &mut begin)?;
        file.seek(SeekFrom::Start(self.offset))?;
        let part = BufReader::with_capacity(1 << 16, file.take(self.length));
        let reader: Box<dyn Read> = match &begin[..known.min(self.length as usize)] {
            begin if begin.starts_with(GZIP) => Box::new(flate2::bufread::MultiGzDecoder::new(part)),
            begin if begin.starts_with(ZSTD) => Box::new(zstd::stream::read::Decoder::with_buffer(part)?),
            _ => Box::new(part),
        };
        Ok(HashingReader { reader, hash: Sha256::new() })
    }
}

fn read_some(from: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
    let mut read = 0;
    while read < buffer.len() {
        match from.read(&mut buffer[read..])? {
            0 => break,
            more => read += more,
        }
    }
    Ok(read)
}

/// Computes the digest of the read data.
pub(super) struct HashingReader<R> {
    reader: R,
    hash: Sha256,
}

impl<R: Read> Read for HashingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.reader.read(buffer)?;
        self.hash.update(&buffer[..read]);
        Ok(read)
    }
}

impl<R: Read> HashingReader<R> {
    /// Reads the remaining data, and returns the digest in the notation of images.
    pub(super) fn finish(mut self) -> io::Result<String> {
        io::copy(&mut self, &mut io::sink())?;
        Ok(digest(self.hash))
    }
}

/// Returns the digest of some bytes in the notation of images.
pub(super) fn digest_of(bytes: &[u8]) -> String {
    digest(Sha256::new_with_prefix(bytes))
}

fn digest(hash: Sha256) -> String {
    format!("sha256:{}", hex::encode(hash.finalize()))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn a_layer_is_read_whatever_it_is_compressed_with() {
        let dir = tempfile::tempdir().unwrap();
        let plain = b"something to be read".repeat(10_000);
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(&plain).unwrap();
        let zstd = zstd::stream::encode_all(plain.as_slice(), 1).unwrap();
        for bytes in [plain.clone(), gzip.finish().unwrap(), zstd] {
            // The layer is a part of a larger file.
            let file = dir.path().join("file");
            std::fs::write(&file, [b"before", bytes.as_slice(), b"after"].concat()).unwrap();
            let layer = Layer { file, offset: 6, length: bytes.len() as u64 };
            let mut opened = layer.open().unwrap();
            let mut read = vec![0; 100];
            opened.read_exact(&mut read).unwrap();
            assert_eq!(read, plain[..100]);
            assert_eq!(opened.finish().unwrap(), digest_of(&plain));
        }
    }
}
