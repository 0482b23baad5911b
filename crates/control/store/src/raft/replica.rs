//! The replica of a member: start, supervision and stop.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{Fatal, RaftError};
use openraft::{Config, Instant as _, SnapshotPolicy};
use ring_types::MemberId;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::disk::Disk;
use crate::disk::failure::Failure;
use crate::disk::flush::{FlushTimer, Flusher};
use crate::disk::identity::DataDir;
use crate::history::abstention;
use crate::history::comparison::{self, Comparison};
use crate::lock::Mutex;
use crate::log::{LogReader, LogStore};
use crate::raft::dead_leader::{self, LeaderContact};
use crate::raft::stalled_disk;
use crate::raft::types::{DataMetrics, Metrics, Peer, Raft, ServerMetrics, Types, index_of, node_id};
use crate::request::forward::Forwarder;
use crate::request::write_queue::WriteQueue;
use crate::snapshot::Snapshots;
use crate::state::state_machine::StateMachine;
use crate::state::time::ClusterTime;
use crate::state::view::View;
use crate::transport::network::Network;
use crate::transport::peers::Peers;
use crate::{Leadership, PeerConnector, PeerStatus, StoreConfig, StoreError, StoreStatus, Timing};

/// Longest time that a stop waits for the database to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The running parts of a member.
pub(crate) struct Replica {
    pub(crate) config: StoreConfig,
    pub(crate) raft: Raft,
    pub(crate) peers: Arc<Peers>,
    pub(crate) forwarder: Forwarder,
    pub(crate) writes: WriteQueue,
    pub(crate) view: Arc<View>,
    pub(crate) snapshots: Arc<Snapshots>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) failure: Failure,
    pub(crate) time: ClusterTime,
    pub(crate) leader_contact: Arc<LeaderContact>,
    /// None after the stop, because a reader keeps the database open.
    pub(crate) log: Mutex<Option<LogReader>>,
    pub(crate) comparison: Comparison,
    /// See [`abstention`].
    pub(crate) abstains: AtomicBool,
    closed: watch::Receiver<()>,
    stopping: Arc<AtomicBool>,
}

/// The parts that are loaded from the data directory.
struct LoadedParts {
    log: LogStore,
    flush_timer: FlushTimer,
    machine: StateMachine,
    view: Arc<View>,
    snapshots: Arc<Snapshots>,
    closed: watch::Receiver<()>,
}

/// Waits until the database is closed. Returns false after a timeout.
async fn wait_closed(mut closed: watch::Receiver<()>) -> bool {
    timeout(CLOSE_TIMEOUT, async { while closed.changed().await.is_ok() {} }).await.is_ok()
}

/// Sets `closing` as soon as there is a database to close.
fn open(
    dir: DataDir,
    config: &StoreConfig,
    failure: &Failure,
    closing: &mut Option<watch::Receiver<()>>,
) -> Result<LoadedParts, StoreError> {
    let snapshots = Snapshots::open(&dir, config.cluster, failure.clone())?;
    let disk = Disk::open(dir, failure.clone())?;
    let closed = disk.closed();
    *closing = Some(closed.clone());
    let loaded = disk.load()?;
    let flusher = Flusher::start(Arc::clone(&disk))?;
    let flush_timer = flusher.timer();
    let log = LogStore::open(Arc::clone(&disk), flusher.clone())?;
    let (machine, view) = StateMachine::new(disk, flusher, loaded, Arc::clone(&snapshots));
    Ok(LoadedParts { log, flush_timer, machine, view, snapshots, closed })
}

fn raft_config(config: &StoreConfig, abstains: bool) -> Result<Arc<Config>, StoreError> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let (election_timeout_min, election_timeout_max) = election_timeouts(&config.timing);
    let raft = Config {
        cluster_name: config.cluster.to_string(),
        heartbeat_interval: millis(config.timing.heartbeat),
        election_timeout_min: millis(election_timeout_min),
        election_timeout_max: millis(election_timeout_max),
        enable_pre_vote: Some(true),
        enable_elect: !abstains,
        // A member can return with an older or an emptied store.
        allow_log_reversion: Some(true),
        // A restarted leader needs a new election. Its rows on disk can be older than the state that clients have read.
        enable_leader_restore: Some(false),
        max_payload_entries: 1024,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(config.compaction.every),
        max_in_snapshot_log_to_keep: config.compaction.keep,
        purge_batch_size: 64,
        replication_lag_threshold: config.compaction.every.saturating_mul(2),
        ..Config::default()
    };
    raft.validate().map(Arc::new).map_err(|e| StoreError::Config { cause: e.to_string() })
}

/// Converts our election timeouts to those of openraft.
///
/// openraft starts its timeout only after the lease of the leader has expired. The lease is as long as the longer timeout, see
/// `Leased::is_expired` in `utime.rs` of openraft.
fn election_timeouts(timing: &Timing) -> (Duration, Duration) {
    let lease = timing.election_max / 2;
    let shortest = timing.heartbeat * 3 / 2;
    (timing.election_min.saturating_sub(lease).max(shortest), lease)
}

