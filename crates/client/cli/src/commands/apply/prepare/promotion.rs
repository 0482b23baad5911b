//! `ring apply --images-from`: takes the images that have worked in another namespace.

use ring_api::client::Client;
use ring_api::model::{CommitImage, Deployment, Phase, RolloutPhase};
use ring_api::query::DeploymentQuery;
use ring_types::image::StoredRef;
use ring_types::{DeploymentStatus, Kind, Name, RuntimeKind, Specification};

use super::deployed::Deployed;
use crate::commands::apply::loaded::{FullName, LoadedManifest};
use crate::commands::image_names::name_part;
use crate::error::CliError;
use crate::output::print_note;
use crate::resolve::Named;

/// The stored images that the control nodes have to copy, each with the deployment that needs it.
#[derive(Default)]
pub(super) struct Promotion(Vec<(FullName, CommitImage)>);

impl Promotion {
    /// Writes the tested images into the request.
    pub(super) async fn find(client: &Client, loaded: &mut LoadedManifest, deployed: &Deployed) -> Result<Self, CliError> {
        let (Some(from), mut copies) = (loaded.images_from.clone(), Vec::new()) else { return Ok(Self::default()) };
        let versions = client.deployments(&DeploymentQuery { namespaces: vec![from.to_string()], ..Default::default() }).await?;
        for spec in loaded.specs().filter(|spec| spec.runtime != RuntimeKind::Process).cloned().collect::<Vec<_>>() {
            let (name, tested) = (FullName::of(&spec), tested_version(client, &from, &spec.name, &versions).await?);
            let is_built = loaded.local.builds.iter().any(|build| build.deployment == name);
            let stored = StoredRef::parse(&tested.image)
                .map(|one| StoredRef { digest: one.digest.or(tested.image_digest.clone()), ..one });
            if !is_built && !is_same_image(&spec, tested, stored.as_ref()) {
                let message =
                    format!("{name} names the image '{}', but {} runs '{}'", spec.image, tested.full_name(), tested.image);
                return Err(CliError::failed(message, format!("apply these files to namespace {from} first")));
            }
            if let Some(StoredRef { name: image, digest: Some(digest), .. }) = stored {
                let mut copy = CommitImage::new(&image, None, &digest);
                copy.from = Some(from.to_string());
                loaded.set_image(&name, &StoredRef { name: image, tag: None, digest: Some(digest) }.to_string());
                copies.push((name, copy));
            } else {
                loaded.set_image(&name, &pinned(tested, deployed.deployment(&name)));
            }
        }
        Ok(Self(copies))
    }

    pub(super) async fn copy(&self, client: &Client) -> Result<(), CliError> {
        for (deployment, copy) in &self.0 {
            let from = copy.from.as_deref().unwrap_or_default();
            if client.commit_image(&deployment.namespace, copy).await?.image.is_none() {
                let message = format!("the control nodes have lost a part of the image of {from}/{}", deployment.name);
                return Err(CliError::failed(message, format!("apply the files to namespace {from} again")));
            }
            print_note(&format!("image of {deployment}: taken from namespace {from}"));
        }
        Ok(())
    }
}

/// The last applied version must be the one that works. Otherwise, the files would meet the image of an older version.
async fn tested_version<'a>(
    client: &Client,
    from: &Name,
    name: &Name,
    all: &'a [Deployment],
) -> Result<&'a Deployment, CliError> {
    let versions = || all.iter().filter(|one| one.name == name.as_str() && one.status != DeploymentStatus::Deleted);
    let hint = format!("apply these files there with --wait first: ring apply -n {from} --wait");
    if all.is_empty() {
        return Err(CliError::failed(
            format!("namespace '{from}' has no deployments"),
            "check its name with: ring namespace list",
        ));
    }
    let Some(current) = versions().find(|one| one.stands()) else {
        return Err(CliError::failed(format!("namespace '{from}' has no deployment '{name}'"), hint));
    };
    let has_failed = versions().any(|one| one.rollout == Some(RolloutPhase::Failed) && one.created_at > current.created_at);
    let problem = match current.verdict.phase {
        _ if is_undone_job(client, current, current.release.as_deref()).await? => "a rollback has undone its release",
        _ if has_failed => "its last update has failed",
        Phase::Done => return Ok(current),
        _ => current.message.as_deref().filter(|text| !text.is_empty()).unwrap_or("it has neither become ready nor completed"),
    };
    Err(CliError::failed(format!("the image of {from}/{name} is not tested: {problem}"), hint))
}

/// A rollback runs no job, so the job of the undone release stays.
async fn is_undone_job(client: &Client, job: &Deployment, release: Option<&str>) -> Result<bool, CliError> {
    if job.kind != Kind::Job || release.is_none() {
        return Ok(false);
    }
    let newest = client.releases(Some(&job.namespace), release).await?.into_iter().max_by_key(|release| release.number);
    Ok(newest.is_some_and(|release| release.members.iter().any(|member| member.name == job.name && member.image != job.image)))
}

/// Whether the tested deployment comes from the same `image`, also through a push of a local image or an earlier promotion.
fn is_same_image(spec: &Specification, tested: &Deployment, stored: Option<&StoredRef>) -> bool {
    match (stored, spec.stored_image()) {
        (Some(tested), Some(own)) => own.name == tested.name && (own.digest.is_none() || own.digest == tested.digest),
        (Some(tested), None) => tested.name == format!("local/{}", name_part(&spec.image)),
        (None, _) => tested.image == spec.image || tested.image.split('@').next() == Some(&spec.image),
    }
}

/// The tag of a registry with its tested digest. A deployment that has this digest stays unchanged.
fn pinned(tested: &Deployment, current: Option<&Deployment>) -> String {
    let has_digest = current.is_some_and(|one| one.image == tested.image && one.image_digest == tested.image_digest);
    match &tested.image_digest {
        Some(digest) if !has_digest && !tested.image.contains('@') => format!("{}@{digest}", tested.image),
        _ => tested.image.clone(),
    }
}
