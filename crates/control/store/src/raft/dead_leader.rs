//! Elections before the election timeout, when a majority sees that the process, the host or the port of the leader has failed.
//!
//! See docs/design/raft.md#dead-leader.

use std::cmp::Reverse;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::{join_all, join3};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use ring_proto::raft::v1 as wire;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::Leadership;
use crate::lock::Mutex;
use crate::raft::codec::log_id_to;
use crate::raft::replica::Replica;
use crate::raft::types::{Metrics, node_id};
use crate::transport::probe::{Port, probe, round_trip};

/// Interval of the questions to the other voters. It is also the time for an ending process to close its port.
const PAUSE: Duration = Duration::from_millis(20);
/// An ending process closes its connections and its port at different times, so the port is tried several times.
const ATTEMPTS_AFTER_CLOSE: u32 = 5;
/// Time for one candidate to win before the next one starts. Simultaneous candidates would split the votes.
const CANDIDATE_DELAY: Duration = Duration::from_millis(300);
/// An answer may take this many round trips. A first request also needs the handshakes of TCP and TLS.
const ROUND_TRIPS: u32 = 5;
/// Interval and duration of the probes of a leader that still sends messages, and the number of them that have to fail.
const PORT_CHECK: Duration = Duration::from_secs(1);
const PORT_FAILURES: u32 = 3;
const CONNECT_INTERVAL: Duration = Duration::from_secs(5);

/// What this member has recently seen of the leader.
pub(crate) struct LeaderContact {
    last_message: Mutex<Instant>,
    /// The term whose leader has failed. A message clears it.
    failed_term: Mutex<Option<u64>>,
    /// The term whose leader accepts no connections.
    blocked_term: Mutex<Option<u64>>,
    closed: Notify,
    /// A leader has sent a message to this process.
    pub(crate) has_followed: AtomicBool,
}

impl LeaderContact {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            last_message: Mutex::new(Instant::now()),
            failed_term: Mutex::default(),
            blocked_term: Mutex::default(),
            closed: Notify::new(),
            has_followed: AtomicBool::new(false),
        })
    }

    pub(crate) fn record_message(&self) {
        *self.last_message.lock() = Instant::now();
        *self.failed_term.lock() = None;
        self.has_followed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn last_message(&self) -> Instant {
        *self.last_message.lock()
    }

    /// Waits until no message has arrived for `time`.
    async fn wait_quiet(&self, time: Duration) {
        sleep(time).await;
        while self.last_message().elapsed() < time {
            sleep_until(self.last_message() + time).await;
        }
    }
}

/// Exists as long as the leader is connected to this member.
pub(crate) struct LeaderConnection(pub(crate) Arc<LeaderContact>);

impl Drop for LeaderConnection {
    fn drop(&mut self) {
        self.0.closed.notify_one();
    }
}

/// Watches each leader in turn. The task ends with the replica.
pub(crate) async fn run(replica: Weak<Replica>, mut leadership: watch::Receiver<Leadership>) {
    loop {
        let term = leadership.borrow_and_update().term;
        let changed = tokio::select! {
            changed = leadership.changed() => changed,
            _ = join3(watch_leader(&replica, term), watch_port(&replica, term), connect_ahead(&replica)) => leadership.changed().await,
        };
        if changed.is_err() {
            return;
        }
    }
}

/// Long waits do not keep the replica alive.
async fn watch_leader(weak: &Weak<Replica>, term: u64) -> Option<()> {
    let (contact, timing) = weak.upgrade().map(|replica| (Arc::clone(&replica.leader_contact), replica.config.timing))?;
    // Where the leader has accepted a connection, and how long that took. At an outdated address, a failure proves nothing.
    let mut reachable: Option<(String, Duration)> = None;
    loop {
        // A new member hears its leader before its log contains the address.
        let Some(address) = weak.upgrade()?.leader_address() else {
            sleep(timing.heartbeat).await;
            continue;
        };
        if reachable.as_ref().is_none_or(|(known, _)| *known != address) {
            reachable = round_trip(&address).await.map(|time| (address.clone(), time));
        }
        let Some((_, round_trip)) = reachable else {
            sleep(timing.election_max).await;
            continue;
        };
        let attempts = tokio::select! {
            () = contact.closed.notified() => ATTEMPTS_AFTER_CLOSE,
            () = contact.wait_quiet(timing.heartbeat * 3 / 2) => 1,
        };
        let (begin, reply_time) = (Instant::now(), timing.heartbeat.max(round_trip * ROUND_TRIPS));
        let reason = match probe_repeatedly(&address, reply_time, attempts).await {
            Port::Closed => "its process has ended",
            Port::NoAnswer if contact.last_message() < begin => "its host does not answer",
            Port::NoAnswer | Port::Open => continue,
        };
        let replica = weak.upgrade()?;
        if replica.leader_address()? == address {
            *contact.failed_term.lock() = Some(term);
            // After this time, the normal election has started, or the leader still has its majority.
            let _ = timeout(timing.election_max, replica.replace_leader(reason, reply_time)).await;
            *contact.failed_term.lock() = None;
        }
    }
}

