//! The slots of workers with `replicas: all`. Each node has one slot in all versions of a name, stored as a [`crate::SlotHome`].
//! A slot is wanted while its node is available, so the wanted numbers can have gaps.

use std::sync::Arc;

use ring_types::{NodeId, NodeStatus, Specification};

use crate::{Deployment, Node, State};

impl Node {
    /// The node meets the placement rules and has the runtime, even if that has stopped to answer.
    pub fn matches(&self, spec: &Specification) -> bool {
        let works = self.info.runtimes.iter().any(|report| report.kind == spec.runtime && report.problem.is_none());
        (works || self.outage(spec.runtime).is_some()) && !self.is_excluded(spec)
    }

    /// A paused node counts, so an update waits for its upgrade, and the replicas stay the same.
    fn is_available(&self, spec: &Specification) -> bool {
        self.status == NodeStatus::Ready && self.drain.is_none() && self.outage(spec.runtime).is_none() && self.matches(spec)
    }
}

impl State {
    /// All versions with `replicas: all`, including those that are being deleted.
    pub fn every_node_workers(&self) -> impl Iterator<Item = &Arc<Deployment>> {
        self.every_node.iter().filter_map(|id| self.deployment(*id))
    }

    /// The slot of a node. An earlier version with a number of replicas can have left several there, and the lowest one counts.
    pub fn node_slot(&self, worker: &Deployment, node: NodeId) -> Option<u32> {
        let keys = self.node_homes.range((node, worker.slot_key(None, 0))..);
        let own =
            keys.take_while(|(on, key)| *on == node && key.namespace == worker.spec.namespace && key.name == worker.spec.name);
        own.map(|(_, key)| key.slot).filter(|slot| self.home_node(worker, *slot) == Some(node)).min()
    }

    /// The slots that need an instance now, in ascending order.
    pub fn wanted_slots(&self, deployment: &Deployment) -> Vec<u32> {
        if !deployment.spec.every_node {
            return (0..deployment.desired_replicas()).collect();
        }
        let nodes = self.nodes().filter(|node| node.is_available(&deployment.spec));
        let mut slots: Vec<u32> = nodes.filter_map(|node| self.node_slot(deployment, node.id)).collect();
        slots.sort_unstable();
        slots
    }

    /// The slot is one of [`Self::wanted_slots`].
    pub fn wants_slot(&self, deployment: &Deployment, slot: u32) -> bool {
        if !deployment.spec.every_node {
            return slot < deployment.desired_replicas();
        }
        let node = self.home_node(deployment, slot).and_then(|node| self.node(node));
        node.is_some_and(|node| node.is_available(&deployment.spec) && self.node_slot(deployment, node.id) == Some(slot))
    }

    /// The instance of this slot counts for the replicas. With a number of replicas, a drain can leave one in any slot.
    pub fn is_replica(&self, deployment: &Deployment, slot: u32) -> bool {
        !deployment.spec.every_node || self.wants_slot(deployment, slot)
    }

    /// Number of ready instances that complete an update. A node without room for any version loses nothing by the update, so
    /// it does not count.
    pub fn required_replicas(&self, worker: &Deployment) -> u32 {
        let desired = worker.desired_replicas();
        let Some(failure) = worker.placement_failure.as_ref().filter(|_| worker.spec.every_node) else { return desired };
        let is_used = |node: NodeId| {
            let mut present = self.instances_on(node).filter(|i| i.state.is_live() || i.completes_slot(&worker.spec));
            present.any(|i| self.versions(worker).any(|version| version.id == i.deployment))
        };
        let nodes = self.wanted_slots(worker).into_iter().filter_map(|slot| self.home_node(worker, slot));
        let vacant = nodes.filter(|node| !is_used(*node)).count() as u32;
        desired.saturating_sub(vacant.min(failure.missing)).max(1)
    }

    /// A version with `replicas: all` may get an instance in this slot. During an update, the old version only restarts.
    pub fn may_fill_node_slot(&self, worker: &Deployment, slot: u32) -> bool {
        let Some(node) = self.home_node(worker, slot).filter(|_| self.wants_slot(worker, slot)) else { return false };
        let own = || self.instances_on(node).filter(|i| i.deployment == worker.id);
        own().all(|i| !i.state.is_live()) && (self.child_of(worker).is_none() || own().any(|i| i.goal < ring_types::Goal::Remove))
    }
}
