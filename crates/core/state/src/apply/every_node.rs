//! Gives nodes their slots in workers with `replicas: all`. This happens in the log entry that changes the node or the worker, so
//! the number of replicas is never outdated.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::DeploymentId;

use super::Tx;
use crate::{Deployment, RowKey, Scale};

impl Tx<'_> {
    pub(super) fn assign_node_slots(&mut self) {
        let concerns = |key: &RowKey, worker: &Deployment| match key {
            RowKey::Node(_) => true,
            RowKey::Deployment(id) => *id == worker.id,
            RowKey::SlotHome(home) => home.namespace == worker.spec.namespace && home.name == worker.spec.name,
            _ => false,
        };
        let is_affected = |worker: &&Arc<Deployment>| self.changed.iter().any(|key| concerns(key, worker));
        let current = self.state.every_node_workers().filter(|worker| !worker.deleting && !worker.has_failed_rollout());
        let workers: Vec<_> = current.filter(is_affected).cloned().collect();
        for worker in &workers {
            self.forget_node_slots(worker);
            self.add_node_slots(worker);
        }
        // Versions share their slots, so the counts follow when all slots exist.
        for worker in &workers {
            self.count_node_slots(worker.id);
        }
    }

    /// A removed node keeps its slot while the state remembers the node, because its host can return with the data.
    fn forget_node_slots(&mut self, worker: &Deployment) {
        if self.state.versions(worker).all(|version| version.spec.every_node) {
            let homes = self.state.homes_named(&worker.spec.namespace, &worker.spec.name);
            self.delete_homes(homes.filter(|home| self.state.last_node_name(home.node).is_none()).cloned().collect::<Vec<_>>());
        }
    }

    fn add_node_slots(&mut self, worker: &Deployment) {
        let taken: BTreeSet<u32> =
            self.state.homes_named(&worker.spec.namespace, &worker.spec.name).map(|home| home.slot).collect();
        let mut free = (0..u32::MAX).filter(|slot| !taken.contains(slot));
        let nodes: Vec<_> = self.state.nodes().filter(|node| node.matches(&worker.spec)).cloned().collect();
        for node in nodes {
            // A cordoned node keeps its slots, but gets no further one.
            let slot = self.state.node_slot(worker, node.id).or_else(|| node.schedulable.then(|| free.next())?);
            let Some(key) = slot.map(|slot| worker.slot_key(None, slot)) else { continue };
            if self.state.slot_home(&key).is_none_or(|home| home.node != node.id && home.folders.is_empty()) {
                self.put_home(self.new_home(key, node.id));
            }
        }
    }

    fn count_node_slots(&mut self, id: DeploymentId) {
        let Some(worker) = self.state.deployment(id).cloned() else { return };
        let scale = Some(Scale { replicas: self.state.wanted_slots(&worker).len() as u32, at: None });
        if worker.scale == scale {
            return;
        }
        let ready = self.state.serving_count(&worker);
        self.edit_deployment(&worker, |d| {
            d.scale = scale;
            // Ready instances can have left with their nodes, and the next ready one must still restart the deadline.
            if let Some(rollout) = d.rollout.as_mut().filter(|_| worker.is_rolling_out()) {
                rollout.ready = rollout.ready.min(ready);
            }
        });
        self.reopen_completed(id);
    }
}
