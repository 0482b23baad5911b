//! The public handle of the store.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ring_proto::raft::v1::raft_service_server::RaftServiceServer;
use ring_proto::raft::v1::upgrade_service_server::UpgradeServiceServer;
use ring_state::{Command, Reply, State};
use ring_types::{MemberId, RequestId, Revision, Timestamp};
use tokio::sync::watch;
use tokio::task::JoinError;

use crate::disk::identity::{self, DataDir};
use crate::history::abstention;
use crate::raft::members::MemberChange;
use crate::raft::replica::Replica;
use crate::raft::types::Peer;
use crate::snapshot::backup::write_backup;
use crate::transport::peers::MESSAGE_LIMIT;
use crate::transport::service::RaftEndpoint;
use crate::upgrade::service::{Source, UpgradeEndpoint};
use crate::{
    Difference, Identity, Leadership, MarkCheck, MemberError, MemberVersion, PeerConnector, ProposeError, ReadError, StoreConfig,
    StoreError, StoreStatus, Upgrade, Watch,
};

/// The result of a committed and applied command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// Index of its log entry. For a repeated request, the index of the original entry.
    pub revision: Revision,
    pub reply: Reply,
}

/// A handle to the store of a member. Copies use the same store.
#[derive(Clone)]
pub struct Store {
    replica: Arc<Replica>,
}

impl Store {
    /// Creates a cluster with one member and writes its first log entry. After an interruption, the next call starts again.
    ///
    /// # Errors
    /// [`StoreError::NotEmpty`] if the directory already has a cluster, and all errors of starting a store.
    pub async fn create(config: StoreConfig, connector: Arc<dyn PeerConnector>, bootstrap: Command) -> Result<Self, StoreError> {
        let dir = DataDir::lock(&config.data_dir, &config.cipher)?;
        dir.begin_cluster(config.cluster, config.member)?;
        let root = config.data_dir.clone();
        let replica = Replica::start(dir, config, connector).await?;
        let bootstrapped = async {
            replica.initialise().await?;
            let first = replica.propose(RequestId::NONE, bootstrap).await;
            match first.map_err(|e| StoreError::Bootstrap { cause: e.to_string() })?.reply {
                Reply::Refused(refusal) => Err(StoreError::Bootstrap { cause: refusal.to_string() }),
                _ => DataDir::finish_cluster(&root),
            }
        };
        match bootstrapped.await {
            Ok(()) => Ok(Self { replica }),
            Err(error) => {
                replica.stop().await;
                Err(error)
            }
        }
    }

    /// Opens an existing store. With an empty directory, the member waits until it is added to its cluster.
    ///
    /// # Errors
    /// If the directory is in use, belongs to another member, needs an [`Upgrade`], has a newer format or is damaged.
    pub async fn open(config: StoreConfig, connector: Arc<dyn PeerConnector>) -> Result<Self, StoreError> {
        let dir = DataDir::lock(&config.data_dir, &config.cipher)?;
        dir.claim(config.cluster, config.member)?;
        if Upgrade::is_needed(&config.data_dir)? {
            return Err(StoreError::Migration { path: config.data_dir, cause: "the upgrade has not run".to_owned() });
        }
        let replica = Replica::start(dir, config, connector).await?;
        replica.elect_single_voter().await?;
        Ok(Self { replica })
    }

