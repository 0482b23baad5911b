//! Removed nodes and deleted volumes. Their data can still be on a host, so the state keeps the ids that lead to it.

use std::collections::BTreeMap;

use ring_types::{Name, NodeId, VolumeId};

use crate::State;

/// Removed nodes and deleted volumes, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Remains {
    /// At most [`crate::limits::REMAINS`] removed nodes.
    pub nodes: Vec<RemovedNode>,
    /// At most [`crate::limits::REMAINS`] deleted volumes whose data stayed on its node.
    pub volumes: Vec<DeletedVolume>,
}

/// A removed node. A host can continue as this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemovedNode {
    pub id: NodeId,
    /// Its last name. Another node can have it now.
    pub name: Name,
    /// Labels that were set through the API.
    pub labels: BTreeMap<String, String>,
}

/// A deleted volume whose data is stored under its id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedVolume {
    pub id: VolumeId,
    pub namespace: Name,
    pub name: Name,
    /// The node with the data.
    pub node: NodeId,
}

impl State {
    /// The removed nodes that the state remembers, the oldest first.
    pub fn removed_nodes(&self) -> &[RemovedNode] {
        self.meta().map_or(&[], |meta| &meta.remains.nodes)
    }

    /// The name of an existing or removed node.
    pub fn last_node_name(&self, id: NodeId) -> Option<&Name> {
        let removed = || self.removed_nodes().iter().find(|node| node.id == id).map(|node| &node.name);
        self.node(id).map(|node| &node.name).or_else(removed)
    }

    /// Finds an existing or removed node by id or name. Among removed nodes of one name, the latest one with data is preferred.
    pub fn find_replaceable_node(&self, reference: &str) -> Option<NodeId> {
        if let Some(id) = reference.parse().ok().filter(|id| self.node(*id).is_some() || self.was_node(*id)) {
            return Some(id);
        }
        let existing = self.nodes().find(|node| node.name.as_str() == reference).map(|node| node.id);
        let removed = self.removed_nodes().iter().filter(|node| node.name.as_str() == reference).map(|node| node.id);
        existing.or_else(|| removed.max_by_key(|id| !self.data_on(*id).is_empty()))
    }

    /// The deleted volume of this name whose data may be on `node`. The host of a removed node may have joined as `node`.
    pub fn deleted_volume_on(&self, node: NodeId, namespace: &Name, name: &Name) -> Option<&DeletedVolume> {
        let deleted = self.meta()?.remains.volumes.iter().filter(|volume| volume.namespace == *namespace && volume.name == *name);
        let possible = deleted.filter(|volume| volume.node == node || self.node(volume.node).is_none());
        possible.max_by_key(|volume| volume.node == node)
    }

    /// Whether the state has a trace of this removed node. Data refers to its node for longer than the list of removed nodes.
    pub(crate) fn was_node(&self, id: NodeId) -> bool {
        self.removed_nodes().iter().any(|node| node.id == id) || !self.data_on(id).is_empty()
    }
}
