//! The objects that differ between two states. The comparison skips the parts that both states share.

use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use crate::{Deployment, Instance, Node, Release, SlotHome, State, Transfer, Volume};

impl State {
    /// Deployments that were created, changed or deleted since an earlier state.
    pub fn changed_deployments<'s>(&'s self, earlier: &'s Self) -> impl Iterator<Item = &'s Arc<Deployment>> {
        changed(&earlier.deployments, &self.deployments)
    }

    /// Instances that were created, changed or deleted since an earlier state.
    pub fn changed_instances<'s>(&'s self, earlier: &'s Self) -> impl Iterator<Item = &'s Arc<Instance>> {
        changed(&earlier.instances, &self.instances)
    }

    /// Nodes that were created, changed or deleted since an earlier state.
    pub fn changed_nodes<'s>(&'s self, earlier: &'s Self) -> impl Iterator<Item = &'s Arc<Node>> {
        changed(&earlier.nodes, &self.nodes)
    }

    pub(crate) fn changed_homes<'s>(&'s self, earlier: &'s Self) -> impl Iterator<Item = &'s Arc<SlotHome>> {
        changed(&earlier.slot_homes, &self.slot_homes)
    }

    pub(crate) fn changed_volumes<'s>(&'s self, earlier: &'s Self) -> impl Iterator<Item = &'s Arc<Volume>> {
        changed(&earlier.volumes, &self.volumes)
    }

    pub(crate) fn changed_transfers<'s>(&'s self, earlier: &'s Self) -> impl Iterator<Item = &'s Arc<Transfer>> {
        changed(&earlier.transfers, &self.transfers)
    }

    pub(crate) fn changed_releases<'s>(&'s self, earlier: &'s Self) -> impl Iterator<Item = &'s Arc<Release>> {
        changed(&earlier.releases, &self.releases)
    }
}

/// The latest value of each key that differs.
fn changed<'s, K: Ord, V: PartialEq>(old: &'s OrdMap<K, V>, new: &'s OrdMap<K, V>) -> impl Iterator<Item = &'s V> {
    old.diff(new).map(|change| match change {
        DiffItem::Add(_, value) | DiffItem::Update { new: (_, value), .. } | DiffItem::Remove(_, value) => value,
    })
}