    /// The owner of a directory. None if there is no cluster or its creation is incomplete.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn owner(data_dir: &Path) -> Result<Option<Identity>, StoreError> {
        identity::identity(data_dir)
    }

    /// Commits and applies a command through the current leader. It waits if an election is running.
    ///
    /// When it returns, the local state normally contains the change too. If the request id is not [`RequestId::NONE`], the call
    /// can be repeated: a request is applied only once.
    ///
    /// # Errors
    /// [`ProposeError::NoQuorum`] if the command has no effect, [`ProposeError::Unknown`] if the result is unknown.
    pub async fn propose(&self, request: RequestId, command: Command) -> Result<Committed, ProposeError> {
        Box::pin(self.replica.propose(request, command)).await
    }

    /// The state of this member. It can be older than that of the cluster.
    pub fn local_state(&self) -> State {
        self.replica.view.state()
    }

    /// The cluster time, which leaders use for log entries and decisions.
    ///
    /// This is the clock of the host, but never before the latest known log entry. While the log is ahead of the clock, the
    /// cluster time runs more slowly.
    pub fn now(&self) -> Timestamp {
        self.replica.now()
    }

    /// A state that contains all changes that were acknowledged before this call.
    ///
    /// # Errors
    /// [`ReadError::NoQuorum`] if the latest state is unknown.
    pub async fn read(&self) -> Result<State, ReadError> {
        // Boxed, because writes contain this large future and rarely use it.
        Box::pin(self.replica.read()).await
    }

    /// Writes a backup of the local state at this moment. The store continues to work, and rows are encoded one by one. The call
    /// blocks like the writer.
    ///
    /// # Errors
    /// Errors of the writer, and an error if there is no state yet.
    pub fn backup(&self, at: Timestamp, release: &str, out: impl Write) -> io::Result<()> {
        let (state, last) = self.replica.view.state_with_position();
        let last = last.ok_or_else(|| io::Error::other("this control node has no state yet"))?;
        write_backup(out, &self.replica.config.cipher, &state, last, at, release)
    }

    /// The digest of a state of this member, which is the same on all members.
    ///
    /// # Errors
    /// If the computation has panicked.
    pub async fn digest(&self, state: State) -> Result<[u8; 32], JoinError> {
        self.replica.comparison.digest_of(state).await
    }

    /// The result of the last comparison of digests, which takes place every few seconds.
    pub fn differences(&self) -> BTreeMap<MemberId, Difference> {
        self.replica.comparison.differences()
    }

    /// Names the last applied command. Only a control node can read it.
    pub fn mark(&self) -> Vec<u8> {
        self.replica.mark()
    }

    /// Whether the cluster still has the entry of a [`Self::mark`].
    ///
    /// # Errors
    /// [`ReadError::NoQuorum`] if this member lacks the entry, and no leader answers.
    pub async fn check_mark(&self, mark: &[u8]) -> Result<MarkCheck, ReadError> {
        Box::pin(self.replica.check_mark(mark)).await
    }

    /// The nodes that the cluster admits. Only a control node can read the result.
    pub fn roster(&self) -> Vec<u8> {
        self.replica.roster()
    }

    pub fn open_roster(&self, sealed: &[u8]) -> Option<ring_state::Roster> {
        self.replica.open_roster(sealed)
    }

    /// Whether another member has led since the start of this one.
    pub fn has_followed(&self) -> bool {
        self.replica.leader_contact.has_followed.load(Ordering::Relaxed)
    }

    /// Records that a stopped member lacks entries that it has acknowledged. It votes again when it has them.
    ///
    /// # Errors
    /// If the directory cannot be written.
    pub fn abstain(data_dir: &Path) -> Result<(), StoreError> {
        abstention::begin(data_dir)
    }

    /// Saves the state as a snapshot file and empties the store, after [`Self::shutdown`]. At its next start, the member gets
    /// the state of the cluster. The call blocks.
    ///
    /// # Errors
    /// If the directory cannot be written. Nothing is deleted before the state is saved.
    pub fn set_aside(&self) -> Result<(), StoreError> {
        self.replica.set_aside()
    }

    /// The local state and all later changes.
    pub fn watch(&self) -> Watch {
        self.replica.view.watch()
    }

    /// The current leader and its changes.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.replica.leadership.clone()
    }

    /// The status of this member.
    pub fn status(&self) -> StoreStatus {
        self.replica.status()
    }

    /// Whether this member lacks a majority, or a leader that other voters have. It takes one second at most.
    pub async fn is_cut_off(&self) -> bool {
        self.replica.is_cut_off().await
    }

    /// Asks all members, including learners, for the data format of their program. It takes one second at most.
    pub async fn member_versions(&self) -> Vec<MemberVersion> {
        self.replica.peers.member_versions(&self.replica.metrics()).await
    }

    /// Sets the address of a member that does not respond at its stored address. The caller has checked the identity of the
    /// member. The address is used until the member does not respond there.
    pub fn set_member_address(&self, member: MemberId, address: &str) {
        self.replica.peers.set_address(member.0, address);
    }

    /// Adds a learner, which receives the log but does not vote. Returns when the change is committed. The member can start
    /// before or after.
    ///
    /// # Errors
    /// [`MemberError`].
    pub async fn add_learner(&self, id: MemberId, name: &str, address: &str) -> Result<(), MemberError> {
        let peer = Peer { name: name.to_owned(), address: address.to_owned() };
        self.replica.change_members(MemberChange::AddLearner(id, peer)).await
    }

    /// Makes a learner a voter.
    ///
    /// # Errors
    /// [`MemberError::Behind`] if too many log entries are missing.
    pub async fn promote(&self, id: MemberId) -> Result<(), MemberError> {
        self.replica.change_members(MemberChange::Promote(id)).await
    }

    /// Removes a voter or learner. The member is not notified, so its operator has to stop it.
    ///
    /// # Errors
    /// [`MemberError::Invalid`] for the last voter.
    pub async fn remove(&self, id: MemberId) -> Result<(), MemberError> {
        self.replica.change_members(MemberChange::Remove(id)).await
    }

    /// Transfers leadership to another voter. Returns when that member is the leader.
    ///
    /// # Errors
    /// [`MemberError`].
    pub async fn transfer_leader(&self, to: MemberId) -> Result<(), MemberError> {
        self.replica.change_members(MemberChange::Transfer(to)).await
    }

    /// The service for other members. The server provides it on the cluster port. Accepted sockets need `TCP_NODELAY`. Otherwise
    /// each log entry waits for a delayed acknowledgement.
    pub fn raft_service(&self) -> RaftServiceServer<RaftEndpoint> {
        RaftServiceServer::new(self.raft_endpoint())
            .max_decoding_message_size(MESSAGE_LIMIT)
            .max_encoding_message_size(MESSAGE_LIMIT)
    }

    /// The service for members that still wait with data of an older format.
    pub fn upgrade_service(&self) -> UpgradeServiceServer<UpgradeEndpoint> {
        UpgradeEndpoint::server(Arc::clone(&self.replica.peers), Source::Finished(Arc::clone(&self.replica.snapshots)))
    }

    /// The handler in [`Self::raft_service`].
    pub fn raft_endpoint(&self) -> RaftEndpoint {
        RaftEndpoint::new(Arc::clone(&self.replica))
    }

    /// Returns when storage or replication has failed. The process then has to exit with this error.
    pub async fn wait_failed(&self) -> StoreError {
        self.replica.failure.wait().await
    }

    /// Stops replication and closes the data directory.
    pub async fn shutdown(&self) {
        self.replica.stop().await;
    }
}
