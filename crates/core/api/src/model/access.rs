//! Users, login sessions and API tokens.

use ring_types::{Span, Timestamp, TokenId, UserId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::words;

/// Body of `POST /login`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LoginRequest {
    /// User name.
    pub username: String,
    /// Password.
    pub password: String,
}

impl std::fmt::Debug for LoginRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LoginRequest").field("username", &self.username).finish_non_exhaustive()
    }
}

/// Reply to `POST /login`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoginReply {
    /// Bearer token of the login session.
    pub token: String,
    /// Time when the token expires.
    #[serde(default)]
    pub expires_at: Option<Timestamp>,
    /// The user who logged in.
    pub user: User,
}

impl std::fmt::Debug for LoginReply {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LoginReply").field("expires_at", &self.expires_at).field("user", &self.user).finish_non_exhaustive()
    }
}

/// The role of a user.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Can read everything except secret values.
    #[default]
    Viewer,
    /// Can also change everything except users, tokens, nodes and the cluster.
    Operator,
    /// Can change everything.
    Admin,
}

words!(Role { Viewer = "viewer", Operator = "operator", Admin = "admin" });

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct User {
    /// Id.
    pub id: UserId,
    /// User name.
    pub username: String,
    /// Role.
    pub role: Role,
    /// Namespaces that the user can access. Empty for all.
    #[serde(default)]
    pub namespaces: Vec<String>,
    /// Creation time.
    #[serde(default)]
    pub created_at: Option<Timestamp>,
    /// Time of the last change.
    #[serde(default)]
    pub updated_at: Option<Timestamp>,
    /// Revision of the last change.
    #[serde(default)]
    pub version: u64,
}

/// Body of `POST /users`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateUser {
    /// User name.
    pub username: String,
    /// Password.
    pub password: String,
    /// Role. The default is `viewer`.
    #[serde(default)]
    pub role: Role,
    /// Limits a viewer or an operator to these namespaces.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namespaces: Vec<String>,
}

/// Reply to `DELETE /users/{id}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeletedUser {
    /// Names of the API tokens that have ended with the user.
    pub revoked_tokens: Vec<String>,
    /// Revision of the change.
    pub revision: u64,
}

/// Body of `PUT /users/{id}`. Absent fields keep their values.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeUser {
    /// New user name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// New password. It ends the login sessions of the user. Only administrators can set it; users change their own password with
    /// `POST /users/me/password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// New role. It ends the login sessions of the user and revokes the API tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// New namespaces, or an empty list for all. A change ends the login sessions of the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<Vec<String>>,
    /// With a new password: also revoke the API tokens of the user.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub revoke_tokens: bool,
}

/// Body of `POST /users/me/password`: changes the password of the current user and ends the login sessions of that user.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangePassword {
    /// Current password.
    pub current_password: String,
    /// New password.
    pub new_password: String,
    /// Also revoke the API tokens of the user.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub revoke_tokens: bool,
}

/// An API token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Token {
    /// Id. It is not secret.
    pub id: TokenId,
    /// Name.
    pub name: String,
    /// The secret token, `ring_pat_…`. Only in the reply that creates it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// Permissions, such as `deployments:write`.
    pub scopes: Vec<String>,
    /// Namespaces in which the token is valid. Empty: all.
    #[serde(default)]
    pub namespaces: Vec<String>,
    /// Name of its user.
    #[serde(default)]
    pub user: String,
    /// Creation time.
    #[serde(default)]
    pub created_at: Option<Timestamp>,
    /// Time when the token expires. Null: never.
    #[serde(default)]
    pub expires_at: Option<Timestamp>,
    /// Time of the last use, accurate to about two minutes. Null: never used.
    #[serde(default)]
    pub last_used_at: Option<Timestamp>,
    /// Revision of the last change.
    #[serde(default)]
    pub version: u64,
}

/// Body of `POST /tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateToken {
    /// Name.
    pub name: String,
    /// Permissions, such as `deployments:write`.
    pub scopes: Vec<String>,
    /// Namespaces in which the token is valid. Empty: all.
    #[serde(default)]
    pub namespaces: Vec<String>,
    /// Lifetime, such as `30d`. Absent: the token does not expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in: Option<Span>,
}
