//! Changes of the Raft membership and of the leader.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use ring_proto::raft::v1 as wire;
use ring_proto::raft::v1::change_members_request::{AddLearner, Change};
use ring_proto::raft::v1::refused::Reason;
use ring_types::MemberId;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Status;

use crate::raft::replica::Replica;
use crate::raft::types::{Peer, Types, node_id};
use crate::request::retry::{AttemptError, CurrentLeader, refused};
use crate::transport::peers::Client;
use crate::{MemberError, StoreError};

/// Largest number of missing log entries with which a learner can become a voter.
const MAX_LEARNER_LAG: u64 = 1_000;
/// Time for members to respond before a change of the voters or the leader, as a multiple of the longest election timeout.
const RESPONSE_TIMEOUTS: u32 = 2;
/// Shorter than a heartbeat, because a leader that shuts down has little time for its transfer.
const SUCCESSOR_INTERVAL: Duration = Duration::from_millis(10);

/// A change of the membership or of the leader.
#[derive(Clone, Debug)]
pub(crate) enum MemberChange {
    AddLearner(MemberId, Peer),
    Promote(MemberId),
    Remove(MemberId),
    Transfer(MemberId),
}

type ChangeResult = Result<(), AttemptError<MemberError>>;
type Written<T> = Result<T, RaftError<Types, ClientWriteError<Types>>>;

impl Replica {
    pub(crate) async fn change_members(&self, change: MemberChange) -> Result<(), MemberError> {
        let changed = self.retry(|deadline| self.try_change(&change, deadline)).await;
        changed.unwrap_or_else(|up| {
            Err(if up.uncertain { MemberError::Unknown } else { MemberError::NoQuorum { missing: up.missing } })
        })
    }

    async fn try_change(&self, change: &MemberChange, deadline: Instant) -> ChangeResult {
        if let Some(error) = self.stop_reason() {
            return Err(AttemptError::Permanent(stopped(error)));
        }
        match self.leader() {
            CurrentLeader::Local => match timeout_at(deadline, self.change_as_leader(change, deadline)).await {
                Ok(tried) => tried,
                Err(_) => Err(AttemptError::Uncertain),
            },
            CurrentLeader::Unknown => Err(AttemptError::Retry),
            CurrentLeader::Remote(id, peer) => {
                let call = |mut client: Client, request| async move { client.change_members(request).await };
                let reply = self.peers.call_leader((id, &peer), to_wire(change), deadline, call).await?;
                reply.refused.map_or(Ok(()), |refused| Err(from_refused(change, &refused)))
            }
        }
    }

    async fn change_as_leader(&self, change: &MemberChange, deadline: Instant) -> ChangeResult {
        let (id, known, voter) = self.find(change);
        match change {
            MemberChange::AddLearner(_, peer) => self.check_written(self.raft.add_learner(id, peer.clone(), false).await),
            _ if !known => Err(AttemptError::Permanent(MemberError::NotMember(MemberId(id)))),
            MemberChange::Promote(_) if voter => Ok(()),
            MemberChange::Promote(member) => self.promote(*member).await,
            MemberChange::Remove(member) => {
                let ids = BTreeSet::from([id]);
                if voter {
                    let voters = self.voters().into_iter().filter(|left| *left != id).collect();
                    self.check_quorum(&format!("without control node {member}"), &voters).await?;
                }
                let change = if voter { ChangeMembers::RemoveVoters(ids) } else { ChangeMembers::RemoveNodes(ids) };
                self.check_written(self.raft.change_membership(change, false).await)
            }
            MemberChange::Transfer(member) if !voter => Err(AttemptError::Permanent(MemberError::Invalid(format!(
                "control node {member} has no vote, so it cannot lead"
            )))),
            MemberChange::Transfer(_) => self.transfer(id, deadline).await,
        }
    }

    /// The affected member: its id, whether it is a member, and whether it is a voter.
    fn find(&self, change: &MemberChange) -> (u64, bool, bool) {
        let (MemberChange::AddLearner(id, _) | MemberChange::Promote(id) | MemberChange::Remove(id) | MemberChange::Transfer(id)) =
            change;
        let id = node_id(*id);
        let membership = self.metrics().membership_config;
        (id, membership.get_node(&id).is_some(), membership.voter_ids().any(|voter| voter == id))
    }

    fn voters(&self) -> BTreeSet<u64> {
        self.metrics().membership_config.voter_ids().collect()
    }

