//! Requests for votes, in a form that members of all releases understand.
//!
//! A voter ignores the lease of its leader only for a transfer of this leadership. Planned transfers and the replacement of a dead
//! leader both depend on that.

use openraft::raft::VoteRequest;
use ring_proto::raft::v1 as wire;

use crate::raft::codec::{CodecError, log_id_from, log_id_to, vote_from, vote_to};
use crate::raft::types::{Types, Vote};

pub(super) fn encode(request: &VoteRequest<Types>) -> wire::VoteRequest {
    wire::VoteRequest {
        vote: Some(vote_to(&request.vote)),
        last_log: request.last_log_id.as_ref().map(log_id_to),
        leadership_transfer: request.leadership_transfer_from.is_some(),
        transfer_from: request.leadership_transfer_from.as_ref().map(vote_to),
    }
}

/// `own` is the current vote of the receiver.
pub(super) fn decode(message: wire::VoteRequest, own: Vote) -> Result<VoteRequest<Types>, CodecError> {
    let vote = vote_from(message.vote)?;
    let leadership_transfer_from = if message.transfer_from.is_some() {
        Some(vote_from(message.transfer_from)?)
    } else {
        // An older candidate does not name the leader. But it has raised the term by one, and each term has only one leader.
        let precedes = own.committed && own.leader_id.term.checked_add(1) == Some(vote.leader_id.term);
        (message.leadership_transfer && precedes).then_some(own)
    };
    Ok(VoteRequest { vote, last_log_id: message.last_log.map(log_id_from), leadership_transfer_from })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(leadership_transfer_from: Option<Vote>) -> VoteRequest<Types> {
        VoteRequest { vote: Vote::new(8, 2), last_log_id: None, leadership_transfer_from }
    }

    #[test]
    fn a_transfer_names_its_leader_and_keeps_the_flag_for_older_voters() {
        for from in [None, Some(Vote::new_committed(6, 3))] {
            let message = encode(&request(from));
            assert_eq!(message.leadership_transfer, from.is_some());
            assert_eq!(decode(message, Vote::new_committed(7, 1)).unwrap(), request(from));
        }
    }

    #[test]
    fn the_flag_alone_applies_only_to_the_leader_of_the_preceding_term() {
        let message = wire::VoteRequest { leadership_transfer: true, ..encode(&request(None)) };
        let leader = Vote::new_committed(7, 1);
        assert_eq!(decode(message, leader).unwrap(), request(Some(leader)));
        for own in [Vote::new(7, 1), Vote::new_committed(6, 1), Vote::new_committed(8, 1), Vote::new_committed(u64::MAX, 1)] {
            assert_eq!(decode(message, own).unwrap(), request(None), "{own}");
        }
    }
}
