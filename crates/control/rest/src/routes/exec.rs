//! Commands in instances over a WebSocket. Errors before the upgrade are normal HTTP replies.

mod relay;

use std::sync::Arc;

use axum::extract::State as Shared;
use axum::extract::ws::WebSocketUpgrade;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse, Response};
use ring_api::errors::ErrorCode;
use ring_api::exec::{LONGEST, PROTOCOL, Started};
use ring_api::query::ExecQuery;
use ring_dispatcher::AgentRequestError;
use ring_proto::agent::v1::{ExecStart, TerminalSize};
use ring_state::{AuditObject, Deployment, Instance, State};
use ring_types::{DeploymentId, Goal, InstanceState};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::find;
use super::stream_auth::StreamAuthorization;
use crate::auth::{Caller, Verb, check_entry};
use crate::body::Id;
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::view::transfer::node_name;
use crate::{App, audit};
pub(super) use relay::ExecRelay;

/// Longest program name in the audit log, in characters.
const PROGRAM: usize = 200;
/// Highest number of unconfirmed output messages for a client without its own window.
const WINDOW: u32 = 32;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(exec_in_deployment), routes!(attach_to_job)]
}

/// Runs a command in a running instance over a WebSocket.
#[utoipa::path(get, path = "/deployments/{id}/exec", tag = "deployments",
    description = "Runs a command in a running instance over a WebSocket with the subprotocol `ring.exec.v1`. All messages are \
        binary. The first byte is the channel: 0 input (from the client), 1 output, 2 error output (from the server), 3 \
        control, with one JSON object of the schema `Control`. A message contains at most 16 KiB of input or output. The server \
        first sends `started` and finally `exit_code` or `error`, then closes the connection. A client may have at most \
        `input_window` input messages without a `taken` message. With `window`, the server sends at most this number of output \
        messages without `taken`.",
    params(("id" = String, Path), ("command" = Vec<String>, Query), ("container" = Option<String>, Query),
        ("stdin" = Option<bool>, Query), ("tty" = Option<bool>, Query),
        ("rows" = Option<u16>, Query, minimum = 1, maximum = 65535),
        ("columns" = Option<u16>, Query, minimum = 1, maximum = 65535),
        ("window" = Option<u32>, Query, minimum = 1, maximum = 64)),
    responses((status = 101, body = ring_api::exec::Control, description = "The command has started."),
        (status = 400, body = ring_api::problem::Problem), (status = 403, body = ring_api::problem::Problem),
        (status = 404, body = ring_api::problem::Problem), (status = 409, body = ring_api::problem::Problem),
        (status = 426, body = ring_api::problem::Problem), (status = 503, body = ring_api::problem::Problem)))]
async fn exec_in_deployment(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
    Query(query): Query,
    upgrade: std::result::Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response> {
    let mut query = ExecQuery::parse(&query)?;
    let mut deployment = &find(&view.state, &caller, id)?;
    if query.container.is_none() && view.state.follows_primary(deployment) {
        let (version, primary) = primary(&view.state, deployment)?;
        (deployment, query.container) = (version, Some(primary.id.to_string()));
    }
    check_entry(&app, &caller, &view.state, &deployment.spec)?;
    if deployment.deleting {
        return Err(ApiError::new(ErrorCode::ObjectState, format!("deployment '{id}' is being deleted")));
    }
    let (instance, others) = choose(&view.state, deployment, query.container.as_deref())?;
    let target = Target { deployment, instance: &instance, others, node: serving_node(&view.state, &instance)? };
    open(&app, (&caller, &request), target, (&query, false), upgrade).await
}

/// Starts a job that waits for its client, and relays its input and output over a WebSocket.
#[utoipa::path(get, path = "/deployments/{id}/attach", tag = "deployments",
    description = "Starts a job from `POST /deployments/{id}/run` with `stdin` or `tty`, with the protocol of `exec`. The reply is \
        409 until the job is prepared. The job fails if no client attaches within a minute after that, or if the client disconnects.",
    params(("id" = String, Path), ("rows" = Option<u16>, Query, minimum = 1, maximum = 65535),
        ("columns" = Option<u16>, Query, minimum = 1, maximum = 65535),
        ("window" = Option<u32>, Query, minimum = 1, maximum = 64)),
    responses((status = 101, body = ring_api::exec::Control, description = "The job has started."),
        (status = 400, body = ring_api::problem::Problem), (status = 403, body = ring_api::problem::Problem),
        (status = 404, body = ring_api::problem::Problem), (status = 409, body = ring_api::problem::Problem),
        (status = 426, body = ring_api::problem::Problem), (status = 503, body = ring_api::problem::Problem)))]
