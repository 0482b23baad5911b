//! Status types of a store.

use std::time::Duration;

use ring_types::{ClusterId, DataFormat, MemberId};

/// The owner of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub cluster: ClusterId,
    pub member: MemberId,
    /// The data format. It is 1 for all formats up to 6, which have their number only in a row.
    pub format: u32,
}

impl Identity {
    pub(crate) const fn is_older(self) -> bool {
        self.format < DataFormat::CURRENT.0
    }
}

/// The leader, as far as this member knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The leader. None during an election.
    pub leader: Option<MemberId>,
    /// The current term.
    pub term: u64,
    /// This member is the leader and has committed an entry of its term.
    pub is_me: bool,
}

/// Status of a member of the Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    pub id: MemberId,
    /// Name of the member.
    pub name: String,
    /// Address of its cluster port.
    pub address: String,
    /// The member is a voter. Otherwise it is a learner.
    pub voter: bool,
    /// Index of the last log entry on the disk of the member. Only the leader knows it.
    pub matched: Option<u64>,
    /// Time since the last response of the member. Only the leader knows it. None if the member has not responded to this leader.
    pub last_ack: Option<Duration>,
}

/// How a member differs from this one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// It has another state at the same revision.
    OtherState,
    /// It had another state than the cluster, and keeps that in this file.
    Saved(String),
}

/// The data format of the program of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberVersion {
    pub id: MemberId,
    /// Name of the member.
    pub name: String,
    /// None if the member does not respond.
    pub supported: Option<DataFormat>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreStatus {
    pub id: MemberId,
    /// Current term.
    pub term: u64,
    /// The known leader.
    pub leader: Option<MemberId>,
    /// Members that vote.
    pub voters: Vec<MemberId>,
    /// Members that only receive the log.
    pub learners: Vec<MemberId>,
    /// Index of the last log entry.
    pub last_log: u64,
    /// Index of the last known committed entry.
    pub committed: u64,
    /// Index of the last applied entry.
    pub applied: u64,
    /// Index of the last entry in the snapshot. 0 if there is none.
    pub snapshot: u64,
    /// All members, including this one.
    pub peers: Vec<PeerStatus>,
    /// Time since a quorum last confirmed this leader. None if this member is not the leader.
    pub quorum_ack_age: Option<Duration>,
}

impl StoreStatus {
    /// The voter with the most log entries, apart from the leader.
    pub fn successor(&self) -> Option<&PeerStatus> {
        let others = self.peers.iter().filter(|peer| peer.voter && Some(peer.id) != self.leader);
        // In an idle cluster, a stopped voter has all entries too.
        others.max_by_key(|peer| (peer.matched, peer.last_ack.map(std::cmp::Reverse)))
    }
}
