//! The node with the data of a slot. A restart, update or rebalance starts the slot only there.
//!
//! | data | belongs to | its node is stored in |
//! |---|---|---|
//! | local named volume | the volume | [`crate::Volume::node`] |
//! | host folders | a slot of a name, in all versions | a [`SlotHome`] without an owner |
//! | anonymous volumes | a slot of all versions, or with `replace` of one version and its restarts | a [`SlotHome`] with an owner |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_types::{DeploymentId, Kind, MountSpec, Name, NodeId, Permission, Revision, Specification, Timestamp, VolumeDriver};

use crate::{Deployment, Node, State, Volume};

/// Identifies the home of a slot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SlotKey {
    pub namespace: Name,
    /// Name of the deployment. The runs of a schedule share its name.
    pub name: Name,
    /// See [`SlotHome::owner`].
    pub owner: Option<DeploymentId>,
    pub slot: u32,
}

/// The node on which a slot has its host folders or its anonymous volumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotHome {
    pub namespace: Name,
    /// Name of the deployment.
    pub name: Name,
    /// The version that created the anonymous volumes. None for host folders.
    pub owner: Option<DeploymentId>,
    pub slot: u32,
    /// The node. It can be removed from the cluster.
    pub node: NodeId,
    /// The host folders. Without them and without an owner, the row only remembers the node of a published port, or
    /// of a slot of `replicas: all`.
    pub folders: Vec<String>,
    /// The anonymous volumes: the name of the storage by destination.
    pub volumes: BTreeMap<String, String>,
    /// An instance may have run here. Until then, a failed first start deletes the row, so that the next can use another node.
    pub used: bool,
    /// Time of the last change.
    pub updated_at: Timestamp,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

impl SlotHome {
    /// A program has run on the anonymous volumes.
    pub fn has_anonymous_data(&self) -> bool {
        self.used && !self.volumes.is_empty()
    }

    /// The destinations of the anonymous volumes, for messages.
    pub fn volume_paths(&self) -> String {
        self.volumes.keys().map(String::as_str).collect::<Vec<_>>().join(", ")
    }

    /// The key of the row.
    pub fn key(&self) -> SlotKey {
        SlotKey { namespace: self.namespace.clone(), name: self.name.clone(), owner: self.owner, slot: self.slot }
    }
}

impl SlotKey {
    fn first(namespace: Name, name: Name) -> Self {
        Self { namespace, name, owner: None, slot: 0 }
    }
}

impl Deployment {
    /// The owner of the anonymous volumes of this version.
    pub fn volume_owner(&self) -> DeploymentId {
        self.volume_origin.unwrap_or(self.id)
    }

    /// The name under which the homes of the slots are stored.
    pub(crate) fn home_name(&self) -> &Name {
        self.manifest_name()
    }

    /// The key of the home of a slot. See [`SlotHome::owner`].
    pub fn slot_key(&self, owner: Option<DeploymentId>, slot: u32) -> SlotKey {
        SlotKey { namespace: self.spec.namespace.clone(), name: self.home_name().clone(), owner, slot }
    }
}

impl State {
    /// The row with this key.
    pub fn slot_home(&self, key: &SlotKey) -> Option<&Arc<SlotHome>> {
        self.slot_homes.get(key)
    }

    /// All homes by key.
    pub fn slot_homes(&self) -> impl Iterator<Item = &Arc<SlotHome>> {
        self.slot_homes.values()
    }

