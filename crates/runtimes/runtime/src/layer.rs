//! Reads the layers of images, which are identified by the digest of their uncompressed bytes.

use std::io::{self, BufRead, Read};

use sha2::{Digest, Sha256};

/// First bytes of compressed data.
const GZIP: &[u8] = &[0x1f, 0x8b];
const ZSTD: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];

/// Decompresses a layer if necessary, and computes the digest of the result.
pub struct LayerReader<'a> {
    reader: Box<dyn Read + 'a>,
    hash: Sha256,
}

impl<'a> LayerReader<'a> {
    pub fn new(mut input: impl BufRead + 'a) -> io::Result<Self> {
        let mut begin = Vec::new();
        input.by_ref().take(ZSTD.len() as u64).read_to_end(&mut begin)?;
        let (is_gzip, is_zstd) = (begin.starts_with(GZIP), begin.starts_with(ZSTD));
        let whole = io::Cursor::new(begin).chain(input);
        let reader: Box<dyn Read> = match (is_gzip, is_zstd) {
            (true, _) => Box::new(flate2::bufread::MultiGzDecoder::new(whole)),
            (_, true) => Box::new(zstd::Decoder::with_buffer(whole)?),
            _ => Box::new(whole),
        };
        Ok(Self { reader, hash: Sha256::new() })
    }

    /// Reads the remaining data, and returns the digest in the notation of images.
    pub fn finish(mut self) -> io::Result<String> {
        io::copy(&mut self, &mut io::sink())?;
        Ok(digest(self.hash))
    }
}

impl Read for LayerReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.reader.read(buffer)?;
        self.hash.update(&buffer[..read]);
        Ok(read)
    }
}

/// Returns the digest of some bytes in the notation of images.
pub fn digest_of(bytes: &[u8]) -> String {
    digest(Sha256::new_with_prefix(bytes))
}

fn digest(hash: Sha256) -> String {
    format!("sha256:{}", hex::encode(hash.finalize()))
}
