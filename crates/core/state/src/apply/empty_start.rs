//! Lets slots start without the data that is lost, and leaves their other data alone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_types::{InstanceState, Kind, NodeId, NodeStatus, VolumeId};

use super::{EventSubject, Tx};
use crate::commands::refusal::{full_name, name_of, reason};
use crate::{BackupRecord, Deployment, EventKind, EventLevel, Lineage, RefusalReason, Row, SlotHome, Volume, may_run};

/// See [`crate::Command::StartDeployment`].
#[derive(Clone, Copy)]
pub(super) struct EmptyStart<'a> {
    pub(super) slot: Option<u32>,
    pub(super) missing: &'a [VolumeId],
    pub(super) intact: &'a [VolumeId],
}

/// The condition of one part of the data of a slot. An empty start gives up only the parts in the worst one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    None,
    /// The node is draining or does not answer.
    OutOfReach,
    /// The node lacks data of the slot, and has not said which.
    Unknown,
    Lost,
}

impl Tx<'_> {
    /// Forgets the data of the slots that wait for it. Host folders and named volumes stay on their nodes.
    pub(super) fn start_empty(&mut self, deployment: &Arc<Deployment>, request: EmptyStart<'_>) -> Result<(), RefusalReason> {
        let (mut slots, only) = (self.state.wanted_slots(deployment), request.slot);
        slots.extend((slots.is_empty() && !deployment.spec.every_node).then_some(0));
        let selected = slots.into_iter().filter(|slot| only.is_none_or(|only| only == *slot));
        // These slots keep their other volumes and folders.
        let unlocked: Vec<u32> = selected.clone().filter(|slot| self.release_kept_locks(deployment, *slot)).collect();
        for slot in &unlocked {
            self.note_empty_start(deployment, *slot);
        }
        if !unlocked.is_empty() {
            return Ok(());
        }
        if self.empties_member(deployment, only)? {
            return selected.clone().try_for_each(|slot| self.empty_member(deployment, slot));
        }
        let is_single = only.is_some() || deployment.desired_replicas() <= 1;
        let waiting: Vec<u32> = selected.filter(|slot| self.waits_for_data(deployment, *slot, is_single)).collect();
        if waiting.is_empty() {
            let deployment = name_of(&deployment.spec);
            return Err(match only {
                Some(slot) => reason!(SlotDoesNotWait, deployment, slot),
                None => reason!(NoSlotWaits, deployment),
            });
        }
        self.replace_lost_data(deployment, &waiting, request)
    }

    /// The former volumes stay on their node under other names, as after the loss of a host.
    fn empty_member(&mut self, worker: &Deployment, slot: u32) -> Result<(), RefusalReason> {
        let own = worker.spec.volumes.iter().filter(|mount| mount.per_replica).filter_map(|mount| mount.volume_of_slot(slot));
        let volumes: Vec<_> = own.filter_map(|name| self.state.volume_named(&worker.spec.namespace, &name).cloned()).collect();
        for volume in volumes {
            self.replace_by_empty(worker, &volume, Loss::OutOfReach)?;
        }
        if self.state.home_node(worker, slot).is_some_and(|node| self.is_leaving(node, worker)) {
            self.forget_slot_data(worker, slot);
        }
        self.clear_slot(worker, slot);
        self.note_empty_start(worker, slot);
        self.request_snapshots();
        Ok(())
    }

    fn note_empty_start(&mut self, deployment: &Deployment, slot: u32) {
        let message = format!("slot {slot} starts without its data, as a user requested");
        self.event(deployment.id, EventLevel::Warning, EventKind::RestartRequested, EventSubject::NONE, message);
    }

    /// `is_single`: the request can mean only this slot. Otherwise it could discard the data of slots that merely wait for their
    /// turn in an update.
    fn waits_for_data(&self, deployment: &Deployment, slot: u32, is_single: bool) -> bool {
        let Some(node) = self.state.data_node(deployment, slot) else { return false };
        if self.state.instances_of_slot(deployment.id, slot).any(|i| i.completes_slot(&deployment.spec)) {
            return false;
        }
        let is_live = |d: &Deployment| self.state.instances_of_slot(d.id, slot).any(|i| i.state.is_live());
        if deployment.spec.kind == Kind::Job && self.state.instances_of(deployment.id).any(|i| i.state == InstanceState::Running)
        {
            return false;
        }
        let mut versions = self.state.deployments_named(&deployment.spec.namespace, &deployment.spec.name);
        let is_unplaced = deployment.placement_failure.is_some() && !is_live(deployment);
        let mut others = self.state.slot_volumes(deployment, slot).filter_map(|volume| volume.node);
        self.is_leaving(node, deployment)
            || others.any(|other| self.is_leaving(other, deployment))
            || self.state.reports_missing_data(deployment, slot)
            || self.state.outdated_volume(deployment, slot).is_some()
            || (is_unplaced && (is_single || !versions.any(|version| is_live(version))))
    }

    /// The node will not run the deployment again without an operator.
    fn is_leaving(&self, node: NodeId, deployment: &Deployment) -> bool {
        let outage = self.state.node(node).and_then(|node| node.outage(deployment.spec.runtime));
        self.state.is_lost_or_removed(node) || self.state.is_draining(node) || outage.is_some_and(|outage| outage.lost)
    }

    /// A slot that misses data on a working node stays there, because its other folders can be intact.
    fn forget_slot_data(&mut self, deployment: &Deployment, slot: u32) {
        let homes = [self.state.folder_home(deployment, slot), self.state.volume_home(deployment, slot)];
        for home in homes.into_iter().flatten().cloned().collect::<Vec<_>>() {
            if self.state.reports_missing_data(deployment, slot) && !self.is_leaving(home.node, deployment) {
                // The time stays, so that no failed start appears to have created the home.
                let (volumes, version) = (BTreeMap::new(), self.revision);
                self.put(Row::SlotHome(Arc::new(SlotHome { used: false, volumes, version, ..SlotHome::clone(&home) })));
            } else {
                self.delete_homes([home]);
                self.edit_membership(deployment.id, |membership| membership.folder_nodes.clear());
            }
        }
    }

    fn check_unshared(&self, deployment: &Deployment, volume: &Volume) -> Result<(), RefusalReason> {
        let runs = |d: &Deployment| self.state.instances_of(d.id).any(|i| may_run(i) && !self.state.is_lost(i));
        let others = self.state.deployments_mounting(volume).filter(|d| d.spec.name != deployment.spec.name && runs(d));
        let others: BTreeSet<_> = others.map(|d| name_of(&d.spec)).collect();
        let volume = full_name(&volume.namespace, &volume.name);
        others.first().map_or(Ok(()), |other| Err(reason!(VolumeStillShared, deployment = other, volume)))
    }

    fn replace_lost_data(
        &mut self,
        deployment: &Deployment,
        slots: &[u32],
        request: EmptyStart<'_>,
    ) -> Result<(), RefusalReason> {
        let (mut volumes, mut with_homes, mut cleared, mut refusal) = (BTreeMap::new(), Vec::new(), Vec::new(), None);
        for slot in slots.iter().copied() {
            let loss = |volume: &Arc<Volume>| (self.loss_of(deployment, slot, volume, request), volume.clone());
            let named: Vec<_> = self.state.slot_volumes(deployment, slot).filter(|one| one.node.is_some()).map(loss).collect();
            let lacks_data = self.state.reports_missing_data(deployment, slot);
            let of_homes = self.state.home_node(deployment, slot).map(|node| self.loss_on(node, deployment, lacks_data));
            let worst = named.iter().map(|(loss, _)| *loss).chain(of_homes).max().unwrap_or(Loss::None);
            if let Some((_, intact)) = named.iter().find(|(_, volume)| worst == Loss::None && volume.used) {
                refusal.get_or_insert_with(|| reason!(DataIsIntact, volume = full_name(&intact.namespace, &intact.name)));
                continue;
            }
            volumes.extend(named.into_iter().filter(|(loss, _)| *loss == worst).map(|(loss, one)| (one.id, (loss, one))));
            with_homes.extend((of_homes == Some(worst)).then_some(slot));
            cleared.push(slot);
        }
        if let Some(refusal) = refusal.filter(|_| cleared.is_empty()) {
            return Err(refusal);
        }
        for (loss, volume) in volumes.into_values() {
            self.replace_by_empty(deployment, &volume, loss)?;
        }
        for slot in cleared {
            if with_homes.contains(&slot) {
                self.forget_slot_data(deployment, slot);
            }
            self.clear_slot(deployment, slot);
            self.note_empty_start(deployment, slot);
        }
        self.request_snapshots();
        Ok(())
    }

    fn loss_of(&self, deployment: &Deployment, slot: u32, volume: &Volume, request: EmptyStart<'_>) -> Loss {
        if volume.lineage.is_outdated || request.missing.contains(&volume.id) {
            return Loss::Lost;
        }
        let may_lack_data = self.state.reports_missing_data(deployment, slot) && !request.intact.contains(&volume.id);
        volume.node.map_or(Loss::None, |node| self.loss_on(node, deployment, may_lack_data))
    }

    fn loss_on(&self, id: NodeId, deployment: &Deployment, may_lack_data: bool) -> Loss {
        let Some(node) = self.state.node(id).filter(|node| node.status != NodeStatus::Lost) else { return Loss::Lost };
        if node.outage(deployment.spec.runtime).is_some_and(|outage| outage.lost) {
            Loss::Lost
        } else if may_lack_data {
            Loss::Unknown
        } else if node.status != NodeStatus::Ready || self.state.is_draining(id) {
            Loss::OutOfReach
        } else {
            Loss::None
        }
    }

    /// The new volume has another id, so it never finds the former data, and that data keeps a name if its disk returns.
    fn replace_by_empty(&mut self, deployment: &Deployment, volume: &Volume, loss: Loss) -> Result<(), RefusalReason> {
        self.state.check_no_transfer(&volume.namespace, &volume.name)?;
        let node = volume.node.filter(|node| loss >= Loss::Unknown && !self.is_leaving(*node, deployment));
        if node.is_none() || volume.lineage.is_outdated {
            self.check_unshared(deployment, volume)?;
        }
        if volume.lineage.is_outdated && !volume.stored_by_id {
            // An empty volume would find the outdated data under its name.
            return Err(reason!(VolumeOutdated, volume = full_name(&volume.namespace, &volume.name)));
        }
        let fresh = self.fresh_volume_id(volume.id);
        // If the node cannot say whether the data is there, the volume keeps its place, and with it that data.
        let keeps_place = (loss == Loss::Unknown && node.is_some()) || !volume.used || (!volume.stored_by_id && node.is_some());
        let (id, stored_by_id) = if keeps_place { (volume.id, volume.stored_by_id) } else { (fresh, true) };
        if !keeps_place {
            self.set_aside(volume, fresh)?;
        }
        let successors = volume.lineage.successors.clone();
        let lineage = Lineage { reset_at: Some(self.at), began_empty: true, successors, ..Lineage::begin(fresh, self.at) };
        let backups = volume.backups.clone().map(|record| BackupRecord { success_at: None, newest: None, ..record });
        // The time stays, so that no failed start appears to have bound the volume.
        let empty = Volume { id, node, stored_by_id, used: false, lineage, backups, version: self.revision, ..volume.clone() };
        self.put(Row::Volume(Arc::new(empty)));
        let message = format!("volume '{}' starts empty, as a user requested", volume.name);
        self.event(deployment.id, EventLevel::Warning, EventKind::RestartRequested, EventSubject::NONE, message);
        Ok(())
    }
}
