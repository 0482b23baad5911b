//! Provides the uploaded files of mounts. `docs/design/data.md#uploads` explains the rules.
//!
//! | upload | the runtime mounts |
//! |---|---|
//! | without a volume | the unpacked folder or file, as a read-only bind mount |
//! | a folder in a named volume | the volume |
//! | a file in a named volume | a hard link beside the volume, as a bind mount |

pub(crate) mod cache;
pub(crate) mod cleaner;
mod nested;
pub(crate) mod provide;
pub(crate) mod volume;

use std::path::{Path, PathBuf};

use ring_runtime::RuntimeError;
use ring_support::locks::RwLocks;
use ring_types::{MountSpec, Specification, StartFailure, Upload};

/// The uploads on this host.
pub(crate) struct Uploads {
    /// Has one folder for each namespace and digest.
    unpacked: PathBuf,
    /// Has a symbolic link to each hard link beside a volume, so that the cleaner finds them.
    links: PathBuf,
    /// By the folder of an upload or a volume.
    pub(super) locks: RwLocks<PathBuf>,
}

impl Uploads {
    pub(crate) fn new(data_dir: &Path) -> Self {
        // Engines accept only absolute paths.
        let dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
        Self { unpacked: dir.join("uploads"), links: dir.join("upload-links"), locks: RwLocks::default() }
    }

    /// Replaces the advice to create the path of a bind mount, because the manifest has no such mount.
    pub(crate) fn explain(&self, error: RuntimeError) -> RuntimeError {
        let dir = self.unpacked.display();
        if !error.missing_path.as_ref().is_some_and(|path| Path::new(path).starts_with(&self.unpacked)) {
            return error;
        }
        let message = format!("the engine cannot see the uploaded files in {dir}: run the agent on the host of the engine");
        RuntimeError { message, ..error }
    }
}

/// The mounts with an upload, and their numbers.
pub(crate) fn uploads(spec: &Specification) -> Vec<(usize, &MountSpec, &Upload)> {
    spec.volumes.iter().enumerate().filter_map(|(number, mount)| Some((number, mount, mount.upload.as_deref()?))).collect()
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, RuntimeError> {
    tokio::task::spawn_blocking(work).await.map_err(|error| RuntimeError::other(error.to_string()))
}

fn failed(mount: &MountSpec, cause: impl std::fmt::Display) -> RuntimeError {
    let volume = if mount.source.is_empty() { String::new() } else { format!(" to volume '{}'", mount.source) };
    let message = format!("upload{volume} at '{}': {cause}", mount.destination);
    RuntimeError::start(StartFailure::FileSystem, message).explain_full_disk()
}
