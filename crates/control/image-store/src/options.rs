//! The settings of the image store of one control node.

use std::path::PathBuf;

#[derive(Clone, Debug)]
pub struct BlobOptions {
    /// A relative path starts at the data directory.
    pub directory: PathBuf,
    /// Compressed bytes of all namespaces.
    pub quota: u64,
    /// Bytes that stay free on the file system, because a full disk would stop Raft.
    pub min_free: u64,
    /// Applies separately to written parts, streams to agents, and copies from other control nodes.
    pub max_transfers: usize,
}

impl Default for BlobOptions {
    fn default() -> Self {
        Self { directory: "blobs".into(), quota: 20 << 30, min_free: 1 << 30, max_transfers: 8 }
    }
}