async fn attach_to_job(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
    Query(query): Query,
    upgrade: std::result::Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response> {
    // The options of a command, of which the job has decided the others.
    let ExecQuery { terminal, window, .. } = ExecQuery::parse(&format!("command=job&{query}&tty=true"))?;
    let job = &find(&view.state, &caller, id)?;
    check_entry(&app, &caller, &view.state, &job.spec)?;
    let name = format!("{}/{}", job.spec.namespace, job.spec.name);
    let Some(one_off) = job.spec.one_off.as_deref().filter(|one_off| one_off.is_attached()) else {
        return Err(ApiError::new(ErrorCode::ObjectState, format!("'{name}' waits for no client; use ring exec or ring logs")));
    };
    let (command, terminal) = (job.spec.program().cloned().into_iter().collect(), terminal.filter(|_| one_off.tty));
    let query = ExecQuery { command, container: None, stdin: one_off.stdin, terminal, window };
    let waits = |one: &&Arc<Instance>| one.prepared && one.goal == Goal::Run && one.state < InstanceState::Running;
    let unprepared =
        || ApiError::new(ErrorCode::InstanceNotRunning, format!("job '{name}' has no instance that waits for a client"));
    let instance = view.state.instances_of(id).find(waits).ok_or_else(unprepared)?;
    let target = Target { deployment: job, instance, others: 0, node: serving_node(&view.state, instance)? };
    open(&app, (&caller, &request), target, (&query, true), upgrade).await
}

/// The name of the node of an instance. Fails for a node with another data format, which could misread the request.
pub(super) fn serving_node(state: &State, instance: &Instance) -> Result<String> {
    let name = node_name(state, instance.node);
    if state.node(instance.node).is_some_and(|node| node.has_other_format()) {
        let error = ApiError::new(ErrorCode::ExecRefused, format!("node '{name}' has another data format"));
        return Err(error.hint(&format!("run: ring host upgrade {name}")));
    }
    Ok(name)
}

struct Target<'a> {
    deployment: &'a Deployment,
    instance: &'a Instance,
    /// The number of other running instances.
    others: u32,
    node: String,
}

async fn open(
    app: &App,
    (caller, request): (&Caller, &RequestContext),
    Target { deployment, instance, others, node }: Target<'_>,
    (query, attach): (&ExecQuery, bool),
    upgrade: std::result::Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response> {
    let upgrade = match upgrade {
        Ok(upgrade) => with_protocol(upgrade),
        Err(rejection) => return Ok(not_a_websocket(&rejection)),
    };
    let authorization = StreamAuthorization::new(app, caller, Verb::Write)?.with_deployment(deployment.id);
    let object = audit_object(deployment, instance, query);
    app.record_audit(audit::allowed_record(&request.1, Some(&deployment.spec.namespace), Some(object))).await?;
    let start = ExecStart { attach, ..start(instance, query) };
    let running = app.execs.run(instance.node, start).await.map_err(|error| refused(&node, error))?;
    let started = Started { instance: instance.id, node, others, input_window: running.input_window };
    let relay = ExecRelay {
        running,
        authorization,
        heartbeats: app.heartbeats.clone(),
        stop: app.stop.clone(),
        output_window: query.window,
        failure: (ErrorCode::ExecInterrupted, "the command was interrupted".to_owned()),
    };
    Ok(upgrade.on_upgrade(move |socket| relay.run(socket, started)))
}

/// The audit object of a command. The record is committed before the node gets the request, because a node without a reply may
/// have run the command. Arguments can contain secrets, so only the program is recorded.
fn audit_object(deployment: &Deployment, instance: &Instance, query: &ExecQuery) -> AuditObject {
    let program: String = query.command.iter().take(1).flat_map(|program| program.chars().take(PROGRAM)).collect();
    AuditObject { outcome: format!("asked to run {program} in {}", instance.id), ..super::logs::audit_object(deployment) }
}

fn start(instance: &Instance, query: &ExecQuery) -> ExecStart {
    ExecStart {
        stream: 0,
        instance_id: instance.id.to_string(),
        command: query.command.clone(),
        stdin: query.stdin,
        terminal: query.terminal.map(|size| TerminalSize { rows: size.rows.into(), columns: size.columns.into() }),
        window: query.window.unwrap_or(WINDOW),
        ..ExecStart::default()
    }
}

/// The primary with its version. A command must not reach a standby by chance.
fn primary<'a>(state: &'a State, worker: &'a Deployment) -> Result<(&'a Arc<Deployment>, &'a Instance)> {
    let found = state.primary_of(worker).and_then(|primary| Some((state.deployment(primary.deployment)?, &**primary)));
    found.ok_or_else(|| {
        let detail = format!("deployment '{}/{}' has no primary", worker.spec.namespace, worker.spec.name);
        ApiError::new(ErrorCode::InstanceNotRunning, detail).hint("wait for the election, or select an instance with --slot")
    })
}

