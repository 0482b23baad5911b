//! Finds the unchanged services of a Compose project that get new instances.

use ring_api::client::{ApplyOptions, Client};
use ring_api::model::{Cause, Deployment};
use ring_types::{ConsequenceKind, DeploymentStatus, Kind, PullPolicy, Specification};

use super::deployed::Deployed;
use crate::commands::apply::image_tags::has_tag;
use crate::commands::apply::loaded::{FullName, LoadedManifest};
use crate::commands::apply::release;
use crate::error::CliError;
use crate::output::print_note;
use crate::push::Engine;

/// The failed jobs of a Compose project. The cluster starts failed workers itself.
pub(super) fn failed_jobs(loaded: &LoadedManifest, deployed: &Deployed) -> Vec<FullName> {
    let names = loaded.specs().filter(|_| loaded.project.is_some()).map(FullName::of);
    names.filter(|name| deployed.deployment(name).is_some_and(has_failed)).collect()
}

/// The completed jobs and services of a Compose project whose data was replaced. A manifest asks its user instead.
pub(super) async fn with_replaced_data(
    client: &Client,
    loaded: &LoadedManifest,
    options: &ApplyOptions,
    deployed: &Deployed,
) -> Result<Vec<FullName>, CliError> {
    if loaded.project.is_none() || deployed.deployments.iter().all(|one| one.status != DeploymentStatus::Completed) {
        return Ok(Vec::new());
    }
    let mut skipped = release::plan(client, loaded, options).await?.consequences;
    skipped.retain(|one| one.kind == ConsequenceKind::JobSkipped && !client.accepts(one));
    let names = loaded.specs().map(FullName::of).filter(|name| skipped.iter().any(|one| one.object == name.to_string()));
    Ok(names.inspect(|name| print_note(&format!("{name} runs again, because its data was replaced"))).collect())
}

/// The other services that start again. A plan omits them, because their file has not changed.
pub(super) async fn named_or_moved(loaded: &LoadedManifest, deployed: &Deployed) -> Vec<FullName> {
    let Some(project) = &loaded.project else { return Vec::new() };
    let mut repeated = Vec::new();
    for spec in loaded.specs().filter(|spec| spec.schedule.is_none()) {
        let name = FullName::of(spec);
        let Some(current) = deployed.deployment(&name) else { continue };
        let has_exited = (current.kind, current.status) == (Kind::Worker, DeploymentStatus::Completed);
        let cause = if has_exited && project.named.contains(&current.name) {
            Some("it has exited, and the command names it".to_owned())
        } else {
            moved_tag(spec, current, &deployed.platforms).await
        };
        if let Some(cause) = cause {
            print_note(&format!("{name} starts again, because {cause}"));
            repeated.push(name);
        }
    }
    repeated
}

/// For `pull_policy: always`. Nodes resolve a tag only for a new version, so an unknown digest counts as another one.
async fn moved_tag(spec: &Specification, current: &Deployment, platforms: &[String]) -> Option<String> {
    let image = &spec.image;
    let pulls = spec.config.image_pull_policy == PullPolicy::Always && has_tag(image) && *image == current.image;
    let deployed = current.image_digest.as_ref().filter(|_| pulls)?;
    print_note(&format!("pulling {image}, to compare it with the deployed image"));
    match async { Engine::detect().await?.pull(image, platforms).await }.await {
        Ok(digests) if digests.iter().any(|digest| deployed.ends_with(digest)) => None,
        Ok(_) => Some(format!("the registry has another image for {image}")),
        Err(error) => Some(format!("only its node can check {image}: {error}")),
    }
}

/// A job on a lost node can still run, or have succeeded.
fn has_failed(job: &Deployment) -> bool {
    job.kind == Kind::Job && job.status == DeploymentStatus::Failed && job.verdict.cause != Some(Cause::NodeLost)
}
