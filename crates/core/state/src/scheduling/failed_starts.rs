//! Failed starts by node. The planner prefers other nodes, and users see nodes on which nothing starts.

use ring_types::{NodeId, Timestamp};

use crate::Node;

/// From this number of failed starts on, a node has a problem.
const PROBLEM_AFTER: u32 = 3;

/// The consecutive failed starts of one deployment on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedStart {
    pub node: NodeId,
    /// Their number.
    pub count: u32,
    /// Time of the latest one.
    pub at: Timestamp,
    /// The message of the latest one, until it counts against the node. Empty if the node cannot be the cause.
    pub message: String,
}

/// Starts that failed on a node and then succeeded on another one. A wrong manifest fails everywhere, so it does not count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedStarts {
    /// Their number since the last successful start on the node.
    pub count: u32,
    /// The message of the latest one.
    pub message: String,
    /// Time of the latest one.
    pub at: Timestamp,
}

impl Node {
    /// So many starts have failed that the node probably has a fault.
    pub fn fails_starts(&self) -> bool {
        self.failed_starts.as_ref().is_some_and(|failed| failed.count >= PROBLEM_AFTER)
    }
}
