//! Paths of the files of an instance.
//!
//! ```text
//! <root>/<instance id>/
//!     record      written by prepare: the order without the environment
//!     starting    created exclusively by the shim just before the only execution: shim and boot id
//!     started     process of the instance
//!     frozen      the instance may be frozen
//!     exit        exit status, the last file that the shim writes
//!     work/       working directory of the instance
//!     logs/       numbered files with the output
//!     volumes/    anonymous volumes, or links to those that outlive the instance
//!     resolver/   files for name resolution in the cluster network
//!     files/      mount point of the configs and secrets, which only the instance can see
//! ```

use std::path::{Path, PathBuf};

use ring_types::InstanceId;

/// Prefix of directories that are being removed.
pub(crate) const REMOVING: &str = ".removing-";

#[derive(Clone, Debug)]
pub(crate) struct InstanceDir(PathBuf);

impl InstanceDir {
    pub(crate) fn new(root: &Path, instance: InstanceId) -> Self {
        Self(root.join(instance.to_string()))
    }

    pub(crate) fn at(path: &Path) -> Self {
        Self(path.to_owned())
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// The id of the instance, from the name of the directory.
    pub(crate) fn instance(&self) -> Option<InstanceId> {
        self.0.file_name()?.to_str()?.parse().ok()
    }

    pub(crate) fn record(&self) -> PathBuf {
        self.0.join("record")
    }

    pub(crate) fn starting(&self) -> PathBuf {
        self.0.join("starting")
    }

    pub(crate) fn started(&self) -> PathBuf {
        self.0.join("started")
    }

    pub(crate) fn exit(&self) -> PathBuf {
        self.0.join("exit")
    }

    /// Exists while the instance may be frozen.
    pub(crate) fn frozen(&self) -> PathBuf {
        self.path().join("frozen")
    }

    pub(crate) fn work(&self) -> PathBuf {
        self.0.join("work")
    }

    /// Directory of an anonymous volume, by the number of its mount.
    pub(crate) fn volume(&self, number: usize) -> PathBuf {
        self.0.join("volumes").join(number.to_string())
    }

    /// The number of the mount, if `path` is a result of [`Self::volume`].
    pub(crate) fn volume_number(&self, path: &Path) -> Option<usize> {
        path.file_name()?.to_str()?.parse().ok().filter(|number| self.volume(*number) == path)
    }

    /// The named pipes of an attached job: input, output, error output, and one whose first byte ends the input.
    pub(crate) fn pipes(&self) -> [PathBuf; 4] {
        ["stdin", "stdout", "stderr", "stdin-end"].map(|name| self.0.join(name))
    }

    /// The named pipe for a copy of the output.
    pub(crate) fn live_output(&self) -> PathBuf {
        self.0.join("live-output")
    }

    /// The link to the terminal of an attached job.
    pub(crate) fn terminal(&self) -> PathBuf {
        self.0.join("terminal")
    }

    pub(crate) fn files(&self) -> PathBuf {
        self.0.join("files")
    }

    pub(crate) fn resolver(&self) -> PathBuf {
        self.0.join("resolver")
    }

    pub(crate) fn logs(&self) -> PathBuf {
        self.0.join("logs")
    }
}
