//! Changes of users, login sessions and API tokens.

use ring_types::{Name, Revision, Timestamp, TokenId, UserId};

use crate::{Role, Scope, TrustedIdentity};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewUser {
    pub id: UserId,
    /// Login name.
    pub username: Name,
    /// Password hash, argon2id as PHC string.
    pub password_hash: String,
    pub role: Role,
    /// Empty for all.
    pub namespaces: Vec<Name>,
}

/// A change of a user. None leaves a field unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserUpdate {
    pub id: UserId,
    /// New login name.
    pub username: Option<Name>,
    pub password_hash: Option<String>,
    /// New role. This revokes all tokens of the user.
    pub role: Option<Role>,
    /// New namespaces, unless the list is empty. This revokes all tokens of the user.
    pub namespaces: Vec<Name>,
    /// Removes the limit to namespaces.
    pub all_namespaces: bool,
    /// Also revokes the API tokens.
    pub revoke_tokens: bool,
    /// The version of the user whose password the caller has proved. Any other version rejects the change.
    pub expected_version: Option<Revision>,
}

impl UserUpdate {
    /// Changes nothing.
    pub const fn of(id: UserId) -> Self {
        Self {
            id,
            username: None,
            password_hash: None,
            role: None,
            namespaces: Vec::new(),
            all_namespaces: false,
            revoke_tokens: false,
            expected_version: None,
        }
    }
}

/// A login session or an API token. The state contains only its hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiToken {
    pub id: TokenId,
    /// The user or the trust rule that owns the token.
    pub user: UserId,
    /// Name of an API token. It is empty for a login session.
    pub name: String,
    /// SHA-256 of the token.
    pub hash: [u8; 32],
    /// Permissions of the token. Empty for all permissions of the user.
    pub scopes: Vec<Scope>,
    /// Namespaces that the token can access. Empty for all.
    pub namespaces: Vec<Name>,
    /// Creation time.
    pub created_at: Timestamp,
    /// Expiry time.
    pub expires_at: Option<Timestamp>,
    /// Time of the last use, accurate to about a minute. None for unused tokens and login sessions.
    pub last_used_at: Option<Timestamp>,
    /// Only the token of a trust rule has one.
    pub identity: Option<TrustedIdentity>,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

/// A new secret for a token. Its name, scopes, namespaces and expiry stay the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TokenRotation {
    pub id: TokenId,
    /// SHA-256 of the new token.
    pub hash: [u8; 32],
}

/// The last use of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TokenUse {
    pub token: TokenId,
    /// Time of the use.
    pub at: Timestamp,
}
