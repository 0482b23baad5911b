//! Errors of the ledger.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use ring_types::NodeId;

/// Why the ledger cannot be opened, read or written.
#[derive(Debug, Clone, thiserror::Error)]
pub enum LedgerError {
    /// The file system reported an error.
    #[error("cannot {action} {}: {cause}", path.display())]
    Io {
        /// The failed operation.
        action: &'static str,
        /// The affected file.
        path: PathBuf,
        /// Error of the operating system.
        #[source]
        cause: Arc<io::Error>,
    },
    /// Another agent uses the ledger.
    #[error("{} is in use by another agent; stop that agent first", .0.display())]
    InUse(PathBuf),
    /// The ledger belongs to another node.
    #[error("{} belongs to node {owner}, but this is node {node}", path.display())]
    WrongNode {
        /// Path of the ledger.
        path: PathBuf,
        /// Node that wrote the ledger.
        owner: NodeId,
        /// Node that tried to open it.
        node: NodeId,
    },
    /// The file has a newer format or is not a ledger.
    #[error("cannot read the ledger {}: {cause}", path.display())]
    Format {
        /// Path of the ledger.
        path: PathBuf,
        /// Reason.
        cause: String,
    },
    /// The writer has stopped.
    #[error("the ledger is closed")]
    Closed,
}
