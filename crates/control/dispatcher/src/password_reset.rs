//! Resets the password of a user without a login, so that it works when all passwords are lost. The caller needs the
//! certificate of a control node, and therefore its data directory.

use std::net::SocketAddr;

use argon2::PasswordHash;
use ring_proto::cluster::v1::{ResetPasswordReply, ResetPasswordRequest};
use ring_state::{AuditContext, AuditedCommand, Command, Reply, State, UserUpdate};
use ring_store::Store;
use ring_types::{MemberId, Name};
use tonic::Status;

use ring_ca::ids;

/// Sets the password from the request and ends the login sessions of the user. `by` is the control node whose certificate the
/// caller has.
pub(super) async fn reset_password(
    store: &Store,
    by: MemberId,
    from: SocketAddr,
    request: &ResetPasswordRequest,
) -> Result<ResetPasswordReply, Status> {
    let hash = PasswordHash::new(&request.password_hash).map_err(|_| Status::invalid_argument("invalid password hash"))?;
    if hash.algorithm != argon2::ARGON2ID_IDENT {
        return Err(Status::invalid_argument("the password hash is not argon2id"));
    }
    let state = store.read().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let named = Name::new(&request.username).ok().and_then(|name| state.user_named(&name).cloned());
    let user = named.ok_or_else(|| Status::not_found(format!("user '{}' not found", request.username)))?;
    let update = UserUpdate {
        id: user.id,
        username: None,
        password_hash: Some(request.password_hash.clone()),
        role: None,
        namespaces: Vec::new(),
        all_namespaces: false,
        revoke_tokens: false,
        expected_version: None,
    };
    let audited = AuditedCommand {
        author: None,
        accepted: None,
        note: note(&state, store, by, from),
        command: Box::new(Command::UpdateUser(update)),
    };
    let done = store.propose(ids::random_request_id(), Command::Audited(Box::new(audited))).await;
    let done = done.map_err(|error| Status::unavailable(error.to_string()))?;
    if let Reply::Refused(refusal) = &done.reply {
        return Err(Status::failed_precondition(refusal.to_string()));
    }
    Ok(ResetPasswordReply {})
}

/// The audit log names the host instead of a user. User names have no spaces, so the entry is unambiguous.
fn note(state: &State, store: &Store, by: MemberId, from: SocketAddr) -> AuditContext {
    let name = |id: MemberId| state.member(id).map_or_else(|| id.to_string(), |member| member.name.to_string());
    AuditContext {
        user: format!("host {}", name(by)),
        address: from.ip().to_canonical().to_string(),
        ..AuditContext::for_system("user.reset_password", "", name(store.status().id))
    }
}
