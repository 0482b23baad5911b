//! Lists and deletes stored images.

mod push;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{Image, NodePlatform, RevisionReply};
use ring_api::query;
use ring_state::{Command, ImageCommand};
use ring_types::NodeStatus;
use ring_types::image::{PREFIX, StoredRef, oci_platform};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::namespaced::namespace_filter;
use crate::auth::Caller;
use crate::body::{Id, Json};
use crate::commit::{RequestContext, parse_name};
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, view};

/// The routes of stored images, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![
        routes!(list_images),
        routes!(list_node_platforms),
        routes!(push::find_missing_blobs),
        routes!(push::upload_blob_part),
        routes!(push::commit_image, delete_image),
    ]
}

/// Lists the visible stored images by namespace and name, newest first.
#[utoipa::path(get, path = "/images", tag = "images", params(("namespace" = Option<String>, Query)),
    responses((status = 200, body = Vec<Image>)))]
async fn list_images(Shared(app): Shared<App>, caller: Caller, view: StateView, Query(query): Query) -> Json<Vec<Image>> {
    let is_wanted = namespace_filter(caller, &query);
    let mut images: Vec<_> =
        view.state.images().filter(|image| is_wanted(&image.namespace) && !image.is_copy() && !image.is_artifacts()).collect();
    images.sort_by_key(|&image| (&image.namespace, &image.name, Reverse(image.pushed)));
    let (copies, mut listed) = (app.blobs.copies(&images).await, Vec::new());
    for of_namespace in images.chunk_by(|a, b| a.namespace == b.namespace) {
        let used = view.state.used_images(&of_namespace[0].namespace);
        listed.extend(of_namespace.iter().map(|image| view::image(image, &used, copies.count(image))));
    }
    Json(listed)
}

/// Lists the platforms of the nodes, the most frequent first. It names no node, so that each client that deploys can read it.
#[utoipa::path(get, path = "/images/platforms", tag = "images", responses((status = 200, body = Vec<NodePlatform>)))]
async fn list_node_platforms(view: StateView) -> Json<Vec<NodePlatform>> {
    let mut found = BTreeMap::<_, NodePlatform>::new();
    for node in view.state.nodes().filter(|node| node.status != NodeStatus::Lost && !node.info.platform.is_empty()) {
        let entry = found.entry(&node.info.platform).or_default();
        (entry.platform, entry.nodes) = (oci_platform(&node.info.platform), entry.nodes + 1);
    }
    let mut platforms: Vec<_> = found.into_values().collect();
    platforms.sort_by_key(|platform| Reverse(platform.nodes));
    Json(platforms)
}

/// Deletes unused stored images. An image with further tags only loses the named tag.
#[utoipa::path(delete, path = "/namespaces/{name}/images", tag = "images",
    params(("name" = String, Path), ("image" = String, Query, description = "NAME:TAG, NAME@DIGEST, or NAME for all its images")),
    responses((status = 200, body = RevisionReply), (status = 409, body = ring_api::problem::Problem)))]
async fn delete_image(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(namespace): Id<String>,
    Query(query): Query,
) -> Result<Json<RevisionReply>> {
    let namespace = parse_name("namespace", &namespace)?;
    caller.require_namespace(&namespace)?;
    let image = query::value(&query, "image").unwrap_or_default();
    image.parse::<StoredRef>().map_err(|why| ApiError::new(ErrorCode::RequestQuery, format!("image: {why}")))?;
    let image = image.strip_prefix(PREFIX).unwrap_or(&image).to_owned();
    let done = app.commit(&request, Command::Image(ImageCommand::Delete { namespace, image })).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}
