//! `ring convert`: converts a Compose project to a manifest.

use std::path::{Path, PathBuf};

use clap::Args;
use ring_types::Name;

use super::apply::compose::{ComposeFiles, Selection};
use super::apply::input::Input;
use crate::error::CliError;
use crate::output::Reply;

/// `ring convert`
#[derive(Debug, Args)]
pub(crate) struct ConvertArgs {
    /// Compose files, or the directory of a project; '-' reads standard input [default: the current directory]
    #[arg(value_name = "FILE")]
    paths: Vec<PathBuf>,
    /// Compose file, like FILE; can be repeated, and a later file has priority
    #[arg(short, long = "file", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Also convert the services of this profile (repeatable)
    #[arg(long = "profile", value_name = "NAME")]
    profiles: Vec<String>,
    /// File with values of variables, instead of .env; can be repeated
    #[arg(short, long = "env-file", value_name = "ENVFILE")]
    env_files: Vec<PathBuf>,
    /// Namespace of the objects [default: the name of the project]
    #[arg(short, long, value_name = "NAMESPACE")]
    namespace: Option<Name>,
}

/// Returns the manifest as data. Keys that `ring apply` rejects are only warnings, because the user can edit the result.
pub(crate) fn run(args: &ConvertArgs) -> Result<Reply, CliError> {
    let paths: Vec<_> = args.files.iter().chain(&args.paths).collect();
    let files = match paths.as_slice() {
        [] => ComposeFiles::in_folder(Path::new("."))?,
        [folder] if folder.is_dir() => ComposeFiles::in_folder(folder)?,
        _ => ComposeFiles::of(paths.iter().map(|path| Input::read(path)).collect::<Result<_, _>>()?),
    };
    let (profiles, env_files, namespace) = (&args.profiles, &args.env_files, args.namespace.as_ref());
    let project = files.load(&Selection { profiles, env_files, namespace, services: &[], keep_variables: true })?;
    let manifest = project.manifest.to_yaml().map_err(|error| CliError::Format("YAML", error.to_string()))?;
    Ok(Reply::line(manifest.trim_end()).warn(project.errors.iter().chain(&project.warnings).map(ToString::to_string)))
}
