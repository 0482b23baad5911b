//! The steps from the files of a project to its manifest.

use super::loader;
use super::model::Report;
use super::project::{Conversion, Finding, Loaded, Note, Options, Project, Source};
use super::render::Renderer;
use super::translate::translate;
use crate::manifest::origins::mark_substitutions;
use crate::manifest::syntax::{ManifestError, syntax_error};

/// The name of a text without a file.
const UNNAMED: &str = "the Compose file";

/// Loads a Compose project.
///
/// # Errors
/// [`ManifestError::Syntax`] if the name or the services of the project are unknown. [`Loaded::errors`] has all other errors.
pub fn load(project: &Project<'_>, options: &Options) -> Result<Loaded, ManifestError> {
    let report = Report::default();
    let merged = loader::load(project, options, &report).map_err(|message| syntax_error(&message))?;
    let (manifest, needs) = translate(project, options, &merged, &report);
    let mut renderer = Renderer::new(options.keep_variables.then_some(&merged.manifest_variables), &report);
    let mut manifest = renderer.node(&manifest, "", &merged.root);
    mark_substitutions(&mut manifest, &renderer.substitutions);
    let origins = renderer.origins;
    let (errors, warnings) = report.finish();
    Ok(Loaded {
        manifest,
        services: merged.active().map(|(name, _)| name.to_owned()).collect(),
        name: merged.name,
        name_origin: merged.name_origin,
        namespace: merged.namespace,
        files: merged.files,
        variables: merged.variables,
        inactive: merged.inactive,
        errors,
        warnings,
        external_volumes: needs.volumes.into_iter().collect(),
        external_secrets: needs.secrets.into_iter().collect(),
        external_configs: needs.configs.into_iter().collect(),
        nested_volumes: needs.nested.into_iter().collect(),
        grouped_for_ports: needs.grouped_for_ports,
        unset: needs.unset,
        origins,
    })
}

/// Converts a Compose file to a manifest that keeps its variables. The errors of [`load`] are the first notes.
///
/// # Errors
/// [`ManifestError::Syntax`] if the text is not valid YAML or contains no services.
pub fn convert(text: &str, project: &Project<'_>) -> Result<Conversion, ManifestError> {
    let options = Options { files: vec![Source::new(UNNAMED, text)], keep_variables: true, ..Options::default() };
    let loaded = load(project, &options).map_err(|error| {
        let message = error.to_string();
        syntax_error(message.strip_prefix(&format!("{UNNAMED}: ")).unwrap_or(&message))
    })?;
    let note = |Finding { file, line, path, reason, .. }| Note {
        path,
        line,
        reason: if file == UNNAMED { reason } else { format!("{reason} (in {file})") },
    };
    Ok(Conversion { manifest: loaded.manifest, notes: loaded.errors.into_iter().chain(loaded.warnings).map(note).collect() })
}