impl Replica {
    /// Opens the directory and starts replication.
    pub(crate) async fn start(
        dir: DataDir,
        config: StoreConfig,
        connector: Arc<dyn PeerConnector>,
    ) -> Result<Arc<Self>, StoreError> {
        let abstains = abstention::applies(&config.data_dir);
        let raft_config = raft_config(&config, abstains)?;
        let failure = Failure::new();
        let (own_config, reports) = (config.clone(), failure.clone());
        let opened = tokio::task::spawn_blocking(move || {
            let mut closing = None;
            (open(dir, &own_config, &reports, &mut closing), closing)
        });
        let (opened, closing) = opened.await.map_err(|e| StoreError::Raft { cause: e.to_string() })?;
        let opened = match (opened, closing) {
            (Ok(opened), _) => opened,
            (Err(error), None) => return Err(error),
            // The process can abort if it exits while the flush thread is in RocksDB.
            (Err(error), Some(closing)) => {
                wait_closed(closing).await;
                return Err(error);
            }
        };
        let generation = opened.view.state().meta().map_or(config.generation, |meta| meta.generation);
        let peers = Peers::new(config.member, (config.cluster, generation), connector, Arc::clone(&opened.view));
        let me = node_id(config.member);
        let network = Network { me, peers: Arc::clone(&peers), reply_timeout: config.timing.election_max };
        opened.log.forget_leader();
        let log = opened.log.reader();
        let raft = Raft::new(me, raft_config, network, opened.log, opened.machine).await;
        let raft = match raft {
            Ok(raft) => raft,
            Err(error) => {
                drop(log);
                wait_closed(opened.closed).await;
                return Err(match error {
                    RaftError::Fatal(fatal) => stop_error(&failure, &fatal),
                    RaftError::APIError(invalid) => StoreError::Config { cause: invalid.to_string() },
                });
            }
        };
        let (leadership_sender, leadership) = watch::channel(Leadership::default());
        let stopping = Arc::new(AtomicBool::new(false));
        tokio::spawn(watch_raft(raft.clone(), me, leadership_sender, failure.clone(), Arc::clone(&stopping)));
        let replica = Arc::new(Self {
            config,
            writes: WriteQueue::start(raft.clone()),
            raft,
            forwarder: Forwarder::new(Arc::clone(&peers)),
            peers,
            view: opened.view,
            snapshots: opened.snapshots,
            leadership,
            failure,
            time: ClusterTime::default(),
            leader_contact: LeaderContact::new(),
            log: Mutex::new(Some(log)),
            comparison: Comparison::default(),
            abstains: AtomicBool::new(abstains),
            closed: opened.closed,
            stopping,
        });
        replica.spawn_watches(opened.flush_timer);
        Ok(replica)
    }

    fn spawn_watches(self: &Arc<Self>, flush_timer: FlushTimer) {
        tokio::spawn(dead_leader::run(Arc::downgrade(self), self.leadership.clone()));
        tokio::spawn(stalled_disk::run(Arc::downgrade(self), flush_timer));
        tokio::spawn(comparison::run(Arc::downgrade(self)));
        if self.abstains() {
            tokio::spawn(abstention::end_when_current(Arc::downgrade(self)));
        }
    }

    pub(crate) fn abstains(&self) -> bool {
        self.abstains.load(Ordering::Relaxed)
    }

    /// Creates a cluster with this member.
    pub(crate) async fn initialise(&self) -> Result<(), StoreError> {
        let me = Peer { name: self.config.name.clone(), address: self.config.address.clone() };
        let members = BTreeMap::from([(node_id(self.config.member), me)]);
        self.raft.initialize(members).await.map_err(|e| StoreError::Bootstrap { cause: e.to_string() })
    }

    /// The only voter of a cluster starts its election without a timeout, because no other member can win.
    pub(crate) async fn elect_single_voter(&self) -> Result<(), StoreError> {
        let voters: Vec<u64> = self.metrics().membership_config.voter_ids().collect();
        if voters == [node_id(self.config.member)] && !self.abstains() {
            self.raft.trigger().elect(false).await.map_err(|fatal| self.fatal(&fatal))?;
        }
        Ok(())
    }

    /// A copy of all openraft metrics, for status reports. Reads and writes use [`Self::leader`], which copies less.
    pub(crate) fn metrics(&self) -> Metrics {
        self.raft.metrics().borrow_watched().clone()
    }

    /// Why replication has stopped.
    pub(crate) fn fatal(&self, fatal: &Fatal<Types>) -> StoreError {
        if self.stopping() && self.failure.get().is_none() { StoreError::Shutdown } else { stop_error(&self.failure, fatal) }
    }

