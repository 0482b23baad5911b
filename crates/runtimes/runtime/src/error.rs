//! Errors of drivers.

use ring_types::{Obstacle, StartFailure};

/// Type of an error. It determines the reaction of the agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuntimeErrorKind {
    /// The instance cannot start for this reason, and was not started.
    Start(StartFailure),
    /// The command cannot be executed and was not started. The value is the shell's exit code for this case. A retry does not
    /// help.
    Command(i32),
    /// The runtime does not respond. The result is unknown, so the operation can be retried.
    Unavailable,
    /// The instance does not exist.
    NotFound,
    /// Any other error of the runtime.
    Other,
}

/// An error of a driver with a message for users.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct RuntimeError {
    /// Type of the error.
    pub kind: RuntimeErrorKind,
    /// Message for users, with the object and the cause.
    pub message: String,
    /// The cause of a failed start, for the decisions of the leader.
    pub obstacle: Obstacle,
    /// The source of a bind mount that does not exist.
    pub missing_path: Option<String>,
}

impl RuntimeError {
    /// Creates an error of this kind.
    pub fn new(kind: RuntimeErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), obstacle: Obstacle::Other, missing_path: None }
    }

    #[must_use]
    pub fn with_obstacle(self, obstacle: Obstacle) -> Self {
        Self { obstacle, ..self }
    }

    #[must_use]
    pub fn with_missing_path(self, path: &str) -> Self {
        Self { missing_path: Some(path.to_owned()), ..self }
    }

    /// Creates an error of the kind [`RuntimeErrorKind::Start`].
    pub fn start(cause: StartFailure, message: impl Into<String>) -> Self {
        Self::new(RuntimeErrorKind::Start(cause), message)
    }

    /// Creates an error of the kind [`RuntimeErrorKind::Other`].
    pub fn other(message: impl Into<String>) -> Self {
        Self::new(RuntimeErrorKind::Other, message)
    }

    /// Whether a write failed, because a disk of the host is full.
    pub fn is_full_disk(&self) -> bool {
        matches!(self.kind, RuntimeErrorKind::Start(_) | RuntimeErrorKind::Other) && names_full_disk(&self.message)
    }

    /// Gives a preparation that failed for a full disk this cause, regardless of the step that failed.
    pub fn explain_full_disk(self) -> Self {
        if !self.is_full_disk() {
            return self;
        }
        Self::start(StartFailure::FileSystem, format!("the disk of the node is full: {}", self.message))
    }

    /// Whether the same operation can be repeated unchanged.
    pub const fn retryable(&self) -> bool {
        match self.kind {
            RuntimeErrorKind::Unavailable | RuntimeErrorKind::Other => true,
            RuntimeErrorKind::Start(_) | RuntimeErrorKind::Command(_) | RuntimeErrorKind::NotFound => false,
        }
    }
}

/// Whether a message contains the text of `ENOSPC` or `EDQUOT`. Engines report these errors only as text.
pub fn names_full_disk(message: &str) -> bool {
    let message = message.to_ascii_lowercase();
    ["no space left", "disk quota exceeded", "disk is full"].iter().any(|text| message.contains(text))
}
