//! Connects named volumes with the slots that mount them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use ring_types::{MountSpec, Name, REPLACED_VOLUME_MARK, Specification, VolumeDriver};

use crate::{Deployment, Instance, State, Volume};

/// A deployment that mounts a volume.
#[derive(Clone, Copy)]
pub struct VolumeUser<'a> {
    pub deployment: &'a Arc<Deployment>,
    pub mount: &'a MountSpec,
    /// None: all slots mount the volume.
    pub slot: Option<u32>,
}

impl<'a> VolumeUser<'a> {
    /// The instances with the mount, including ended ones.
    pub fn instances(self, state: &'a State) -> impl Iterator<Item = &'a Arc<Instance>> {
        let of_slot = self.slot.map(|slot| state.instances_of_slot(self.deployment.id, slot));
        let all = self.slot.is_none().then(|| state.instances_of(self.deployment.id));
        of_slot.into_iter().flatten().chain(all.into_iter().flatten())
    }

    /// The slots that need the volume. A worker without replicas and a job count with one slot, because they can start later.
    pub fn slots(self) -> Range<u32> {
        let count = if self.deployment.spec.parallel.is_some() { 1 } else { self.deployment.desired_replicas().max(1) };
        self.slot.map_or(0..count, |slot| slot..slot.saturating_add(1))
    }

    /// The slots that have to be on the node of the volume: those that need it, and all of their placement group.
    pub(crate) fn tied_slots(self, state: &'a State) -> impl Iterator<Item = (&'a Deployment, u32)> {
        let members = state.placed_together(self.deployment).into_iter();
        let of_group = members.flat_map(|member| (0..member.desired_replicas().max(1)).map(move |slot| (member, slot)));
        self.slots().map(move |slot| (&**self.deployment, slot)).chain(of_group)
    }

    /// The deployment can start further instances.
    pub fn is_current(self) -> bool {
        !self.deployment.deleting && !self.deployment.has_failed_rollout() && !self.deployment.is_finished_job()
    }
}

impl State {
    /// The volumes that all slots of a specification mount, with their mounts. A missing volume is None.
    pub fn mounted_volumes<'a>(
        &'a self,
        spec: &'a Specification,
    ) -> impl Iterator<Item = (&'a MountSpec, Option<&'a Arc<Volume>>)> {
        spec.named_volumes().map(|(mount, name)| (mount, self.volume_named(&spec.namespace, &name)))
    }

    /// The same, and the volumes of one slot.
    pub fn slot_mounts<'a>(
        &'a self,
        spec: &'a Specification,
        slot: u32,
    ) -> impl Iterator<Item = (&'a MountSpec, Option<&'a Arc<Volume>>)> {
        spec.volumes
            .iter()
            .filter_map(move |mount| Some((mount, self.volume_named(&spec.namespace, &mount.volume_of_slot(slot)?))))
    }

    /// The existing local volumes that a slot mounts.
    pub fn slot_volumes<'a>(&'a self, deployment: &'a Deployment, slot: u32) -> impl Iterator<Item = &'a Arc<Volume>> {
        self.slot_mounts(&deployment.spec, slot).filter_map(|(_, volume)| volume).filter(|v| v.driver == VolumeDriver::Local)
    }

    /// The mounts of a volume in slots that are wanted, or that still have a live instance.
    pub fn volume_users<'a>(&'a self, namespace: &'a Name, volume: &'a Name) -> impl Iterator<Item = VolumeUser<'a>> {
        self.volume_mounts(namespace, volume).filter(|user| {
            let is_wanted = !user.deployment.deleting && user.slot.is_none_or(|slot| slot < user.deployment.desired_replicas());
            is_wanted || user.instances(self).any(|i| i.state.is_live())
        })
    }

    /// All mounts of a volume, also in deleted versions and in slots above the replicas.
    pub fn volume_mounts<'a>(&'a self, namespace: &'a Name, volume: &'a Name) -> impl Iterator<Item = VolumeUser<'a>> {
        self.deployments_in(namespace).flat_map(move |deployment| {
            let mounts = deployment.spec.volumes.iter().filter(move |mount| mount.names(volume));
            mounts.map(move |mount| VolumeUser { deployment, mount, slot: mount.slot_of_volume(volume) })
        })
    }

    /// The deployments of [`Self::volume_users`]. One with two mounts of the volume appears twice.
    pub fn deployments_mounting<'a>(&'a self, volume: &'a Volume) -> impl Iterator<Item = &'a Arc<Deployment>> {
        self.volume_users(&volume.namespace, &volume.name).map(|user| user.deployment)
    }

    /// A restore has replaced this volume, and no deployment has mounted it since.
    pub fn is_replaced(&self, volume: &Volume) -> bool {
        let has_mark = volume.name.as_str().contains(REPLACED_VOLUME_MARK);
        has_mark && self.deployments_mounting(volume).next().is_none()
    }

    /// The name, and the local volumes that have to be on the same node, because instances or groups mount them together.
    pub fn volume_group(&self, namespace: &Name, name: &Name) -> BTreeSet<Name> {
        let (mut group, mut open) = (BTreeSet::from([name.clone()]), vec![name.clone()]);
        while let Some(next) = open.pop() {
            for user in self.volume_mounts(namespace, &next).filter(|user| user.is_current()) {
                let others = user.tied_slots(self).flat_map(|(owner, slot)| self.slot_volumes(owner, slot));
                open.extend(others.map(|volume| volume.name.clone()).filter(|other| group.insert(other.clone())));
            }
        }
        group
    }

    /// How many more members of a worker may be down. Members with their own volumes often form a quorum, so every slot without
    /// a ready instance counts for the parallelism.
    pub fn spare_members(&self, worker: &Deployment) -> usize {
        if !worker.spec.has_replica_volumes() && worker.spec.primary.is_none() {
            return usize::MAX;
        }
        let down = (0..worker.desired_replicas()).filter(|slot| !self.is_served(worker, *slot)).count();
        (worker.update_parallelism() as usize).saturating_sub(down)
    }

    /// An instance of any version receives the requests of a slot, as far as ring can see, or has completed it.
    pub fn is_served(&self, worker: &Deployment, slot: u32) -> bool {
        let serves = |d: &Deployment| {
            self.instances_of_slot(d.id, slot).any(|i| (self.serves(i, d) && self.is_reachable(i)) || i.completes_slot(&d.spec))
        };
        self.versions(worker).any(|version| serves(version))
    }
}
