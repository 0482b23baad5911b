//! Exports and imports tar archives with the protocol of commands, whose last message tells a success from a broken connection.

use std::sync::atomic::{AtomicU64, Ordering};

use axum::extract::State as Shared;
use axum::extract::ws::WebSocketUpgrade;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::response::Response;
use ring_api::errors::ErrorCode;
use ring_api::exec::{Control, Started};
use ring_api::problem::Problem;
use ring_api::{model, query};
use ring_proto::agent::v1::volume_stream::{Export, Work};
use ring_proto::agent::v1::{ExecStart, NewData};
use ring_state::{AuditObject, RefusalReason, Reply, State, TransferCommand, TransferProgress, TransferWork};
use ring_types::{InstanceId, NodeId, RequestId, RuntimeKind, TransferId, TransferPhase, VolumeId};
use ring_volume_coordinator::{IMPORT_REPORT_INTERVAL, new_data, stream_request, volume_data};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::destination::{NewTransfer, StartedTransfer, select_runtime};
use super::lookup::{VolumeName, holder, subject, unsuitable};
use crate::auth::{Caller, Resource, Verb};
use crate::body::Id;
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::routes::exec::{ExecRelay, not_a_websocket, refused, with_protocol};
use crate::routes::resource::find_visible;
use crate::routes::stream_auth::StreamAuthorization;
use crate::state_view::Query;
use crate::view::transfer::node_name;
use crate::{App, audit};

type Upgrade = std::result::Result<WebSocketUpgrade, WebSocketUpgradeRejection>;

pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(export_volume), routes!(import_volume)]
}

/// Sends a volume as a tar archive over a WebSocket of the exec protocol. The caller also needs `deployments:write`.
#[utoipa::path(get, path = "/volumes/{id}/export", tag = "volumes",
    params(("id" = String, Path)),
    responses((status = 101, body = Control), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 426, body = Problem), (status = 503, body = Problem)))]
async fn export_volume(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<VolumeId>,
    upgrade: Upgrade,
) -> Result<Response> {
    let state = app.store.read().await?;
    let volume = find_visible::<model::Volume>(&state, &caller, id)?;
    let upgrade = match upgrade {
        Ok(upgrade) => upgrade,
        Err(rejection) => return Ok(not_a_websocket(&rejection)),
    };
    let (authorization, node) = (authorize(&app, &caller)?, holder(volume)?);
    if state.is_lost_or_removed(node) {
        return Err(RefusalReason::TransferNodeLost { node: node_name(&state, node) }.into());
    }
    if state.node(node).is_some_and(|node| node.has_other_format()) {
        let error = unsuitable(format!("{}: its node has another data format", subject(volume)));
        return Err(error.hint(&format!("run: ring host upgrade {}", node_name(&state, node))));
    }
    let object =
        AuditObject { kind: "volume".to_owned(), name: volume.name.to_string(), id: id.to_string(), outcome: String::new() };
    app.record_audit(audit::allowed_record(&request.1, Some(&volume.namespace), Some(object))).await?;
    let start = stream_request(volume_data(volume), Work::Export(Export {}));
    let (relay, started) = open(&app, &state, authorization, node, start, &format!("export {}", subject(volume))).await?;
    Ok(with_protocol(upgrade).on_upgrade(move |socket| relay.run(socket, started)))
}

/// Fills a new volume from a tar archive over a WebSocket of the exec protocol. The caller also needs `deployments:write`.
#[utoipa::path(get, path = "/imports/{namespace}/{name}", tag = "volumes",
    params(("namespace" = String, Path), ("name" = String, Path), ("node" = Option<String>, Query),
        ("runtime" = Option<RuntimeKind>, Query)),
    responses((status = 101, body = Control), (status = 400, body = Problem), (status = 404, body = Problem),
        (status = 409, body = Problem), (status = 422, body = Problem), (status = 426, body = Problem),
        (status = 503, body = Problem)))]
