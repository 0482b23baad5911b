//! The files that a worker with a stable name has written outside its volumes. They pass from the container of one instance to that
//! of the next one, if both have the same node, and the same version or a restart of it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use ring_types::{DeploymentId, ExitOutcome, Goal, InstanceState};

use crate::{Deployment, Instance, Node, State};

impl Deployment {
    /// The records with the same owner pass their files on to each other.
    pub(crate) fn files_owner(&self) -> DeploymentId {
        self.files_origin.unwrap_or(self.id)
    }
}

impl State {
    /// Whether a later instance may need the container of this one. Its node then keeps it, also with the goal `remove`.
    pub fn holds_files(&self, instance: &Instance) -> bool {
        let Some(worker) = self.deployment(instance.deployment).filter(|worker| worker.spec.keeps_files()) else { return false };
        let mut others = self.file_holders(worker, instance.slot);
        let is_latest = may_have_files(instance) && !others.any(|other| other.started_at.is_some() && age(other) > age(instance));
        let mut heirs = self.records_with_files_of(worker).filter(|record| needs_files(record));
        is_latest && heirs.any(|heir| instance.goal < Goal::Remove || self.expects_successor(heir, instance))
    }

    /// The instances whose files the next one of a slot may get, the newest first. There are several only if it is unknown whether
    /// the newer ones have started. They have ended, except that of a restarted record, for which the next one waits on hold.
    pub fn file_sources(&self, worker: &Deployment, slot: u32) -> Vec<&Instance> {
        if !needs_files(worker) {
            return Vec::new();
        }
        let replacement = (self.first_slot_without_files(worker) == Some(slot)).then(|| worker.desired_replicas());
        let replacements = replacement.into_iter().flat_map(|slot| self.file_holders(worker, slot));
        let replacements = replacements.filter(|one| !one.state.is_live() || worker.files_origin.is_some());
        let all = self.file_holders(worker, slot).chain(replacements);
        let is_awaited = |one: &Instance| one.deployment != worker.id && one.started_at.is_some();
        let mut sources: Vec<_> = all.filter(|one| (!one.state.is_live() || is_awaited(one)) && self.holds_files(one)).collect();
        sources.sort_by_key(|one| Reverse(age(one)));
        sources
    }

    /// Whether a slot may restart on a cordoned node. A cordon only keeps new work away, and a move would discard the files.
    pub(crate) fn returns_to_files(&self, worker: &Deployment, slot: u32, node: &Node) -> bool {
        let last = self.file_sources(worker, slot).into_iter().find(|source| source.started_at.is_some());
        node.drain.is_none() && last.is_some_and(|last| last.node == node.id)
    }

    /// The slots whose instances a slot of this version replaces. The replacement in a drain has the slot above the replicas, and a
    /// restart needs its files for the slot that it has left empty.
    pub fn replaced_slots(&self, worker: &Deployment, slot: u32) -> impl Iterator<Item = u32> + use<> {
        let is_empty = worker.files_origin.is_some() && self.first_slot_without_files(worker) == Some(slot);
        std::iter::once(slot).chain(is_empty.then(|| worker.desired_replicas()))
    }

    fn records_with_files_of(&self, worker: &Deployment) -> impl Iterator<Item = &Deployment> + use<'_> {
        let owner = worker.files_owner();
        let records: Vec<_> = self.deployments_named(&worker.spec.namespace, &worker.spec.name).map(AsRef::as_ref).collect();
        records.into_iter().filter(move |record: &&Deployment| record.files_owner() == owner)
    }

    fn file_holders(&self, worker: &Deployment, slot: u32) -> impl Iterator<Item = &Instance> + use<'_> {
        self.records_with_files_of(worker).flat_map(move |record| self.instances_of_slot(record.id, slot)).map(AsRef::as_ref)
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
        (0..replicas).find(|slot| !self.file_holders(worker, *slot).any(has_files))
    }
}

fn needs_files(worker: &Deployment) -> bool {
    worker.spec.keeps_files() && !worker.deleting && !worker.has_failed_rollout()
}

fn may_have_files(instance: &Instance) -> bool {
    // A node can be lost between a start and its report.
    let may_have_started = instance.exit.as_deref().is_none_or(|exit| matches!(exit.outcome, ExitOutcome::Unknown(_)));
    instance.state != InstanceState::Removed && (instance.started_at.is_some() || may_have_started)
}

/// An instance on hold can be older than the last one that has run before it.
fn age(instance: &Instance) -> impl Ord + use<> {
    (instance.running_since.unwrap_or(instance.created_at), instance.attempt, instance.id)
}
