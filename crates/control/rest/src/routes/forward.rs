//! TCP connections to instances over a WebSocket.

use std::sync::Arc;

use axum::extract::State as Shared;
use axum::extract::ws::WebSocketUpgrade;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::response::Response;
use ring_api::errors::ErrorCode;
use ring_api::exec::{Started, WINDOW};
use ring_api::query::ForwardQuery;
use ring_proto::agent::v1::ExecStart;
use ring_state::{AuditObject, Deployment, Instance, State};
use ring_types::{DeploymentId, NodeStatus};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::find;
use super::exec::{self, ExecRelay};
use super::stream_auth::StreamAuthorization;
use crate::auth::{Caller, Verb, check_entry};
use crate::body::Id;
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, audit};

pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(forward_port)]
}

/// Opens one TCP connection to a port of an instance, over a WebSocket.
#[utoipa::path(get, path = "/deployments/{id}/forward", tag = "deployments",
    description = "Connects to a ready instance of any version of the deployment, or to the instance in `container`. The protocol \
        is that of `exec` with a `window` of 64. Input and output are the two directions of the connection. `close` ends the \
        input, and a message on channel 2 ends the output. The exit code 0 follows when both have ended.",
    params(("id" = String, Path), ("port" = u16, Query, minimum = 1, maximum = 65535), ("container" = Option<String>, Query)),
    responses((status = 101, body = ring_api::exec::Control, description = "The connection is open."),
        (status = 400, body = ring_api::problem::Problem), (status = 403, body = ring_api::problem::Problem),
        (status = 404, body = ring_api::problem::Problem), (status = 409, body = ring_api::problem::Problem),
        (status = 426, body = ring_api::problem::Problem), (status = 503, body = ring_api::problem::Problem)))]
async fn forward_port(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
    Query(query): Query,
    upgrade: std::result::Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response> {
    let (ForwardQuery { port, container, .. }, state) = (ForwardQuery::parse(&query)?, &view.state);
    let (version, instance) = choose(state, &*find(state, &caller, id)?, container.as_deref())?;
    check_entry(&app, &caller, state, &version.spec)?;
    let node = exec::serving_node(state, &instance)?;
    let upgrade = match upgrade {
        Ok(upgrade) => exec::with_protocol(upgrade),
        Err(rejection) => return Ok(exec::not_a_websocket(&rejection)),
    };
    let permit = app.caller_limiter().forwards().acquire(caller.token.id)?;
    let authorization = StreamAuthorization::with_permit(&app, &caller, Verb::Write, permit);
    let outcome = format!("asked to connect to port {port} of {}", instance.id);
    let object = AuditObject { outcome, ..super::logs::audit_object(&version) };
    app.record_audit(audit::allowed_record(&request.1, Some(&version.spec.namespace), Some(object))).await?;
    let instance_id = instance.id.to_string();
    let start = ExecStart { instance_id, stdin: true, window: WINDOW, port: Some(port.into()), ..ExecStart::default() };
    let running = app.execs.run(instance.node, start).await.map_err(|error| exec::refused(&node, error))?;
    let started = Started { instance: instance.id, node, others: 0, input_window: running.input_window };
    let relay = ExecRelay {
        running,
        authorization,
        heartbeats: app.heartbeats.clone(),
        stop: app.stop.clone(),
        output_window: Some(WINDOW),
        failure: (ErrorCode::ExecInterrupted, "the connection was interrupted".to_owned()),
    };
    Ok(upgrade.on_upgrade(move |socket| relay.run(socket, started)))
}

/// The instance with its version. The lowest slot comes first, so that the connections of one client reach the same replica.
fn choose(state: &State, deployment: &Deployment, named: Option<&str>) -> Result<(Arc<Deployment>, Arc<Instance>)> {
    let (namespace, name) = (&deployment.spec.namespace, &deployment.spec.name);
    let versions = state.deployments_named(namespace, name);
    let mut all = versions.flat_map(|version| state.instances_of(version.id).map(move |instance| (version, instance)));
    if let Some(named) = named {
        let found = all.find(|(_, instance)| super::logs::matches_instance(instance, named));
        let (version, _) = found.ok_or_else(|| ApiError::not_found(ErrorCode::InstanceNotFound, named))?;
        return Ok((Arc::clone(version), exec::choose(state, version, Some(named))?.0));
    }
    let is_unreachable =
        |instance: &Instance| state.node(instance.node).is_none_or(|node| node.status == NodeStatus::Unreachable);
    let ready = all.filter(|(version, instance)| state.gets_requests(instance, version) && state.is_discoverable(version));
    let first =
        ready.min_by_key(|(_, instance)| (is_unreachable(instance), instance.slot, std::cmp::Reverse(instance.created_at)));
    first.map(|(version, instance)| (Arc::clone(version), Arc::clone(instance))).ok_or_else(|| {
        let missing = if state.follows_primary(deployment) { "primary" } else { "ready instance" };
        ApiError::new(ErrorCode::InstanceNotRunning, format!("deployment '{namespace}/{name}' has no {missing}"))
    })
}
