//! Orders the changes of a password below cluster version 6, whose commands have no condition.
//!
//! The log applies each request id once. So all changes that have checked the same password share an id, and a reset uses it up.

use ring_ca::ids;
use ring_state::{Account, Command, State, UserUpdate};
use ring_store::{Committed, ProposeError, ReadError, Store};
use ring_types::{Feature, RequestId};

/// The new password may not be the valid one.
#[derive(Debug, thiserror::Error)]
pub enum PasswordError {
    #[error("another request has just changed the password of this user, so the one of this request is not valid")]
    Overtaken,
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// The request id for a change by a caller that has proven the current password. None if the command can carry its condition.
pub fn password_change_id(state: &State, user: &Account) -> Option<RequestId> {
    // The salt makes each stored hash unique.
    let parts: [&[u8]; 3] = [b"password", user.id.0.as_bytes(), user.password_hash.as_bytes()];
    (!state.has(Feature::ConditionalUserUpdates)).then(|| ids::request_id(&parts))
}

/// Ensures that a committed password is the stored one, and that no caller with the password of `before` can replace it.
///
/// # Errors
/// If another change has won, or if the cluster does not answer.
pub async fn confirm_password(store: &Store, before: &State, update: &UserUpdate, done: &Committed) -> Result<(), PasswordError> {
    // A repeated request has changed nothing, and must not use up the id of the current password.
    let is_new = update.password_hash.is_some() && done.revision > before.revision();
    let Some(user) = before.user(update.id).filter(|_| is_new) else { return Ok(()) };
    let Some(id) = password_change_id(before, user) else { return Ok(()) };
    store.propose(id, Command::RevokeTokens { ids: Vec::new() }).await?;
    let is_stored = store.read().await?.user(user.id).map(|now| &now.password_hash) == update.password_hash.as_ref();
    if is_stored { Ok(()) } else { Err(PasswordError::Overtaken) }
}
