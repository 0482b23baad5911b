//! Removes control nodes that have not answered for a configured time.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use ring_state::{AuditContext, AuditedCommand, Command};
use ring_store::{MemberError, StoreStatus};
use ring_types::{MemberId, Span};
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::supervise::Controller;

/// The check interval is this fraction of the timeout, within the two limits below.
const CHECKS_PER_TIMEOUT: u32 = 10;
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_INTERVAL: Duration = Duration::from_mins(1);
/// A voter with an older answer does not count for the quorum.
const RECENT: Duration = Duration::from_secs(5);

/// Removes voters that do not answer. The store rejects a removal that would endanger the quorum.
#[derive(Clone)]
pub(crate) struct DeadMemberCleanup {
    timeout: Duration,
}

impl DeadMemberCleanup {
    /// `after` is the timeout of a voter. It starts at the earliest when this control node becomes leader.
    pub(crate) fn new(after: Duration) -> Self {
        Self { timeout: after }
    }

    async fn check<C: Cluster>(&self, cluster: &C, leading_for: Duration) {
        let status = cluster.members();
        let Some((id, name, contact_age)) =
            longest_silent(&status, leading_for).filter(|(_, _, contact_age)| *contact_age >= self.timeout)
        else {
            return;
        };
        let contact_age = Span::seconds(contact_age.as_secs());
        // Without a quorum, the removal would wait, and then succeed at the moment when the voter returns.
        if !majority_answers(&status) {
            tracing::warn!(
                "control node {id} ({name}) has not answered for {contact_age}, but cannot be removed without a quorum"
            );
            return;
        }
        match cluster.remove_member(id).await {
            Ok(()) => {
                tracing::warn!("control node {id} ({name}) has not answered for {contact_age}; removed it from the cluster");
            }
            Err(MemberError::Shutdown) => return,
            Err(error) => {
                tracing::warn!("control node {id} ({name}) has not answered for {contact_age}, but cannot be removed: {error}");
                return;
            }
        }
        let by = status.peers.iter().find(|peer| peer.id == status.id).map_or_default(|peer| peer.name.clone());
        if let Err(error) = cluster.propose(removal_command(id, by)).await {
            tracing::warn!("control node {id} ({name}) is still listed in the state: {error}; run `ring cluster remove {name}`");
        }
    }
}

fn majority_answers(status: &StoreStatus) -> bool {
    let voters = || status.peers.iter().filter(|peer| peer.voter);
    let answering = voters().filter(|peer| peer.id == status.id || peer.last_ack.is_some_and(|age| age <= RECENT));
    answering.count() * 2 > voters().count()
}

/// Returns the other voter with the longest silence, and the time since its last answer.
fn longest_silent(status: &StoreStatus, leading_for: Duration) -> Option<(MemberId, String, Duration)> {
    let others = status.peers.iter().filter(|peer| peer.voter && peer.id != status.id);
    // The silence of a voter counts at most since the election of this leader.
    let contact_age = others.map(|peer| (peer.id, peer.name.clone(), peer.last_ack.unwrap_or(leading_for).min(leading_for)));
    contact_age.max_by_key(|(id, _, contact_age)| (*contact_age, std::cmp::Reverse(*id)))
}

/// Builds the removal command with its entry for the audit log.
fn removal_command(id: MemberId, by: String) -> Command {
    let note = AuditContext::for_system("member.delete", "server.members.remove_dead_after", by);
    Command::Audited(Box::new(AuditedCommand {
        author: None,
        accepted: None,
        note,
        command: Box::new(Command::RemoveMember { id }),
    }))
}

