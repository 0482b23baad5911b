//! User accounts and their roles.

use ring_types::{Name, Revision, Timestamp, UserId};

/// Permissions of a user.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Can read.
    #[default]
    Viewer,
    /// Can read, and change deployments and their resources.
    Operator,
    /// Has all permissions.
    Admin,
}

/// One permission of a token, such as `deployments:write`.
pub type Scope = String;

/// A user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    pub id: UserId,
    /// Unique login name.
    pub username: Name,
    /// Password hash, argon2id as PHC string. Empty after a recovery has revoked the password.
    pub password_hash: String,
    /// Permissions of the user.
    pub role: Role,
    /// The namespaces that the user can access. Empty for all, as for each administrator.
    pub namespaces: Vec<Name>,
    /// Creation time.
    pub created_at: Timestamp,
    /// Time of the last change.
    pub updated_at: Timestamp,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}
