//! Requests for nodes.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{self, DrainRequest, NodePatch, ObjectReply, RevisionReply};
use ring_state::{Command, NodeUpdate};
use ring_types::{NodeId, Rule, Span};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::App;
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::StateView;
use crate::view;

/// Longest time for jobs on a drained node if the request contains no deadline.
const DRAIN_DEADLINE: Span = Span::seconds(3600);
const MAX_DRAIN_DEADLINE: Span = Span::seconds(30 * 24 * 3600);

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_nodes), routes!(get_own_node), routes!(get_node, update_node, remove_node)]
}

/// Lists the nodes.
#[utoipa::path(get, path = "/nodes", tag = "nodes", responses((status = 200, body = Vec<model::Node>)))]
async fn list_nodes(view: StateView) -> Json<Vec<model::Node>> {
    let mut nodes: Vec<_> = view.state.nodes().map(|n| view::node(&view.state, n)).collect();
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    Json(nodes)
}

/// The node on the host of the control node that serves the request.
#[utoipa::path(get, path = "/node/get", tag = "nodes", responses((status = 200, body = model::Node)))]
async fn get_own_node(Shared(app): Shared<App>, view: StateView) -> Result<Json<model::Node>> {
    let node = app.node.and_then(|id| view.state.node(id));
    let missing = || ApiError::new(ErrorCode::NodeNotFound, format!("control node '{}' does not run instances", app.name));
    node.map(|n| Json(view::node(&view.state, n))).ok_or_else(missing)
}

/// One node.
#[utoipa::path(get, path = "/nodes/{id}", tag = "nodes", params(("id" = String, Path)), responses((status = 200, body = model::Node)))]
async fn get_node(view: StateView, Id(id): Id<NodeId>) -> Result<Json<model::Node>> {
    view.state.node(id).map(|n| Json(view::node(&view.state, n))).ok_or_else(|| ApiError::not_found(ErrorCode::NodeNotFound, id))
}

/// Changes the labels of a node, cordons or drains it, or declares an unreachable node lost.
#[utoipa::path(patch, path = "/nodes/{id}", tag = "nodes", params(("id" = String, Path)), request_body = NodePatch,
    responses((status = 200, body = model::Node)))]
async fn update_node(
    Shared(app): Shared<App>,
    request: RequestContext,
    Id(node): Id<NodeId>,
    Body(patch): Body<NodePatch>,
) -> Result<Json<ObjectReply<model::Node>>> {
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
    });
    let (done, state) = app.commit_and_read(&request, command).await?;
    let node = state.node(node).ok_or_else(|| ApiError::not_found(ErrorCode::NodeNotFound, node))?;
    Ok(Json(ObjectReply { object: view::node(&state, node), revision: done.revision.0 }))
}

fn deadline(drain: DrainRequest) -> Result<Span> {
    let deadline = drain.deadline.unwrap_or(DRAIN_DEADLINE);
    if deadline > MAX_DRAIN_DEADLINE {
        let message = format!("drain.deadline must be at most {MAX_DRAIN_DEADLINE}, not {deadline}");
        return Err(ApiError::violation("drain.deadline", "node.drain.deadline", Rule::Invalid, message));
    }
    Ok(deadline)
}

/// Removes a node from the cluster permanently. Its instances count as lost.
#[utoipa::path(delete, path = "/nodes/{id}", tag = "nodes", params(("id" = String, Path)), responses((status = 200, body = RevisionReply)))]
async fn remove_node(Shared(app): Shared<App>, request: RequestContext, Id(node): Id<NodeId>) -> Result<Json<RevisionReply>> {
    let done = app.commit(&request, Command::RemoveNode { node }).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}
