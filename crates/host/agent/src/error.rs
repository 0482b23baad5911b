//! Errors that stop the agent.

use crate::LedgerError;

/// Why the agent stopped. Its instances keep running.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The ledger cannot be opened.
    #[error("cannot open the ledger of the agent")]
    Ledger(#[from] LedgerError),
    /// The node was removed from the cluster.
    #[error("{0}: the agent stops; workloads keep running")]
    NodeRemoved(String),
    /// A task of the agent failed because of a defect.
    #[error("internal error of the agent: {0} failed; start the agent again, it continues from its ledger")]
    Internal(String),
}

/// A control node cannot be reached or cannot prove its identity.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct ConnectError(pub String);
