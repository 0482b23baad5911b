//! `POST /deployments`: applies a manifest completely, or rejects it with all violations.

mod foresight;
mod images;
mod outdated;
mod plan;
mod release;
mod secrets;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::manifest::{DeploymentEntry, Manifest, ManifestError};
use ring_api::model::{Applied, ApplyAnswer, ApplyOutcome, ApplyReply, ApplyRequest, WarningKind, Warnings};
use ring_api::query;
use ring_ca::pki::SecretKey;
use ring_ca::registry_credentials;
use ring_state::{
    ApplyConfig, ApplyDeployment, ApplyRelease, Command, DeploymentChange, DeploymentOutcome, ReleaseCommand, Reply, State,
};
use ring_support::threads::compute;
use ring_types::{ConfigId, DeploymentId, Name, Span, Specification, VolumeDriver, VolumeId};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use self::foresight::Foresight;
use self::release::ReleaseOptions;
use super::outlook::in_order;
use super::volumes::warnings as volume_warnings;
use super::{
    crowding, data_warnings, dependencies, feasibility, missing_references, route_secrets, runtime_changes, stale_nodes,
};
use crate::App;
use crate::auth::{self, Caller, Resource, Verb};
use crate::body::{Json, Raw};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::view::release_changes::applied_release;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(apply_deployments)]
}

/// The parameters that change how deployments are replaced.
#[derive(Clone, Copy)]
struct Flags<'a> {
    force: bool,
    rerun: bool,
    /// Labels of the manifest.
    repeat: &'a [String],
    foresight: &'a Foresight,
}

/// Applies a manifest completely, or rejects it with all violations.
#[utoipa::path(post, path = "/deployments", tag = "deployments", request_body = ApplyRequest,
    params(("force" = Option<bool>, Query),
        ("dry_run" = Option<bool>, Query,
            description = "Return the planned changes and placements without applying them"),
        ("rerun" = Option<bool>, Query, description = "Run finished jobs and completed workers again"),
        ("repeat" = Option<Vec<String>>, Query, description = "Labels of unchanged deployments that get new instances"),
        ("unset" = Option<Vec<String>>, Query,
            description = "`LABEL:FIELD` of each field that was made with an unset variable. A change of its value is a loss. \
                           With `LABEL:env_file`, for a missing optional file, each removed variable is one"),
        ("file" = Option<Vec<String>>, Query, description = "With a release: the names of its files, for its history"),
        ("note" = Option<String>, Query, description = "With a release: a text for its history"),
        ("prune" = Option<bool>, Query, description = "With a release: delete the deployments that left it, after its success"),
        ("partial" = Option<bool>, Query, description = "With a release: keep the members that the manifest lacks"),
        ("spare" = Option<Vec<String>>, Query, description = "With a release: names outside the manifest that have not left it"),
        ("if_release" = Option<u64>, Query, description = "With a release: the required newest number, or 0 for no history"),
        ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = ApplyAnswer), (status = 422, body = ring_api::problem::Problem)))]