#[async_trait]
impl<C: Cluster> Controller<C> for DeadMemberCleanup {
    async fn run(self, cluster: C) {
        let (started_at, pause) = (Instant::now(), (self.timeout / CHECKS_PER_TIMEOUT).clamp(MIN_INTERVAL, MAX_INTERVAL));
        loop {
            sleep(pause).await;
            self.check(&cluster, started_at.elapsed()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use ring_state::{Bootstrap, MemberState};
    use ring_store::PeerStatus;
    use ring_types::{ClusterId, UserId};
    use uuid::Uuid;

    use super::*;
    use crate::tests::fake::FakeCluster;

    type Ack = (u64, bool, Option<u64>);

    /// Builds the status of a leader with id 1. Each row has a member, its vote and the seconds since its last answer.
    fn status(fake: &FakeCluster, acks: &[Ack]) -> StoreStatus {
        let peer = |(id, voter, ack): &Ack| PeerStatus {
            id: MemberId(*id),
            name: format!("c{id}"),
            address: String::new(),
            voter: *voter,
            matched: None,
            last_ack: ack.map(Duration::from_secs),
        };
        StoreStatus { peers: acks.iter().map(peer).collect(), ..fake.members() }
    }

    fn found(acks: &[Ack], leads: u64) -> Option<(u64, u64)> {
        let status = status(&FakeCluster::with_nodes(0), acks);
        longest_silent(&status, Duration::from_secs(leads)).map(|(id, _, silent)| (id.0, silent.as_secs()))
    }

    #[test]
    fn contact_age_is_limited_to_the_duration_of_leadership() {
        let acks = [(1, true, Some(0)), (2, true, Some(1)), (3, true, None), (4, false, None)];
        assert_eq!(found(&acks, 90), Some((3, 90)), "no answer since the election; learners do not count");
        assert_eq!(found(&[(1, true, Some(0)), (2, true, Some(500)), (3, true, Some(2))], 90), Some((2, 90)));
        assert_eq!(found(&[(1, true, Some(0))], 90), None, "the leader never removes itself");
    }

    fn with_member() -> FakeCluster {
        let fake = FakeCluster::with_nodes(0);
        fake.apply(Command::Bootstrap(Bootstrap {
            cluster: ClusterId(Uuid::from_u128(1)),
            ca_certificate: "ca".to_owned(),
            ca_key_sealed: vec![1],
            data_key_sealed: Vec::new(),
            member_name: "c1".parse().unwrap(),
            address: "127.0.0.1:1".to_owned(),
            api_address: "127.0.0.1:2".to_owned(),
            admin: UserId(Uuid::from_u128(9)),
            admin_password_hash: "hash".to_owned(),
        }));
        fake
    }

    #[tokio::test]
    async fn a_dead_member_is_removed_and_the_removal_is_recorded() {
        let fake = with_member();
        let removal = DeadMemberCleanup::new(Duration::from_mins(1));
        // The state contains only member 1, so member 2 acts as the leader here.
        fake.set_members(StoreStatus {
            id: MemberId(2),
            ..status(&fake, &[(1, true, Some(61)), (2, true, Some(0)), (3, true, Some(1))])
        });
        removal.check(&fake, Duration::from_secs(59)).await;
        assert_eq!(fake.members().peers.len(), 3, "the leader was elected less than the timeout ago");
        removal.check(&fake, Duration::from_secs(100)).await;
        assert_eq!(fake.members().peers.iter().map(|peer| peer.id.0).collect::<Vec<_>>(), [2, 3]);
        let state = fake.state();
        assert_eq!(state.member(MemberId(1)).unwrap().state, MemberState::Removed);
        let line = state.audit().last().unwrap().clone();
        let note = &line.record.note;
        let told = (note.action.as_str(), note.token_name.as_str(), note.served_by.as_str());
        assert_eq!(told, ("member.delete", "server.members.remove_dead_after", "c2"));
    }

    #[tokio::test]
    async fn nothing_is_written_when_the_quorum_does_not_allow_it() {
        let fake = with_member();
        fake.set_members(StoreStatus { id: MemberId(2), ..status(&fake, &[(1, true, None), (2, true, Some(0))]) });
        let before = fake.proposals();
        DeadMemberCleanup::new(Duration::from_mins(1)).check(&fake, Duration::from_mins(5)).await;
        assert_eq!((fake.members().peers.len(), fake.proposals()), (2, before));
    }
}
