//! Configuration of a store.

use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use ring_types::{ClusterId, ClusterIncarnation, MemberId};
use tonic::transport::Channel;

use crate::Cipher;

/// Identity, data directory and timeouts of a member.
#[derive(Clone, Debug)]
pub struct StoreConfig {
    /// Data directory, for this store only. It is created if it does not exist.
    pub data_dir: PathBuf,
    pub cipher: Cipher,
    /// The cluster of the member.
    pub cluster: ClusterId,
    /// Raft id of the member. It is never reused.
    pub member: MemberId,
    /// Name of the member, for messages.
    pub name: String,
    /// Address of the cluster port, as other members use it.
    pub address: String,
    /// The incarnation that this member joined. It is used only until the member has a state.
    pub generation: ClusterIncarnation,
    /// Heartbeats and elections.
    pub timing: Timing,
    /// When log entries are deleted.
    pub compaction: Compaction,
    /// Time limit of a write or linearizable read with all its retries.
    pub retry_timeout: Duration,
}

impl StoreConfig {
    /// A configuration with default timeouts.
    pub fn new(
        data_dir: impl Into<PathBuf>,
        cipher: Cipher,
        cluster: ClusterId,
        member: MemberId,
        name: &str,
        address: &str,
    ) -> Self {
        Self {
            data_dir: data_dir.into(),
            cipher,
            cluster,
            member,
            name: name.to_owned(),
            address: address.to_owned(),
            generation: ClusterIncarnation::FIRST,
            timing: Timing::default(),
            compaction: Compaction::default(),
            retry_timeout: Duration::from_secs(10),
        }
    }
}

/// Heartbeats and elections.
///
/// An fsync on a shared disk sometimes takes 100 to 200 ms. So election timeouts below one second would cause unnecessary
/// elections. They apply to a leader that hangs: followers notice a failed process or host earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Interval of the heartbeats of a leader.
    pub heartbeat: Duration,
    /// Shortest time without a heartbeat before a follower starts an election.
    pub election_min: Duration,
    /// Longest time without a heartbeat. Each timeout is a random value between both. Leader and followers rely on a confirmed
    /// leadership for half of it.
    pub election_max: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(200),
            election_min: Duration::from_millis(1100),
            election_max: Duration::from_millis(1600),
        }
    }
}

/// When log entries are deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compaction {
    /// Number of committed log entries between two snapshots.
    pub every: u64,
    /// Number of log entries to keep before a snapshot. Members that were offline for a short time then need no snapshot.
    pub keep: u64,
}

impl Default for Compaction {
    fn default() -> Self {
        Self { every: 20_000, keep: 5_000 }
    }
}

/// A connection to a member failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot connect to control node {peer} at {address}: {cause}")]
pub struct ConnectError {
    pub peer: MemberId,
    pub address: String,
    /// The reason.
    pub cause: String,
}

/// Connects to other members. An implementation has to verify that the other side is the requested member.
#[async_trait]
pub trait PeerConnector: Send + Sync + 'static {
    /// Returns a new channel to a member. The channel may connect at the first request.
    async fn connect(&self, peer: MemberId, address: &str) -> Result<Channel, ConnectError>;
}
