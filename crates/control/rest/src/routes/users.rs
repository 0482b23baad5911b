//! Requests for users.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use axum::extract::{ConnectInfo, State as Shared};
use ring_api::errors::ErrorCode;
use ring_api::model::{self, ChangePassword, ChangeUser, CreateUser, DeletedUser, ObjectReply};
use ring_ca::ids;
use ring_state::{Command, NewUser, Role, UserUpdate};
use ring_store::Committed;
use ring_types::{Name, Rule, UserId};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::login::check_password;
use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::commit::{self, RequestContext};
use crate::error::{ApiError, Result};
use crate::state_view::StateView;
use crate::{App, view};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![
        routes!(list_users, create_user),
        routes!(get_own_user),
        routes!(get_user, update_user, delete_user),
        routes!(change_own_password),
    ]
}

/// Lists the users.
#[utoipa::path(get, path = "/users", tag = "users", responses((status = 200, body = Vec<model::User>)))]
async fn list_users(view: StateView) -> Json<Vec<model::User>> {
    let mut users: Vec<_> = view.state.users().map(|u| view::account(u)).collect();
    users.sort_by(|a, b| a.username.cmp(&b.username));
    Json(users)
}

/// The user of the request.
#[utoipa::path(get, path = "/users/me", tag = "users", responses((status = 200, body = model::User)))]
async fn get_own_user(caller: Caller) -> Json<model::User> {
    Json(view::own_account(&caller))
}

/// One user.
#[utoipa::path(get, path = "/users/{id}", tag = "users", params(("id" = String, Path)), responses((status = 200, body = model::User)))]
async fn get_user(view: StateView, Id(id): Id<UserId>) -> Result<Json<model::User>> {
    view.state.user(id).map(|u| Json(view::account(u))).ok_or_else(|| ApiError::not_found(ErrorCode::UserNotFound, id))
}

/// Creates a user. Its role must not have permissions that the caller lacks.
#[utoipa::path(post, path = "/users", tag = "users", request_body = CreateUser,
    responses((status = 200, body = model::User), (status = 409, body = ring_api::problem::Problem)))]
async fn create_user(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Body(body): Body<CreateUser>,
) -> Result<Json<ObjectReply<model::User>>> {
    caller.require_rights_of(view::role_of(body.role))?;
    let username = commit::parse_name("username", &body.username)?;
    let (role, namespaces) = (view::role_of(body.role), parse_namespaces(&body.namespaces)?);
    check_limit(&username, role, &namespaces)?;
    let password_hash = app.passwords().hash(body.password).await?;
    let id = UserId(ids::derive(request.0, "user"));
    let command = Command::CreateUser(NewUser { id, username, password_hash, role, namespaces });
    let done = app.commit(&request, command).await?;
    user_reply(&app, id, &done).await
}

fn parse_namespaces(names: &[String]) -> Result<Vec<Name>> {
    let sorted: Result<BTreeSet<_>> = names.iter().map(|name| commit::parse_name("namespaces", name)).collect();
    Ok(sorted?.into_iter().collect())
}

fn check_limit(username: &Name, role: Role, namespaces: &[Name]) -> Result<()> {
    if role != Role::Admin || namespaces.is_empty() {
        return Ok(());
    }
    let message =
        format!("user '{username}': an administrator has all namespaces; use the role operator, or give it all of them");
    Err(ApiError::violation("namespaces", "user.namespaces", Rule::Mismatch, message))
}

/// Changes a user. Only an administrator can change passwords and other administrators. A new password ends the login sessions of
/// the user. A new role also revokes its API tokens.
#[utoipa::path(put, path = "/users/{id}", tag = "users", params(("id" = String, Path)), request_body = ChangeUser,
    responses((status = 200, body = model::User), (status = 409, body = ring_api::problem::Problem)))]