    pub(crate) fn stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    pub(crate) fn status(&self) -> StoreStatus {
        let metrics = self.metrics();
        let membership = metrics.membership_config.membership();
        StoreStatus {
            id: self.config.member,
            term: metrics.current_term,
            leader: metrics.current_leader.map(MemberId),
            voters: membership.voter_ids().map(MemberId).collect(),
            learners: membership.non_write_voter_ids().map(MemberId).collect(),
            last_log: metrics.last_log_index.unwrap_or(0),
            committed: index_of(metrics.cluster_committed.as_ref()),
            applied: index_of(metrics.last_applied.as_ref()),
            snapshot: index_of(metrics.snapshot.as_ref()),
            peers: membership.nodes().map(|(id, peer)| self.peer_status(&metrics, *id, peer)).collect(),
            quorum_ack_age: quorum_ack_age(&metrics),
        }
    }

    fn peer_status(&self, metrics: &Metrics, id: u64, peer: &Peer) -> PeerStatus {
        let me = id == metrics.id;
        let matched = metrics.replication.as_ref().and_then(|peers| peers.get(&id)).and_then(|matched| matched.as_ref());
        let acked = metrics.heartbeat.as_ref().and_then(|peers| peers.get(&id)).and_then(|acked| acked.as_ref());
        PeerStatus {
            id: MemberId(id),
            name: peer.name.clone(),
            address: self.peers.member_address(id, &peer.address),
            voter: metrics.membership_config.voter_ids().any(|voter| voter == id),
            matched: if me { metrics.last_log_index } else { matched.map(|m| m.index) },
            last_ack: if me { Some(Duration::ZERO) } else { acked.map(|at| at.elapsed()) },
        }
    }

    /// Stops replication and waits until the data directory is unlocked.
    pub(crate) async fn stop(&self) {
        self.stopping.store(true, Ordering::Relaxed);
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "replication did not stop cleanly");
        }
        self.view.close();
        self.log.lock().take();
        self.peers.disconnect_all();
        if !wait_closed(self.closed.clone()).await {
            tracing::warn!(path = %self.config.data_dir.display(), "the data directory is still in use after the shutdown");
        }
    }
}

/// Time since a quorum last confirmed this leader. A single voter is its own quorum.
pub(crate) fn quorum_ack_age(metrics: &Metrics) -> Option<Duration> {
    let alone = metrics.membership_config.voter_ids().eq([metrics.id]);
    if alone && metrics.current_leader == Some(metrics.id) {
        return Some(Duration::ZERO);
    }
    metrics.last_quorum_acked.map(|at| at.elapsed())
}

fn stop_error(failure: &Failure, fatal: &Fatal<Types>) -> StoreError {
    failure.get().unwrap_or_else(|| StoreError::Raft { cause: fatal.to_string() })
}

/// Watches openraft for leader changes and failures.
///
/// Some metrics change with every log entry. They are only needed until a new leader has applied its first entry.
async fn watch_raft(
    raft: Raft,
    me: u64,
    leadership_sender: watch::Sender<Leadership>,
    failure: Failure,
    stopping: Arc<AtomicBool>,
) {
    let (all, mut server, mut data) = (raft.metrics(), raft.server_metrics(), raft.data_metrics());
    drop(raft);
    loop {
        let now = leadership(&server.borrow_and_update(), &data.borrow_and_update(), me);
        leadership_sender.send_if_modified(|before| std::mem::replace(before, now) != now);
        let settled = now.is_me || now.leader != Some(MemberId(me));
        let is_running = tokio::select! {
            changed = server.changed() => changed.is_ok(),
            changed = data.changed(), if !settled => changed.is_ok(),
        };
        if !is_running {
            let _ = leadership_sender.send_replace(Leadership { leader: None, is_me: false, ..now });
            break;
        }
    }
    // The senders are dropped, so openraft has stopped. The last metrics contain the reason.
    let ended = all.borrow_watched().running_state.clone();
    if !stopping.load(Ordering::Relaxed) {
        failure.report(stop_error(&failure, &ended.err().unwrap_or(Fatal::Stopped)));
    }
}

/// The current leader. A leader is ready when it has applied an entry of its own term. Only then does it have all committed
/// entries of its predecessors.
fn leadership(server: &ServerMetrics, data: &DataMetrics, me: u64) -> Leadership {
    let (term, leader) = (server.vote.leader_id.term, server.current_leader);
    let applied = data.last_applied.as_ref().map(|id| id.leader_id.term);
    Leadership { leader: leader.map(MemberId), term, is_me: leader == Some(me) && applied == Some(term) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_campaigns_after_the_configured_timeout() {
        let timing = Timing::default();
        let (min, max) = election_timeouts(&timing);
        let lease = max;
        assert_eq!((lease + min, lease + max), (timing.election_min, timing.election_max));
        assert!(min > timing.heartbeat && timing.election_max < Duration::from_secs(2));
    }
}
