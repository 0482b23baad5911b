//! Dashboard sessions.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Role;

/// Body of `POST /session`: either `username` and `password`, or `token`, or `ticket`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateSession {
    /// User name.
    pub username: Option<String>,
    /// Password.
    pub password: Option<String>,
    /// An API token.
    pub token: Option<String>,
    /// A failover ticket from another control node.
    pub ticket: Option<String>,
}

impl std::fmt::Debug for CreateSession {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CreateSession").field("username", &self.username).finish_non_exhaustive()
    }
}

/// A dashboard session.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Session {
    /// User name.
    pub username: String,
    /// Role of the user.
    pub role: Role,
    /// Scopes of the token. Null means all permissions of the role.
    pub scopes: Option<Vec<String>>,
    /// Namespaces of the token. Null means all namespaces.
    pub namespaces: Option<Vec<String>>,
    /// Name of the control node.
    pub node: String,
    /// Release of the control node.
    pub version: String,
    /// Whether `ring dashboard` forwarded the request.
    pub proxied: bool,
    /// Continues the session on another control node, within 5 minutes and from the same address. Null without a cookie.
    pub ticket: Option<String>,
    /// The dashboards of the other control nodes.
    pub peers: Vec<SessionPeer>,
}

impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session").field("username", &self.username).field("node", &self.node).finish_non_exhaustive()
    }
}

/// The dashboard of another control node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SessionPeer {
    /// Name of the control node.
    pub name: String,
    /// Origin of its dashboard, such as `https://10.0.0.2:3030`.
    pub url: String,
}
