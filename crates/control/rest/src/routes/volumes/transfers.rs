//! Moves of volumes, the list of all transfers, and the status of volumes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State as Shared;
use futures::{StreamExt as _, stream};
use ring_api::model::{self, MoveVolume, Transfer, VolumeStatus};
use ring_api::problem::Problem;
use ring_api::query;
use ring_state::{State, TransferCommand, TransferWork, Volume};
use ring_types::{NodeId, Rule, Span, TransferId, VolumeDriver, VolumeId};
use ring_volume_coordinator::volume_data;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::destination::{NewTransfer, transfer_id, transfer_not_found};
use super::lookup::{cluster, holder};
use crate::App;
use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::routes::namespaced::namespace_filter;
use crate::routes::resource::find_visible;
use crate::state_view::{Query, StateView};
use crate::view::transfer as view;

const DEFAULT_DOWNTIME: Span = Span::seconds(120);
/// A silent node must not block the list.
const SIZES_TIMEOUT: Duration = Duration::from_secs(4);
const MAX_CONCURRENT: usize = 128;

pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![
        routes!(list_volume_statuses),
        routes!(list_transfers),
        routes!(get_transfer),
        routes!(cancel_transfer),
        routes!(move_volume),
    ]
}

/// Lists the visible local volumes with their backups and transfers. With `sizes`, it also asks their nodes.
#[utoipa::path(get, path = "/volumes/status", tag = "volumes",
    params(("namespace" = Option<String>, Query), ("sizes" = Option<bool>, Query)),
    responses((status = 200, body = Vec<VolumeStatus>), (status = 400, body = Problem)))]
async fn list_volume_statuses(
    Shared(app): Shared<App>,
    caller: Caller,
    StateView { state, .. }: StateView,
    Query(query): Query,
) -> Result<Json<Vec<VolumeStatus>>> {
    let (is_visible, with_sizes) = (namespace_filter(caller, &query), query::flag(&query, "sizes")?);
    let mut volumes: Vec<_> = state.volumes().filter(|v| v.driver == VolumeDriver::Local && is_visible(&v.namespace)).collect();
    volumes.sort_by_key(|volume| (&volume.namespace, &volume.name));
    let mut by_node: BTreeMap<NodeId, (Vec<usize>, Vec<_>)> = BTreeMap::new();
    for (position, volume) in volumes.iter().enumerate() {
        if let Some(node) = volume.node.filter(|node| with_sizes && !state.is_lost_or_removed(*node)) {
            by_node.entry(node).or_default().extend([(position, volume_data(volume))]);
        }
    }
    let agents = &app.agents;
    let requests = stream::iter(by_node).map(|(node, (positions, volumes))| async move {
        let sizes = agents.volume_sizes(node, volumes).await.unwrap_or_default();
        let answer = |(position, index)| (position, (sizes.bytes.get(&index).copied(), sizes.has_data.get(&index).copied()));
        positions.into_iter().zip(0..).map(answer).collect::<BTreeMap<_, _>>()
    });
    let answers = requests.buffer_unordered(MAX_CONCURRENT).take_until(tokio::time::sleep(SIZES_TIMEOUT)).concat().await;
    let lacks_data = |(position, volume): (usize, &&Arc<Volume>)| {
        let is_gone = volume.node.is_some_and(|node| state.is_lost_or_removed(node));
        volume.used
            && !state.is_replaced(volume)
            && (is_gone || answers.get(&position).is_some_and(|answer| answer.1 == Some(false)))
    };
    if with_sizes && volumes.iter().enumerate().any(lacks_data) {
        cluster(&app).survey_all().await;
    }
    let latest = app.store.local_state();
    let statuses = volumes.iter().enumerate().map(|(position, volume)| {
        let volume = latest.volume(volume.id).filter(|now| now.lineage.is_outdated).unwrap_or(volume);
        let (bytes, has_data) = answers.get(&position).copied().unwrap_or_default();
        let mut status = view::volume_status(&state, volume, has_data, app.store.now());
        status.size_bytes = bytes;
        status
    });
    Ok(Json(statuses.collect()))
}

/// Lists the running and recent transfers, the newest first.
#[utoipa::path(get, path = "/volumes/transfers", tag = "volumes",
    params(("namespace" = Option<String>, Query)),
    responses((status = 200, body = Vec<Transfer>)))]
async fn list_transfers(caller: Caller, StateView { state, .. }: StateView, Query(query): Query) -> Json<Vec<Transfer>> {
    let is_visible = namespace_filter(caller, &query);
    let mut all: Vec<_> =
        state.transfers().filter(|one| is_visible(&one.namespace)).map(|one| view::transfer(&state, one)).collect();
    all.sort_by_key(|one| std::cmp::Reverse(one.created_at));
    Json(all)
}

/// One transfer.
#[utoipa::path(get, path = "/volumes/transfers/{id}", tag = "volumes",
    params(("id" = String, Path)),
    responses((status = 200, body = Transfer), (status = 404, body = Problem)))]
async fn get_transfer(caller: Caller, StateView { state, .. }: StateView, Id(id): Id<TransferId>) -> Result<Json<Transfer>> {
    find(&state, &caller, id)
}

/// Ends a transfer as failed. Its volumes stay unchanged, and stopped instances start again.
#[utoipa::path(post, path = "/volumes/transfers/{id}/cancel", tag = "volumes",
    params(("id" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = Transfer), (status = 404, body = Problem), (status = 409, body = Problem)))]
async fn cancel_transfer(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<TransferId>,
) -> Result<Json<Transfer>> {
    find(&app.store.read().await?, &caller, id)?;
    let message = format!("cancelled by {}", caller.actor());
    let (_, state) = app.commit_and_read(&request, TransferCommand::Fail { id, message }.into()).await?;
    find(&state, &caller, id)
}

/// Starts to move a volume to another node, with all volumes that instances mount together with it. They get new ids.
#[utoipa::path(post, path = "/volumes/{id}/move", tag = "volumes", request_body = MoveVolume,
    params(("id" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = Transfer), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem)))]
async fn move_volume(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<VolumeId>,
    Body(body): Body<MoveVolume>,
) -> Result<Json<Transfer>> {
    let state = app.store.read().await?;
    if let Ok(started) = find(&state, &caller, transfer_id(&request)) {
        return Ok(started);
    }
    let volume = find_visible::<model::Volume>(&state, &caller, id)?;
    let max_downtime = body.max_downtime.unwrap_or(DEFAULT_DOWNTIME);
    if max_downtime == Span::ZERO {
        let message = "a move stops the service for the last changes: set max_downtime above zero";
        return Err(ApiError::violation("max_downtime", "volume.max_downtime", Rule::Zero, message));
    }
    let work = TransferWork::Move { source: holder(volume)?, max_downtime };
    let new = NewTransfer { request: &request, namespace: &volume.namespace, name: &volume.name, work };
    let node = new.select_node(&state, body.node.as_deref(), None, None)?;
    Ok(Json(new.start(&app, node).await?.view()))
}

pub(super) fn find(state: &State, caller: &Caller, id: TransferId) -> Result<Json<Transfer>> {
    let visible = state.transfer(id).filter(|found| caller.may_access_namespace(&found.namespace));
    visible.map(|found| Json(view::transfer(state, found))).ok_or_else(|| transfer_not_found(id))
}
