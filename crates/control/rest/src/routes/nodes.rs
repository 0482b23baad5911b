//! Requests for nodes.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{DrainRequest, NodeDetails, NodePatch, ObjectReply, RevisionReply};
use ring_api::query;
use ring_state::{Command, NodeUpdate};
use ring_types::{Consequence, ConsequenceKind, Name, NodeId, Rule, Span};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, view};

/// Longest time for jobs on a drained node if the request contains no deadline.
const DRAIN_DEADLINE: Span = Span::seconds(3600);
const MAX_DRAIN_DEADLINE: Span = Span::seconds(30 * 24 * 3600);

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_nodes), routes!(get_own_node), routes!(get_node, update_node, remove_node)]
}

/// Lists the nodes with their problems.
#[utoipa::path(get, path = "/nodes", tag = "nodes", responses((status = 200, body = Vec<NodeDetails>)))]
async fn list_nodes(caller: Caller, view: StateView) -> Json<Vec<NodeDetails>> {
    let mut nodes: Vec<_> = view.state.nodes().map(|n| view::node_details(&view.state, n, &caller)).collect();
    nodes.sort_by(|a, b| a.node.name.cmp(&b.node.name));
    Json(nodes)
}

/// The node on the host of the control node that serves the request.
#[utoipa::path(get, path = "/node/get", tag = "nodes", responses((status = 200, body = NodeDetails)))]
async fn get_own_node(Shared(app): Shared<App>, caller: Caller, view: StateView) -> Result<Json<NodeDetails>> {
    let node = app.node.and_then(|id| view.state.node(id));
    let missing = || ApiError::new(ErrorCode::NodeNotFound, format!("control node '{}' does not run instances", app.name));
    node.map(|n| Json(view::node_with_data(&view.state, n, &caller))).ok_or_else(missing)
}

/// One node with its problems and data.
#[utoipa::path(get, path = "/nodes/{id}", tag = "nodes", params(("id" = String, Path)), responses((status = 200, body = NodeDetails)))]
async fn get_node(caller: Caller, view: StateView, Id(id): Id<NodeId>) -> Result<Json<NodeDetails>> {
    let node = view.state.node(id).ok_or_else(|| ApiError::not_found(ErrorCode::NodeNotFound, id))?;
    Ok(Json(view::node_with_data(&view.state, node, &caller)))
}

/// Changes the labels of a node, cordons, drains or admits it, or declares it lost. On a ready node, `lost` applies to the
/// instances of the runtimes that do not answer.
#[utoipa::path(patch, path = "/nodes/{id}", tag = "nodes", params(("id" = String, Path)), request_body = NodePatch,
    responses((status = 200, body = NodeDetails)))]
async fn update_node(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(node): Id<NodeId>,
    Body(patch): Body<NodePatch>,
) -> Result<Json<ObjectReply<NodeDetails>>> {
    if patch.admit {
        caller.require_administrator("admit nodes")?;
    }
    // The new labels depend on the current ones, so this needs the current state.
    let state = app.store.read().await?;
    let known = state.node(node).ok_or_else(|| ApiError::not_found(ErrorCode::NodeNotFound, node))?;
    let mut labels = known.labels.clone();
    for (key, value) in &patch.labels {
        match value {
            Some(value) => drop(labels.insert(key.clone(), value.clone())),
            None => drop(labels.remove(key)),
        }
    }
    let labels = (!patch.labels.is_empty()).then_some(labels);
    let drain = patch.drain.map(deadline).transpose()?;
    let command = Command::UpdateNode(NodeUpdate {
        node,
        labels,
        schedulable: patch.schedulable,
        drain,
        lost: patch.lost,
        until_return: false,
        shutdown: false,
        admit: patch.admit,
    });
    let mut consequences = if drain.is_some() { state.consequences_of(command.clone(), app.store.now()) } else { Vec::new() };
    consequences.retain(|one| is_visible(&caller, one));
    let (done, state) = app.commit_and_read(&request, command).await?;
    let node = state.node(node).ok_or_else(|| ApiError::not_found(ErrorCode::NodeNotFound, node))?;
    let mut object = view::node_with_data(&state, node, &caller);
    object.consequences = consequences;
    Ok(Json(ObjectReply { object, revision: done.revision.0 }))
}

/// The objects of a drain are deployments.
fn is_visible(caller: &Caller, consequence: &Consequence) -> bool {
    let namespace = consequence.object.split_once('/').and_then(|(namespace, _)| Name::new(namespace).ok());
    namespace.is_some_and(|namespace| caller.may_access_namespace(&namespace))
}

fn deadline(drain: DrainRequest) -> Result<Span> {
    let deadline = drain.deadline.unwrap_or(DRAIN_DEADLINE);
    if deadline > MAX_DRAIN_DEADLINE {
        let message = format!("drain.deadline must be at most {MAX_DRAIN_DEADLINE}, not {deadline}");
        return Err(ApiError::violation("drain.deadline", "node.drain.deadline", Rule::Invalid, message));
    }
    Ok(deadline)
}

/// Removes a node from the cluster permanently. Its instances count as lost. A node with data needs `abandon_data`.
#[utoipa::path(delete, path = "/nodes/{id}", tag = "nodes", params(("id" = String, Path), ("abandon_data" = Option<bool>, Query)),
    responses((status = 200, body = RevisionReply), (status = 409, body = ring_api::problem::Problem)))]
async fn remove_node(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(node): Id<NodeId>,
    Query(query): Query,
) -> Result<Json<RevisionReply>> {
    let abandons = query::flag(&query, "abandon_data")?;
    let request = if abandons { request.accepting(ConsequenceKind::DataHidden) } else { request };
    let state = app.store.read().await?;
    let mut hint = "to continue without this data, add --abandon-data (REST: abandon_data=true)".to_owned();
    // A repeated request finds no node, and gets the reply of its first attempt.
    if let Some(details) = state.node(node).map(|known| view::node_with_data(&state, known, &caller)) {
        // The refusal would name the data of other namespaces, and the removal would take it from them.
        if details.data.len() < state.data_on(node).len() {
            caller.require_all_namespaces()?;
        }
        hint.extend(
            details.control_node.map(|name| format!(". The host also stays a control node until: ring cluster remove {name}")),
        );
    }
    let done = app.commit(&request, Command::RemoveNode { node }).await.map_err(|error| error.hint_for_losses(&hint))?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}
