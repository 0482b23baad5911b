//! Watches: streams of state changes.

use std::sync::Arc;

use ring_state::{RowKey, State};
use ring_types::Revision;
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use crate::state::view::View;

/// Number of changes that a watch can fall behind. After that it receives the complete state.
pub const CHANGES_KEPT: usize = 1024;

/// The changes of one batch of log entries.
#[derive(Clone, Debug)]
pub struct Change {
    /// Index of the last entry in the batch.
    pub revision: Revision,
    /// Written and deleted rows, without duplicates.
    pub keys: Arc<[RowKey]>,
    /// The state after the batch.
    pub state: State,
}

/// A message of a watch.
#[derive(Clone, Debug)]
pub enum Update {
    /// The next change.
    Change(Change),
    /// Changes were missed, or a snapshot replaced the state. All later changes follow this state.
    Lagged {
        /// The current state.
        state: State,
    },
}

impl Update {
    /// The state after this update.
    pub const fn state(&self) -> &State {
        match self {
            Self::Change(change) => &change.state,
            Self::Lagged { state } => state,
        }
    }
}

/// The state at one moment with all later changes.
#[derive(Debug)]
pub struct Watch {
    /// The state at the start of the watch.
    pub state: State,
    /// The later changes.
    pub changes: Changes,
}

/// The changes after a revision.
#[derive(Debug)]
pub struct Changes {
    pub(crate) receiver: Option<broadcast::Receiver<Update>>,
    pub(crate) seen: Revision,
    pub(crate) view: Arc<View>,
}

impl Changes {
    /// Returns the next change, or None after the store was shut down. Cancelling the call loses no change.
    pub async fn next(&mut self) -> Option<Update> {
        loop {
            let update = match self.receiver.as_mut()?.recv().await {
                Ok(update) => update,
                Err(RecvError::Closed) => return None,
                Err(RecvError::Lagged(_)) => self.catch_up(),
            };
            let revision = update.state().revision();
            if revision > self.seen {
                self.seen = revision;
                return Some(update);
            }
        }
    }

    /// Skips the missed changes and returns the current state.
    fn catch_up(&mut self) -> Update {
        let Watch { state, changes } = self.view.watch();
        self.receiver = changes.receiver;
        Update::Lagged { state }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::log_id;

    fn state(revision: u64) -> State {
        State::from_rows(Revision(revision), []).unwrap()
    }

    fn publish(view: &View, revision: u64) {
        view.publish(&state(revision), Some(log_id(1, revision)), Arc::new([RowKey::Meta]));
    }

    #[tokio::test]
    async fn a_watcher_gets_each_change_once() {
        let view = View::new(state(1), Some(log_id(1, 1)));
        let mut watch = view.watch();
        assert_eq!(watch.state.revision(), Revision(1));
        publish(&view, 2);
        publish(&view, 4);
        for expected in [2, 4] {
            let update = watch.changes.next().await.unwrap();
            assert!(matches!(&update, Update::Change(c) if c.revision == Revision(expected)), "{update:?}");
        }
        view.close();
        assert!(watch.changes.next().await.is_none());
    }

    #[tokio::test]
    async fn a_lagging_watcher_gets_the_full_state() {
        let view = View::new(state(0), Some(log_id(1, 0)));
        let mut watch = view.watch();
        let last = CHANGES_KEPT as u64 + 10;
        (1..=last).for_each(|revision| publish(&view, revision));
        let update = watch.changes.next().await.unwrap();
        assert!(matches!(&update, Update::Lagged { state } if state.revision() == Revision(last)));
        publish(&view, last + 1);
        let update = watch.changes.next().await.unwrap();
        assert!(matches!(&update, Update::Change(c) if c.revision == Revision(last + 1)));
    }

    #[tokio::test]
    async fn a_snapshot_is_delivered_as_the_full_state() {
        let view = View::new(state(1), Some(log_id(1, 1)));
        let mut watch = view.watch();
        view.replace(&state(9), Some(log_id(1, 9)));
        assert!(matches!(watch.changes.next().await, Some(Update::Lagged { .. })));
    }
}
