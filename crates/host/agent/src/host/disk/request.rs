//! Requests for a clean-up.

use std::sync::Arc;

use ring_proto::agent::v1::PruneProgress;
use ring_types::Specification;
use tokio::sync::{oneshot, watch};

/// The specification and the image digest of each assignment.
pub(crate) type Assigned = Vec<(Arc<Specification>, Option<String>)>;

pub(super) enum Request {
    /// The agent needs space. `done` receives the number of deleted images.
    Room { full: bool, done: Option<oneshot::Sender<usize>> },
    /// A user requests a clean-up.
    Prune { all: bool, dry_run: bool, progress: watch::Sender<PruneProgress> },
}

impl Request {
    pub(super) const fn routine() -> Self {
        Self::Room { full: false, done: None }
    }
}
