//! `ring convert`: converts a Compose file to a manifest.

use std::io::Read;
use std::path::{Path, PathBuf};

use clap::Args;
use ring_api::MAX_BODY;
use ring_api::manifest::compose::{Project, convert};

use crate::error::CliError;
use crate::output::Reply;
use crate::text;

/// `ring convert`
#[derive(Debug, Args)]
pub(crate) struct ConvertArgs {
    /// Compose file; '-' reads standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Also convert the services of this profile (repeatable)
    #[arg(long = "profile", value_name = "NAME")]
    profiles: Vec<String>,
}

/// Returns the manifest as data, and the keys without an equivalent as warnings.
pub(crate) fn run(args: &ConvertArgs) -> Result<Reply, CliError> {
    let stdin = args.file.as_os_str() == "-";
    let source_name = if stdin { "standard input".to_owned() } else { args.file.display().to_string() };
    let bytes = if stdin {
        read_limited(std::io::stdin().lock()).map_err(|error| CliError::Input("standard input", error))?
    } else {
        read_file(&args.file).map_err(|source| CliError::Read { path: args.file.clone(), source })?
    };
    let syntax = |message: String| CliError::Failed {
        message: format!("{source_name}: {message}"),
        details: Vec::new(),
        hint: Some("ring convert needs a Compose file; check it with: docker compose -f FILE config".to_owned()),
    };
    let text = text::decode(bytes).map_err(syntax)?;
    let folder = args.file.parent().filter(|folder| !stdin && !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let folder = std::path::absolute(folder).map_err(|source| CliError::Read { path: folder.to_owned(), source })?;
    let read = |path: &str| read_file(&folder.join(path));
    let project = Project { folder: &folder, profiles: &args.profiles, read: &read };
    let converted = convert(&text, &project).map_err(|error| syntax(error.to_string()))?;
    let manifest = converted.manifest.to_yaml().map_err(|error| syntax(error.to_string()))?;
    Ok(Reply::line(manifest.trim_end()).warn(converted.notes.iter().map(ToString::to_string)))
}

fn read_file(path: &Path) -> std::io::Result<Vec<u8>> {
    std::fs::File::open(path).and_then(read_limited)
}

/// Reads at most one byte more than the limit, because the input may be endless.
fn read_limited(from: impl Read) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(MAX_BODY as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}
