//! The progress of builds and pushes.

use std::sync::Arc;

/// Receives the progress. Any thread can call it.
pub type Reporter = Arc<dyn Fn(Progress) + Send + Sync>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// One line of the builder, without its line ending.
    BuildOutput(String),
    /// The bytes that an engine or an archive has delivered so far.
    Reading { bytes: u64 },
    /// Uncompressed bytes of the blobs that the cluster lacks.
    Sending { done: u64, total: u64 },
}
