//! Cuts data at places that depend on the content, so that an insertion changes only one chunk.
//!
//! The format allows any cuts. A gear hash needs one table lookup for each byte, and is thus faster than restic's Rabin hash.

use crate::objects::sha256;

const MIN_CHUNK: usize = 512 << 10;
pub(crate) const MAX_CHUNK: usize = 4 << 20;
/// One in 2^19 hashes is smaller, which gives chunks of 1 MiB on average.
const THRESHOLD: u64 = 1 << (64 - 19);

pub(crate) struct Chunker([u64; 256]);

impl Chunker {
    /// The cuts depend on a secret, so that chunk sizes do not identify known files.
    pub(crate) fn new(secret: &[u8]) -> Self {
        Self(std::array::from_fn(|byte| {
            let digest = sha256(&[b"chunker", secret, &[byte as u8]].concat());
            u64::from_le_bytes(std::array::from_fn(|position| digest[position]))
        }))
    }

    /// The length of the first chunk. `data` has at least `MAX_CHUNK` bytes, or is the end of the input.
    pub(crate) fn cut(&self, data: &[u8]) -> usize {
        // The prune of rustic ignores the type of a blob. It would delete a tree if a chunk had the same bytes.
        if data.starts_with(b"{\"nodes\":") {
            return 1;
        }
        let (end, mut position, mut hash) = (data.len().min(MAX_CHUNK), MIN_CHUNK, 0_u64);
        while position < end {
            hash = (hash << 1).wrapping_add(self.0[data[position] as usize]);
            position += 1;
            if hash < THRESHOLD {
                return position;
            }
        }
        end
    }
}
