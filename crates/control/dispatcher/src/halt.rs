//! Halts the cluster if an agent has seen a log entry that the cluster has lost. See docs/design/raft.md#old-copies.

use ring_state::{Command, Halt, HostCommand, Roster};
use ring_store::{MarkCheck, Store};
use ring_types::{NodeId, RequestId};

use crate::session_end::SessionEnd;

/// An agent keeps its mark in two places.
pub(super) const MAX_MARKS: usize = 2;

/// Returns false if a mark is too old for a check.
pub(super) async fn check_marks(store: &Store, node: NodeId, marks: &[Vec<u8>], rosters: &[Roster]) -> Result<bool, SessionEnd> {
    let mut is_checked = true;
    for mark in marks.iter().take(MAX_MARKS) {
        match store.check_mark(mark).await.map_err(|error| SessionEnd::goodbye(error.to_string()))? {
            MarkCheck::Fits => {}
            MarkCheck::TooOld => is_checked = false,
            MarkCheck::Lost { at, generation } => {
                let node = store.local_state().node(node).map_or_else(|| node.to_string(), |known| known.name.to_string());
                let members = rosters.iter().max_by_key(|roster| roster.at).map_or_default(|roster| roster.members.clone());
                halt(store, Halt { node, seen_at: at, generation, members }).await?;
            }
        }
    }
    Ok(is_checked)
}

async fn halt(store: &Store, halt: Halt) -> Result<(), SessionEnd> {
    if store.local_state().halt().is_some_and(|known| !halt.is_later_than(known)) {
        return Ok(());
    }
    tracing::error!(
        "the cluster runs from an old copy of its data: node '{}' has seen a change of {}, which the log lacks; nothing starts \
         or stops until you run `ring cluster recover` on a control node",
        halt.node,
        halt.seen_at.whole_seconds()
    );
    commit(store, HostCommand::Halt(halt)).await
}

pub(super) async fn commit(store: &Store, command: HostCommand) -> Result<(), SessionEnd> {
    let done = store.propose(RequestId::NONE, Command::Host(command)).await;
    let revision = done.map_err(|error| SessionEnd::goodbye(error.to_string()))?.revision;
    crate::wait_applied(store, revision).await.map(drop).ok_or_else(|| SessionEnd::goodbye("this control node is stopping"))
}
