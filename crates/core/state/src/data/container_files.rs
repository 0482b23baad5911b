//! The files that a worker with a stable name has written outside its volumes. They pass from the container of one instance to that
//! of the next one, if both have the same version and node.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use ring_types::{ExitOutcome, Goal, InstanceState, Kind, RuntimeKind};

use crate::{Deployment, Instance, State};

impl State {
    /// Whether a later instance may need the container of this one. Its node then keeps it, also with the goal `remove`.
    pub fn holds_files(&self, instance: &Instance) -> bool {
        let Some(worker) = self.deployment(instance.deployment).filter(|worker| keeps_files(worker)) else { return false };
        let mut others = self.instances_of_slot(worker.id, instance.slot);
        let is_latest = may_have_files(instance) && !others.any(|other| other.started_at.is_some() && age(other) > age(instance));
        is_latest && (instance.goal < Goal::Remove || self.expects_successor(worker, instance))
    }

    /// The ended instances whose files the next one of a slot may get, the newest first. There are several only if it is unknown
    /// whether the newer ones have started.
    pub fn file_sources(&self, worker: &Deployment, slot: u32) -> Vec<&Instance> {
        if !keeps_files(worker) {
            return Vec::new();
        }
        let replacement = (self.first_slot_without_files(worker) == Some(slot)).then(|| worker.desired_replicas());
        let replacements = replacement.into_iter().flat_map(|slot| self.instances_of_slot(worker.id, slot));
        let all = self.instances_of_slot(worker.id, slot).chain(replacements.filter(|one| one.goal == Goal::Remove));
        let mut sources: Vec<&Instance> =
            all.filter(|one| !one.state.is_live() && self.holds_files(one)).map(AsRef::as_ref).collect();
        sources.sort_by_key(|one| Reverse(age(one)));
        sources
    }

    fn expects_successor(&self, worker: &Deployment, removed: &Instance) -> bool {
        // The container would keep the engine from deleting a volume that has moved.
        if self.data_node(worker, removed.slot).is_some_and(|node| node != removed.node) {
            return false;
        }
        if worker.spec.every_node {
            return self.node(removed.node).is_some_and(|node| !node.is_excluded(&worker.spec));
        }
        let replicas = worker.desired_replicas();
        // Its own slot can have an older instance, which stays for its output.
        let others = self.instances_of(worker.id).filter(|one| one.slot != removed.slot);
        let remaining = others.filter(|one| one.goal < Goal::Remove && one.started_at.is_some());
        let has_room = remaining.map(|one| one.slot).collect::<BTreeSet<_>>().len() < replicas as usize;
        // The replacement in a drain or a rebalance has the slot above the replicas. It restarts in the slot that it has replaced.
        has_room && (removed.slot < replicas || (removed.slot == replicas && self.first_slot_without_files(worker).is_some()))
    }

    fn first_slot_without_files(&self, worker: &Deployment) -> Option<u32> {
        let has_files = |one: &Instance| one.started_at.is_some() && one.state != InstanceState::Removed;
        let replicas = if worker.spec.every_node { 0 } else { worker.desired_replicas() };
        (0..replicas).find(|slot| !self.instances_of_slot(worker.id, *slot).any(|one| has_files(one)))
    }
}

fn keeps_files(worker: &Deployment) -> bool {
    let spec = &worker.spec;
    let has_containers = matches!(spec.runtime, RuntimeKind::Docker | RuntimeKind::Podman);
    spec.stable_name && spec.kind == Kind::Worker && has_containers && !worker.deleting && !worker.has_failed_rollout()
}

fn may_have_files(instance: &Instance) -> bool {
    // A node can be lost between a start and its report.
    let may_have_started = instance.exit.as_deref().is_none_or(|exit| matches!(exit.outcome, ExitOutcome::Unknown(_)));
    instance.state != InstanceState::Removed && (instance.started_at.is_some() || may_have_started)
}

fn age(instance: &Instance) -> impl Ord + use<> {
    (instance.created_at, instance.attempt, instance.id)
}
