//! Decides which nodes are ready, unreachable or lost.
//!
//! If too many nodes send no heartbeats, a fault of the control node or its network is more likely. No node becomes lost then,
//! and during the next grace period, because the nodes do not all return at the same moment.

use std::collections::BTreeMap;

use ring_state::{LostRuntime, Node, NodeChange, State};
use ring_types::{Epoch, NodeId, NodeStatus, RuntimeKind, Span, Timestamp};

/// Nodes count as lost together if they became lost within this many grace periods.
const COMMON_LOSS_PERIODS: u64 = 10;

/// The last heartbeat of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// The epoch of the agent.
    pub epoch: Epoch,
    /// The time of receipt, by the clock of the leader.
    pub received_at: Timestamp,
}

impl Heartbeat {
    /// Counts a newer registration of the node as a heartbeat at `now`.
    #[must_use]
    pub fn with_registration(self, node: &Node, now: Timestamp) -> Self {
        let registered = node.status == NodeStatus::Ready && node.epoch > self.epoch;
        if registered { Self { epoch: node.epoch, received_at: now } } else { self }
    }
}

/// The time limits for nodes without heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseOptions {
    /// The time from the last heartbeat until a node is unreachable.
    pub unreachable_after: Span,
    /// The grace period: the time from the last heartbeat until a node is lost.
    pub lost_after: Span,
    /// The highest percentage of nodes that may become lost together.
    pub max_lost_percent: u32,
}

impl Default for LeaseOptions {
    fn default() -> Self {
        Self { unreachable_after: Span::seconds(5), lost_after: Span::seconds(60), max_lost_percent: 50 }
    }
}

/// The ends of loss suppression. The leader keeps them in memory between its checks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LossSuppression {
    nodes_until: Option<Timestamp>,
    runtimes_until: BTreeMap<RuntimeKind, Timestamp>,
}

/// The result of [`check_leases`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaseCheck {
    /// The nodes with a new status.
    pub changes: Vec<NodeChange>,
    /// The runtime outages whose grace period is over.
    pub lost_runtimes: Vec<LostRuntime>,
    /// The time when the next lease ends.
    pub wake_at: Option<Timestamp>,
    /// The number of nodes that stay unreachable because of loss suppression.
    pub suppressed_losses: u32,
}

/// Checks the leases of all nodes. Each lease starts again at `leader_since`, because heartbeats to earlier leaders are not
/// known.
pub fn check_leases(
    state: &State,
    heartbeats: &BTreeMap<NodeId, Heartbeat>,
    suppression: &mut LossSuppression,
    leader_since: Timestamp,
    now: Timestamp,
    options: &LeaseOptions,
) -> LeaseCheck {
    let mut check = LeaseCheck::default();
    let (mut expired, mut suspects) = (Vec::new(), 0);
    let watched = |status| matches!(status, NodeStatus::Ready | NodeStatus::Unreachable);
    for node in state.nodes().filter(|node| watched(node.status)) {
        let heartbeat = heartbeats.get(&node.id).filter(|contact| contact.epoch == node.epoch);
        // A new registration starts a new lease.
        let since = match node.status {
            NodeStatus::Ready => node.status_since,
            _ => node.silent_since.unwrap_or(leader_since).min(now),
        };
        let fresh = leader_since.max(since);
        let last_heartbeat = heartbeat.map_or(fresh, |contact| contact.received_at.max(fresh));
        let noted = Some(last_heartbeat);
        let pause_end = last_heartbeat + state.heartbeat_pause();
        let (suspect, lost) = (pause_end + options.unreachable_after, pause_end + options.lost_after);
        // Such an agent may run and be refused, so its silence proves nothing.
        if now >= lost && !node.awaits_admission() {
            expired.push((&**node, noted));
        }
        if now >= suspect {
            suspects += 1;
            check.set_status(node, NodeStatus::Unreachable, noted);
            check.schedule_check(lost, now);
        } else {
            if heartbeat.is_some_and(|contact| contact.received_at >= leader_since) {
                check.set_status(node, NodeStatus::Ready, None);
            }
            check.schedule_check(suspect, now);
        }
    }
    if are_too_many_missing(state, suspects, now, options) {
        suppression.nodes_until = Some(now + options.lost_after);
    }
    check.apply_losses(&expired, suppression.nodes_until, now);
    check.check_outages(state, &mut suppression.runtimes_until, now, options);
    check
}

