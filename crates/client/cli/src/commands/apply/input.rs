//! Reads local files and standard input, up to the size of a request.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use ring_api::MAX_BODY;

use crate::error::CliError;
use crate::text;

/// A manifest or a Compose file.
pub(crate) struct Input {
    /// Name of the file, for messages.
    pub(super) name: String,
    pub(super) text: String,
    /// The absolute directory of relative paths.
    pub(super) folder: PathBuf,
}

impl Input {
    pub(crate) fn read(path: &Path) -> Result<Self, CliError> {
        let (name, bytes) = if is_stdin(path) {
            let bytes = read_limited(io::stdin().lock()).map_err(|error| CliError::Input("standard input", error))?;
            ("standard input".to_owned(), bytes)
        } else {
            (path.display().to_string(), read_bytes(path).map_err(|source| CliError::Read { path: path.to_owned(), source })?)
        };
        let text =
            check_size(bytes).and_then(text::decode).map_err(|message| CliError::Syntax { file: name.clone(), message })?;
        Ok(Self { name, text, folder: absolute(path.parent().unwrap_or(path))? })
    }
}

/// Returns whether the path stands for standard input.
pub(super) fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// Links stay, because the written name of a folder names its project.
pub(super) fn absolute(path: &Path) -> Result<PathBuf, CliError> {
    let has_parent_step = path.components().any(|part| part == std::path::Component::ParentDir);
    let found = if has_parent_step { path.canonicalize() } else { std::path::absolute(Path::new(".").join(path)) };
    found.map(|path| path.components().collect()).map_err(|source| CliError::Read { path: path.to_owned(), source })
}

/// Reads the file of an option `-e`.
pub(super) fn read_env_file(path: &Path) -> Result<String, CliError> {
    let bytes = read_bytes(path).map_err(|source| CliError::Read { path: path.to_owned(), source })?;
    check_size(bytes).and_then(text::decode).map_err(|message| CliError::Config { path: path.to_owned(), message })
}

pub(super) fn read_text(path: &Path) -> io::Result<String> {
    check_size(read_bytes(path)?).and_then(text::decode).map_err(io::Error::other)
}

pub(super) fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    std::fs::File::open(path).and_then(read_limited)
}

/// Reads at most one byte more than the limit, because the input may be endless.
fn read_limited(from: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(MAX_BODY as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

pub(super) fn check_size(bytes: Vec<u8>) -> Result<Vec<u8>, String> {
    if bytes.len() <= MAX_BODY {
        return Ok(bytes);
    }
    Err(format!("it has more than {MAX_BODY} bytes, which is the limit"))
}
