//! The exact output of a job over a WebSocket.

use std::sync::atomic::AtomicU64;

use axum::extract::State as Shared;
use axum::extract::ws::WebSocketUpgrade;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::response::Response;
use ring_api::errors::ErrorCode;
use ring_api::exec::{Control, Started, WINDOW};
use ring_api::query::OutputQuery;
use ring_proto::agent::v1::ExecStart;
use ring_types::DeploymentId;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::find;
use super::exec::{self, ExecRelay};
use super::stream_auth::StreamAuthorization;
use crate::auth::{Caller, Verb};
use crate::body::Id;
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, audit};

pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(read_live_output)]
}

/// Passes the exact output of a job with `logs.live`, over a WebSocket.
#[utoipa::path(get, path = "/deployments/{id}/output", tag = "deployments",
    description = "The protocol is that of `exec` with a `window` of 64, and `close` marks the end of the output. The instance \
        must have started. `offset` is the number of bytes of both streams that the client has. A new reader replaces the former \
        one, and a slow one slows the job down. The reply is 409 if only the log has this output.",
    params(("id" = String, Path), ("instance" = String, Query), ("offset" = Option<u64>, Query)),
    responses((status = 101, body = Control, description = "The output follows."),
        (status = 400, body = ring_api::problem::Problem), (status = 404, body = ring_api::problem::Problem),
        (status = 409, body = ring_api::problem::Problem), (status = 426, body = ring_api::problem::Problem),
        (status = 503, body = ring_api::problem::Problem)))]
async fn read_live_output(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
    Query(query): Query,
    upgrade: std::result::Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response> {
    let (OutputQuery { instance, offset, .. }, state) = (OutputQuery::parse(&query)?, &view.state);
    let job = find(state, &caller, id)?;
    if !job.spec.logs.live {
        let name = format!("{}/{}", job.spec.namespace, job.spec.name);
        return Err(ApiError::new(ErrorCode::ObjectState, format!("'{name}' has no logs.live; use ring logs")));
    }
    let found = state.instances_of(id).find(|one| one.id == instance);
    let found = found.ok_or_else(|| ApiError::not_found(ErrorCode::InstanceNotFound, instance))?;
    let node = exec::serving_node(state, found)?;
    let upgrade = match upgrade {
        Ok(upgrade) => exec::with_protocol(upgrade),
        Err(rejection) => return Ok(exec::not_a_websocket(&rejection)),
    };
    let authorization = StreamAuthorization::new(&app, &caller, Verb::Write)?.with_deployment(id);
    let object = super::logs::audit_object(&job);
    app.audit.add(audit::allowed_record(&request.1, Some(&job.spec.namespace), Some(object)));
    let start = ExecStart { instance_id: instance.to_string(), window: WINDOW, output: Some(offset), ..ExecStart::default() };
    let running = app.execs.run(found.node, start).await.map_err(|error| exec::refused(&node, error))?;
    let started = Started { instance, node, others: 0, input_window: running.input_window };
    let relay = ExecRelay {
        running,
        authorization,
        heartbeats: app.heartbeats.clone(),
        stop: app.stop.clone(),
        output_window: Some(WINDOW),
        failure: (ErrorCode::ExecInterrupted, "the output was interrupted".to_owned()),
    };
    // A client must not take the code of the stream for that of the job.
    let finish = async |last| if let Some(Control::ExitCode(_)) = last { Some(Control::Close(true)) } else { last };
    Ok(upgrade.on_upgrade(async move |socket| {
        relay.run_with(socket, started, &AtomicU64::new(0), std::future::pending(), finish).await;
    }))
}
