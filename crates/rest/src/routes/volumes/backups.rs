//! The backups of a volume. They belong to its name, so they can be restored after its deletion.

use std::time::Duration;

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{Backup, BackupKey, CreateBackup, RestoreVolume, Transfer};
use ring_api::problem::Problem;
use ring_api::query;
use ring_planner::backups::{Backups, backup_work};
use ring_state::{AuditObject, BackupTarget, Node, State, TransferWork};
use ring_types::{BackupLocation, BackupMode, BackupPolicy, Feature, NodeId, NodeStatus, Retention, Rule, StoredBackup};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::destination::{NewTransfer, select_runtime, transfer_id};
use super::lookup::{VolumeName, holder, node, subject, unsuitable};
use super::transfers::find;
use crate::auth::Caller;
use crate::body::{Body, Json};
use crate::commit::{RequestContext, parse_name};
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::view::transfer as view;
use crate::{App, audit};

/// Below the timeout of all requests, so that the error can name the target.
const LIST_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_backups, create_backup), routes!(restore_volume), routes!(get_backup_key)]
}

/// Lists the backups of a volume, the oldest first. A node reads them from the target.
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
    let target = select_target(&state, &volume, query::value(&query, "target").as_deref())?;
    let (_, stored) = list(&app, &caller, &state, &volume, target, query::value(&query, "node").as_deref()).await?;
    let backups = stored.into_iter().map(|stored| {
        let mut backup = Backup::default();
        (backup.mode, backup.target) = (stored.tag("mode"), target.name.to_string());
        (backup.id, backup.created_at, backup.size_bytes) = (stored.id, stored.time, stored.bytes);
        backup
    });
    Ok(Json(backups.collect()))
}

/// Starts a backup. With another target or mode than in the policy of the volume, it deletes no older backup.
#[utoipa::path(post, path = "/backups/{namespace}/{name}", tag = "backups", request_body = CreateBackup,
    params(("namespace" = String, Path), ("name" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = Transfer), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem)))]
async fn create_backup(
    Shared(app): Shared<App>,
    caller: Caller,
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
            BackupPolicy { keep: if own.target == target { own.keep } else { Retention::default() }, target, ..own.clone() }
        }
        (_, Some(mode @ (BackupMode::Live | BackupMode::Pause))) => BackupPolicy::new(target, mode),
        (_, mode) => {
            let next = if mode.is_some() {
                " with a command; add backup to its mount"
            } else {
                "; add --mode pause, or --mode live for files that need no consistent copy"
            };
            let message = format!("{} has no backup policy{next}", subject(volume));
            return Err(ApiError::violation("mode", "backup.mode", Rule::Required, message));
        }
    };
    let work = backup_work(&state, volume, policy, app.store.now());
    let (state, started) = NewTransfer { request: &request, namespace, name, work }.start(&app, node).await?;
    find(&state, &caller, started.id)
}

/// Starts to restore a backup into a new volume, which then replaces the current one or gets the name in `to`.
#[utoipa::path(post, path = "/backups/{namespace}/{name}/restore", tag = "backups", request_body = RestoreVolume,
    params(("namespace" = String, Path), ("name" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = Transfer), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem)))]
async fn restore_volume(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    volume: VolumeName,
    Body(body): Body<RestoreVolume>,
) -> Result<Json<Transfer>> {
    let (state, VolumeName(namespace, origin)) = (app.store.read().await?, &volume);
    if let Ok(started) = find(&state, &caller, transfer_id(&request)) {
        return Ok(started);
    }
    let name = &body.to.as_deref().map_or_else(|| Ok(origin.clone()), |to| parse_name("to", to))?;
    if body.to.is_some() && name == origin {
        let message = format!("'{name}' is the volume itself: choose another name, or remove --to to replace it");
        return Err(ApiError::violation("to", "volume.to", Rule::Duplicate, message));
    }
    let target = select_target(&state, &volume, body.target.as_deref())?;
    let (reader, stored) = list(&app, &caller, &state, &volume, target, body.node.as_deref()).await?;
    let backup = select_backup(&stored, body.backup.as_deref()).map_err(|problem| {
        let place = format!("target '{}', as node '{}' sees it", target.name, view::node_name(&state, reader));
        let message =
            format!("volume '{namespace}/{origin}' has {problem} in {place}; see `ring backup list {namespace}/{origin}`");
        ApiError::new(ErrorCode::ObjectNotFound, message)
    })?;
    if name == origin && backup.tag("mode") == Some(BackupMode::Dump) {
        return Err(unsuitable(format!(
            "backup {:.8} of volume '{namespace}/{origin}' is a dump, so its program would start without its data; restore it with \
             --to NAME, and load the file '{}' of that volume",
            backup.id,
            BackupPolicy::DUMP_FILE
        )));
    }
    let runtime = select_runtime(&app, &caller, &state, (namespace, name), body.runtime, backup.tag("runtime"))?;
    let work = TransferWork::Restore { target: target.name.clone(), origin: origin.clone(), backup: backup.id.clone(), runtime };
    // Other nodes need not have the same folder.
    let preferred = match target.location {
        BackupLocation::Folder { .. } => Some(reader),
        BackupLocation::Bucket { .. } => state.volume_named(namespace, origin).and_then(|current| current.node),
    };
    let new = NewTransfer { request: &request, namespace, name, work };
    let node = new.select_node(&app.store.local_state(), body.node.as_deref(), preferred, Some(runtime))?;
    let (state, started) = new.start(&app, node).await?;
    find(&state, &caller, started.id)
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
    let object = AuditObject { kind: "volume".to_owned(), name: volume.1.to_string(), id: String::new(), outcome: String::new() };
    app.record_audit(audit::allowed_record(&request.1, Some(&volume.0), Some(object))).await?;
    let (mut key, path) = (BackupKey::default(), BackupLocation::volume_repository(&volume.0, &volume.1));
    (key.repository, key.password) = (format!("{}/{path}", target.location), app.secret.backup_password(&path));
    Ok(Json(key))
}

