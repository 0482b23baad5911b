//! The options of `ring apply` and `ring diff` that concern a release.

use clap::Args;
use ring_api::client::{ApplyOptions, Client};
use ring_api::manifest::{ManifestError, Manifest, release_to_manifest};
use ring_api::model::{AppliedRelease, ApplyDetails, PlanDetails, ReleaseEffect};
use ring_types::{Name, ReleasePolicy};
use serde_json::json;

use super::loaded::LoadedManifest;
use crate::commands::release_errors::{explain_old_server, unsupported};
use crate::completion::{NamesOf, names};
use crate::error::CliError;

#[derive(Debug, Args)]
pub(crate) struct ReleaseArgs {
    /// Name of the release; replaces the name in the field `release` of the manifest
    #[arg(long, value_name = "NAME")]
    release: Option<Name>,
    /// Delete the deployments that have left the manifest, when the release has succeeded; named volumes stay, but
    /// anonymous ones are deleted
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
            set_name(loaded, name)?;
        }
        (options.prune, options.partial) = (self.prune, loaded.project.as_ref().is_some_and(|project| project.is_partial));
        if options.prune && options.partial {
            return Err(CliError::Usage("--prune needs the whole project: omit it, or name no service".to_owned()));
        }
        loaded.images_from.clone_from(&self.images_from);
        if loaded.manifest.release.is_some() {
            options.files.clone_from(&loaded.files);
        }
        // Older control nodes ignore these parameters, and only the field `release` makes them reject the request.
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

fn set_name(loaded: &mut LoadedManifest, name: &Name) -> Result<(), CliError> {
    // A single deployment without `deployments` around it cannot have the field.
    if let (None, [only]) = (loaded.json.get("deployments"), loaded.manifest.deployments.as_slice()) {
        loaded.json = json!({ "deployments": { only.label.as_str(): loaded.json.take() } });
    }
    let (on_failure, watch) = loaded.manifest.release.as_ref().map(|old| (old.on_failure, old.watch)).unwrap_or_default();
    loaded.json["release"] = release_to_manifest(&ReleasePolicy { name: name.clone(), on_failure, watch });
    let file = format!("manifest with --release {name}");
    let checked = Manifest::from_json(loaded.json.to_string().as_bytes()).map_err(|error| match error {
        ManifestError::Syntax { message } => CliError::Syntax { file, message },
        ManifestError::Invalid(violations) => CliError::Invalid { file, violations },
    })?;
    // The rest of the checked manifest has lost the order of the files.
    loaded.manifest.release = checked.release;
    Ok(())
}

pub(crate) async fn apply(client: &Client, loaded: &LoadedManifest, options: &ApplyOptions) -> Result<ApplyDetails, CliError> {
    let options = &with_repeats(loaded, options);
    let mut details = client.apply_with(&loaded.body(), &loaded.queue_order(), options).await.map_err(explain_old_server)?;
    if loaded.manifest.release.is_some() && details.release.is_none() {
        return Err(unsupported("it has applied the manifest without a release"));
    }
    omit_other_profiles(loaded, details.release.as_mut());
    Ok(details)
}

pub(crate) async fn plan(client: &Client, loaded: &LoadedManifest, options: &ApplyOptions) -> Result<PlanDetails, CliError> {
    let options = &with_repeats(loaded, options);
    let mut details = client.plan_with(&loaded.body(), &loaded.queue_order(), options).await.map_err(explain_old_server)?;
    if loaded.manifest.release.is_some() && details.release.is_none() {
        return Err(unsupported("its plan lacks the release"));
    }
    omit_other_profiles(loaded, details.release.as_mut());
    // The server cannot know that an apply stores these secrets first.
    for secret in loaded.secret_names() {
        let missing = format!("secret '{}' does not exist in namespace '{}'", secret.name, secret.namespace);
        details.plan.deployments.iter_mut().for_each(|one| one.warnings.retain(|warning| !warning.contains(&missing)));
    }
    Ok(details)
}

fn with_repeats(loaded: &LoadedManifest, options: &ApplyOptions) -> ApplyOptions {
    let mut options = options.clone();
    options.repeat.clone_from(&loaded.repeats);
    options
}

/// The services of other profiles have not left the Compose file.
fn omit_other_profiles(loaded: &LoadedManifest, release: Option<&mut AppliedRelease>) {
    if let (Some(project), Some(release)) = (&loaded.project, release) {
        release.left.retain(|one| one.effect != ReleaseEffect::Kept || !project.loaded.inactive.contains(&one.name));
    }
}

/// The line about the release, and one for each object that has left the manifest.
pub(super) fn applied_lines(release: &AppliedRelease) -> Vec<String> {
    let AppliedRelease { namespace, name, number, .. } = release;
    let outcome = if release.created { "created" } else { "unchanged" };
    let left = release.left.iter().map(|one| {
        let fate =
            if one.effect == ReleaseEffect::Kept { "it stays without --prune" } else { "ring deletes it after the success" };
        format!("{} {namespace}/{} has left the manifest; {fate}", one.object, one.name)
            + &one.warnings.iter().flat_map(|text| ["; ", text]).collect::<String>()
    });
    [format!("release {number} of {namespace}/{name} {outcome}")].into_iter().chain(left).collect()
}
