//! The last answers of the agents, and the rates and totals that follow from them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ring_proto::Wire as _;
use ring_proto::agent::v1::{Disk, HostUsage, InstanceStats, NodeMetrics, TunnelSummary};
use ring_state::{Instance, State};
use ring_types::ingress::IngressStatus;
use ring_types::{InstanceId, InstanceState, NodeId, Timestamp};
use tokio::time::Instant;

use super::deployments::SeriesKey;

/// An older answer is not reported.
const MAX_AGE: Duration = Duration::from_mins(3);

pub(super) struct NodeReading {
    at: Instant,
    pub(super) host: Option<HostUsage>,
    pub(super) disks: Vec<Disk>,
    pub(super) tunnels: Option<TunnelSummary>,
    pub(super) ingress: Option<IngressStatus>,
    /// The time of the state at the request.
    clock: Timestamp,
    instances: BTreeMap<InstanceId, InstanceReading>,
}

pub(super) struct InstanceReading {
    pub(super) stats: InstanceStats,
    /// None until the second measurement.
    pub(super) cpu_millis: Option<u64>,
}

#[derive(Clone, Default)]
pub(super) struct Readings {
    nodes: BTreeMap<NodeId, Arc<NodeReading>>,
    /// Received and sent bytes. A sum of the current instances would fall when one ends, and give a wrong rate.
    traffic: BTreeMap<SeriesKey, [u64; 2]>,
}

impl Readings {
    pub(super) fn node(&self, node: NodeId) -> Option<&NodeReading> {
        self.nodes.get(&node).map(|reading| &**reading).filter(|reading| reading.at.elapsed() <= MAX_AGE)
    }

    pub(super) fn instance(&self, instance: &Instance) -> Option<&InstanceReading> {
        self.node(instance.node)?.instances.get(&instance.id)
    }

    pub(super) fn traffic(&self, key: &SeriesKey) -> Option<[u64; 2]> {
        self.traffic.get(key).copied()
    }

    pub(super) fn forget_deleted(&mut self, state: &State) {
        self.nodes.retain(|id, _| state.node(*id).is_some());
        self.traffic.retain(|key, _| key.exists(state));
    }

    /// Replaces the answer of a node. A node can report only its own instances.
    pub(super) fn record(&mut self, state: &State, node: NodeId, answer: Option<NodeMetrics>) {
        let previous = self.nodes.remove(&node);
        let Some(mut answer) = answer else { return };
        let mut instances = BTreeMap::new();
        for (id, stats) in std::mem::take(&mut answer.instances) {
            let found = id.parse::<InstanceId>().ok().filter(|id| !instances.contains_key(id)).and_then(|id| state.instance(id));
            let Some(instance) = found.filter(|i| i.node == node && i.state == InstanceState::Running) else { continue };
            let earlier = previous.as_ref().and_then(|previous| previous.instances.get(&instance.id));
            if let (Some(bytes), Some(deployment)) = (network_bytes(&stats), state.deployment(instance.deployment)) {
                // The whole past of an older instance must not appear as the traffic of one interval.
                let is_new = previous.as_ref().is_some_and(|previous| instance.running_since > Some(previous.clock));
                let counted =
                    earlier.and_then(|earlier| network_bytes(&earlier.stats)).unwrap_or(if is_new { [0; 2] } else { bytes });
                let total = self.traffic.entry(SeriesKey::of(deployment)).or_default();
                *total = std::array::from_fn(|i| total[i].saturating_add(bytes[i].saturating_sub(counted[i])));
            }
            let cpu_millis = earlier.and_then(|earlier| cpu_millis(earlier, &stats));
            instances.insert(instance.id, InstanceReading { stats, cpu_millis });
        }
        let ingress = answer.ingress.and_then(|status| IngressStatus::from_wire(status).ok());
        let (at, clock) = (Instant::now(), state.clock());
        let NodeMetrics { host, disks, tunnels, .. } = answer;
        self.nodes.insert(node, Arc::new(NodeReading { at, host, disks, tunnels, ingress, clock, instances }));
    }
}

fn network_bytes(stats: &InstanceStats) -> Option<[u64; 2]> {
    Some([stats.network_received?, stats.network_sent?])
}

/// Thousandths of a processor between two measurements. A repeated measurement keeps the earlier rate.
fn cpu_millis(earlier: &InstanceReading, stats: &InstanceStats) -> Option<u64> {
    let interval = u64::try_from(stats.at_ms.checked_sub(earlier.stats.at_ms)?).ok()?;
    stats.cpu_time_us.checked_sub(earlier.stats.cpu_time_us)?.checked_div(interval).or(earlier.cpu_millis)
}
