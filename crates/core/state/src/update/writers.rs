//! Finds the instances that have to end before another one may use their data. The planner and the state machine use the same
//! rules, so two versions of a slot never run on the same writable data.

use std::sync::Arc;

use ring_types::{InstanceState, Kind, NodeId};

use crate::{Deployment, Instance, RolloutPhase, State, Strategy, may_run, may_start};

impl Deployment {
    /// The update to this version stops each old instance first, and is in progress or has failed.
    pub fn has_open_slot_update(&self) -> bool {
        self.rollout.is_some_and(|rollout| rollout.strategy == Strategy::BySlot && rollout.phase != RolloutPhase::Completed)
    }
}

impl State {
    /// Equal slots of the two versions use the same data. Different paths can be the same folder, so any two folders count.
    pub(crate) fn share_slot_data(&self, one: &Deployment, other: &Deployment) -> bool {
        let same_volumes = one.volume_owner() == other.volume_owner() && self.keeps_anonymous_volumes(one);
        let are_members = one.spec.has_replica_volumes() && other.spec.has_replica_volumes();
        let same_node = one.spec.every_node && other.spec.every_node;
        same_volumes || are_members || same_node || (self.keeps_folders(one) && self.keeps_folders(other))
    }

    /// The instances of other versions that have to end before a slot of this worker starts.
    pub fn slot_writers<'a>(&'a self, worker: &'a Deployment, slot: u32) -> impl Iterator<Item = &'a Arc<Instance>> {
        let is_paired = move |other: &&Arc<Deployment>| {
            let updates = worker.has_open_slot_update() || other.has_open_slot_update();
            other.id != worker.id && (updates || self.share_slot_data(worker, other))
        };
        let paired = self.versions_of(worker).filter(is_paired);
        let of = move |id| self.replaced_slots(worker, slot).flat_map(move |slot| self.instances_of_slot(id, slot));
        paired.flat_map(move |other| of(other.id)).filter(|instance| may_start(instance))
    }

    /// The instances on a node that have to end before any instance of this worker starts there.
    pub fn node_writers<'a>(&'a self, worker: &'a Deployment, node: NodeId) -> impl Iterator<Item = &'a Arc<Instance>> {
        let has_folders = |d: &Deployment| d.spec.data_folders().next().is_some();
        let has_data = move |d: &Deployment| has_folders(d) || self.has_local_data(d);
        let versions =
            has_data(worker).then(|| self.versions_of(worker)).into_iter().flatten().filter(move |other| has_data(other));
        versions.flat_map(move |other| {
            // With `on_node_loss: reschedule`, a single replica may start beside the old one, but only on another node.
            let is_single = worker.spec.most() <= 1 && other.spec.most() <= 1;
            let on_all_nodes = worker.spec.every_node && other.spec.every_node;
            let conflicts = other.id != worker.id && (on_all_nodes || (is_single && has_folders(worker) && has_folders(other)));
            // An instance on hold is about to take the folder, unless it waits for all instances of the old version.
            let occupies =
                move |i: &Instance| if other.has_strategy(Strategy::AtOnce) || on_all_nodes { may_start(i) } else { may_run(i) };
            // A lost instance can still run when its node returns.
            let has_returned = |i: &Instance| i.state == InstanceState::Lost && !i.hold && !i.process_ended;
            self.instances_on(node).filter(move |i| i.deployment == other.id && (has_returned(i) || (conflicts && occupies(i))))
        })
    }

    /// No other instance can write to the data that this slot uses on this node.
    pub fn is_only_writer(&self, deployment: &Deployment, slot: u32, node: NodeId) -> bool {
        self.slot_writers(deployment, slot).next().is_none() && self.node_writers(deployment, node).next().is_none()
    }

    /// The versions whose instances these rules compare. A job needs no rules, because it waits for its whole predecessor.
    fn versions_of<'a>(&'a self, deployment: &'a Deployment) -> impl Iterator<Item = &'a Arc<Deployment>> {
        let applies = deployment.spec.kind == Kind::Worker;
        applies.then(|| self.deployments_named(&deployment.spec.namespace, &deployment.spec.name)).into_iter().flatten()
    }
}
