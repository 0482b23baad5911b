//! Each member compares the digests of its recent states with those of the others, and stops if a majority has another one.
//!
//! This finds what log ids cannot show: a restored leader that has used a term again, and a faulty row.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use futures::future::join_all;
use ring_proto::raft::v1 as wire;
use ring_proto::state_digest::StateDigest;
use ring_state::State;
use ring_types::MemberId;
use tokio::task::{JoinError, spawn_blocking};

use super::set_aside;
use crate::lock::Mutex;
use crate::raft::replica::Replica;
use crate::raft::types::{LogId, node_id};
use crate::{Difference, StoreError};

/// The number of digests that a member keeps. Members compare only revisions that both have.
const KEPT: usize = 32;

#[derive(Default)]
pub(crate) struct Comparison {
    /// Keeps the last state, so that a digest reads only the changed rows.
    digest: Arc<tokio::sync::Mutex<StateDigest>>,
    own: Mutex<wire::CompareReply>,
    /// A member that does not answer keeps its entry.
    differences: Mutex<BTreeMap<MemberId, Difference>>,
}

impl Comparison {
    pub(crate) async fn digest_of(&self, state: State) -> Result<[u8; 32], JoinError> {
        let mut digest = Arc::clone(&self.digest).lock_owned().await;
        spawn_blocking(move || digest.of(&state)).await
    }

    pub(crate) fn differences(&self) -> BTreeMap<MemberId, Difference> {
        self.differences.lock().clone()
    }

    async fn record(&self, state: State) -> Option<()> {
        let (revision, digest) = (state.revision().0, self.digest_of(state).await.ok()?);
        let digests = &mut self.own.lock().digests;
        digests.insert(revision, digest.to_vec().into());
        if digests.len() > KEPT {
            digests.pop_first();
        }
        Some(())
    }
}

/// The task ends with the replica.
pub(crate) async fn run(weak: Weak<Replica>) -> Option<()> {
    loop {
        let (pause, applied) = weak.upgrade().map(|replica| (replica.config.timing.election_max, replica.view.position()))?;
        // The status of a leader is slightly delayed, so it is compared with the position before this pause.
        tokio::time::sleep(pause).await;
        let replica = weak.upgrade().filter(|replica| replica.stop_reason().is_none())?;
        // Busy members meet at checkpoints, and idle ones at their current state.
        for state in replica.view.take_checkpoint().into_iter().chain([replica.view.state()]) {
            replica.comparison.record(state).await?;
        }
        let dir = replica.config.data_dir.clone();
        let saved = spawn_blocking(move || set_aside::saved(&dir).pop()).await.ok()?;
        replica.comparison.own.lock().saved = saved.map(|path| path.display().to_string());
        replica.compare(applied).await;
    }
}

impl Replica {
    pub(crate) fn own_digests(&self) -> wire::CompareReply {
        let own = self.comparison.own.lock().clone();
        wire::CompareReply { voter: Some(self.voter_status()), ..own }
    }

    async fn compare(&self, applied: Option<LogId>) {
        let (me, membership, own) = (node_id(self.config.member), self.metrics().membership_config, self.own_digests());
        let others = membership.nodes().filter(|(id, _)| **id != me);
        let replies = others.map(async |(id, peer)| Some((*id, self.peers.compare(*id, &peer.address).await?)));
        let mut replies: BTreeMap<_, _> = join_all(replies).await.into_iter().flatten().collect();
        let voters: Vec<_> = membership.voter_ids().map(|id| replies.get(&id)).collect();
        let cause = match (outvoted_at(&own, &voters), applied) {
            (Some(revision), _) => Some(format!("its state at revision {revision} differs from that of the majority")),
            (None, Some(applied)) if replies.iter().any(|(id, reply)| leads_without(*id, reply, applied)) => {
                Some(format!("the leader lacks entry {}, which it has applied", applied.index))
            }
            _ => None,
        };
        if let Some(cause) = cause {
            self.failure.report(StoreError::Diverged { cause });
        }
        replies.insert(me, own.clone());
        let mut differences = self.comparison.differences.lock();
        differences.retain(|id, _| membership.get_node(&id.0).is_some() && !replies.contains_key(&id.0));
        for (id, reply) in replies {
            let differs = own.digests.iter().any(|(at, digest)| reply.digests.get(at).is_some_and(|other| other != digest));
            let difference = if differs { Some(Difference::OtherState) } else { reply.saved.map(Difference::Saved) };
            differences.extend(difference.map(|difference| (MemberId(id), difference)));
        }
    }
}

/// A revision at which a majority agrees on another digest. `voters` has None for this member and for silent ones.
fn outvoted_at(own: &wire::CompareReply, voters: &[Option<&wire::CompareReply>]) -> Option<u64> {
    let is_outvoted = |(revision, digest): &(&u64, _)| {
        let others = voters.iter().flatten().filter_map(|reply| reply.digests.get(*revision)).filter(|other| other != digest);
        others.clone().any(|one| others.clone().filter(|other| *other == one).count() > voters.len() / 2)
    };
    own.digests.iter().find(is_outvoted).map(|(revision, _)| *revision)
}

/// Whether a member leads in the term of a committed entry or later, although its log ends before that entry.
fn leads_without(id: u64, reply: &wire::CompareReply, applied: LogId) -> bool {
    let last = reply.voter.filter(|status| status.leader == Some(id)).and_then(|status| status.last_log);
    last.is_some_and(|last| last.term >= applied.leader_id.term && last.index < applied.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(digests: &[(u64, u8)]) -> wire::CompareReply {
        let digests = digests.iter().map(|(revision, digest)| (*revision, vec![*digest].into())).collect();
        wire::CompareReply { digests, ..wire::CompareReply::default() }
    }

    #[test]
    fn only_a_majority_with_one_other_digest_outvotes_a_member() {
        let own = reply(&[(7, 1), (9, 1)]);
        let (other, third, later) = (reply(&[(7, 1), (9, 2)]), reply(&[(9, 3)]), reply(&[(10, 2)]));
        assert_eq!(outvoted_at(&own, &[None, Some(&other), Some(&other)]), Some(9));
        for second in [None, Some(&own), Some(&third), Some(&later)] {
            assert_eq!(outvoted_at(&own, &[None, Some(&other), second]), None);
        }
        assert_eq!(outvoted_at(&own, &[None, Some(&other)]), None, "two voters have no majority against one");
    }
}
