//! The disks of nodes and the clean-up of their images. The control node sends these requests to the agents.

use std::time::Duration;

use axum::extract::State as Shared;
use futures::{StreamExt as _, stream};
use ring_api::errors::ErrorCode;
use ring_api::model::{NodeDisk, PruneImages, PrunedImage, PrunedImages};
use ring_api::query;
use ring_dispatcher::AgentRequestError;
use ring_proto::agent::v1::{self as wire, question};
use ring_state::AuditObject;
use ring_types::{NodeId, NodeStatus, Timestamp};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, audit};

/// Longest wait for all agents. They answer from memory, and `ring nodes` waits for this reply.
const DISKS_TIMEOUT: Duration = Duration::from_secs(1);
/// Highest number of concurrent requests to agents.
const MAX_CONCURRENT: usize = 128;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_node_disks), routes!(prune_node_images)]
}

/// Size and free space of the disks of the nodes. Nodes that do not answer within one second are missing.
#[utoipa::path(get, path = "/nodes/disks", tag = "nodes", params(("node" = Option<String>, Query, description = "Name or id")),
    responses((status = 200, body = Vec<NodeDisk>)))]
async fn list_node_disks(Shared(app): Shared<App>, view: StateView, Query(query): Query) -> Json<Vec<NodeDisk>> {
    let only = query::value(&query, "node");
    let ready = view.state.nodes().filter(|node| node.status == NodeStatus::Ready).map(|node| (node.id, node.name.to_string()));
    let nodes: Vec<_> =
        ready.filter(|(id, name)| only.as_ref().is_none_or(|only| only == name || *only == id.to_string())).collect();
    let agents = &app.agents;
    let requests = stream::iter(nodes).map(|(id, name)| async move {
        let disks = agents.disks(id).await.unwrap_or_default();
        disks.into_iter().map(|one| disk(&name, one)).collect::<Vec<_>>()
    });
    let mut disks = requests.buffer_unordered(MAX_CONCURRENT).take_until(tokio::time::sleep(DISKS_TIMEOUT)).concat().await;
    disks.sort_by(|a, b| a.node.cmp(&b.node));
    Json(disks)
}

fn disk(node: &str, from: wire::Disk) -> NodeDisk {
    let mut disk = NodeDisk::default();
    (disk.node, disk.path, disk.pressure) = (node.to_owned(), from.path, from.pressure);
    (disk.total_bytes, disk.free_bytes) = (from.total_bytes, from.free_bytes);
    disk
}

/// Deletes the unused images that ring has pulled on a node. The reply comes within about five seconds. If `done` is false, repeat
/// the request with `follow`.
#[utoipa::path(post, path = "/nodes/{id}/prune", tag = "nodes", params(("id" = String, Path)), request_body = PruneImages,
    responses((status = 200, body = PrunedImages), (status = 409, body = ring_api::problem::Problem),
        (status = 503, body = ring_api::problem::Problem)))]
async fn prune_node_images(
    Shared(app): Shared<App>,
    view: StateView,
    request: RequestContext,
    Id(id): Id<NodeId>,
    Body(body): Body<PruneImages>,
) -> Result<Json<PrunedImages>> {
    let name = view.state.node(id).ok_or_else(|| ApiError::not_found(ErrorCode::NodeNotFound, id))?.name.to_string();
    if !body.dry_run && body.follow.is_none() {
        let outcome = if body.all { "all images" } else { "" }.to_owned();
        let object = AuditObject { kind: "node".to_owned(), name: name.clone(), id: id.to_string(), outcome };
        app.record_audit(audit::allowed_record(&request.1, None, Some(object))).await?;
    }
    let question = question::PruneImages { all: body.all, dry_run: body.dry_run, follow: body.follow };
    let progress = app.agents.prune_images(id, question).await.map_err(|error| {
        let code =
            if matches!(error, AgentRequestError::Refused(_)) { ErrorCode::ObjectState } else { ErrorCode::NodeUnreachable };
        ApiError::new(code, format!("cannot clean up the images of node '{name}': {error}"))
            .hint("check that the agent of the node runs and is up to date, then try again")
    })?;
    let mut reply = PrunedImages::default();
    (reply.id, reply.done, reply.count) = (progress.id, progress.done, progress.image_count);
    (reply.freed_bytes, reply.errors) = (progress.freed_bytes, progress.errors);
    reply.images = progress.images.into_iter().map(image).collect();
    Ok(Json(reply))
}

fn image(from: wire::PrunedImage) -> PrunedImage {
    let mut image = PrunedImage::default();
    (image.runtime, image.name, image.size_bytes) = (from.runtime, from.name, from.size_bytes);
    image.last_used = from.last_used_ms.map(Timestamp);
    image
}