    /// Checks that a majority of the new voters responds to this leader.
    ///
    /// The old and the new majority have to commit a change. Without the new one, the cluster could write nothing and could not
    /// revert the change. Only new responses count, because a failed member may have responded a moment ago.
    async fn check_quorum(&self, when: &str, voters: &BTreeSet<u64>) -> ChangeResult {
        let (begun, patience) = (Instant::now(), self.config.timing.election_max * RESPONSE_TIMEOUTS);
        loop {
            let judged = self.check_responses(when, voters, begun.elapsed());
            if judged.is_ok() || begun.elapsed() >= patience {
                return judged;
            }
            sleep(self.config.timing.heartbeat).await;
        }
    }

    fn check_responses(&self, when: &str, voters: &BTreeSet<u64>, within: Duration) -> ChangeResult {
        let peers = self.status().peers;
        let answers = |id: u64| peers.iter().any(|peer| peer.id.0 == id && peer.last_ack.is_some_and(|age| age <= within));
        let silent: Vec<u64> = voters.iter().copied().filter(|id| !answers(*id)).collect();
        // openraft rejects a change that leaves no voter.
        if (voters.len() - silent.len()) * 2 > voters.len() || voters.is_empty() {
            return Ok(());
        }
        let named = |id: &u64| match peers.iter().find(|peer| peer.id.0 == *id) {
            Some(peer) => format!("{} ({})", peer.name, peer.address),
            None => format!("control node {id}"),
        };
        let silent: Vec<String> = silent.iter().map(named).collect();
        Err(AttemptError::Permanent(MemberError::LosesQuorum(format!(
            "{when}, the cluster would have {} but no responding majority, and could write nothing. No response from {}: \
             start them, or first remove those that are permanently lost",
            ring_types::counted(voters.len(), "voter"),
            silent.join(", ")
        ))))
    }

    async fn promote(&self, member: MemberId) -> ChangeResult {
        let metrics = self.metrics();
        let matched = metrics.replication.as_ref().and_then(|r| r.get(&member.0)).and_then(|m| m.as_ref()).map_or(0, |m| m.index);
        let behind = metrics.last_log_index.unwrap_or(0).saturating_sub(matched);
        if behind > MAX_LEARNER_LAG {
            return Err(AttemptError::Permanent(MemberError::Behind { id: member, behind }));
        }
        let voters = self.voters().into_iter().chain([member.0]).collect();
        self.check_quorum(&format!("with control node {member}"), &voters).await?;
        let change = ChangeMembers::AddVoterIds(BTreeSet::from([member.0]));
        self.check_written(self.raft.change_membership(change, true).await)
    }

    /// Checks that a voter responds and has the log. A transfer stops all writes, and a failed one ends only with an election.
    async fn check_successor(&self, id: u64) -> ChangeResult {
        let (begun, log_end) = (Instant::now(), self.status().last_log);
        self.raft.trigger().heartbeat().await.map_err(|fatal| AttemptError::Permanent(stopped(self.fatal(&fatal))))?;
        loop {
            let status = self.status();
            let peer = status.peers.iter().find(|peer| peer.id.0 == id && status.leader == Some(status.id));
            let peer = peer.ok_or(AttemptError::Retry)?;
            let problem = match (peer.last_ack.is_some_and(|age| age <= begun.elapsed()), peer.matched >= Some(log_end)) {
                (true, true) => return Ok(()),
                (true, false) => "lacks log entries, so it cannot lead: try again when it has caught up",
                (false, _) => "does not respond, so it cannot lead: start it",
            };
            if begun.elapsed() >= self.config.timing.election_max * RESPONSE_TIMEOUTS {
                let message = format!("control node '{}' ({}) {problem}, or choose another one", peer.name, peer.address);
                return Err(AttemptError::Permanent(MemberError::Invalid(message)));
            }
            sleep(SUCCESSOR_INTERVAL).await;
        }
    }

    async fn transfer(&self, to: u64, deadline: Instant) -> ChangeResult {
        if self.metrics().current_leader == Some(to) {
            return Ok(());
        }
        self.check_successor(to).await?;
        self.raft.trigger().transfer_leader(to).await.map_err(|fatal| AttemptError::Permanent(stopped(self.fatal(&fatal))))?;
        let mut leadership = self.leadership.clone();
        // An attempt covers one election. It is repeated if the new leader is not the requested one.
        let patience = deadline.min(Instant::now() + self.config.timing.election_max);
        let moved = timeout_at(patience, leadership.wait_for(|l| l.leader == Some(MemberId(to)))).await;
        if matches!(moved, Ok(Ok(_))) { Ok(()) } else { Err(AttemptError::Retry) }
    }

