//! Commands for named volumes. Each local volume is bound to the node with its data.

use std::sync::Arc;

use ring_types::{InstanceId, Name, NodeId, VolumeDriver, VolumeId};

use super::{CommandResult, Tx};
use crate::commands::refusal::{full_name, reason};
use crate::{ApplyDeployment, CreateVolume, Deployment, Instance, Lineage, RefusalReason, Reply, Row, RowKey, Table, Volume};

impl Tx<'_> {
    pub(super) fn create_volume(&mut self, request: &CreateVolume) -> CommandResult {
        let (namespace, name) = (&request.namespace, &request.name);
        if self.state.volume_named(namespace, name).is_some() || self.state.volume(request.id).is_some() {
            return Err(RefusalReason::exists(Table::Volume, full_name(namespace, name)));
        }
        let local = request.driver == VolumeDriver::Local;
        if local == request.source.is_some() || (!local && request.node.is_some()) {
            return Err(reason!(VolumeSourceMismatch, volume = full_name(namespace, name)));
        }
        if let Some(node) = request.node.filter(|node| self.state.node(*node).is_none()) {
            return Err(RefusalReason::not_found(Table::Node, node));
        }
        self.ensure_namespace(namespace);
        self.put_new_volume(request.clone());
        Ok(Reply::Done)
    }

    fn put_new_volume(&mut self, request: CreateVolume) {
        let CreateVolume { id, namespace, name, driver, source, labels, node } = request;
        let (created_at, updated_at, version) = (self.at, self.at, self.revision);
        // If the request names a node, the data already exists there under namespace and name.
        let stored_by_id = node.is_none();
        let mut lineage = Lineage::default();
        if driver == VolumeDriver::Local {
            // A deleted volume can continue with its id, and with other data than its last backup has.
            lineage = Lineage { began_empty: node.is_none(), ..Lineage::begin(self.fresh_volume_id(id), self.at) };
        }
        let volume = Volume {
            id,
            namespace,
            name,
            driver,
            source,
            labels,
            node,
            stored_by_id,
            used: false,
            backups: None,
            lineage,
            retention: None,
            created_at,
            updated_at,
            version,
        };
        self.put(Row::Volume(Arc::new(volume)));
    }

    /// Creates the missing local volumes of a deployment. NFS volumes are not created, because their location is unknown. The
    /// planner reports them as missing.
    pub(super) fn ensure_volumes(&mut self, request: &ApplyDeployment) {
        let spec = &request.spec;
        for (mount, name) in spec.named_volumes() {
            let missing = mount.driver == VolumeDriver::Local && self.state.volume_named(&spec.namespace, &name).is_none();
            let Some(id) = request.volumes.get(name.as_str()).copied().filter(|_| missing) else { continue };
            if self.state.volume(id).is_some() {
                continue;
            }
            self.put_local_volume(id, &spec.namespace, name);
        }
    }

    pub(super) fn put_local_volume(&mut self, id: VolumeId, namespace: &Name, name: Name) {
        let (namespace, driver, labels) = (namespace.clone(), VolumeDriver::Local, std::collections::BTreeMap::new());
        self.put_new_volume(CreateVolume { id, namespace, name, driver, source: None, labels, node: None });
    }

    /// Creates the own volumes of a slot together with its first instance, so that scaling needs no ids of a client.
    pub(super) fn ensure_replica_volumes(&mut self, deployment: &Deployment, slot: u32, instance: InstanceId) {
        let spec = &deployment.spec;
        for name in spec.volumes.iter().filter(|mount| mount.per_replica).filter_map(|mount| mount.volume_of_slot(slot)) {
            if self.state.volume_named(&spec.namespace, &name).is_none() {
                self.put_local_volume(derive_id(instance.0, &name), &spec.namespace, name);
            }
        }
    }

    /// All named volumes of the deployment exist, and their data is neither on another node nor locked.
    pub(super) fn volumes_allow(&self, node: NodeId, deployment: &Deployment, slot: u32) -> bool {
        let is_reachable = |volume: &Volume| volume.driver != VolumeDriver::Local || volume.node.is_none_or(|on| on == node);
        self.state
            .slot_mounts(&deployment.spec, slot)
            .all(|(mount, volume)| volume.map_or(mount.per_replica, |v| is_reachable(v)))
            && self.state.volume_lock(deployment, slot).is_none()
            && self.state.outdated_volume(deployment, slot).is_none()
    }

    /// Binds the local volumes of an instance to its node.
    pub(super) fn bind_volumes(&mut self, node: NodeId, deployment: &Deployment, slot: u32) {
        let unbound = self.state.slot_volumes(deployment, slot).filter(|volume| volume.node.is_none());
        for volume in unbound.cloned().collect::<Vec<_>>() {
            self.put_volume(Volume { node: Some(node), ..Volume::clone(&volume) });
        }
    }

    pub(super) fn mark_volumes_used(&mut self, deployment: &Deployment, slot: u32, node: NodeId) {
        let unused = self.state.slot_volumes(deployment, slot).filter(|volume| !volume.used && volume.node == Some(node));
        for volume in unused.cloned().collect::<Vec<_>>() {
            self.put_volume(Volume { used: true, ..Volume::clone(&volume) });
        }
    }

    /// Unbinds the volumes that the placement of `failed` has bound and no instance has used.
    pub(super) fn release_unused_volumes(&mut self, deployment: &Deployment, failed: &Instance) {
        let was_bound = |volume: &Volume| volume.node == Some(failed.node) && volume.updated_at == failed.created_at;
        // A volume that is not stored by id can have been created for data that was already on the node.
        let is_empty = |volume: &&Arc<Volume>| !volume.used && volume.stored_by_id && was_bound(volume);
        let is_idle = |volume: &&Arc<Volume>| {
            self.state
                .volume_users(&volume.namespace, &volume.name)
                .all(|user| user.instances(self.state).all(|i| !i.state.is_live()))
        };
        for volume in
            self.state.slot_volumes(deployment, failed.slot).filter(is_empty).filter(is_idle).cloned().collect::<Vec<_>>()
        {
            self.put_volume(Volume { node: None, ..Volume::clone(&volume) });
        }
    }

    pub(super) fn put_volume(&mut self, volume: Volume) {
        self.put(Row::Volume(Arc::new(Volume { updated_at: self.at, version: self.revision, ..volume })));
    }

    pub(super) fn delete_volume(&mut self, id: VolumeId, force: bool) -> CommandResult {
        let volume = self.state.volume(id).cloned().ok_or_else(|| RefusalReason::not_found(Table::Volume, id))?;
        self.state.check_no_transfer(&volume.namespace, &volume.name)?;
        let user = self.state.deployments_mounting(&volume).next().map(|d| (d.spec.name.clone(), d.deleting));
        if let Some((user, is_deleting)) = user.filter(|_| !force) {
            let volume = full_name(&volume.namespace, &volume.name);
            return Err(if is_deleting {
                reason!(VolumeInUseUntilStopped, volume, user)
            } else {
                reason!(VolumeInUse, volume, user)
            });
        }
        self.delete(RowKey::Volume(id));
        Ok(Reply::Done)
    }
}

/// An id for a new volume that all control nodes compute from the id in a log entry.
pub(super) fn derive_id(from: uuid::Uuid, name: &Name) -> VolumeId {
    VolumeId(uuid::Uuid::new_v5(&from, name.as_str().as_bytes()))
}
