//! The openraft types of this crate.

use std::fmt;

use bytes::Bytes;
use openraft::type_config::alias;
use ring_types::MemberId;

use crate::Committed;
use crate::state::state_machine::StateMachine;

/// An encoded log entry. The leader encodes it once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EncodedEntry(pub(crate) Bytes);

impl fmt::Display for EncodedEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// The result of an applied log entry. None if the entry contains no command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EntryReply(pub(crate) Option<Committed>);

impl fmt::Display for EntryReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(committed) => write!(f, "revision {}", committed.revision),
            None => f.write_str("none"),
        }
    }
}

/// Name and address of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Peer {
    pub(crate) name: String,
    pub(crate) address: String,
}

openraft::declare_raft_types!(
    /// There is one leader for each term, so a log id consists of a term and an index.
    pub(crate) Types:
        D = EncodedEntry,
        R = EntryReply,
        NodeId = u64,
        Node = Peer,
        LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>,
);

pub(crate) type CommittedLeaderId = alias::CommittedLeaderIdOf<Types>;
pub(crate) type LogId = alias::LogIdOf<Types>;
pub(crate) type Vote = alias::VoteOf<Types>;
pub(crate) type Entry = alias::EntryOf<Types>;
pub(crate) type Membership = openraft::Membership<u64, Peer>;
pub(crate) type StoredMembership = alias::StoredMembershipOf<Types>;
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<Types>;
pub(crate) type Raft = openraft::Raft<Types, StateMachine>;
pub(crate) type Metrics = openraft::RaftMetrics<Types>;
pub(crate) type ServerMetrics = openraft::metrics::RaftServerMetrics<Types>;
pub(crate) type DataMetrics = openraft::metrics::RaftDataMetrics<Types>;

/// A position in the log.
pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term), index)
}

/// Index of a position, or 0. Entry 0 contains the first membership and changes no state.
pub(crate) fn index_of(id: Option<&LogId>) -> u64 {
    id.map_or(0, |id| id.index)
}

/// The openraft id of a member.
pub(crate) const fn node_id(member: MemberId) -> u64 {
    member.0
}
