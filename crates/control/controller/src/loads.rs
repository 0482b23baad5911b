//! The last processor loads of instances, in the memory of the leader. Measurements are too frequent for the Raft log, so a
//! new leader starts without them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use ring_planner::Load;
use ring_state::State;
use ring_support::lock;
use ring_types::{Cpu, InstanceId, NodeId, Span, Timestamp};

/// Highest number of measurements for one instance.
const MAX_SAMPLES: usize = 6;

/// The last measurements of one instance.
#[derive(Debug)]
struct LoadWindow {
    node: NodeId,
    samples: VecDeque<(Timestamp, Cpu)>,
}

/// The last measurements of all instances with autoscaling. Clones share their content.
#[derive(Clone, Debug, Default)]
pub(crate) struct Loads(Arc<Mutex<BTreeMap<InstanceId, LoadWindow>>>);

impl Loads {
    /// Records a measurement. An older measurement or one from another node is ignored.
    pub(crate) fn record(&self, node: NodeId, instance: InstanceId, cpu: Cpu, at: Timestamp) {
        let mut all = lock(&self.0);
        let window = all.entry(instance).or_insert_with(|| LoadWindow { node, samples: VecDeque::new() });
        if window.node != node || window.samples.back().is_some_and(|(last, _)| *last >= at) {
            return;
        }
        if window.samples.len() >= MAX_SAMPLES {
            window.samples.pop_front();
        }
        window.samples.push_back((at, cpu));
    }

    /// Returns the mean load of each instance. Measurements older than `max_age` do not count.
    pub(crate) fn snapshot(&self, now: Timestamp, max_age: Span) -> BTreeMap<InstanceId, Load> {
        lock(&self.0).iter().filter_map(|(id, window)| Some((*id, window.load(now - max_age)?))).collect()
    }

    /// Removes instances that were deleted or belong to another node.
    pub(crate) fn prune(&self, state: &State) {
        lock(&self.0).retain(|id, window| state.instance(*id).is_some_and(|instance| instance.node == window.node));
    }
}

impl LoadWindow {
    fn load(&self, since: Timestamp) -> Option<Load> {
        let recent: Vec<_> = self.samples.iter().filter(|(at, _)| *at >= since).collect();
        let (at, _) = recent.last()?;
        let sum: u64 = recent.iter().fold(0, |sum, (_, cpu)| sum.saturating_add(cpu.0));
        let samples = recent.len() as u32;
        Some(Load { node: self.node, cpu: Cpu(sum / u64::from(samples)), samples, at: *at })
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    const NODE: NodeId = NodeId(Uuid::from_u128(1));
    const ONE: InstanceId = InstanceId(Uuid::from_u128(2));

    #[test]
    fn the_load_is_the_mean_of_recent_samples() {
        let loads = Loads::default();
        for (second, cpu) in (0..10).zip([9000, 9000, 9000, 9000, 100, 200, 300, 400, 500, 600]) {
            loads.record(NODE, ONE, Cpu(cpu), Timestamp(second * 1000));
        }
        let now = Timestamp(10_000);
        let load = |kept| loads.snapshot(now, Span(kept)).get(&ONE).map(|load| (load.cpu.0, load.samples));
        assert_eq!(load(60_000), Some((350, 6)), "only the newest measurements count");
        assert_eq!(load(2000), Some((550, 2)), "old measurements do not count");
        assert_eq!(load(500), None);
    }

    #[test]
    fn duplicate_and_foreign_samples_are_ignored() {
        let loads = Loads::default();
        loads.record(NODE, ONE, Cpu(100), Timestamp(1000));
        loads.record(NODE, ONE, Cpu(900), Timestamp(1000));
        loads.record(NODE, ONE, Cpu(900), Timestamp(500));
        loads.record(NodeId(Uuid::nil()), ONE, Cpu(900), Timestamp(2000));
        let load = loads.snapshot(Timestamp(2000), Span(60_000))[&ONE];
        assert_eq!((load.cpu, load.samples), (Cpu(100), 1));
        loads.prune(&State::default());
        assert!(loads.snapshot(Timestamp(2000), Span(60_000)).is_empty());
    }
}