    fn check_written<T>(&self, result: Written<T>) -> ChangeResult {
        let error = match result {
            Ok(_) => return Ok(()),
            Err(RaftError::Fatal(fatal)) => return Err(AttemptError::Permanent(stopped(self.fatal(&fatal)))),
            Err(RaftError::APIError(error)) => error,
        };
        Err(match error {
            ClientWriteError::ForwardToLeader(_) | ClientWriteError::PreconditionFailed(_) => AttemptError::Retry,
            ClientWriteError::LogEntryDiscarded(_) => AttemptError::Uncertain,
            // The leader has not committed an entry of its term yet.
            ClientWriteError::ChangeMembershipError(ChangeMembershipError::UncommittedLeaderLog(_)) => AttemptError::Retry,
            ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_)) => {
                AttemptError::Permanent(MemberError::Busy)
            }
            ClientWriteError::ChangeMembershipError(error) => AttemptError::Permanent(MemberError::Invalid(error.to_string())),
        })
    }

    /// Handles a forwarded change with one attempt. The sender repeats it if necessary.
    pub(crate) async fn change_members_for(
        &self,
        message: wire::ChangeMembersRequest,
    ) -> Result<wire::ChangeMembersReply, Status> {
        let change = from_wire(message).ok_or_else(|| Status::invalid_argument("the request contains no membership change"))?;
        let tried = match self.leader() {
            CurrentLeader::Local => self.try_change(&change, Instant::now() + self.config.retry_timeout).await,
            CurrentLeader::Remote(..) | CurrentLeader::Unknown => Err(AttemptError::Retry),
        };
        Ok(wire::ChangeMembersReply { refused: tried.err().map(to_refused) })
    }
}

fn stopped(error: StoreError) -> MemberError {
    match error {
        StoreError::Shutdown => MemberError::Shutdown,
        error => MemberError::Storage(error),
    }
}

fn to_wire(change: &MemberChange) -> wire::ChangeMembersRequest {
    let change = match change {
        MemberChange::AddLearner(id, peer) => {
            let peer = wire::Peer { name: peer.name.clone(), address: peer.address.clone() };
            Change::AddLearner(AddLearner { member: id.0, peer: Some(peer) })
        }
        MemberChange::Promote(id) => Change::Promote(id.0),
        MemberChange::Remove(id) => Change::Remove(id.0),
        MemberChange::Transfer(id) => Change::Transfer(id.0),
    };
    wire::ChangeMembersRequest { change: Some(change) }
}

fn from_wire(message: wire::ChangeMembersRequest) -> Option<MemberChange> {
    Some(match message.change? {
        Change::AddLearner(add) => {
            let peer = add.peer?;
            MemberChange::AddLearner(MemberId(add.member), Peer { name: peer.name, address: peer.address })
        }
        Change::Promote(id) => MemberChange::Promote(MemberId(id)),
        Change::Remove(id) => MemberChange::Remove(MemberId(id)),
        Change::Transfer(id) => MemberChange::Transfer(MemberId(id)),
    })
}

fn to_refused(failed: AttemptError<MemberError>) -> wire::Refused {
    match failed {
        AttemptError::Retry => refused(Reason::NotLeader, 0, ""),
        AttemptError::Uncertain => refused(Reason::Uncertain, 0, ""),
        AttemptError::Permanent(MemberError::Busy) => refused(Reason::Busy, 0, ""),
        AttemptError::Permanent(MemberError::NotMember(_)) => refused(Reason::NotMember, 0, ""),
        AttemptError::Permanent(MemberError::Behind { behind, .. }) => refused(Reason::Behind, behind, ""),
        AttemptError::Permanent(MemberError::LosesQuorum(message)) => refused(Reason::LosesQuorum, 0, message),
        AttemptError::Permanent(MemberError::Invalid(message)) => refused(Reason::Invalid, 0, message),
        AttemptError::Permanent(error) => refused(Reason::Stopped, 0, error),
    }
}

fn from_refused(change: &MemberChange, refused: &wire::Refused) -> AttemptError<MemberError> {
    let (MemberChange::AddLearner(id, _) | MemberChange::Promote(id) | MemberChange::Remove(id) | MemberChange::Transfer(id)) =
        change;
    match refused.reason() {
        Reason::NotLeader => AttemptError::Retry,
        Reason::Busy => AttemptError::Permanent(MemberError::Busy),
        Reason::NotMember => AttemptError::Permanent(MemberError::NotMember(*id)),
        Reason::Behind => AttemptError::Permanent(MemberError::Behind { id: *id, behind: refused.detail }),
        Reason::LosesQuorum => AttemptError::Permanent(MemberError::LosesQuorum(refused.message.clone())),
        Reason::Invalid => AttemptError::Permanent(MemberError::Invalid(refused.message.clone())),
        Reason::Unspecified | Reason::Uncertain | Reason::TooLarge | Reason::Stopped => AttemptError::Uncertain,
    }
}
