//! `POST /deployments/{id}/run`: a job with the image and the settings of one version.

use std::sync::Arc;

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::manifest::{Manifest, ManifestError};
use ring_api::model::{OneOffJob, RunFrom, WarningKind, Warnings};
use ring_ca::registry_credentials;
use ring_state::{ApplyDeployment, Command, Deployment, ReleaseMember, State};
use ring_types::{DeploymentId, Kind, MountSpec, OneOffOptions, Rule, RuntimeKind, Specification, VolumeKind};
use serde_json::json;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::find;
use crate::App;
use crate::auth::{self, Caller};
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::StateView;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(run_from_deployment)]
}

/// Creates a job with the image, environment, secrets and files of this version. It gets no requests of the deployment.
#[utoipa::path(post, path = "/deployments/{id}/run", tag = "deployments", request_body = RunFrom,
    params(("id" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = OneOffJob), (status = 404, body = ring_api::problem::Problem),
        (status = 409, body = ring_api::problem::Problem), (status = 422, body = ring_api::problem::Problem)))]
async fn run_from_deployment(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
    Body(body): Body<RunFrom>,
) -> Result<Json<OneOffJob>> {
    let state = StateView::current(&app).await?.state;
    let source = &find(&state, &caller, id)?;
    let job = DeploymentId(request.derive_id("job").0);
    let own = own_settings(source, job, &body)?;
    let options = OneOffOptions { stdin: body.stdin, tty: body.tty, with_data: body.with_data, memory: body.memory };
    check_options(source, &own, options)?;
    let mut spec = source.spec.one_off_job(&own, options);
    place_beside_folders(&state, source, &mut spec)?;
    let violations = ring_types::check(&spec);
    if !violations.is_empty() {
        return Err(ApiError::invalid(violations));
    }
    auth::check_security_levels(&app, &caller, [(source.spec.name.as_str(), &spec)].into_iter(), &state)?;
    let spec = Arc::new(spec);
    let build = |state: &State| {
        let registry_password = registry_credentials::copy(&app.secret, state, source, &spec)?;
        let volumes = super::apply::volumes(&request, &own);
        let one = ApplyDeployment { registry_password, volumes, source: Some(id), ..ApplyDeployment::new(job, spec.clone()) };
        let (namespaces, configs, secrets) = Default::default();
        Ok(Command::Apply { namespaces, configs, secrets, deployments: vec![one], force: false, rollout_deadline: None })
    };
    let done = app.commit_sealed(&request, &state, build).await?;
    let mut reply = OneOffJob::new(job, spec.name.to_string(), done.revision.0);
    reply.release = release_of(&state, source);
    reply.warnings = Warnings::of(WarningKind::Data, missing_data(source, &own, body.with_data));
    Ok(Json(reply))
}

/// Reads the options as a manifest, so that they have its forms and its errors.
fn own_settings(source: &Deployment, job: DeploymentId, body: &RunFrom) -> Result<Specification> {
    let ends = source.spec.kind == Kind::Job || source.is_completed_worker();
    if !ends && body.command.is_empty() && body.entrypoint.as_ref().is_none_or(Vec::is_empty) {
        let message = "the job needs a command, because that of the deployment would start a second server: add one after --";
        return Err(ApiError::violation("command", "deployment.command", Rule::Required, message));
    }
    let (spec, RunFrom { command, entrypoint, environment, working_dir, volumes, timeout, .. }) = (&source.spec, body);
    let name =
        body.name.clone().unwrap_or_else(|| format!("{:.40}-run-{:06x}", spec.name.as_str(), job.0.as_u128() & 0x00ff_ffff));
    let manifest = json!({
        "name": name, "namespace": spec.namespace, "kind": "job", "runtime": spec.runtime, "image": spec.image, "command": command,
        "entrypoint": entrypoint, "environment": environment, "working_dir": working_dir, "volumes": volumes, "timeout": timeout,
        "logs": { "live": body.live_output },
    });
    let parsed = Manifest::from_json(manifest.to_string().as_bytes()).map_err(|error| match error {
        ManifestError::Syntax { message } | ManifestError::Foreign { message } => {
            ApiError::new(ErrorCode::ManifestSyntax, message)
        }
        ManifestError::Invalid(violations) => ApiError::invalid(violations),
    })?;
    parsed
        .deployments
        .into_iter()
        .next()
        .map(|entry| entry.spec)
        .ok_or_else(|| ApiError::internal("the job has no specification"))
}