fn select_target<'a>(
    state: &'a State,
    VolumeName(namespace, name): &VolumeName,
    requested: Option<&str>,
) -> Result<&'a BackupTarget> {
    let own = state.volume_named(namespace, name).and_then(|volume| Backups::of_volume(state, volume));
    if let Some(target) = requested.or(own.map(|own| own.target)) {
        return Ok(state.existing_target(target)?);
    }
    let mut all = state.backup_targets();
    match (all.next(), all.next()) {
        (Some(only), None) => Ok(only),
        (None, _) => Err(unsuitable("the cluster has no backup target; create one with `ring backup target create`".to_owned())),
        _ => Err(unsuitable(format!(
            "volume '{namespace}/{name}' has no backup target, and the cluster has several; add --target"
        ))),
    }
}

fn select_backup<'a>(stored: &'a [StoredBackup], id: Option<&str>) -> std::result::Result<&'a StoredBackup, String> {
    let Some(id) = id else { return stored.last().ok_or_else(|| "no backup".to_owned()) };
    // An unset variable in a script must not select the only backup.
    let mut found = stored.iter().filter(|backup| !id.is_empty() && backup.id.starts_with(id));
    match (found.next(), found.next()) {
        (Some(only), None) => Ok(only),
        (None, _) => Err(format!("no backup '{id}'")),
        _ => Err(format!("several backups that begin with '{id}'")),
    }
}

/// Returns the node that has read the target, and the backups that the caller may use.
async fn list(
    app: &App,
    caller: &Caller,
    state: &State,
    VolumeName(namespace, name): &VolumeName,
    target: &BackupTarget,
    requested: Option<&str>,
) -> Result<(NodeId, Vec<StoredBackup>)> {
    let failed =
        |cause: &str| unsuitable(format!("cannot read the backups of '{namespace}/{name}' in target '{}': {cause}", target.name));
    let own = state.volume_named(namespace, name).and_then(|volume| volume.node);
    let can_read = |node: &Node| node.status == NodeStatus::Ready && node.info.level.has(Feature::Backups);
    // After the restore of a cluster, its former nodes still count as ready for a moment.
    let best = state.nodes().filter(|node| can_read(node)).max_by_key(|node| (own == Some(node.id), node.status_since));
    let reader = match requested {
        Some(requested) => node(state, requested)?,
        None => best.map(|node| node.id).ok_or_else(|| failed("no current agent is ready; see `ring node list`"))?,
    };
    let cluster = ring_volumes::Cluster {
        blobs: app.blobs.clone(),
        store: app.store.clone(),
        execs: app.execs.clone(),
        agents: app.agents.clone(),
        secret: app.secret.clone(),
    };
    let listing = Box::pin(cluster.list_backups(reader, target.name.as_str(), namespace, name));
    let listed = tokio::time::timeout(LIST_TIMEOUT, listing)
        .await
        .map_err(|_| failed(&format!("{} does not answer; check that it is running and reachable", target.location)))?;
    let mut backups = listed.map_err(|cause| failed(&cause))?;
    if caller.require_all_namespaces().is_err() {
        // Older backups belong to a deleted namespace with the same name.
        backups.retain(|backup| state.namespace(namespace).is_some_and(|current| current.created_at <= backup.time));
    }
    Ok((reader, backups))
}
