//! The operations that folders and buckets have in common.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::control::Progress;
use crate::error::{Error, Result};

/// Larger objects are rejected, because a failed allocation would abort the process.
pub(crate) const MAX_OBJECT: u64 = 1 << 30;

/// Keys are relative paths. The key of a folder is empty or ends with a slash. A missing folder counts as empty.
pub(crate) trait Storage: Send + Sync {
    /// `None` if the target works, but lacks the object.
    fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>>;
    /// Atomic and durable.
    fn put(&self, key: &str, data: Bytes) -> Result<()>;
    fn delete(&self, key: &str) -> Result<()>;
    /// The base name and size of each object at any depth.
    fn files(&self, folder: &str) -> Result<Vec<(String, u64)>>;
    fn folders(&self, folder: &str) -> Result<Vec<String>>;
    /// The same objects, with another cancellation and patience.
    fn with_progress(&self, progress: Arc<Progress>) -> Box<dyn Storage>;
}

pub(crate) fn folder_key(path: &str) -> Result<String> {
    let parts = path.split('/').filter(|part| !part.is_empty());
    if parts.clone().any(|part| matches!(part, "." | "..")) {
        return Err(Error::new(format!("the path {path} contains `.` or `..`: use a path below the target")));
    }
    Ok(parts.flat_map(|part| [part, "/"]).collect())
}
