//! Errors and their texts.

use std::fmt::Display;
use std::io;

/// Characters. An archive can contain a path of several megabytes.
const MAX_SHOWN: usize = 500;

/// Prints as one line, with the path inside the volume if the failure concerns a file.
#[derive(Debug, thiserror::Error)]
#[error("{}{cause}", .path.as_ref().map_or_default(|path| format!("{path}: ")))]
pub struct Error {
    path: Option<String>,
    cause: String,
}

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    pub(crate) fn new(cause: impl Into<String>) -> Self {
        Self { path: None, cause: cause.into() }
    }

    /// Keeps an earlier path, because the innermost caller knows the file best.
    pub(crate) fn at(mut self, path: &[u8]) -> Self {
        self.path.get_or_insert_with(|| if path.is_empty() { "folder of the volume".into() } else { quoted(path) });
        self
    }
}

/// Escapes control characters, because a workload chooses the names.
pub(crate) fn quoted(name: &[u8]) -> String {
    format!("{:?}", String::from_utf8_lossy(name).chars().take(MAX_SHOWN).collect::<String>())
}

pub(crate) fn ensure(condition: bool, cause: impl Display) -> Result<()> {
    if condition { Ok(()) } else { Err(Error::new(cause.to_string())) }
}

pub(crate) trait Context<T> {
    fn cannot(self, action: impl Display) -> Result<T>;
}

impl<T, E: Into<io::Error>> Context<T> for Result<T, E> {
    fn cannot(self, action: impl Display) -> Result<T> {
        self.map_err(|error| {
            let error = error.into();
            let cause = match error.kind() {
                io::ErrorKind::UnexpectedEof if error.get_ref().is_none() => "the input is truncated".into(),
                io::ErrorKind::StorageFull => "no space left on device: free space, or choose another node".into(),
                _ => error.to_string().to_lowercase().replace('\n', " "),
            };
            Error::new(format!("cannot {action}: {cause}"))
        })
    }
}
