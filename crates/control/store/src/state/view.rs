//! The applied state for the rest of the process: views, changes, and the applied index.

use std::sync::Arc;

use arc_swap::ArcSwap;
use ring_proto::raft::v1::Mark;
use ring_state::{RowKey, State};
use ring_types::Timestamp;
use tokio::sync::broadcast;

use crate::lock::Mutex;
use crate::raft::types::{LogId, index_of};
use crate::state::applied::AppliedIndex;
use crate::{CHANGES_KEPT, Change, Changes, Update, Watch};

/// A state with its last log entry.
#[derive(Debug)]
struct AppliedState {
    state: State,
    last: Option<LogId>,
}

/// The published state. The state machine updates it after each batch.
#[derive(Debug)]
pub(crate) struct View {
    state: ArcSwap<AppliedState>,
    applied: AppliedIndex,
    /// The last applied command.
    mark: Mutex<Option<Mark>>,
    /// A state that all members select for their comparison.
    checkpoint: Mutex<Option<State>>,
    // None after the store has stopped. Dropping the sender ends all watches.
    changes: Mutex<Option<broadcast::Sender<Update>>>,
}

impl View {
    pub(crate) fn new(state: State, last: Option<LogId>) -> Arc<Self> {
        Arc::new(Self {
            state: ArcSwap::from_pointee(AppliedState { state, last }),
            applied: AppliedIndex::new(index_of(last.as_ref())),
            mark: Mutex::default(),
            checkpoint: Mutex::default(),
            changes: Mutex::new(Some(broadcast::channel(CHANGES_KEPT).0)),
        })
    }

    /// Publishes the state after a batch, with the changed rows.
    pub(crate) fn publish(&self, state: &State, last: Option<LogId>, keys: Arc<[RowKey]>) {
        let before = self.state.swap(Arc::new(AppliedState { state: state.clone(), last }));
        if before.state.revision() != state.revision() {
            self.send(Update::Change(Change { revision: state.revision(), keys, state: state.clone() }));
        }
        self.applied.advance(index_of(last.as_ref()));
    }

    /// Publishes a state from a snapshot.
    pub(crate) fn replace(&self, state: &State, last: Option<LogId>) {
        self.state.store(Arc::new(AppliedState { state: state.clone(), last }));
        self.send(Update::Lagged { state: state.clone() });
        self.applied.advance(index_of(last.as_ref()));
    }

    fn send(&self, update: Update) {
        if let Some(changes) = &*self.changes.lock() {
            // It is normal that there are no receivers.
            drop(changes.send(update));
        }
    }

    pub(crate) fn state(&self) -> State {
        self.state.load().state.clone()
    }

    /// The state with its last log entry.
    pub(crate) fn state_with_position(&self) -> (State, Option<LogId>) {
        let published = self.state.load();
        (published.state.clone(), published.last)
    }

    pub(crate) fn position(&self) -> Option<LogId> {
        self.state.load().last
    }

    pub(crate) fn mark(&self) -> Option<Mark> {
        *self.mark.lock()
    }

    pub(crate) fn set_mark(&self, mark: Mark) {
        *self.mark.lock() = Some(mark);
    }

    pub(crate) fn set_checkpoint(&self, state: State) {
        *self.checkpoint.lock() = Some(state);
    }

    pub(crate) fn take_checkpoint(&self) -> Option<State> {
        self.checkpoint.lock().take()
    }

    /// Time of the latest log entry.
    pub(crate) fn clock(&self) -> Timestamp {
        self.state.load().state.clock()
    }

    pub(crate) const fn applied(&self) -> &AppliedIndex {
        &self.applied
    }

    /// Subscribes before it reads the state, so that no change is missed. [`Changes::next`] skips changes that the state already
    /// contains.
    pub(crate) fn watch(self: &Arc<Self>) -> Watch {
        let receiver = self.changes.lock().as_ref().map(broadcast::Sender::subscribe);
        let state = self.state();
        Watch { changes: Changes { receiver, seen: state.revision(), view: Arc::clone(self) }, state }
    }

    /// Ends all watches.
    pub(crate) fn close(&self) {
        *self.changes.lock() = None;
    }
}
