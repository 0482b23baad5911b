//! The reasons why an agent session ends.

pub(super) enum SessionEnd {
    /// The agent closed the session or cannot be reached.
    Closed,
    /// The control node ends the session.
    Goodbye {
        /// The reason for the agent.
        reason: String,
        /// The node was removed or replaced, so the agent must not connect again.
        fatal: bool,
    },
    /// The data directory of the agent is a copy, and the original runs.
    Copy(String),
    /// The node has joined after the state from which the cluster was restored.
    Forgotten,
}

impl SessionEnd {
    pub(super) fn goodbye(reason: impl Into<String>) -> Self {
        Self::Goodbye { reason: reason.into(), fatal: false }
    }

    pub(super) fn removed() -> Self {
        Self::Goodbye { reason: "this node was removed from the cluster".to_owned(), fatal: true }
    }
}
