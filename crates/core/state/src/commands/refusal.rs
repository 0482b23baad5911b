//! Rejections of commands. A rejected command changes no objects.

pub(crate) mod phrases;
mod reasons;

use std::fmt;

use ring_types::{Name, Specification};

pub use self::reasons::RefusalReason;
use crate::Table;

/// Builds a [`RefusalReason`] from values with `Display`: `reason!(Name, argument = value, variable)`.
macro_rules! reason {
    ($name:ident $(, $argument:ident $(= $value:expr)?)* $(,)?) => {
        $crate::RefusalReason::$name { $($argument: $crate::commands::refusal::reason!(@value $argument $($value)?)),* }
    };
    (@value $argument:ident) => {
        ToString::to_string(&$argument)
    };
    (@value $argument:ident $value:expr) => {
        ToString::to_string(&$value)
    };
}
pub(crate) use reason;

/// The kind of a rejection. It determines the HTTP status and the exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RefusalCode {
    /// The object does not exist.
    NotFound,
    /// The object exists already, or another object depends on it.
    Conflict,
    /// The token is expired, used up, revoked or for another role.
    Forbidden,
    LimitReached,
    /// The command is not possible in the current state.
    Invalid,
    /// The command is based on outdated data. The sender can build it again and retry.
    Stale,
}

impl RefusalCode {
    /// The stable error code for the API and the audit log.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NotFound => "object.not_found",
            Self::Conflict | Self::Stale => "object.conflict",
            Self::Forbidden => "object.forbidden",
            Self::LimitReached => "limit.reached",
            Self::Invalid => "object.state",
        }
    }
}

/// A rejection as the state stores it. `Display` gives one line for users.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{explanation}")]
pub struct Refusal {
    /// The kind.
    pub code: RefusalCode,
    /// The object and the cause.
    pub explanation: Explanation,
}

/// The object and the cause of a rejection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Explanation {
    /// A finished text: from a check outside the state machine, or from migrated data.
    Text(String),
    /// The release that shows the rejection chooses its text. The box keeps all replies small.
    Reason(Box<RefusalReason>),
}

impl Explanation {
    /// `NAMESPACE/NAME` of another deployment that has what the request wanted.
    pub fn owner(&self) -> Option<&str> {
        if let Self::Reason(reason) = self { reason.argument("owner") } else { None }
    }
}

impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Reason(reason) => reason.fmt(f),
        }
    }
}

impl Refusal {
    /// A rejection with a finished text. Commands cannot return it: they return a [`RefusalReason`].
    pub fn new(code: RefusalCode, message: impl Into<String>) -> Self {
        Self { code, explanation: Explanation::Text(message.into()) }
    }
}

impl From<RefusalReason> for Refusal {
    fn from(reason: RefusalReason) -> Self {
        Self { code: reason.code(), explanation: Explanation::Reason(Box::new(reason)) }
    }
}

impl RefusalReason {
    pub(crate) fn not_found(table: Table, name: impl fmt::Display) -> Self {
        reason!(NotFound, kind = table.object_name(), name)
    }

    pub(crate) fn exists(table: Table, name: impl fmt::Display) -> Self {
        reason!(Exists, kind = table.object_name(), name)
    }
}

/// The argument for an object in a namespace.
pub(crate) fn full_name(namespace: &Name, name: &Name) -> String {
    format!("{namespace}/{name}")
}

pub(crate) fn name_of(spec: &Specification) -> String {
    full_name(&spec.namespace, &spec.name)
}