/// The instance for the command, and the number of other running instances.
pub(super) fn choose(state: &State, deployment: &Deployment, named: Option<&str>) -> Result<(Arc<Instance>, u32)> {
    let mut found: Vec<_> =
        state.instances_of(deployment.id).filter(|i| named.is_none_or(|n| super::logs::matches_instance(i, n))).collect();
    if let (true, Some(named)) = (found.is_empty(), named) {
        return Err(ApiError::not_found(ErrorCode::InstanceNotFound, named));
    }
    let latest = found
        .iter()
        .max_by_key(|i| (i.created_at, i.id))
        .map(|i| (i.id, if i.state < InstanceState::Running { "still starting" } else { i.state.as_str() }));
    found.retain(|instance| instance.state == InstanceState::Running);
    found.sort_by_key(|instance| (instance.slot, instance.id));
    match (found.as_slice(), named) {
        ([], _) => Err(not_running(state, deployment, latest.map(|(id, state)| format!("; instance {id} is {state}")))),
        ([_, _, ..], Some(named)) => {
            let detail = format!("'{named}' matches {} running instances; use more characters of the id", found.len());
            Err(ApiError::new(ErrorCode::RequestQuery, detail).hint("to select a replica by its number, use --slot"))
        }
        ([first, others @ ..], _) => Ok((Arc::clone(first), others.len() as u32)),
    }
}

fn not_running(state: &State, deployment: &Deployment, also: Option<String>) -> ApiError {
    let (namespace, name) = (&deployment.spec.namespace, &deployment.spec.name);
    // An id means one version, so the client has to select the other one.
    let runs = |other: &&Arc<Deployment>| {
        other.id != deployment.id && state.instances_of(other.id).any(|one| one.state == InstanceState::Running)
    };
    let other = state.deployments_named(namespace, name).find(runs);
    let other = other.map_or_default(|other| format!("; another version runs, which its id {} selects", other.id));
    let detail = format!("deployment '{namespace}/{name}' has no running instance{}{other}", also.unwrap_or_default());
    ApiError::new(ErrorCode::InstanceNotRunning, detail)
}

/// The error of a command that could not start, or whose outcome is unknown.
pub(super) fn refused(node: &str, error: AgentRequestError) -> ApiError {
    let at_node = |code, what: &str| ApiError::new(code, format!("node '{node}': {what}"));
    match error {
        AgentRequestError::NotConnected => {
            at_node(ErrorCode::NodeUnreachable, "it is not connected to an available control node")
        }
        AgentRequestError::NotFound => at_node(ErrorCode::InstanceNotRunning, "the instance no longer runs"),
        AgentRequestError::Refused(reason) => at_node(ErrorCode::ExecRefused, &reason),
        AgentRequestError::Interrupted(reason) => at_node(ErrorCode::ExecInterrupted, &reason),
        AgentRequestError::TimedOut => at_node(ErrorCode::ExecInterrupted, "it did not confirm the start of the command in time"),
    }
}

pub(super) fn with_protocol(upgrade: WebSocketUpgrade) -> WebSocketUpgrade {
    upgrade.protocols([PROTOCOL]).max_message_size(LONGEST).max_frame_size(LONGEST)
}

pub(super) fn not_a_websocket(rejection: &WebSocketUpgradeRejection) -> Response {
    let mut response = ApiError::new(ErrorCode::RequestUpgrade, rejection.body_text()).into_response();
    response.headers_mut().insert(header::UPGRADE, HeaderValue::from_static("websocket"));
    response
}