    /// The homes of all versions of a name.
    pub fn homes_named<'a>(&'a self, namespace: &'a Name, name: &'a Name) -> impl Iterator<Item = &'a Arc<SlotHome>> {
        let homes = self.slot_homes.range(SlotKey::first(namespace.clone(), name.clone())..).map(|(_, home)| home);
        homes.take_while(move |home| home.namespace == *namespace && home.name == *name)
    }

    /// The homes of a namespace.
    pub fn homes_in<'a>(&'a self, namespace: &'a Name) -> impl Iterator<Item = &'a Arc<SlotHome>> {
        let homes = self.slot_homes.range(SlotKey::first(namespace.clone(), Name::least())..).map(|(_, home)| home);
        homes.take_while(move |home| home.namespace == *namespace)
    }

    /// A worker has this name, and no user has deleted it.
    pub(crate) fn has_worker(&self, namespace: &Name, name: &Name) -> bool {
        self.deployments_named(namespace, name).any(|version| version.spec.kind == Kind::Worker && !version.deleting)
    }

    /// The home has the anonymous volumes of a deleted worker.
    pub fn is_left_over(&self, home: &SlotHome) -> bool {
        home.has_anonymous_data() && !self.has_worker(&home.namespace, &home.name)
    }

    /// The new version mounts other data at a path at which the old one has written.
    pub(crate) fn exchanges_volume(&self, old: &Deployment, new: &Specification) -> bool {
        let written = self.written_destinations(old, 0);
        let is_new = |mount: &&MountSpec| mount.holds_data() && !old.spec.volumes.iter().any(|own| own.is_same_place(mount));
        let was_writable = |path: &String| {
            old.spec.volumes.iter().all(|own| own.destination != *path || own.permission == Permission::ReadWrite)
        };
        new.volumes.iter().filter(is_new).any(|mount| written.contains(&mount.destination) && was_writable(&mount.destination))
    }

    /// The destinations of the named volumes and host folders that earlier instances of a slot have used.
    pub fn used_destinations(&self, deployment: &Deployment, slot: u32) -> Vec<String> {
        let volumes = self.slot_mounts(&deployment.spec, slot).filter(|(_, volume)| volume.is_some_and(|volume| volume.used));
        let home = self.folder_home(deployment, slot).filter(|home| home.used);
        let folders =
            deployment.spec.data_folders().filter(|mount| home.is_some_and(|home| home.folders.contains(&mount.source)));
        volumes.map(|(mount, _)| mount).chain(folders).map(|mount| mount.destination.clone()).collect()
    }

    /// [`Self::used_destinations`] and those of the anonymous volumes.
    pub(crate) fn written_destinations(&self, deployment: &Deployment, slot: u32) -> Vec<String> {
        let anonymous = self.volume_home(deployment, slot).into_iter().flat_map(|home| home.volumes.keys().cloned());
        self.used_destinations(deployment, slot).into_iter().chain(anonymous).collect()
    }

    /// The nodes outside of which a version would not find its host folders. Empty if any node will do.
    pub fn folder_nodes<'a>(&'a self, version: &'a Deployment) -> impl Iterator<Item = &'a Arc<Node>> {
        let has_folders = !version.membership.folder_nodes.is_empty() && version.spec.placing_folders().next().is_some();
        version.membership.folder_nodes.iter().filter(move |_| has_folders).filter_map(|id| self.node(*id))
    }

    /// The homes on a node.
    pub fn homes_on(&self, node: NodeId) -> impl Iterator<Item = &Arc<SlotHome>> {
        let keys = self.node_homes.range((node, SlotKey::first(Name::least(), Name::least()))..);
        keys.take_while(move |(on, _)| *on == node).filter_map(|(_, key)| self.slot_homes.get(key))
    }

    /// The storage of all anonymous volumes that a node has to keep.
    pub fn kept_volumes(&self, node: NodeId) -> BTreeSet<&str> {
        self.homes_on(node).flat_map(|home| home.volumes.values()).map(String::as_str).collect()
    }

    /// The slots of the deployment stay with their host folders.
    pub fn keeps_folders(&self, deployment: &Deployment) -> bool {
        deployment.spec.stays_with_data() && deployment.spec.data_folders().next().is_some()
    }

    /// The slots of the deployment stay with their anonymous volumes.
    pub fn keeps_anonymous_volumes(&self, deployment: &Deployment) -> bool {
        !deployment.anonymous_volumes.is_empty() && deployment.spec.stays_with_data()
    }

    /// Each slot of the deployment has its own data or its own node, so no other slot can replace it.
    pub fn has_slot_data(&self, deployment: &Deployment) -> bool {
        self.keeps_anonymous_volumes(deployment)
            || self.keeps_folders(deployment)
            || deployment.spec.has_replica_volumes()
            || deployment.spec.every_node
    }

    /// The instances of the deployment can run only where their data is.
    pub fn has_local_data(&self, deployment: &Deployment) -> bool {
        self.has_slot_data(deployment) || self.local_volumes(deployment).next().is_some()
    }

    /// The existing local volumes that all slots of a deployment mount.
    pub fn local_volumes<'a>(&'a self, deployment: &'a Deployment) -> impl Iterator<Item = &'a Arc<Volume>> {
        self.mounted_volumes(&deployment.spec).filter_map(|(_, volume)| volume).filter(|v| v.driver == VolumeDriver::Local)
    }

    /// The home of the host folders of a slot.
    pub fn folder_home(&self, deployment: &Deployment, slot: u32) -> Option<&Arc<SlotHome>> {
        let key = self.keeps_folders(deployment).then(|| deployment.slot_key(None, slot))?;
        self.slot_homes.get(&key).filter(|home| !home.folders.is_empty())
    }

    /// The home of the anonymous volumes of a slot.
    pub fn volume_home(&self, deployment: &Deployment, slot: u32) -> Option<&Arc<SlotHome>> {
        let key = self.keeps_anonymous_volumes(deployment).then(|| deployment.slot_key(Some(deployment.volume_owner()), slot))?;
        self.slot_homes.get(&key)
    }

    /// The only node on which a slot may start, because of its host folders, its anonymous volumes or `replicas: all`.
    pub fn home_node(&self, deployment: &Deployment, slot: u32) -> Option<NodeId> {
        let assigned = || deployment.spec.every_node.then(|| self.slot_homes.get(&deployment.slot_key(None, slot)))?;
        self.folder_home(deployment, slot).or_else(|| self.volume_home(deployment, slot)).or_else(assigned).map(|home| home.node)
    }

    /// The node with any local data of a slot, named volumes included.
    pub fn data_node(&self, deployment: &Deployment, slot: u32) -> Option<NodeId> {
        self.home_node(deployment, slot).or_else(|| self.slot_volumes(deployment, slot).find_map(|volume| volume.node))
    }

    /// The node at which clients expect the published ports of a single replica. Unlike data, it does not bind a lost node.
    pub fn address_node(&self, deployment: &Deployment) -> Option<NodeId> {
        let key = deployment.spec.has_host_address().then(|| deployment.slot_key(None, 0))?;
        self.slot_homes.get(&key).map(|home| home.node)
    }
}
