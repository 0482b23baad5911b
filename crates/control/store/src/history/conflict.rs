//! Stops a member whose applied entries the leader does not have. openraft takes each committed entry for correct, so it would skip
//! the entries of the leader at these indexes.

use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::AppendEntriesRequest;
use tonic::Status;

use crate::StoreError;
use crate::raft::replica::Replica;
use crate::raft::types::{LogId, Types, Vote};

impl Replica {
    pub(crate) fn check_append(&self, request: &AppendEntriesRequest<Types>) -> Result<(), Status> {
        self.check_leader_log(&request.vote, request.prev_log_id.into_iter().chain(request.entries.iter().map(|one| one.log_id)))
    }

    /// `entries` are in the log of the leader with this `vote`.
    pub(crate) fn check_leader_log(&self, vote: &Vote, mut entries: impl Iterator<Item = LogId>) -> Result<(), Status> {
        let Some(applied) = self.view.position() else { return Ok(()) };
        let own = self.raft.server_metrics().borrow_watched().vote;
        // A former leader can have entries that contradict, and openraft rejects its requests.
        if vote.leader_id.term < own.leader_id.term.max(applied.leader_id.term) {
            return Ok(());
        }
        let cause = if own.committed && vote.leader_id.term == own.leader_id.term && vote.leader_id != own.leader_id {
            format!("it has followed another leader in term {}", own.leader_id.term)
        } else if entries.any(|entry| contradicts(entry, applied)) {
            format!("the leader lacks entry {}, which it has applied", applied.index)
        } else {
            return Ok(());
        };
        let error = StoreError::Diverged { cause };
        self.failure.report(error.clone());
        Err(Status::unavailable(error.to_string()))
    }
}

/// Whether no log can have both entries. Terms never decrease along a log.
fn contradicts(one: LogId, other: LogId) -> bool {
    let is_misplaced = |early: LogId, late: LogId| early.index <= late.index && early.leader_id.term > late.leader_id.term;
    is_misplaced(one, other) || is_misplaced(other, one)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::log_id;

    #[test]
    fn only_an_order_of_terms_that_differs_from_that_of_indexes_is_a_conflict() {
        let conflicts = |(term, index)| contradicts(log_id(term, index), log_id(5, 100));
        assert_eq!([(6, 99), (6, 100), (4, 100), (4, 101)].map(conflicts), [true; 4]);
        assert_eq!([(4, 99), (5, 99), (5, 100), (5, 101), (6, 101)].map(conflicts), [false; 5]);
    }
}
