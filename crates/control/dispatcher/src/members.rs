//! The control nodes in the state.

use ring_state::{Member, MemberState, State};

/// Returns the control nodes that were not removed.
pub fn current_members(state: &State) -> impl Iterator<Item = &Member> {
    state.members().map(AsRef::as_ref).filter(|m: &&Member| m.state != MemberState::Removed)
}

/// Returns the cluster addresses of the control nodes that serve agents.
pub fn control_addresses(state: &State) -> Vec<String> {
    current_members(state).filter(|m| m.state == MemberState::Active).map(|m| m.address.clone()).collect()
}