async fn apply_deployments(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Query(query): Query,
    Raw(body): Raw,
) -> Result<Json<ApplyAnswer>> {
    let (force, dry_run) = (query::flag(&query, "force")?, query::flag(&query, "dry_run")?);
    let (rerun, repeat) = (query::flag(&query, "rerun")?, query::values(&query, "repeat"));
    // A commit checks the state again. A plan does not, so it needs the current state.
    let view = if dry_run { StateView::current(&app).await? } else { view };
    let mut manifest = parse_manifest(&body, &caller, &view.state)?;
    let release = ReleaseOptions::parse(&query, &manifest, &caller)?;
    // The permissions and the reply of a release depend on its history, and the local copy can still have a deleted image or
    // an older secret.
    let needs_current = release.is_some() || images::are_used(&manifest) || route_secrets::are_used(&manifest);
    let has_consequences = foresight::is_needed(&manifest, &view.state);
    let needs_current = needs_current || has_consequences || !manifest.secret_values.is_empty();
    let view = if needs_current && !dry_run { StateView::current(&app).await? } else { view };
    check_permissions(&caller, &manifest, &view.state)?;
    release.iter().try_for_each(|release| release.check_permissions(&caller, &view.state))?;
    auth::check_security_levels(
        &app,
        &caller,
        manifest.deployments.iter().map(|entry| (entry.label.as_str(), &entry.spec)),
        &view.state,
    )?;
    let values = secrets::seal(&app.secret, &view.state, &request, &manifest)?;
    let with_values = secrets::with_values(&view.state, &values);
    route_secrets::check_manifest(&app.secret, &manifest, &with_values)?;
    // A client plans before it builds and uploads.
    images::check(&manifest, &view.state, |reference| !dry_run || reference.digest.is_none())?;
    let foresight =
        Foresight::gather(&app, &caller, &view.state, &mut manifest, (&query::values(&query, "unset"), &values)).await;
    let flags = Flags { force, rerun, repeat: &repeat, foresight: &foresight };
    let is_partial = release.as_ref().is_some_and(|release| release.partial);
    let hide_omitted = |applied| release::without_omitted(applied, is_partial);
    let build =
        |state: &State| command((&app.secret, app.rollout_deadline), state, &request, (&manifest, release.as_ref()), flags);
    if dry_run {
        let command = build(&view.state)?;
        let found = foresight.consequences.clone();
        // Placement of many instances takes long, so it must not block an async thread.
        let planned = compute(move || plan::plan(&view.state, &manifest, &request, (command, found)));
        let mut plan = planned.await.map_err(ApiError::internal)??;
        plan.reruns = rerun;
        plan.release = plan.release.map(hide_omitted);
        return Ok(Json(ApplyAnswer::Planned(plan)));
    }
    let expected = if has_consequences { view.state.consequences_of(build(&view.state)?, app.store.now()) } else { Vec::new() };
    let consequences = in_order([expected, foresight.consequences.clone()].concat());
    // The commit checks and records all that the state shows, but it cannot repeat the questions to hosts and targets.
    if !foresight.consequences.is_empty() {
        request.check(&view.state, &consequences)?;
    }
    let done = app.commit_sealed(&request, &view.state, build).await?;
    let (outcomes, released) = match &done.reply {
        Reply::Deployments(outcomes) => (outcomes, None),
        Reply::Release(outcome) => (&outcome.deployments, release.as_ref().map(|release| (&release.target, outcome))),
        other => return Err(ApiError::internal(format!("unexpected reply to an apply command: {other:?}"))),
    };
    let mut details = ApplyReply { consequences, ..reply(&manifest, outcomes, &with_values, done.revision.0) };
    details.secrets = secrets::results(&values);
    details.reruns = rerun.then(|| repeated_jobs(&manifest, outcomes, &view.state));
    if reply_needs_new_state(&manifest, &view.state) {
        let after = app.wait_applied(&done).await?;
        details.outdated = outdated::outdated(&manifest, &after);
        add_data_warnings(&mut details.deployments, &manifest, (&view.state, &after));
        details.release = released
            .map(|(target, outcome)| applied_release((&view.state, &after), (&target.namespace, &target.name), outcome))
            .map(hide_omitted);
    }
    Ok(Json(ApplyAnswer::Applied(details)))
}

/// Most requests need nothing from the new state, and do not wait until this control node has it.
fn reply_needs_new_state(manifest: &Manifest, before: &State) -> bool {
    let mounts = |entry: &DeploymentEntry| !entry.spec.volumes.is_empty() || has_anonymous_volumes(before, &entry.spec);
    manifest.release.is_some() || !manifest.configs.is_empty() || manifest.deployments.iter().any(mounts)
}

fn add_data_warnings(applied: &mut [Applied], manifest: &Manifest, (before, after): (&State, &State)) {
    for (one, entry) in applied.iter_mut().zip(&manifest.deployments) {
        one.warnings.extend(after.deployment(one.id).into_iter().flat_map(|new| data_warnings::requested_risks(before, new)));
        one.warnings.extend(volume_warnings::after_apply(after, &entry.spec));
    }
}

