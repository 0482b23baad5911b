//! From format 3 to 4. Its rows need no change.

use std::sync::Arc;

use ring_state::{ClusterMeta, Row, State, Volume};

use super::steps::{Replayed, Step};
use crate::state::v1::command::Kind;

pub(super) const STEP: Step = Step { command, replayed, ..Step::NO_CHANGE };

/// Each new password revoked all API tokens of its user.
fn command(kind: &mut Kind) {
    if let Kind::UpdateUser(update) = kind {
        update.revoke_tokens |= update.password_hash.is_some();
    }
}

/// Hosts stored volumes under namespace and name, and there was no cluster network.
fn replayed(entry: &Replayed<'_>, state: &mut State) {
    for row in entry.created(state) {
        match row {
            Row::Volume(volume) => {
                state.put_migrated(Row::Volume(Arc::new(Volume { stored_by_id: false, ..Volume::clone(&volume) })));
            }
            Row::Meta(meta) => {
                state.put_migrated(Row::Meta(Arc::new(ClusterMeta { network_enabled: false, ..ClusterMeta::clone(&meta) })));
            }
            _ => {}
        }
    }
}
