//! The unit in which blobs are uploaded, stored and sent.

use crate::error::{Error, Result};

/// One zstd frame. Control nodes keep the frames of the client, so that they need not compress.
#[derive(Clone, Debug)]
pub struct Part {
    /// Uncompressed size of the whole blob.
    pub blob_size: u64,
    /// Position in the uncompressed blob.
    pub offset: u64,
    pub frame: Vec<u8>,
}

impl Part {
    /// Most uncompressed bytes. It bounds the memory of each decompression.
    pub const MAX_BYTES: usize = 2 << 20;
    /// Data that does not compress grows a little.
    pub(crate) const MAX_FRAME: usize = Self::MAX_BYTES + (64 << 10);
    const MAX_BLOB: u64 = 64 << 30;

    pub(crate) fn decompress(&self) -> Result<Vec<u8>> {
        let Self { blob_size, offset, frame } = self;
        if *blob_size > Self::MAX_BLOB {
            return Err(Error::Invalid(format!("the blob has more than {} GiB: split the layer", Self::MAX_BLOB >> 30)));
        }
        let is_one_frame =
            frame.len() <= Self::MAX_FRAME && zstd::zstd_safe::find_frame_compressed_size(frame) == Ok(frame.len());
        let data = zstd::bulk::decompress(frame, Self::MAX_BYTES).ok().filter(|data| is_one_frame && !data.is_empty());
        let data = data.ok_or_else(|| {
            Error::Invalid(format!("the part at byte {offset} is invalid: send one zstd frame of 1 to {} bytes", Self::MAX_BYTES))
        })?;
        if offset.saturating_add(data.len() as u64) > *blob_size {
            return Err(Error::Invalid(format!("the part at byte {offset} ends after the size {blob_size}: correct the size")));
        }
        Ok(data)
    }

    /// Drops the bytes before `offset`, which is inside this part. Two uploads of a blob can have different borders.
    pub(crate) fn starting_at(self, offset: u64) -> Result<Self> {
        if offset == self.offset {
            return Ok(self);
        }
        let rest = &self.decompress()?[(offset - self.offset) as usize..];
        Ok(Self { offset, frame: zstd::bulk::compress(rest, 1).map_err(Error::unavailable)?, ..self })
    }
}
