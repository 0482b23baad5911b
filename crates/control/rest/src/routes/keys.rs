//! Rotation of the data key.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{KeyRotation, ObjectReply};
use ring_ca::{keyring, rekey};
use ring_state::{Command, NewDataKey, State};
use ring_support::threads::compute;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::App;
use crate::auth::Caller;
use crate::body::Json;
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::StateView;

/// Highest number of unreadable values in a reply.
const NAMED: usize = 20;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(get_data_key_rotation, rotate_data_key)]
}

/// Progress of the data key rotation.
#[utoipa::path(get, path = "/secrets/rotate-key", tag = "secrets", responses((status = 200, body = KeyRotation)))]
async fn get_data_key_rotation(Shared(app): Shared<App>, caller: Caller, view: StateView) -> Result<Json<KeyRotation>> {
    caller.require_all_namespaces()?;
    rotation(&app, view.state).await.map(Json)
}

/// Creates a new data key. The leader then encrypts all values again, while the cluster continues to work.
#[utoipa::path(post, path = "/secrets/rotate-key", tag = "secrets",
    responses((status = 200, body = KeyRotation), (status = 409, body = ring_api::problem::Problem)))]
async fn rotate_data_key(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
) -> Result<Json<ObjectReply<KeyRotation>>> {
    caller.require_all_namespaces()?;
    // The local copy can lack the newest key, so the next id comes from the current state.
    let id = app.store.read().await?.current_key_id().next();
    let sealed = keyring::new_data_key(&app.secret, app.cluster, id)?;
    let (done, state) = app.commit_and_read(&request, Command::RotateDataKey(NewDataKey { id, sealed })).await?;
    Ok(Json(ObjectReply { object: rotation(&app, state).await?, revision: done.revision.0 }))
}

/// Checks all encrypted values. Many values take long, so the check must not block an async thread.
async fn rotation(app: &App, state: State) -> Result<KeyRotation> {
    let secret = app.secret.clone();
    let task = compute(move || {
        let current = state.current_data_key();
        let left: Vec<_> = state.values_with_old_keys().collect();
        KeyRotation {
            key: state.current_key_id().0,
            created_at: current.map(|key| key.created_at),
            done: current.is_none_or(|key| key.settled),
            left: u64::try_from(left.len()).unwrap_or(u64::MAX),
            unreadable: left.iter().take(NAMED).filter_map(|value| rekey::unreadable(&secret, &state, value)).collect(),
        }
    });
    task.await.map_err(|error| ApiError::new(ErrorCode::ServerInternal, error.to_string()))
}
