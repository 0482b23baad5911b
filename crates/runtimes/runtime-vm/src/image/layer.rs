//! Reads one layer of an image: a tar archive in a file or a part of it, optionally compressed.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use ring_runtime::layer::LayerReader;
pub(super) use ring_runtime::layer::digest_of;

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
    pub(super) fn open(&self) -> io::Result<LayerReader<'static>> {
        let mut file = File::open(&self.file)?;
        file.seek(SeekFrom::Start(self.offset))?;
        LayerReader::new(BufReader::with_capacity(1 << 16, file.take(self.length)))
    }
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