/// Behind a firewall, a leader can still send its heartbeats, but gets neither requests nor the heartbeats of agents.
async fn watch_port(weak: &Weak<Replica>, term: u64) -> Option<()> {
    let mut failures = 0;
    loop {
        sleep(PORT_CHECK).await;
        let Some(address) = weak.upgrade()?.leader_address() else { continue };
        failures = if probe(&address, PORT_CHECK).await == Port::Open { 0 } else { failures + 1 };
        let replica = weak.upgrade()?;
        *replica.leader_contact.blocked_term.lock() = (failures >= PORT_FAILURES).then_some(term);
        if failures >= PORT_FAILURES {
            let _ = timeout(PORT_CHECK * 2, replica.replace_leader("its cluster port is unreachable", PORT_CHECK)).await;
        }
    }
}

/// In a large cluster, a new connection would wait behind those of all agents of the failed leader.
async fn connect_ahead(weak: &Weak<Replica>) -> Option<()> {
    loop {
        sleep(CONNECT_INTERVAL).await;
        let replica = weak.upgrade()?;
        if !replica.view.state().heartbeat_pause().duration().is_zero() {
            let metrics = replica.metrics();
            let others = metrics.membership_config.nodes().filter(|(id, _)| **id != metrics.id);
            join_all(others.map(|(id, peer)| replica.peers.connect_ahead(*id, &peer.address))).await;
        }
    }
}

async fn probe_repeatedly(address: &str, reply_time: Duration, attempts: u32) -> Port {
    for _ in 0..attempts {
        match probe(address, reply_time).await {
            Port::Open => sleep(PAUSE).await,
            failed => return failed,
        }
    }
    Port::Open
}

impl Replica {
    /// None unless another member leads.
    fn leader_address(&self) -> Option<String> {
        let metrics = self.metrics();
        let leader = metrics.current_leader.filter(|leader| *leader != node_id(self.config.member) && !self.stopping())?;
        Some(self.peers.member_address(leader, &metrics.membership_config.get_node(&leader)?.address))
    }

    pub(crate) fn voter_status(&self) -> wire::VoterStatus {
        let last_log = self.raft.data_metrics().borrow_watched().last_log;
        let blocked_term = *self.leader_contact.blocked_term.lock();
        let failed_term = blocked_term.max(*self.leader_contact.failed_term.lock());
        wire::VoterStatus { failed_term, last_log: last_log.as_ref().map(log_id_to), leader: self.heard_leader() }
    }

    /// Starts an election when a majority agrees and the better candidates have had their time.
    async fn replace_leader(&self, reason: &str, reply_time: Duration) -> Option<()> {
        let (me, metrics) = (node_id(self.config.member), self.metrics());
        let leader = metrics.current_leader?;
        let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
        voters.iter().find(|id| **id == me && !self.abstains())?;
        let mut agreed_at = None;
        loop {
            let others = voters.iter().filter(|id| ![me, leader].contains(id));
            let answers = join_all(others.map(|id| self.ask_voter(&metrics, *id, reply_time))).await;
            let own = self.voter_status();
            own.failed_term.filter(|term| *term == metrics.current_term)?;
            if let Some(rank) = rank((me, own), &answers.into_iter().flatten().collect::<Vec<_>>(), voters.len())
                && agreed_at.get_or_insert_with(Instant::now).elapsed() >= CANDIDATE_DELAY.max(reply_time) * rank
            {
                break;
            }
            sleep(PAUSE).await;
        }
        tracing::info!("the leader, control node {leader}, has failed ({reason}): starting an election");
        // The request is rejected if this member has voted for another candidate since.
        self.raft.handle_transfer_leader(TransferLeaderRequest::new(metrics.vote, me, None)).await.ok()?.ok()
    }

    async fn ask_voter(&self, metrics: &Metrics, id: u64, reply_time: Duration) -> Option<(u64, wire::VoterStatus)> {
        let reply = self.peers.ping(id, &metrics.membership_config.get_node(&id)?.address, reply_time).await?;
        Some((id, reply.voter?))
    }
}

/// The number of better candidates, or None unless a majority has seen the same failure. Voters reject a shorter log than theirs.
fn rank(own: (u64, wire::VoterStatus), others: &[(u64, wire::VoterStatus)], voters: usize) -> Option<u32> {
    let agreeing = 1 + others.iter().filter(|(_, other)| other.failed_term == own.1.failed_term).count();
    let merit = |(id, status): &(u64, wire::VoterStatus)| (status.last_log.map(|last| (last.term, last.index)), Reverse(*id));
    (agreeing > voters / 2).then(|| others.iter().filter(|other| merit(other) > merit(&own)).count() as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(id: u64, failed_term: Option<u64>, index: u64) -> (u64, wire::VoterStatus) {
        (id, wire::VoterStatus { failed_term, last_log: Some(wire::LogId { term: 7, index }), leader: None })
    }

    #[test]
    fn an_election_needs_a_majority_that_has_seen_the_same_failure() {
        let own = voter(1, Some(7), 10);
        assert_eq!(rank(own, &[], 3), None);
        assert_eq!(rank(own, &[voter(2, None, 10)], 3), None);
        assert_eq!(rank(own, &[voter(2, Some(6), 10)], 3), None);
        assert_eq!(rank(own, &[voter(2, Some(7), 10)], 3), Some(0));
        assert_eq!(rank(own, &[voter(2, Some(7), 10), voter(3, None, 10)], 4), None);
    }

    #[test]
    fn the_longest_log_starts_first_and_then_the_lowest_id() {
        let [short, first, second] = [voter(1, Some(7), 9), voter(2, Some(7), 10), voter(3, Some(7), 10)];
        let ranks = [rank(first, &[short, second], 5), rank(second, &[short, first], 5), rank(short, &[first, second], 5)];
        assert_eq!(ranks, [Some(0), Some(1), Some(2)]);
    }
}
