//! Errors of builds and pushes.

use std::io;
use std::path::{Path, PathBuf};

use ring_api::client::ClientError;
use ring_types::without_error_number;

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("no container engine answers: {0}")]
    NoEngine(String),
    #[error("`{command}` failed: {reason}")]
    Engine { command: String, reason: String },
    /// `output` has the last lines of the builder.
    #[error("the build failed:\n{output}")]
    Build { output: String },
    #[error("build.{field}: {reason}")]
    InvalidBuild { field: &'static str, reason: String },
    #[error("{origin} is not a valid image archive: {reason}")]
    InvalidArchive { origin: String, reason: String },
    #[error("{origin} {problem}; it contains {contents}")]
    Selection { origin: String, problem: String, contents: String },
    #[error("{} does not exist", .0.display())]
    NoSuchPath(PathBuf),
    #[error("{} is neither a folder nor a regular file", .0.display())]
    SpecialFile(PathBuf),
    #[error("exclude: '{0}' is not a relative path inside the folder")]
    InvalidExclude(String),
    #[error("cannot read {}: {reason}", path.display())]
    Read { path: PathBuf, reason: String },
    #[error("{0} changed while ring read it")]
    Changed(String),
    #[error("cannot write a temporary file in {}: {reason}", folder.display())]
    Temporary { folder: PathBuf, reason: String },
    #[error("the push was interrupted: {0}")]
    Interrupted(String),
}

impl Error {
    /// The next step for the user.
    pub fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::NoEngine(_) => "start Docker or install Podman; RING_BUILD_ENGINE selects the program",
            Self::InvalidArchive { .. } => "create the archive with `docker save` or `podman save`",
            Self::Selection { .. } => "name one of these images, or save only one image for one platform",
            Self::SpecialFile(_) => "mount a socket or a device of the node with `type: bind` and an absolute path",
            Self::InvalidExclude(_) => "write a path such as `node_modules` or `var/cache`, without `..`",
            Self::Changed(_) => "stop the program that changes it, and repeat the command",
            Self::Temporary { .. } => "set TMPDIR to a folder with space for the image",
            Self::Interrupted(_) => "repeat the command; it continues the push",
            _ => return None,
        })
    }

    /// The error for a path that the user has named.
    pub(crate) fn open(path: &Path, error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::NotFound => Self::NoSuchPath(path.to_owned()),
            _ => Self::Read { path: path.to_owned(), reason: reason(error) },
        }
    }
}

pub(crate) fn reason(error: &io::Error) -> String {
    without_error_number(&error.to_string()).to_owned()
}

/// Runs file I/O or hashing outside the threads of the runtime.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(|error| Error::Interrupted(error.to_string()))?
}
