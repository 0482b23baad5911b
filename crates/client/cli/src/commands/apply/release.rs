//! The options of `ring apply` and `ring diff` that concern a release.

use std::path::Path;

use clap::Args;
use ring_api::client::{ApplyOptions, Client};
use ring_api::manifest::Manifest;
use ring_api::model::{AppliedRelease, ApplyReply, PlanReply, ReleaseEffect, WarningKind, Warnings};
use ring_types::{Name, ReleasePolicy};

use super::loaded::LoadedManifest;
use crate::completion::{NamesOf, names};
use crate::error::CliError;

/// A release stores no more names.
const MAX_FILES: usize = 64;

#[derive(Debug, Args)]
pub(crate) struct ReleaseArgs {
    /// Name of the release; replaces the name in the field `release` of the manifest
    #[arg(long, value_name = "NAME")]
    release: Option<Name>,
    /// Delete the deployments that have left the manifest, when the release has succeeded; their data stays
    #[arg(long)]
    prune: bool,
    /// Use the images that the deployments of the same names run in this namespace, without a build or an upload
    #[arg(long, value_name = "NAMESPACE", add = names(NamesOf::Namespaces))]
    images_from: Option<Name>,
}

impl ReleaseArgs {
    pub(super) const fn promotes(&self) -> bool {
        self.images_from.is_some()
    }

    /// Writes `--release` into the manifest, and returns the options of the request.
    pub(crate) fn prepare(&self, loaded: &mut LoadedManifest, mut options: ApplyOptions) -> Result<ApplyOptions, CliError> {
        if let Some(name) = &self.release {
            set_name(&mut loaded.manifest, name)?;
        }
        (options.prune, options.partial) = (self.prune, loaded.project.as_ref().is_some_and(|project| !project.named.is_empty()));
        options.spared = loaded.project.iter().flat_map(|project| &project.loaded.inactive).cloned().collect();
        if options.prune && options.partial {
            return Err(CliError::Usage("--prune needs the whole project: omit it, or name no service".to_owned()));
        }
        loaded.images_from.clone_from(&self.images_from);
        if loaded.manifest.release.is_some() {
            options.files.clone_from(&loaded.files);
        }
        let given =
            [("--note", options.note.is_some()), ("--prune", options.prune), ("--if-release", options.if_release.is_some())];
        if let Some((option, _)) = given.into_iter().find(|(_, is_given)| *is_given && loaded.manifest.release.is_none()) {
            return Err(CliError::Usage(format!(
                "{option} needs a release: add --release NAME, or the field release to the manifest"
            )));
        }
        if options.note.as_ref().is_some_and(|note| note.len() > ReleasePolicy::MAX_NOTE) {
            return Err(CliError::Usage(format!("--note has more than {} bytes: shorten it", ReleasePolicy::MAX_NOTE)));
        }
        Ok(options)
    }
}

/// Folders are omitted, because each run of a pipeline can have another one. Empty for a large number of files.
pub(super) fn file_names(paths: &[String]) -> Vec<String> {
    let name =
        |path: &String| Path::new(path).file_name().map_or_else(|| path.clone(), |name| name.to_string_lossy().into_owned());
    paths.iter().filter(|_| paths.len() <= MAX_FILES).map(name).collect()
}

fn set_name(manifest: &mut Manifest, name: &Name) -> Result<(), CliError> {
    let (on_failure, watch) = manifest.release.as_ref().map_or_default(|old| (old.on_failure, old.watch));
    manifest.release = Some(ReleasePolicy { name: name.clone(), on_failure, watch });
    manifest.check_entries().map_err(|error| CliError::in_file(&format!("manifest with --release {name}"), error))
}

pub(crate) async fn apply(client: &Client, loaded: &LoadedManifest, options: &ApplyOptions) -> Result<ApplyReply, CliError> {
    let options = &with_local_facts(loaded, options);
    let mut reply = client.apply_with(&loaded.manifest.to_json(), &loaded.queue_order(), options).await?;
    for applied in &mut reply.deployments {
        add_local_warnings(loaded, &applied.label, &mut applied.warnings);
    }
    Ok(reply)
}

pub(crate) async fn plan(client: &Client, loaded: &LoadedManifest, options: &ApplyOptions) -> Result<PlanReply, CliError> {
    let options = &with_local_facts(loaded, options);
    let mut plan = client.plan_with(&loaded.manifest.to_json(), &loaded.queue_order(), options).await?;
    for planned in &mut plan.deployments {
        add_local_warnings(loaded, &planned.label, &mut planned.warnings);
        // The server cannot know that an apply stores these secrets too.
        let is_sent = |name: &str| loaded.secret_names().any(|secret| secret.is(&planned.namespace, name));
        planned.warnings.retain(|one| one.kind != WarningKind::MissingSecret || !one.subject.as_deref().is_some_and(is_sent));
    }
    Ok(plan)
}

/// The request omits some ignored fields, so only the reader of the file can warn about them.
fn add_local_warnings(loaded: &LoadedManifest, label: &str, warnings: &mut Warnings) {
    let Some(entry) = loaded.manifest.deployments.iter().find(|entry| entry.label == label) else { return };
    warnings.retain(|warning| !matches!(warning.kind, WarningKind::IgnoredField | WarningKind::ScheduleStep));
    warnings.splice(..0, entry.warnings.clone());
}

fn with_local_facts(loaded: &LoadedManifest, options: &ApplyOptions) -> ApplyOptions {
    let mut options = options.clone();
    options.repeat = loaded.repeats.iter().cloned().collect();
    for entry in &loaded.manifest.deployments {
        let own = loaded.unset.iter().filter(|(name, _)| *name == entry.spec.name);
        options.unset.extend(own.map(|(_, field)| format!("{}:{field}", entry.label)));
    }
    options
}

/// The line about the release, and one for each object that has left the manifest.
pub(super) fn applied_lines(release: &AppliedRelease) -> Vec<String> {
    let AppliedRelease { namespace, name, number, .. } = release;
    let outcome = if release.created { "created" } else { "unchanged" };
    let left = release.left.iter().map(|one| {
        let fate =
            if one.effect == ReleaseEffect::Kept { "it stays without --prune" } else { "ring deletes it after the success" };
        format!("{} {namespace}/{} has left the manifest; {fate}", one.object, one.name)
    });
    [format!("release {number} of {namespace}/{name} {outcome}")].into_iter().chain(left).collect()
}
