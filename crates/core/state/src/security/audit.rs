//! The audit log: who changed which object, from which address, and with which result.
//!
//! A log entry contains the change and its audit data. So there is never one without the other. Actions that change nothing, such
//! as a rejected request or an exec session, use a separate command.

use ring_types::{Accepted, Name, Revision, Timestamp, TokenId, UserId};

use crate::{Command, Explanation};

/// The origin and the name of an audited action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditContext {
    /// Name of the user at that time. For an unauthenticated request, the name that it contained.
    pub user: String,
    /// The user. None for an unauthenticated request.
    pub user_id: Option<UserId>,
    /// The token of the request. It may no longer exist.
    pub token: Option<TokenId>,
    /// Name of the token. It is empty for a login session.
    pub token_name: String,
    /// Address of the client, as the control node observed it.
    pub address: String,
    /// Name of the control node that handled the request.
    pub served_by: String,
    /// The action, such as `deployment.apply`.
    pub action: String,
}

impl AuditContext {
    /// Audit data for an action without a user. `on` names its cause.
    pub fn for_system(action: &str, on: impl Into<String>, served_by: impl Into<String>) -> Self {
        Self {
            user: String::new(),
            user_id: None,
            token: None,
            token_name: on.into(),
            address: String::new(),
            served_by: served_by.into(),
            action: action.to_owned(),
        }
    }
}

/// A command with its audit data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditedCommand {
    /// Origin of the command.
    pub note: AuditContext,
    /// The change.
    pub command: Box<Command>,
    /// The command is refused if it has another harmful consequence. None for the commands of hosts, which are not checked.
    pub accepted: Option<Accepted>,
    /// How events name the caller, if that is more than the user of the note.
    pub author: Option<String>,
}

/// An affected object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditObject {
    /// Kind of the object, such as `deployment`.
    pub kind: String,
    /// Name of the object. It can be empty.
    pub name: String,
    /// Id of the object. It is empty if the object has none or does not exist.
    pub id: String,
    /// Result for this object, such as `created`. It is empty if the action already describes it.
    pub outcome: String,
}

/// Why an action was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditRefusal {
    /// Stable error code.
    pub code: String,
    /// The source of the message that the client received.
    pub explanation: Explanation,
}

/// One line of the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditRecord {
    /// Origin and name of the action.
    pub note: AuditContext,
    /// Namespace of the objects. None for objects of the cluster.
    pub namespace: Option<Name>,
    /// Affected objects. Long lists are shortened.
    pub objects: Vec<AuditObject>,
    /// Number of objects that are not in the list.
    pub more: u32,
    /// The rejection. None if the action was successful.
    pub refused: Option<AuditRefusal>,
    /// Number of occurrences. Identical rejections within a short time share one line.
    pub count: u32,
}

/// A stored line of the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditEntry {
    /// Index of the log entry that contained the line.
    pub revision: Revision,
    /// Number of the line within that log entry.
    pub part: u32,
    /// Time of the log entry.
    pub at: Timestamp,
    /// The line.
    pub record: AuditRecord,
}
