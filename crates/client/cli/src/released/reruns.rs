//! `ring apply --rerun`. A cluster with version 6 does it in the log entry of the apply. An older one needs a request for each job.

use ring_api::client::{ApplyOptions, Client};
use ring_api::model::{Applied, ApplyDetails, ApplyOutcome, Deployment, PlannedDeployment};
use ring_types::{DeploymentId, DeploymentStatus, Kind};

use crate::commands::apply::loaded::LoadedManifest;
use crate::commands::apply::release::{apply, plan};
use crate::commands::deployment::rerun::rerun_job;
use crate::error::CliError;
use crate::resolve::Named;

/// Applies the manifest, and runs its finished jobs again. The field `reruns` of the result has their new ids.
pub(crate) async fn apply_and_rerun(
    client: &Client,
    loaded: &LoadedManifest,
    options: &ApplyOptions,
) -> Result<ApplyDetails, CliError> {
    let mut with_rerun = options.clone();
    with_rerun.rerun = true;
    // The plan has the checks of the apply, so a rejected manifest runs no job.
    let planned = if loaded.manifest.release.is_some() { Some(plan(client, loaded, &with_rerun).await?) } else { None };
    let (mut details, ids);
    if let Some(planned) = planned.filter(|planned| !planned.reruns) {
        // The release would fail at once with the earlier result of a job, so the jobs come first.
        let unchanged = planned.plan.deployments.iter().filter(|one| one.outcome == ApplyOutcome::Unchanged);
        let finished = finished_jobs(client, unchanged.filter_map(|one| one.current_id).collect()).await?;
        finished.iter().try_for_each(|job| check_dependencies(job, &planned.plan.deployments))?;
        ids = run_in_order(client, finished).await?;
        details = apply(client, loaded, options).await?;
    } else {
        details = apply(client, loaded, &with_rerun).await?;
        if details.reruns.is_some() {
            return Ok(details);
        }
        let unchanged = details.reply.deployments.iter().filter(|one| one.outcome == ApplyOutcome::Unchanged);
        ids = run_in_order(client, finished_jobs(client, unchanged.map(|one| one.id).collect()).await?).await?;
    }
    mark_replaced(&mut details.reply.deployments, &ids);
    details.reruns = Some(ids.into_iter().map(|(_, new)| new).collect());
    Ok(details)
}

async fn finished_jobs(client: &Client, ids: Vec<DeploymentId>) -> Result<Vec<Deployment>, CliError> {
    let mut finished = Vec::new();
    for id in ids {
        let found = client.deployment(id).await?;
        if found.kind == Kind::Job && matches!(found.status, DeploymentStatus::Completed | DeploymentStatus::Failed) {
            finished.push(found);
        }
    }
    Ok(finished)
}

/// A job that starts before the apply would meet the old version of a dependency, or lose it halfway.
fn check_dependencies(job: &Deployment, planned: &[PlannedDeployment]) -> Result<(), CliError> {
    let is_needed = |one: &&PlannedDeployment| job.depends_on.iter().any(|dependency| dependency.deployment == one.name);
    let Some(changed) = planned.iter().filter(is_needed).find(|one| one.outcome != ApplyOutcome::Unchanged) else {
        return Ok(());
    };
    let name = job.full_name();
    Err(CliError::Failed {
        message: format!("--rerun would start job '{name}' before the new version of its dependency '{}'", changed.name),
        details: Vec::new(),
        hint: Some(format!("change this job too; or apply without --rerun, then run: ring deployment rerun {name}")),
    })
}

/// Returns the old and the new id of each job.
async fn run_in_order(client: &Client, mut finished: Vec<Deployment>) -> Result<Vec<(DeploymentId, DeploymentId)>, CliError> {
    let mut ids = Vec::new();
    while !finished.is_empty() {
        // A dependency goes first, or its dependent would start with the earlier result.
        let is_open =
            |job: &Deployment, name: &str| finished.iter().any(|one| one.namespace == job.namespace && one.name == name);
        let waits = |job: &Deployment| job.depends_on.iter().any(|on| is_open(job, &on.deployment));
        let job = finished.remove(finished.iter().position(|job| !waits(job)).unwrap_or(0));
        ids.extend(rerun_job(client, &job).await?.deployments.iter().map(|again| (job.id, again.id)));
    }
    Ok(ids)
}

fn mark_replaced(applied: &mut [Applied], ids: &[(DeploymentId, DeploymentId)]) {
    for one in applied {
        if let Some((_, new)) = ids.iter().find(|(old, new)| one.id == *old || one.id == *new) {
            one.id = *new;
            one.outcome = ApplyOutcome::Replaced;
        }
    }
}
