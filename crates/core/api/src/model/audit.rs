//! The audit log.

use ring_types::{Timestamp, TokenId, UserId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::words;

/// The outcome of an action.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AuditOutcome {
    /// The action was allowed and completed.
    #[default]
    Allowed,
    /// The action was rejected. Nothing changed.
    Refused,
}

words!(AuditOutcome { Allowed = "allowed", Refused = "refused" });

/// An object of an audited action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuditObject {
    /// Type of the object, such as `deployment`.
    pub kind: String,
    /// Name. Empty if the object has no name or does not exist.
    #[serde(default)]
    pub name: String,
    /// Id, or the identifier in the request.
    #[serde(default)]
    pub id: String,
    /// Effect on the object, such as `created`. Empty if the action already describes it.
    #[serde(default)]
    pub outcome: String,
}

/// An entry of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuditEntry {
    /// Time of the action. For combined actions, the time of their recording.
    pub at: Timestamp,
    /// User name at that time, or `RULE:ACTOR` for a trust rule. Empty if the user was not authenticated.
    #[serde(default)]
    pub user: String,
    /// Id of the user.
    #[serde(default)]
    pub user_id: Option<UserId>,
    /// Id of the API token or login session.
    #[serde(default)]
    pub token_id: Option<TokenId>,
    /// Name of the API token, or the origin of a job as `repository=… commit=… run=…`. Empty for a login session.
    #[serde(default)]
    pub token: String,
    /// Address of the client, as the control node saw it.
    #[serde(default)]
    pub address: String,
    /// Name of the control node that handled the request.
    #[serde(default)]
    pub served_by: String,
    /// The action, such as `deployment.apply`.
    pub action: String,
    /// Namespace of the objects. Null for actions on the cluster.
    #[serde(default)]
    pub namespace: Option<String>,
    /// Affected objects, at most 20.
    #[serde(default)]
    pub objects: Vec<AuditObject>,
    /// Number of further affected objects.
    #[serde(default)]
    pub more: u32,
    /// Outcome.
    pub outcome: AuditOutcome,
    /// Error code of a rejection.
    #[serde(default)]
    pub code: Option<String>,
    /// Error message of a rejection.
    #[serde(default)]
    pub message: Option<String>,
    /// Number of equal actions that this entry combines.
    pub count: u32,
    /// Log index of the entry.
    pub revision: u64,
}