/// The new ids of the jobs that run again without a change.
fn repeated_jobs(manifest: &Manifest, outcomes: &[DeploymentOutcome], before: &State) -> Vec<DeploymentId> {
    let repeats = |(entry, outcome): &(&DeploymentEntry, &DeploymentOutcome)| match outcome.outcome {
        DeploymentChange::Replaced(old) => {
            before.deployment(old).is_some_and(|old| old.is_finished_work() && old.spec.is_same_apart_from_origins(&entry.spec))
        }
        _ => false,
    };
    manifest.deployments.iter().zip(outcomes).filter(repeats).map(|(_, outcome)| outcome.id).collect()
}

fn has_anonymous_volumes(state: &State, spec: &Specification) -> bool {
    state.deployments_named(&spec.namespace, &spec.name).any(|version| !version.anonymous_volumes.is_empty())
}

fn parse_manifest(body: &[u8], caller: &Caller, state: &State) -> Result<Manifest> {
    let (mut manifest, mut violations) = Manifest::check_json(body).map_err(|error| match error {
        ManifestError::Syntax { message } | ManifestError::Foreign { message } => {
            ApiError::new(ErrorCode::ManifestSyntax, message)
        }
        ManifestError::Invalid(violations) => ApiError::invalid(violations),
    })?;
    // These violations describe existing objects, so a caller without access to a namespace must not get them.
    if namespaces(&manifest).into_iter().all(|namespace| caller.may_access_namespace(namespace)) {
        violations.extend(feasibility::infeasible_ports(&manifest, state));
        violations.extend(feasibility::unseparated_networks(&manifest, state));
        violations.extend(dependencies::violations(&manifest, state));
        violations.extend(super::chains::mark(&mut manifest, state));
        violations.extend(missing_references::driver_mismatches(&manifest, state));
        violations.extend(runtime_changes::violations(&manifest, state));
    }
    if violations.is_empty() { Ok(manifest) } else { Err(ApiError::invalid(violations)) }
}

/// All namespaces that a manifest affects.
fn namespaces(manifest: &Manifest) -> BTreeSet<&Name> {
    let deployments = manifest.deployments.iter().map(|d| &d.spec.namespace);
    let secrets = manifest.secret_values.iter().map(|secret| &secret.namespace);
    deployments
        .chain(secrets)
        .chain(manifest.configs.iter().map(|c| &c.namespace))
        .chain(manifest.namespaces.iter().map(|n| &n.name))
        .collect()
}

fn check_permissions(caller: &Caller, manifest: &Manifest, state: &State) -> Result<()> {
    let touched = namespaces(manifest);
    touched.iter().try_for_each(|namespace| caller.require_namespace(namespace))?;
    if touched.iter().any(|namespace| state.namespace(namespace).is_none()) {
        caller.require(Verb::Write, Resource::Namespaces)?;
    }
    if let Some(config) = manifest.configs.first() {
        let cause =
            format!("the manifest has the config '{}'; a read-only mount of a relative path becomes one too", config.name);
        caller
            .require(Verb::Write, Resource::Configs)
            .map_err(|error| error.hint(&format!("{cause}, unless it has `upload`")))?;
    }
    if !manifest.secret_values.is_empty() {
        caller.require(Verb::Write, Resource::Secrets)?;
    }
    Ok(())
}

/// The complete manifest as one command. Ids derive from the request, so a repeated request creates the same objects.
fn command(
    (key, deadline): (&SecretKey, Span),
    state: &State,
    request: &RequestContext,
    (manifest, release): (&Manifest, Option<&ReleaseOptions>),
    flags: Flags<'_>,
) -> Result<Command> {
    let config = |entry: &ring_api::manifest::ConfigEntry| ApplyConfig {
        private: entry.private.clone(),
        id: ConfigId(request.derive_id(&format!("config/{}/{}", entry.namespace, entry.name)).0),
        namespace: entry.namespace.clone(),
        name: entry.name.clone(),
        data: entry.data.clone(),
        binary: entry.binary.clone(),
        labels: entry.labels.clone(),
    };
    let namespaces = manifest.namespaces.iter().map(|entry| entry.name.clone()).collect();
    let configs = manifest.configs.iter().map(config).collect();
    let (deployments, rollout_deadline) = (deployments((key, state), request, manifest, flags)?, Some(deadline));
    let (secrets, force) = (secrets::seal(key, state, request, manifest)?, flags.force);
    let Some(release) = release else {
        return Ok(Command::Apply { namespaces, configs, secrets, deployments, force, rollout_deadline });
    };
    Ok(Command::from(ReleaseCommand::Apply(ApplyRelease {
        target: release.target.clone(),
        on_failure: release.on_failure,
        author: release.author.clone(),
        note: release.note.clone(),
        prune: release.prune,
        partial: release.partial,
        files: release.files.clone(),
        spared: release.spared.clone(),
        watch: release.watch,
        namespaces,
        configs,
        secrets,
        deployments,
        force,
        rollout_deadline,
    })))
}

