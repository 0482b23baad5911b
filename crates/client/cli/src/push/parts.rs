//! Cuts a blob into compressed parts.

use std::io::{self, Write};
use std::sync::Arc;

use ring_api::model::BlobUpload;
use ring_types::image::Blob;
use tokio::sync::mpsc;

use crate::push::config::Config;
use crate::push::error::{Error, Result, reason};
use crate::push::hashing::Hasher;

/// An image whose layers can be read repeatedly. `index` is a position in the layers of the config. The methods can block.
pub(crate) trait Source: Send + Sync {
    fn config(&self) -> &Config;
    /// The uncompressed size.
    fn size(&self, index: usize) -> Result<u64>;
    /// Writes the uncompressed layer.
    fn write(&self, index: usize, output: &mut dyn Write) -> Result<()>;
    /// The error for a layer with another digest than the config states.
    fn mismatch(&self, index: usize) -> Error;
}

pub(crate) struct Part {
    pub(crate) offset: u64,
    pub(crate) frame: Vec<u8>,
}

/// A blob that the cluster lacks.
#[derive(Clone)]
pub(crate) struct Outgoing {
    source: Arc<dyn Source>,
    /// `None` for the config.
    pub(crate) layer: Option<usize>,
    pub(crate) blob: Blob,
    /// The cluster has the bytes before this offset.
    pub(crate) offset: u64,
}

impl Outgoing {
    pub(crate) fn new(source: Arc<dyn Source>, BlobUpload { digest, offset, .. }: BlobUpload) -> Result<Self> {
        let config = source.config();
        let layer = config.layers.iter().position(|layer| *layer == digest);
        let size = match layer {
            Some(index) => Some(source.size(index)?).filter(|size| *size > 0).ok_or_else(|| source.mismatch(index))?,
            None if digest == config.digest => config.bytes.len() as u64,
            None => return Err(Error::Interrupted(format!("the cluster asks for {digest}, which the image does not have"))),
        };
        Ok(Self { source, layer, blob: Blob { digest, size }, offset: if offset < size { offset } else { 0 } })
    }

    /// Compresses the parts from `offset` in a thread, which ends with the receiver.
    pub(crate) fn parts(&self, offset: u64) -> mpsc::Receiver<Result<Part>> {
        let ((sender, receiver), this) = (mpsc::channel(1), self.clone());
        tokio::task::spawn_blocking(move || {
            let mut cutter = Cutter { sender, offset, size: this.blob.size, part: Vec::new(), hasher: Hasher::default() };
            if let Err(error) = this.cut(&mut cutter) {
                let _ = cutter.sender.blocking_send(Err(error));
            }
        });
        receiver
    }

    fn cut(&self, cutter: &mut Cutter) -> Result<()> {
        let interrupted = |error| Error::Interrupted(reason(&error));
        if let Some(index) = self.layer {
            self.source.write(index, cutter)?;
            // The control node would also reject the last part, but it cannot name the cause.
            if cutter.hasher.finish() != self.blob {
                return Err(self.source.mismatch(index));
            }
        } else {
            cutter.write_all(&self.source.config().bytes).map_err(interrupted)?;
        }
        cutter.send().map_err(interrupted)
    }
}

/// Hashes all bytes, and sends each part except the last one.
struct Cutter {
    sender: mpsc::Sender<Result<Part>>,
    /// The position of `part` in the blob.
    offset: u64,
    size: u64,
    part: Vec<u8>,
    hasher: Hasher,
}

impl Cutter {
    fn send(&mut self) -> io::Result<()> {
        let part = Part { offset: self.offset, frame: zstd::bulk::compress(&self.part, zstd::DEFAULT_COMPRESSION_LEVEL)? };
        self.offset += self.part.len() as u64;
        self.part.clear();
        self.sender.blocking_send(Ok(part)).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl Write for Cutter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (position, part_end) = (self.hasher.size(), self.offset + BlobUpload::PART_BYTES as u64);
        let is_wanted = (self.offset..self.size).contains(&position);
        let border = [self.offset, part_end].into_iter().find(|border| position < *border).unwrap_or(u64::MAX);
        let bytes = &bytes[..(border - position).min(bytes.len() as u64) as usize];
        self.hasher.update(bytes);
        if is_wanted {
            self.part.extend_from_slice(bytes);
            if self.hasher.size() == part_end && part_end < self.size {
                self.send()?;
            }
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