fn check_options(source: &Deployment, own: &Specification, options: OneOffOptions) -> Result<()> {
    let spec = &source.spec;
    let refuse = |field: &str, message: String| Err(ApiError::violation(field, &format!("run.{field}"), Rule::Invalid, message));
    if (options.stdin || options.tty) && spec.runtime == RuntimeKind::CloudHypervisor {
        return refuse("stdin", "a job in a micro-VM has no input: omit -i and -t, or use ring exec".to_owned());
    }
    if let Some(mount) = spec.inherited_mounts(own).find(|mount| mount.per_replica && spec.most() > 1 && options.with_data) {
        let (volume, path) = (&mount.source, &mount.destination);
        return refuse("with_data", format!("each replica has its own data at {path}: select one with -v {volume}-0:{path}"));
    }
    if let Some(path) = anonymous_paths(source, own).next().filter(|_| options.with_data) {
        return refuse(
            "with_data",
            format!(
                "no job can mount the anonymous volume at {path}: add `-v {path}` to give the job an empty one, or use ring exec \
                 while the deployment runs"
            ),
        );
    }
    Ok(())
}

/// The same path is another folder on each node.
fn place_beside_folders(state: &State, source: &Deployment, job: &mut Specification) -> Result<()> {
    let is_local = |mount: &MountSpec| mount.kind == VolumeKind::Bind && !mount.shared && source.spec.volumes.contains(mount);
    let instance =
        state.instances_of(source.id).filter(|one| !state.is_lost_or_removed(one.node)).max_by_key(|one| one.created_at);
    let home = state.folder_home(source, 0).map(|home| home.node).filter(|_| job.data_folders().any(is_local));
    let Some(node) = home.or(instance.map(|one| one.node)).filter(|_| job.volumes.iter().any(is_local)) else { return Ok(()) };
    let gone =
        || ApiError::new(ErrorCode::ObjectState, format!("the node with the folders of '{}' was removed", source.spec.name));
    job.placement.nodes = vec![state.node(node).ok_or_else(gone)?.name.to_string()];
    Ok(())
}

fn anonymous_paths<'a>(source: &'a Deployment, own: &'a Specification) -> impl Iterator<Item = &'a String> {
    source.anonymous_volumes.iter().filter(|path| own.volumes.iter().all(|mount| mount.destination != **path))
}

fn missing_data(source: &Deployment, own: &Specification, with_data: bool) -> Vec<String> {
    let omitted = source.spec.inherited_mounts(own).filter(|mount| mount.is_writable_data() && !with_data).map(|mount| {
        let content = if mount.upload.is_some() { "has only the uploaded files" } else { "is empty" };
        let (path, data) = (&mount.destination, &mount.source);
        format!("{path} is read-only and {content}, because the job does not mount '{data}'; for that, add --with-data")
    });
    let anonymous = anonymous_paths(source, own).map(|path| format!("{path} is a new volume, whose files end with the job"));
    omitted.chain(anonymous).collect()
}

fn release_of(state: &State, source: &Deployment) -> Option<u64> {
    let has_version =
        |member: &ReleaseMember| member.deployment == Some(source.id) || member.spec.is_same_apart_from_origins(&source.spec);
    let mut releases = state.releases_named(&source.spec.namespace, source.membership.release.as_ref()?);
    releases.rfind(|one| one.members.iter().any(has_version)).map(|release| release.number)
}
