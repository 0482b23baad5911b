//! The last heartbeats of all nodes, in the memory of the leader. Heartbeats are too frequent for the Raft log.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use ring_planner::Heartbeat;
use ring_state::State;
use ring_support::lock;
use ring_types::ingress::{ClusterTraffic, TrafficReport};
use ring_types::{Cpu, Epoch, InstanceId, NodeId, Span};

use crate::clock::{ClockSample, steady_clock};
use crate::loads::Loads;
use crate::traffic::Traffic;

/// The last heartbeats, the processor loads and the counts of requests that nodes reported. Clones share their content.
#[derive(Clone, Debug, Default)]
pub struct Heartbeats {
    /// With times of the steady clock.
    heartbeats: Arc<Mutex<BTreeMap<NodeId, Heartbeat>>>,
    loads: Loads,
    traffic: Arc<Mutex<Traffic>>,
}

impl Heartbeats {
    /// Creates an empty registry.
    pub fn new() -> Self {
        Self::default()
    }

    /// Records a heartbeat that a control node received `age` ago. One with an older epoch or time is ignored.
    pub fn record(&self, node: NodeId, epoch: Epoch, age: Span) {
        let (mut heartbeats, received_at) = (lock(&self.heartbeats), steady_clock() - age);
        if heartbeats.get(&node).is_none_or(|last| (last.epoch, last.received_at) <= (epoch, received_at)) {
            heartbeats.insert(node, Heartbeat { epoch, received_at });
        }
    }

    pub(crate) fn has(&self, node: NodeId) -> bool {
        lock(&self.heartbeats).contains_key(&node)
    }

    /// Records the processor use of an instance.
    pub fn record_cpu(&self, node: NodeId, instance: InstanceId, cpu: Cpu, age: Span) {
        self.loads.record(node, instance, cpu, steady_clock() - age);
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
        lock(&self.traffic)
    }

    /// The last heartbeats in the cluster time. A later registration counts as a heartbeat, and deleted nodes are removed.
    pub(crate) fn snapshot(&self, state: &State, now: ClockSample) -> BTreeMap<NodeId, Heartbeat> {
        let mut heartbeats = lock(&self.heartbeats);
        heartbeats.retain(|id, last| state.node(*id).map(|node| *last = last.with_registration(node, now.steady)).is_some());
        let convert = |last: &Heartbeat| Heartbeat { received_at: now.to_cluster_time(last.received_at), ..*last };
        heartbeats.iter().map(|(node, last)| (*node, convert(last))).collect()
    }
}
