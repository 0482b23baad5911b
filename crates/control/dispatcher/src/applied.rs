//! Waits until this control node has applied a log entry.

use ring_state::State;
use ring_store::Store;

/// Waits until the local state contains the log entry at `revision`. None means that the store was shut down.
pub async fn wait_applied(store: &Store, revision: ring_types::Revision) -> Option<State> {
    let state = store.local_state();
    if state.revision() >= revision {
        return Some(state);
    }
    let mut watch = store.watch();
    let mut state = watch.state;
    while state.revision() < revision {
        state = match watch.changes.next().await? {
            ring_store::Update::Change(change) => change.state,
            ring_store::Update::Lagged { state } => state,
        };
    }
    Some(state)
}
