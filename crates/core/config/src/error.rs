//! Errors of the configuration file and of the directories.

use std::io;
use std::path::PathBuf;

/// The reason why the configuration is not available.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file exists, but cannot be read.
    #[error("cannot read {}: {source}", .path.display())]
    Read {
        /// Path of the file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The file is not TOML, or a value has the wrong form.
    #[error("{}: {message}", .path.display())]
    Invalid {
        /// Path of the file.
        path: PathBuf,
        /// The key or the line, and the problem.
        message: String,
    },
    /// Neither this variable nor `HOME` is set, so a directory is unknown.
    #[error("cannot find a directory for the files of ring: set HOME or {0}")]
    NoHome(&'static str),
}
