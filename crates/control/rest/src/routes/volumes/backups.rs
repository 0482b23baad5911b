//! The backups of a volume. They belong to its name, so they can be restored after its deletion.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{Backup, BackupKey, CreateBackup, DeleteBackups, Transfer};
use ring_api::problem::Problem;
use ring_api::query;
use ring_planner::backups::backup_work;
use ring_state::AuditObject;
use ring_types::{BackupLocation, BackupMode, BackupOrigin, BackupPolicy, Retention, Rule, StoredBackup};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::catalogue::{list, select_target};
use super::choice::Choice;
use super::destination::NewTransfer;
use super::lookup::{VolumeName, cluster, holder, subject, unsuitable};
use crate::auth::Caller;
use crate::body::{Body, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, audit};

pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_backups, create_backup), routes!(delete_backups), routes!(get_backup_key)]
}

/// Lists the backups of a volume, the oldest first. A node reads them from `target`, or from all targets that answer.
#[utoipa::path(get, path = "/backups/{namespace}/{name}", tag = "backups",
    params(("namespace" = String, Path), ("name" = String, Path), ("target" = Option<String>, Query),
        ("node" = Option<String>, Query)),
    responses((status = 200, body = Vec<Backup>), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem)))]
async fn list_backups(
    Shared(app): Shared<App>,
    caller: Caller,
    StateView { state, .. }: StateView,
    volume: VolumeName,
    Query(query): Query,
) -> Result<Json<Vec<Backup>>> {
    let [target, node] = ["target", "node"].map(|name| query::value(&query, name));
    Ok(Json(Choice::read(&app, &caller, &state, &volume, (target.as_deref(), node.as_deref())).await?.view(&state)))
}

/// Starts a manual backup. It deletes no other backup, and no retention deletes it.
#[utoipa::path(post, path = "/backups/{namespace}/{name}", tag = "backups", request_body = CreateBackup,
    params(("namespace" = String, Path), ("name" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = Transfer), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem)))]
async fn create_backup(
    Shared(app): Shared<App>,
    request: RequestContext,
    names: VolumeName,
    Body(body): Body<CreateBackup>,
) -> Result<Json<Transfer>> {
    let (state, VolumeName(namespace, name)) = (app.store.read().await?, &names);
    let missing = || ApiError::not_found(ErrorCode::VolumeNotFound, format!("{namespace}/{name}"));
    let volume = state.volume_named(namespace, name).ok_or_else(missing)?;
    let (node, target) = (holder(volume)?, select_target(&state, &names, body.target.as_deref())?.name.to_string());
    let policy = match (state.backup_policy(namespace, name), body.mode) {
        (Some((_, own)), mode) if mode.is_none_or(|mode| mode == own.mode) => {
            BackupPolicy { keep: Retention::default(), target, ..own.clone() }
        }
        (_, None) => BackupPolicy::new(target, BackupMode::Pause),
        (_, Some(mode @ (BackupMode::Live | BackupMode::Pause))) => BackupPolicy::new(target, mode),
        (_, Some(BackupMode::Dump)) => {
            let message = format!("{} has no backup policy with a command; add backup to its mount", subject(volume));
            return Err(ApiError::violation("mode", "backup.mode", Rule::Required, message));
        }
    };
    let work = backup_work(&state, volume, (policy, Some(BackupOrigin::Manual)), app.store.now());
    NewTransfer { request: &request, namespace, name, work }.start(&app, node).await.map(|started| Json(started.view()))
}

/// Deletes backups. The last one of some data needs `force`. A backup that runs 23 hours later frees the space.
#[utoipa::path(post, path = "/backups/{namespace}/{name}/delete", tag = "backups", request_body = DeleteBackups,
    params(("namespace" = String, Path), ("name" = String, Path)),
    responses((status = 200, body = Vec<Backup>), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem)))]
async fn delete_backups(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    volume: VolumeName,
    Body(body): Body<DeleteBackups>,
) -> Result<Json<Vec<Backup>>> {
    let (state, VolumeName(namespace, name)) = (app.store.read().await?, &volume);
    if body.backups.is_empty() {
        return Err(ApiError::violation("backups", "backup.backups", Rule::Required, "name at least one backup"));
    }
    state.check_no_transfer(namespace, name)?;
    let target = state.writable_target(select_target(&state, &volume, body.target.as_deref())?.name.as_str())?;
    let listed = list(&app, &caller, &state, &volume, target, body.node.as_deref()).await?;
    let selected = body.backups.iter().map(|id| listed.select(&state, Some(id))).collect::<Result<Vec<_>>>()?;
    let stays = |other: &&StoredBackup| selected.iter().all(|one| one.id != other.id);
    let is_last = |one: &&&StoredBackup| listed.backups.iter().filter(stays).all(|other| other.content() != one.content());
    if let Some(last) = selected.iter().rfind(is_last).filter(|_| !body.force) {
        let (id, time) = (&last.id, last.time.whole_seconds());
        let message = format!("backup {id:.8} of {time} is the last one of its data; to delete it for good, add --force");
        return Err(ApiError::new(ErrorCode::ObjectConflict, message));
    }
    record_access(&app, &request, &volume).await?;
    let (cluster, ids) = (cluster(&app), selected.iter().map(|one| one.id.clone()).collect());
    Box::pin(cluster.delete_backups(listed.reader, target.name.as_str(), (namespace, name), ids))
        .await
        .map_err(|cause| unsuitable(format!("cannot delete backups of '{namespace}/{name}': {cause}")))?;
    // The list corrects the time of the last backup.
    let _ = list(&app, &caller, &state, &volume, target, body.node.as_deref()).await;
    Ok(Json(selected.into_iter().map(|one| listed.view(&state, one)).collect()))
}

/// The location and the password with which restic opens the backups of a volume.
#[utoipa::path(get, path = "/backups/{namespace}/{name}/key", tag = "backups",
    params(("namespace" = String, Path), ("name" = String, Path), ("target" = Option<String>, Query)),
    responses((status = 200, body = BackupKey), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem)))]
async fn get_backup_key(
    Shared(app): Shared<App>,
    StateView { state, .. }: StateView,
    request: RequestContext,
    volume: VolumeName,
    Query(query): Query,
) -> Result<Json<BackupKey>> {
    let target = select_target(&state, &volume, query::value(&query, "target").as_deref())?;
    record_access(&app, &request, &volume).await?;
    let (mut key, path) = (BackupKey::default(), BackupLocation::volume_repository(&volume.0, &volume.1));
    (key.repository, key.password) = (format!("{}/{path}", target.location), app.secret.backup_password(&path));
    Ok(Json(key))
}

async fn record_access(app: &App, request: &RequestContext, VolumeName(namespace, name): &VolumeName) -> Result<()> {
    let object = AuditObject { kind: "volume".to_owned(), name: name.to_string(), id: String::new(), outcome: String::new() };
    app.record_audit(audit::allowed_record(&request.1, Some(namespace), Some(object))).await
}
