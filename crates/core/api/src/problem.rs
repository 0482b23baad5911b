//! Error replies: `application/problem+json` as defined by RFC 9457.

use ring_types::{Accepted, Consequence, Violation};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::errors::{ENTRIES, ErrorCode};

/// Media type of an error reply.
pub const MEDIA_TYPE: &str = "application/problem+json";

/// An error reply.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// Path of the description of this error code. Every control node serves it.
    #[serde(rename = "type", default)]
    pub kind: String,
    /// The category of the error, for people.
    #[serde(default)]
    pub title: String,
    /// The HTTP status.
    #[serde(default)]
    #[schema(minimum = 400, maximum = 599)]
    pub status: u16,
    /// The problem and the object that it concerns.
    #[serde(default)]
    pub detail: String,
    /// Stable code, such as `deployment.not_found` or `cluster.no_quorum`.
    #[serde(default)]
    pub code: String,
    /// Suggested next step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// All violated rules. Only with status 422.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub violations: Vec<Violation>,
    /// Unreachable control nodes. Only with the code `cluster.no_quorum`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
    /// The losses that the request would cause, and does not accept. Only with status 409.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<Consequence>,
}

impl Problem {
    /// An error with this code.
    pub fn new(code: ErrorCode, detail: impl Into<String>) -> Self {
        Self {
            kind: format!("{ENTRIES}{}", code.as_str()),
            title: title(code.status()).to_owned(),
            status: code.status(),
            detail: detail.into(),
            code: code.as_str().to_owned(),
            ..Self::default()
        }
    }

    /// An error with status 422 and all violated rules.
    pub fn invalid(violations: Vec<Violation>) -> Self {
        let count = violations.len();
        let detail = if count == 1 { "1 violation".to_owned() } else { format!("{count} violations") };
        Self { violations, ..Self::new(ErrorCode::RequestInvalid, detail) }
    }

    /// The refusal of a request that would cause these losses.
    pub fn harmful(consequences: Vec<Consequence>) -> Self {
        let names: Accepted = consequences.iter().map(Consequence::name).collect();
        let plain =
            Self::new(ErrorCode::ObjectConflict, "nothing was changed, because the request would lose data or protection");
        Self { consequences, ..plain }
            .with_hint(format!("if you intend this loss, add --accept {names} (REST: header Ring-Accept)"))
    }

    /// True if the error has this code.
    pub fn is(&self, code: ErrorCode) -> bool {
        self.code == code.as_str()
    }

    /// Adds a next step.
    #[must_use]
    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Adds the unreachable control nodes.
    #[must_use]
    pub fn with_missing(mut self, missing: Vec<String>) -> Self {
        self.missing = missing;
        self
    }
}

const fn title(status: u16) -> &'static str {
    match status {
        400 => "Malformed request",
        401 => "Not authenticated",
        403 => "Not allowed",
        404 => "Not found",
        409 => "Conflict",
        412 => "Other data format",
        413 => "Too large",
        422 => "Invalid",
        426 => "Upgrade required",
        429 => "Too many requests",
        503 => "Unavailable",
        504 => "Timed out",
        _ => "Error",
    }
}