async fn import_volume(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    VolumeName(namespace, name): VolumeName,
    Query(query): Query,
    upgrade: Upgrade,
) -> Result<Response> {
    let upgrade = match upgrade {
        Ok(upgrade) => upgrade,
        Err(rejection) => return Ok(not_a_websocket(&rejection)),
    };
    let (authorization, state) = (authorize(&app, &caller)?, app.store.read().await?);
    let requested: Option<RuntimeKind> = query::parse_query_value(&query, "runtime")?;
    let runtime = select_runtime(&app, &caller, &state, (&namespace, &name), requested, None)?;
    super::restores::check_no_current_copy(&app, &state, &namespace, &name).await?;
    // An upload cannot continue, so a repeated request must not find the transfer of an earlier one.
    let request = RequestContext::new(ring_ca::ids::random_request_id(), request.1);
    let new = NewTransfer { request: &request, namespace: &namespace, name: &name, work: TransferWork::Import };
    let node = new.select_node(&state, query::value(&query, "node").as_deref(), None, Some(runtime))?;
    let StartedTransfer { state, transfer, .. } = new.start(&app, node).await?;
    let volume = transfer.volumes.first().map_or_default(|copy| new_data(&transfer, copy));
    let (id, start) =
        (transfer.id, stream_request(volume, Work::Import(NewData { runtime: runtime.to_string(), disk_bytes: 0 })));
    let opened = open(&app, &state, authorization, node, start, &format!("import volume '{namespace}/{name}'")).await;
    if opened.is_err() {
        finish_import(&app, id, &AtomicU64::new(0), None).await;
    }
    let (relay, started) = opened?;
    Ok(with_protocol(upgrade).on_upgrade(move |socket| async move {
        let bytes = &AtomicU64::new(0);
        let (reports, finish) = (report_import(&app, id, bytes), |last| finish_import(&app, id, bytes, last));
        Box::pin(relay.run_with(socket, started, bytes, reports, finish)).await;
    }))
}

/// The scope for volumes does not include their contents. A caller who may write deployments can mount them anyway.
fn authorize(app: &App, caller: &Caller) -> Result<StreamAuthorization> {
    caller.require(Verb::Write, Resource::Deployments)?;
    StreamAuthorization::new(app, caller, Verb::Write)
}

async fn open(
    app: &App,
    state: &State,
    authorization: StreamAuthorization,
    node: NodeId,
    start: ExecStart,
    action: &str,
) -> Result<(ExecRelay, Started)> {
    let (name, output_window) = (node_name(state, node), Some(start.window));
    let running = Box::pin(app.execs.run(node, start)).await.map_err(|error| refused(&name, error))?;
    let (heartbeats, stop, failure) = (app.heartbeats.clone(), app.stop.clone(), format!("cannot {action} on node '{name}'"));
    let started = Started { instance: InstanceId(Default::default()), node: name, others: 0, input_window: running.input_window };
    Ok((
        ExecRelay { running, authorization, heartbeats, stop, output_window, failure: (ErrorCode::ObjectState, failure) },
        started,
    ))
}

/// Tells the leader that the upload still runs. Returns when the import was cancelled.
async fn report_import(app: &App, id: TransferId, bytes: &AtomicU64) -> ApiError {
    loop {
        tokio::time::sleep(IMPORT_REPORT_INTERVAL).await;
        if let Err(error) = report_size(app, id, bytes).await
            && error.is_rejected_by_log()
        {
            return error;
        }
    }
}

async fn report_size(app: &App, id: TransferId, bytes: &AtomicU64) -> Result<()> {
    let progress = TransferProgress { bytes: bytes.load(Ordering::Relaxed), ..TransferProgress::default() };
    step(app, RequestId::NONE, TransferCommand::Report { id, progress }).await
}

/// The client gets the exit code only after the volume exists.
async fn finish_import(app: &App, id: TransferId, bytes: &AtomicU64, mut last: Option<Control>) -> Option<Control> {
    if last == Some(Control::ExitCode(0)) {
        // The size is only for display, so its failure does not fail the import.
        let _ = report_size(app, id, bytes).await;
        match step(app, ring_ca::ids::random_request_id(), TransferCommand::Advance { id, phase: TransferPhase::Succeeded }).await
        {
            Ok(()) => return last,
            Err(error) => last = Some(Control::Error(error.into_problem())),
        }
    }
    let message =
        if let Some(Control::Error(problem)) = &last { problem.detail.clone() } else { "the upload was interrupted".to_owned() };
    // Without this entry, the leader ends the import when its reports stay away.
    let _ = step(app, RequestId::NONE, TransferCommand::Fail { id, message }).await;
    last
}

async fn step(app: &App, request: RequestId, command: TransferCommand) -> Result<()> {
    if let Reply::Refused(refusal) = app.store.propose(request, command.into()).await?.reply {
        Err(refusal.into())
    } else {
        Ok(())
    }
}
