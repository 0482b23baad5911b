//! The error type, and the messages that several modules share.

use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// One line with the cause and the next step. The line contains no credentials.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{text}")]
pub struct Error {
    text: String,
    damage: bool,
}

impl Error {
    pub(crate) fn new(text: impl Display) -> Self {
        // A workload chooses the file names, so they can contain line breaks and terminal codes.
        Self { text: text.to_string().replace(char::is_control, " "), damage: false }
    }

    pub(crate) fn damaged(cause: impl Display) -> Self {
        let text = format!(
            "the repository is damaged, because {cause}: rename its whole folder (volumes/NAMESPACE/NAME or cluster) to begin a new one, or examine it with \
             `ring backup key` and `restic check --read-data`"
        );
        Self { damage: true, ..Self::new(text) }
    }

    /// Whether the repository is damaged, so that another attempt fails too.
    pub fn is_damage(&self) -> bool {
        self.damage
    }

    pub(crate) fn internal(cause: impl Display) -> Self {
        Self::new(format!("internal error ({}): try again, and report the error if it stays", lower(cause)))
    }
}

pub(crate) fn lower(text: impl Display) -> String {
    text.to_string().to_lowercase()
}

pub(crate) trait Context<T> {
    fn at(self, verb: &str, path: &Path) -> Result<T>;
}

impl<T, E: Into<io::Error>> Context<T> for std::result::Result<T, E> {
    fn at(self, verb: &str, path: &Path) -> Result<T> {
        self.map_err(|error| {
            let error = error.into();
            let step = match error.kind() {
                ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "free space on the disk",
                ErrorKind::PermissionDenied => "check the permissions",
                ErrorKind::NotFound => "check that the folder exists and is mounted",
                _ => "check the file and its disk",
            };
            let cause = lower(error);
            let cause = cause.split(" (os error").next().unwrap_or_default();
            Error::new(format!("cannot {verb} {}: {cause}: {step}", path.display()))
        })
    }
}

/// The network can change a download, so only the third failure shows damage of the repository.
pub(crate) fn retry_damage<T>(mut read: impl FnMut() -> Result<T>) -> Result<T> {
    for _ in 0..2 {
        match read() {
            Err(error) if error.is_damage() => {}
            result => return result,
        }
    }
    read()
}

pub(crate) fn catch_panic<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(Error::internal("a backup thread panicked")))
}