impl LeaseCheck {
    fn set_status(&mut self, node: &Node, status: NodeStatus, last_heartbeat: Option<Timestamp>) {
        if node.status != status || node.held {
            let unreachable_since = last_heartbeat.filter(|_| status == NodeStatus::Unreachable);
            self.changes.push(NodeChange {
                node: node.id,
                epoch: node.epoch,
                status,
                held: false,
                silent_since: unreachable_since,
            });
        }
    }

    fn schedule_check(&mut self, at: Timestamp, now: Timestamp) {
        if at > now {
            self.wake_at = Some(self.wake_at.map_or(at, |earlier| earlier.min(at)));
        }
    }

    /// Ends the grace period of runtime outages. If a runtime fails on too many nodes, an upgrade of all engines is more likely,
    /// and their containers may still run.
    fn check_outages(
        &mut self,
        state: &State,
        suppressed_until: &mut BTreeMap<RuntimeKind, Timestamp>,
        now: Timestamp,
        options: &LeaseOptions,
    ) {
        let ready = || state.nodes().filter(|node| node.is_in_service());
        let mut affected = BTreeMap::<_, Vec<_>>::new();
        for node in ready() {
            for outage in &node.outages {
                affected.entry(outage.runtime).or_default().push((node.id, outage));
            }
        }
        for (runtime, outages) in affected {
            if outages.len() > allowed_losses(ready().count(), options) {
                suppressed_until.insert(runtime, now + options.lost_after);
            }
            for (node, outage) in outages.into_iter().filter(|(_, outage)| !outage.lost) {
                let due = outage.since + options.lost_after;
                let due = suppressed_until.get(&runtime).map_or(due, |until| due.max(*until));
                self.schedule_check(due, now);
                if due <= now {
                    self.lost_runtimes.push(LostRuntime { node, runtime, since: outage.since });
                }
            }
        }
    }

    /// Marks nodes as lost after the grace period, or suppresses all losses.
    fn apply_losses(&mut self, expired: &[(&Node, Option<Timestamp>)], suppressed_until: Option<Timestamp>, now: Timestamp) {
        if let Some(until) = suppressed_until.filter(|until| now < *until) {
            self.suppressed_losses = expired.len() as u32;
            self.schedule_check(until, now);
        }
        let (status, held) = if self.suppressed_losses > 0 { (NodeStatus::Unreachable, true) } else { (NodeStatus::Lost, false) };
        for &(node, unreachable_since) in expired {
            self.changes.retain(|change| change.node != node.id);
            if (node.status, node.held) != (status, held) {
                self.changes.push(NodeChange { node: node.id, epoch: node.epoch, status, held, silent_since: unreachable_since });
            }
        }
    }
}

/// All unreachable nodes count, also within their grace period. The same fault can affect them, with a slightly later last
/// heartbeat.
fn are_too_many_missing(state: &State, unreachable: usize, now: Timestamp, options: &LeaseOptions) -> bool {
    let recently = now - Span(options.lost_after.0.saturating_mul(COMMON_LOSS_PERIODS));
    let lost = state.nodes().filter(|node| node.status == NodeStatus::Lost && node.status_since >= recently).count();
    let alive = state.nodes().filter(|node| matches!(node.status, NodeStatus::Ready | NodeStatus::Unreachable)).count();
    lost + unreachable > allowed_losses(alive + lost, options)
}

/// Returns how many of `total` nodes may become lost together.
fn allowed_losses(total: usize, options: &LeaseOptions) -> usize {
    let share = total * options.max_lost_percent as usize / 100;
    // In a tiny cluster the share can round down to zero, and no node could become lost.
    if total <= 2 { share.max(1) } else { share }
}