fn deployments(
    (key, state): (&SecretKey, &State),
    request: &RequestContext,
    manifest: &Manifest,
    Flags { rerun, repeat, foresight, .. }: Flags<'_>,
) -> Result<Vec<ApplyDeployment>> {
    let one = |(i, entry): (usize, &DeploymentEntry)| {
        let password =
            entry.registry_password.as_deref().map(|password| registry_credentials::seal(key, state, &entry.spec, password));
        Ok(ApplyDeployment {
            registry_password: password.transpose()?,
            volumes: volumes(request, &entry.spec),
            rerun,
            repeat: repeat.contains(&entry.label),
            folder_nodes: foresight.folder_nodes[i].clone(),
            ..ApplyDeployment::new(DeploymentId(request.derive_id(&format!("deployment/{i}")).0), Arc::new(entry.spec.clone()))
        })
    };
    manifest.deployments.iter().enumerate().map(one).collect()
}

/// Ids for the local volumes of a deployment, in case they do not exist yet.
pub(super) fn volumes(request: &RequestContext, spec: &Specification) -> BTreeMap<String, VolumeId> {
    let local = spec.named_volumes().filter(|(mount, _)| mount.driver == VolumeDriver::Local);
    let id = |name: &Name| VolumeId(request.derive_id(&format!("volume/{}/{name}", spec.namespace)).0);
    local.map(|(_, name)| (name.to_string(), id(&name))).collect()
}

fn reply(manifest: &Manifest, outcomes: &[DeploymentOutcome], state: &State, revision: u64) -> ApplyReply {
    let applied = manifest.deployments.iter().zip(outcomes).map(|(entry, outcome)| Applied {
        label: entry.label.clone(),
        id: outcome.id,
        namespace: entry.spec.namespace.to_string(),
        name: entry.spec.name.to_string(),
        outcome: apply_outcome(outcome.outcome),
        warnings: warnings(state, manifest, entry, outcome.outcome),
    });
    ApplyReply { deployments: applied.collect(), revision, ..ApplyReply::default() }
}

/// The warnings that need only the state before the request.
fn warnings(before: &State, manifest: &Manifest, entry: &DeploymentEntry, change: DeploymentChange) -> Warnings {
    let mut found = entry.warnings.clone();
    found.extend(missing_references::missing(entry, manifest, before));
    found.add(WarningKind::Resources, runtime_changes::raised_memory(&entry.spec));
    found.add(WarningKind::Placement, crowding::warning(before, &entry.spec));
    found.add(WarningKind::Placement, stale_nodes::warning(before, &entry.spec, change));
    found.add(WarningKind::Update, undone_scale(before, &entry.spec));
    found
}

fn undone_scale(before: &State, spec: &Specification) -> Option<String> {
    let scaled = before.deployment_named(&spec.namespace, &spec.name).filter(|one| one.membership.is_scaled)?.spec.replicas;
    (scaled != spec.replicas).then(|| {
        format!("the apply undoes `ring scale`, from {scaled} to {} replicas; to keep them, write that number", spec.replicas)
    })
}

pub(super) const fn apply_outcome(outcome: DeploymentChange) -> ApplyOutcome {
    match outcome {
        DeploymentChange::Created => ApplyOutcome::Created,
        DeploymentChange::Scaled | DeploymentChange::Updated(_) => ApplyOutcome::Updated,
        DeploymentChange::Restored(_) => ApplyOutcome::Restored,
        DeploymentChange::Replaced(_) => ApplyOutcome::Replaced,
        DeploymentChange::Unchanged => ApplyOutcome::Unchanged,
    }
}
