//! The last heartbeats of all nodes, in the memory of the leader. Heartbeats are too frequent for the Raft log.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use ring_planner::Heartbeat;
use ring_state::State;
use ring_types::ingress::{ClusterTraffic, TrafficReport};
use ring_types::{Cpu, Epoch, InstanceId, MemberId, NodeId, Timestamp};

use crate::loads::Loads;
use crate::traffic::Traffic;

/// The last heartbeat that the leader received from a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReceivedHeartbeat {
    /// The registration of the agent that sent the heartbeat.
    pub epoch: Epoch,
    /// The control node that has the agent session.
    pub via: MemberId,
    /// The time of the heartbeat, by the system clock of this control node.
    pub at: Timestamp,
}

/// The last heartbeats, the processor loads and the counts of requests that nodes reported. Clones share their content.
#[derive(Clone, Debug, Default)]
pub struct Heartbeats {
    heartbeats: Arc<Mutex<BTreeMap<NodeId, ReceivedHeartbeat>>>,
    loads: Loads,
    traffic: Arc<Mutex<Traffic>>,
}

impl Heartbeats {
    /// Creates an empty registry.
    pub fn new() -> Self {
        Self::default()
    }

    /// Records a heartbeat. `at` uses the clock of this control node, also for heartbeats that another control node forwards.
    /// A heartbeat with an older epoch or time is ignored.
    pub fn record(&self, node: NodeId, epoch: Epoch, via: MemberId, at: Timestamp) {
        let mut heartbeats = self.lock();
        let newer = heartbeats.get(&node).is_none_or(|last| (last.epoch, last.at) <= (epoch, at));
        if newer {
            heartbeats.insert(node, ReceivedHeartbeat { epoch, via, at });
        }
    }

    /// Records the processor use of an instance. `at` uses the clock of this control node.
    pub fn record_cpu(&self, node: NodeId, instance: InstanceId, cpu: Cpu, at: Timestamp) {
        self.loads.record(node, instance, cpu, at);
    }

    pub(crate) const fn loads(&self) -> &Loads {
        &self.loads
    }

    /// Records the counts that an ingress node has just read.
    pub fn record_traffic(&self, node: NodeId, report: TrafficReport) {
        self.traffic().record(node, report, Instant::now());
    }

    /// The observations of all canaries and the rates of all routes. Only the leader receives the counts.
    pub fn cluster_traffic(&self, state: &State) -> ClusterTraffic {
        self.traffic().summary(state, Instant::now())
    }

    pub(crate) fn traffic(&self) -> MutexGuard<'_, Traffic> {
        self.traffic.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The last heartbeat of a node.
    pub fn last(&self, node: NodeId) -> Option<ReceivedHeartbeat> {
        self.lock().get(&node).copied()
    }

    /// The last heartbeats in the form that the planner needs.
    pub(crate) fn snapshot(&self) -> BTreeMap<NodeId, Heartbeat> {
        let contact = |heartbeat: &ReceivedHeartbeat| Heartbeat { epoch: heartbeat.epoch, received_at: heartbeat.at };
        self.lock().iter().map(|(node, heartbeat)| (*node, contact(heartbeat))).collect()
    }

    /// Removes deleted nodes. A registration after the last heartbeat counts as a heartbeat.
    pub(crate) fn prune(&self, state: &State, now: Timestamp) {
        self.lock().retain(|id, heartbeat| {
            let Some(node) = state.node(*id) else { return false };
            let contact = Heartbeat { epoch: heartbeat.epoch, received_at: heartbeat.at }.with_registration(node, now);
            (heartbeat.epoch, heartbeat.at) = (contact.epoch, contact.received_at);
            true
        });
    }

    /// Removes all heartbeats. Their times are useless after a change of the system clock.
    pub(crate) fn clear(&self) {
        self.lock().clear();
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, ReceivedHeartbeat>> {
        self.heartbeats.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
