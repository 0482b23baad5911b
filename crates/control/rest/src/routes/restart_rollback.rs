//! `POST /deployments/{id}/restart` and `/rollback`: replace a deployment by a new version with the same name.

use axum::extract::State as Shared;
use ring_api::model::{Applied, ApplyOutcome, ApplyReply, WarningKind};
use ring_api::query;
use ring_state::{Command, DeploymentOutcome, ReplaceDeployment, Reply, State};
use ring_types::{DeploymentId, Kind, RuntimeKind};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::apply::apply_outcome;
use super::deployments::check_access;
use super::outlook::Outlook;
use super::{data_warnings, stale_nodes};
use crate::App;
use crate::auth::Caller;
use crate::body::{Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::Query;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(restart_deployment), routes!(roll_back_deployment)]
}

/// Replaces all instances of a deployment, without a change of its specification. A worker gets a rolling update where
/// possible.
#[utoipa::path(post, path = "/deployments/{id}/restart", tag = "deployments",
    params(("id" = String, Path),
        ("rerun" = Option<bool>, Query, description = "First run the jobs again whose build it keeps. Their other workers with this tag restart too"),
        ("slot" = Option<u32>, Query, description = "Only the instance of this slot of a worker, without a new version"),
        ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = ApplyReply), (status = 404, body = ring_api::problem::Problem),
        (status = 409, body = ring_api::problem::Problem)))]
async fn restart_deployment(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
    Query(query): Query,
) -> Result<Json<ApplyReply>> {
    let reruns = query::flag(&query, "rerun")?;
    if let Some(slot) = query::slot(&query)? {
        if reruns {
            let reason = "'rerun' restarts whole workers: omit one of them".to_owned();
            return Err(query::QueryError { key: "slot".to_owned(), reason }.into());
        }
        check_access(&app, &caller, id).await?;
        return commit_deployments(&app, &caller, &request, Command::RestartSlot { id, slot }).await;
    }
    if reruns {
        return replace(&app, &caller, request, id, Command::RestartAfterJobs).await;
    }
    let Json(mut reply) = replace(&app, &caller, request, id, Command::RestartDeployment).await?;
    let state = app.store.local_state();
    if let Some(applied) = reply.deployments.first_mut() {
        applied.warnings.add(WarningKind::Image, kept_build(&state, applied.id));
    }
    Ok(Json(reply))
}

/// Users also restart to get a new image.
fn kept_build(state: &State, id: DeploymentId) -> Option<String> {
    let new = state.deployment(id)?;
    let job = state.job_to_follow(new).filter(|job| job.is_finished_work())?;
    let command = format!("ring deployment restart {}/{} --rerun", new.spec.namespace, new.spec.name);
    let next_step = if new.spec.kind == Kind::Worker { command } else { "ring apply --rerun".to_owned() };
    let name = &job.spec.name;
    let is_cached = state.keeps_cached_image(job);
    let next_step =
        if is_cached { format!("give '{name}' the pull policy always, and apply") } else { format!("use `{next_step}`") };
    Some(format!("it keeps the build with which '{name}' has run; for the present image of the tag, {next_step}"))
}

/// Returns to the previous specification and image digest of a deployment, or cancels a running rolling update. After a failed
/// update, the request is rejected, because the version before that update has stayed. A return to a job or a completed worker is
/// rejected too, because it would repeat that work.
#[utoipa::path(post, path = "/deployments/{id}/rollback", tag = "deployments",
    params(("id" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = ApplyReply), (status = 404, body = ring_api::problem::Problem),
        (status = 409, body = ring_api::problem::Problem)))]
async fn roll_back_deployment(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
) -> Result<Json<ApplyReply>> {
    let Json(mut reply) = replace(&app, &caller, request, id, Command::RollbackDeployment).await?;
    let state = app.store.local_state();
    for applied in reply.deployments.iter_mut().filter(|applied| applied.outcome != ApplyOutcome::Restored) {
        applied.warnings.add(WarningKind::Image, unknown_digest(&state, applied.id));
    }
    Ok(Json(reply))
}

/// Warns that a rollback runs a tag, which may have moved since the previous version ran.
pub(super) fn unknown_digest(state: &State, id: DeploymentId) -> Option<String> {
    let spec = &state.deployment(id).filter(|target| target.image_digest.is_none())?.spec;
    let has_tag = spec.runtime != RuntimeKind::Process && !spec.is_template() && !spec.image.contains('@');
    has_tag
        .then(|| format!("ring knows no registry digest of the previous version, so it runs the present image of {}", spec.image))
}

pub(super) async fn replace(
    app: &App,
    caller: &Caller,
    request: RequestContext,
    id: DeploymentId,
    command: fn(ReplaceDeployment) -> Command,
) -> Result<Json<ApplyReply>> {
    check_access(app, caller, id).await?;
    let successor = DeploymentId(request.derive_id("successor").0);
    let rollout_deadline = Some(app.rollout_deadline);
    commit_deployments(app, caller, &request, command(ReplaceDeployment { id, successor, rollout_deadline })).await
}

/// Commits a command that creates or restores deployments, and returns them.
pub(super) async fn commit_deployments(
    app: &App,
    caller: &Caller,
    request: &RequestContext,
    command: Command,
) -> Result<Json<ApplyReply>> {
    let before = app.store.read().await?;
    let mut outlook = Outlook::of_command(app, caller, &before, command.clone()).await;
    request.check(&before, &outlook.consequences)?;
    let (done, state) = app.commit_and_read(request, command).await?;
    let Reply::Deployments(outcomes) = &done.reply else {
        return Err(ApiError::internal(format!("unexpected reply to a deployment command: {:?}", done.reply)));
    };
    let mut deployments = applied(&before, &state, outcomes);
    for one in &mut deployments {
        one.warnings.extend(outlook.take_warnings(&one.name));
    }
    Ok(Json(ApplyReply { deployments, revision: done.revision.0, consequences: outlook.consequences, ..ApplyReply::default() }))
}

/// The results of a command without a manifest. Deployments that no longer exist are omitted.
pub(super) fn applied(before: &State, after: &State, outcomes: &[DeploymentOutcome]) -> Vec<Applied> {
    let applied = outcomes.iter().filter_map(|outcome| {
        let deployment = after.deployment(outcome.id)?;
        let spec = &deployment.spec;
        let mut warnings = data_warnings::requested_risks(before, deployment);
        warnings.add(WarningKind::Placement, stale_nodes::warning(before, spec, outcome.outcome));
        Some(Applied {
            label: spec.name.to_string(),
            id: outcome.id,
            namespace: spec.namespace.to_string(),
            name: spec.name.to_string(),
            outcome: apply_outcome(outcome.outcome),
            warnings,
        })
    });
    applied.collect()
}
