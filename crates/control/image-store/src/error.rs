//! The errors of the image store.

use std::io;
use std::path::{Path, PathBuf};

pub type Result<T> = std::result::Result<T, Error>;

/// All requests that wait for one copy get a clone.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The data of the client is wrong.
    #[error("{0}")]
    Invalid(String),
    /// The quota or the reserve of free space is reached.
    #[error("{0}")]
    NoSpace(String),
    #[error(
        "no reachable control node has an intact copy of blob {0}; push the image again, or apply the manifest that builds it"
    )]
    Missing(String),
    /// Too few control nodes can store a blob.
    #[error("{0}")]
    TooFewCopies(String),
    /// The request can succeed later, or on another control node.
    #[error("{0}")]
    Unavailable(String),
    #[error("cannot use {}: {cause}; check the disk and server.image_store.directory", path.display())]
    File { path: PathBuf, cause: String },
}

impl Error {
    pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| Self::File { path: for_users(path), cause: error.to_string() }
    }

    pub(crate) fn unavailable(cause: impl ToString) -> Self {
        Self::Unavailable(cause.to_string())
    }
}

impl From<Error> for tonic::Status {
    fn from(error: Error) -> Self {
        let code = match error {
            Error::Invalid(_) => tonic::Code::InvalidArgument,
            Error::NoSpace(_) => tonic::Code::OutOfRange,
            Error::Missing(_) => tonic::Code::NotFound,
            Error::TooFewCopies(_) | Error::Unavailable(_) | Error::File { .. } => tonic::Code::Unavailable,
        };
        Self::new(code, error.to_string())
    }
}

impl From<tonic::Status> for Error {
    fn from(status: tonic::Status) -> Self {
        let message = status.message().to_owned();
        if status.code() == tonic::Code::OutOfRange { Self::NoSpace(message) } else { Self::Unavailable(message) }
    }
}

/// A node reaches its data directory through a file descriptor, whose path means nothing to users.
fn for_users(path: &Path) -> PathBuf {
    let link = path.ancestors().find(|part| part.parent() == Some(Path::new("/proc/self/fd")));
    let resolved = link.and_then(|link| Some(link.read_link().ok()?.join(path.strip_prefix(link).ok()?)));
    resolved.unwrap_or_else(|| path.to_owned())
}
