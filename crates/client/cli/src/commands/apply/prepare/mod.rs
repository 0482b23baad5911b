//! Completes a request with the parts that come from the workstation: images, uploads, secrets and file modes.
//!
//! All checks precede the first build, and all builds precede the first change of the cluster.

mod databases;
pub(crate) mod deployed;
mod engine_volumes;
mod groups;
mod images;
mod modes;
mod promotion;
mod requirements;
mod restarts;
pub(super) mod secrets;
mod stored_tags;
mod uploads;

use ring_api::client::{ApplyOptions, Client};

pub(crate) use self::images::Builds;

use self::deployed::Deployed;
use self::images::Images;
use self::uploads::Uploads;
use super::loaded::{LoadedManifest, LocalSources};
use super::release;
use crate::commands::image_progress::until_interrupt;
use crate::error::CliError;
use crate::output::print_note;
use crate::text::first_names;

/// Other manifests need no further request, so they work with all tokens.
pub(super) fn has_local_work(loaded: &LoadedManifest) -> bool {
    let LocalSources { builds, uploads, secrets, programs: _ } = &loaded.local;
    loaded.project.is_some() || loaded.images_from.is_some() || !builds.is_empty() || !uploads.is_empty() || !secrets.is_empty()
}

/// Completes the request as if the cluster were empty.
pub(super) async fn offline(loaded: &mut LoadedManifest) -> Result<(), CliError> {
    Uploads::scan(loaded, &Deployed::default()).await?;
    modes::set_all(loaded);
    if !loaded.local.builds.is_empty() {
        let names = first_names(loaded.local.builds.iter().map(|one| one.deployment.name.as_str()));
        print_note(&format!("nothing was built, so a placeholder stands for the image of {names}"));
    }
    Ok(())
}

/// Completes the request without a build and without a change of the cluster.
pub(crate) async fn for_plan(
    client: &Client,
    loaded: &mut LoadedManifest,
    options: &ApplyOptions,
    builds: Builds,
) -> Result<(), CliError> {
    stored_tags::resolve(client, loaded).await?;
    if has_local_work(loaded) {
        let (images, ..) = inspect(client, loaded, options, builds).await?;
        images.print_skipped();
    }
    if !loaded.local.secrets.is_empty() {
        print_note("the values of secrets were not compared; ring apply updates the users of a changed one");
    }
    modes::set(client, loaded, options).await
}

/// Builds and pushes. No deployment is affected, because only the request names the new digests.
pub(crate) async fn for_apply(
    client: &Client,
    loaded: &mut LoadedManifest,
    options: &ApplyOptions,
    builds: Builds,
) -> Result<(), CliError> {
    stored_tags::resolve(client, loaded).await?;
    if has_local_work(loaded) {
        let work = async {
            let (images, uploads, deployed) = inspect(client, loaded, options, builds).await?;
            let plan = release::plan(client, loaded, options).await?;
            client.check_consequences(&plan.consequences).await?;
            images.build_and_push(client, loaded, &deployed).await?;
            uploads.push(client).await?;
            let repeated = restarts::named_or_moved(loaded, &deployed).await;
            loaded.repeat(&repeated);
            Ok(())
        };
        until_interrupt("nothing was applied", Box::pin(work)).await?;
    }
    modes::set(client, loaded, options).await
}

async fn inspect(
    client: &Client,
    loaded: &mut LoadedManifest,
    options: &ApplyOptions,
    builds: Builds,
) -> Result<(Images, Uploads, Deployed), CliError> {
    let deployed = Deployed::read(client, loaded).await?;
    requirements::check(client, loaded, &deployed, options).await?;
    engine_volumes::warn(loaded, &deployed).await;
    let uploads = Uploads::scan(loaded, &deployed).await?;
    let images = Box::pin(Images::find(client, loaded, &deployed, builds)).await?;
    groups::keep_ungrouped(client, loaded, &deployed).await?;
    loaded.repeat(&restarts::failed_jobs(loaded, &deployed));
    let replaced = restarts::with_replaced_data(client, loaded, options, &deployed).await?;
    loaded.repeat(&replaced);
    Ok((images, uploads, deployed))
}
