//! Tells a member that is cut off from one that waits for an election together with the others.

use std::time::Duration;

use futures::future::join_all;

use crate::raft::replica::{Replica, quorum_ack_age};

const REPLY_TIME: Duration = Duration::from_millis(700);

impl Replica {
    /// The leader whose messages arrive, or this member if it leads a quorum.
    pub(crate) fn heard_leader(&self) -> Option<u64> {
        let metrics = self.metrics();
        let leader = metrics.current_leader?;
        let silence = if leader == metrics.id { quorum_ack_age(&metrics)? } else { self.leader_contact.last_message().elapsed() };
        (silence < self.config.timing.election_max).then_some(leader)
    }

    pub(crate) async fn is_cut_off(&self) -> bool {
        let metrics = self.metrics();
        let membership = &metrics.membership_config;
        let ask = async |id: u64| {
            if id == metrics.id {
                return Some((id, self.heard_leader()));
            }
            let reply = self.peers.ping(id, &membership.get_node(&id)?.address, REPLY_TIME).await?;
            Some((id, reply.voter?.leader))
        };
        let voters: Vec<u64> = membership.voter_ids().collect();
        let answers: Vec<_> = join_all(voters.iter().map(|id| ask(*id))).await.into_iter().flatten().collect();
        is_cut_off(self.heard_leader(), &answers, voters.len())
    }
}

/// `answers` has the voters that this member reaches, each with the leader that it hears.
fn is_cut_off(own: Option<u64>, answers: &[(u64, Option<u64>)], voters: usize) -> bool {
    let is_usable = |leader: u64| own == Some(leader) && answers.iter().any(|(id, _)| *id == leader);
    answers.len() <= voters / 2 || answers.iter().filter_map(|(_, leader)| *leader).any(|leader| !is_usable(leader))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_cut_off_if_another_one_could_serve_its_agents_better() {
        assert!(!is_cut_off(None, &[(1, None), (2, None)], 3), "an election");
        assert!(!is_cut_off(Some(3), &[(1, Some(3)), (3, Some(3))], 3), "a busy leader");
        assert!(is_cut_off(None, &[(1, None)], 3), "the majority may have a leader");
        assert!(is_cut_off(None, &[(1, None), (2, Some(3)), (3, Some(3))], 3), "the leader does not reach this member");
        assert!(is_cut_off(Some(3), &[(1, Some(3)), (2, Some(3))], 3), "this member does not reach the leader");
    }
}