async fn update_user(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<UserId>,
    Body(body): Body<ChangeUser>,
) -> Result<Json<ObjectReply<model::User>>> {
    if body.password.is_some() {
        caller.require_administrator("set the password of another user")?;
    }
    may_change(&app, &caller, id, "change an administrator").await?;
    let (role, namespaces) = (body.role.map(view::role_of), body.namespaces.as_deref().map(parse_namespaces).transpose()?);
    let mut expected_version = None;
    if (role.is_some() || namespaces.is_some())
        && let Some(user) = app.store.read().await?.user(id)
    {
        let role = role.unwrap_or(user.role);
        caller.require_rights_of(role)?;
        check_limit(&user.username, role, namespaces.as_deref().unwrap_or(&user.namespaces))?;
        // Both checks rely on the fields that the request keeps.
        expected_version = Some(user.version);
    }
    let username = body.username.as_deref().map(|name| commit::parse_name("username", name)).transpose()?;
    let password_hash = match body.password {
        Some(password) => Some(app.passwords().hash(password).await?),
        None => None,
    };
    let update = UserUpdate {
        id,
        username,
        password_hash,
        role,
        all_namespaces: namespaces.as_ref().is_some_and(Vec::is_empty),
        namespaces: namespaces.unwrap_or_default(),
        revoke_tokens: body.revoke_tokens,
        expected_version,
    };
    let done = app.commit(&request, Command::UpdateUser(update)).await?;
    user_reply(&app, id, &done).await
}

/// Changes the password of the caller. All its login sessions end, including the current one.
#[utoipa::path(post, path = "/users/me/password", tag = "users", request_body = ChangePassword,
    responses((status = 200, body = model::User), (status = 403, body = ring_api::problem::Problem),
        (status = 429, body = ring_api::problem::Problem)))]
async fn change_own_password(
    Shared(app): Shared<App>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    caller: Caller,
    request: RequestContext,
    Body(body): Body<ChangePassword>,
) -> Result<Json<ObjectReply<model::User>>> {
    if caller.token.identity.is_some() {
        return Err(ApiError::forbidden("a login through a trust rule has no password in ring").hint("change it at the issuer"));
    }
    let (id, username) = (caller.user.id, caller.user.username.as_str());
    let state = app.store.read().await?;
    let current = state.user(id).map(|user| user.password_hash.clone());
    // Without the login limits, a stolen token could be used to guess the password.
    if !check_password(&app, from, username, current, body.current_password).await? {
        return Err(ApiError::forbidden("the current password is wrong")
            .hint("an administrator can set a new one: ring user update USER --password -"));
    }
    let password_hash = Some(app.passwords().hash(body.new_password).await?);
    let expected_version = state.user(id).map(|user| user.version);
    let update = UserUpdate { password_hash, revoke_tokens: body.revoke_tokens, expected_version, ..UserUpdate::of(id) };
    let done = app.commit(&request, Command::UpdateUser(update)).await?;
    user_reply(&app, id, &done).await
}

/// Only administrators can change and delete administrators. The role may have changed just now, so the check uses the current
/// state.
async fn may_change(app: &App, caller: &Caller, id: UserId, what: &str) -> Result<()> {
    if caller.is_administrator() {
        return Ok(());
    }
    let state = app.store.read().await?;
    let target = state.user(id).map(|user| user.role);
    if target == Some(Role::Admin) { caller.require_administrator(what) } else { Ok(()) }
}

async fn user_reply(app: &App, id: UserId, done: &Committed) -> Result<Json<ObjectReply<model::User>>> {
    let state = app.wait_applied(done).await?;
    let user = state.user(id).ok_or_else(|| ApiError::not_found(ErrorCode::UserNotFound, id))?;
    Ok(Json(ObjectReply { object: view::account(user), revision: done.revision.0 }))
}

/// Deletes a user and its tokens. The last administrator cannot be deleted.
#[utoipa::path(delete, path = "/users/{id}", tag = "users", params(("id" = String, Path)),
    responses((status = 200, body = DeletedUser), (status = 409, body = ring_api::problem::Problem)))]
async fn delete_user(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<UserId>,
) -> Result<Json<DeletedUser>> {
    may_change(&app, &caller, id, "delete an administrator").await?;
    let before = app.store.read().await?;
    // A login session has no name.
    let mut revoked_tokens: Vec<_> =
        before.tokens_of(id).map(|token| token.name.clone()).filter(|name| !name.is_empty()).collect();
    revoked_tokens.sort();
    let done = app.commit(&request, Command::DeleteUser { id }).await?;
    Ok(Json(DeletedUser { revoked_tokens, revision: done.revision.0 }))
}
