//! The three requests of a push. Only the commit enters the log and the audit log, because the others can be repeated safely.

use std::collections::BTreeMap;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State as Shared};
use ring_api::errors::ErrorCode;
use ring_api::model::{BlobUpload, CommitImage, FindMissingBlobs, ImageCommit};
use ring_api::query;
use ring_image_store::{BlobKey, Part, Prepared};
use ring_state::{Command, ImageCommand, PushImage, State};
use ring_types::image::{MAX_NAME, is_name, is_tag};
use ring_types::{Name, Rule};

use crate::auth::{Caller, Resource, Verb};
use crate::body::{Body, Id, Json, Raw};
use crate::commit::{RequestContext, parse_name};
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, view};

const MAX_DIGESTS: usize = 1_000;
const _: () = assert!(Part::MAX_BYTES == BlobUpload::PART_BYTES);

/// Each request has the checks of the commit, so that a client fails before its upload.
fn writable_namespace(caller: &Caller, state: &State, name: &str) -> Result<Name> {
    let namespace = parse_name("namespace", name)?;
    caller.require_namespace(&namespace)?;
    if state.namespace(&namespace).is_none() {
        caller.require(Verb::Write, Resource::Namespaces)?;
    }
    Ok(namespace)
}

fn uploads(missing: BTreeMap<BlobKey, u64>) -> Vec<BlobUpload> {
    missing.into_iter().map(|(key, offset)| BlobUpload::new(key.digest().to_owned(), offset)).collect()
}

/// Returns the blobs that the namespace lacks, and where their uploads continue.
#[utoipa::path(post, path = "/namespaces/{name}/blobs", tag = "images", params(("name" = String, Path)),
    request_body = FindMissingBlobs, responses((status = 200, body = Vec<BlobUpload>)))]
pub(super) async fn find_missing_blobs(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    Id(namespace): Id<String>,
    Body(body): Body<FindMissingBlobs>,
) -> Result<Json<Vec<BlobUpload>>> {
    let namespace = writable_namespace(&caller, &view.state, &namespace)?;
    if body.digests.len() > MAX_DIGESTS {
        let message = format!("at most {MAX_DIGESTS} digests are allowed; use several requests");
        return Err(ApiError::violation("digests", "image.digests", Rule::TooMany, message));
    }
    Ok(Json(uploads(app.blobs.missing(&namespace, &body.digests).await?)))
}

/// Uploads one zstd frame with at most 2 MiB of a blob. The reply has the offset of the next part.
#[utoipa::path(put, path = "/namespaces/{name}/blobs/{digest}", tag = "images",
    params(("name" = String, Path), ("digest" = String, Path),
        ("size" = u64, Query, description = "Uncompressed bytes of the blob"),
        ("offset" = u64, Query, description = "Uncompressed bytes before this part")),
    request_body(content = String, content_type = "application/octet-stream"),
    responses((status = 200, body = BlobUpload), (status = 409, body = ring_api::problem::Problem)))]
pub(super) async fn upload_blob_part(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    path: std::result::Result<Path<(String, String)>, PathRejection>,
    Query(query): Query,
    Raw(frame): Raw,
) -> Result<Json<BlobUpload>> {
    let Path((namespace, digest)) = path.map_err(|error| ApiError::new(ErrorCode::RequestPath, error.body_text()))?;
    let key = BlobKey::new(&writable_namespace(&caller, &view.state, &namespace)?, &digest)?;
    let number = |name| {
        let absent = || ApiError::new(ErrorCode::RequestQuery, format!("{name} is missing: add it as uncompressed bytes"));
        query::parse_query_value::<u64>(&query, name)?.ok_or_else(absent)
    };
    let part = Part { blob_size: number("size")?, offset: number("offset")?, frame: frame.into() };
    Ok(Json(BlobUpload::new(digest, app.blobs.upload(&key, part).await?)))
}

/// Adds an image when a quorum has stored its blobs. Repeat the request if the reply has neither `image` nor `missing` blobs.
#[utoipa::path(post, path = "/namespaces/{name}/images", tag = "images", request_body = CommitImage,
    params(("name" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = ImageCommit), (status = 409, body = ring_api::problem::Problem)))]
pub(super) async fn commit_image(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Id(namespace): Id<String>,
    Body(body): Body<CommitImage>,
) -> Result<Json<ImageCommit>> {
    let namespace = writable_namespace(&caller, &view.state, &namespace)?;
    check_names(&body)?;
    let mut reply = ImageCommit::default();
    if let Some(from) = &body.from
        && !copy_blobs(&app, &caller, from, &namespace, &body.digest).await?
    {
        return Ok(Json(reply));
    }
    match app.blobs.prepare(&BlobKey::new(&namespace, &body.digest)?).await? {
        Prepared::Copying => {}
        Prepared::Missing(missing) => reply.missing = uploads(missing),
        Prepared::Stored { contents, platform, copies, hold } => {
            let push = PushImage { namespace: namespace.clone(), name: body.name.clone(), tag: body.tag, platform, contents };
            let done = app.commit_and_read(&request, Command::Image(ImageCommand::Push(Box::new(push)))).await;
            if done.as_ref().err().is_none_or(ApiError::is_rejected_by_log) {
                app.blobs.release(hold).await;
            }
            let (_, state) = done?;
            let image = state.images_named(&namespace, &body.name).find(|image| image.contents.digest == body.digest);
            let deleted = || {
                ApiError::new(
                    ErrorCode::ObjectConflict,
                    format!("image '{}' was deleted after its push; push it again", body.name),
                )
            };
            reply.image = Some(view::image(image.ok_or_else(deleted)?, &state.used_images(&namespace), Some(copies)));
        }
    }
    Ok(Json(reply))
}

/// Returns false if the copy needs another request.
async fn copy_blobs(app: &App, caller: &Caller, from: &str, to: &Name, digest: &str) -> Result<bool> {
    let from = parse_name("from", from)?;
    caller.require_namespace(&from)?;
    caller.require(Verb::Read, Resource::Deployments)?;
    let image = app.store.read().await?.images_in(&from).find(|image| image.contents.digest == digest).cloned();
    let missing = || format!("namespace '{from}' has no image {digest:.80}; see `ring image list -n {from}`");
    let image = image.ok_or_else(|| ApiError::new(ErrorCode::ObjectState, missing()))?;
    Ok(app.blobs.copy_image(&image, to).await?)
}

fn check_names(body: &CommitImage) -> Result<()> {
    let (field, characters) = if !is_name(&body.name) {
        ("name", "lower-case letters and digits, with '-', '_', '.' or '/' between them")
    } else if !body.tag.as_deref().is_none_or(is_tag) {
        ("tag", "letters, digits, '-', '_' and '.'")
    } else {
        return Ok(());
    };
    Err(ApiError::violation(field, &format!("image.{field}"), Rule::Invalid, format!("write at most {MAX_NAME} {characters}")))
}
