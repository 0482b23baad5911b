//! Repeats the removals and replacements of nodes that the roster of an agent proves. See docs/design/raft.md#old-copies.

use ring_state::{HostCommand, Roster};
use ring_store::Store;

use crate::halt::{MAX_MARKS, commit};
use crate::session_end::SessionEnd;

pub(super) fn open(store: &Store, sealed: &[Vec<u8>]) -> Vec<Roster> {
    sealed.iter().take(MAX_MARKS).filter_map(|roster| store.open_roster(roster)).collect()
}

/// Each roster counts, also that of a host which the state does not admit.
pub(super) async fn repeat_lost_changes(store: &Store, rosters: &[Roster]) -> Result<(), SessionEnd> {
    for roster in rosters {
        if !store.local_state().lost_changes(roster).is_empty() {
            commit(store, HostCommand::RepeatLostChanges(roster.clone())).await?;
        }
    }
    Ok(())
}
