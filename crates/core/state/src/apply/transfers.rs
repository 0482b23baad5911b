//! Starts transfers, checks each of their phases, and exchanges the volumes at their end.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::TransferPhase::{Copying, Failed, Final, Queued, Stopping, Succeeded};
use ring_types::{Kind, Name, NodeId, TransferId, TransferKind, TransferPhase, VolumeDriver};

use super::volumes::derive_id;
use super::{CommandResult, EventSubject, Tx};
use crate::commands::refusal::{full_name, reason};
use crate::{
    Deployment, EventKind, EventLevel, RefusalReason, Reply, Row, RowKey, State, Table, Transfer, TransferCommand,
    TransferProgress, TransferWork, VolumeCopy, limits, may_run,
};

impl State {
    /// The transfer that [`TransferCommand::Start`] would store.
    ///
    /// # Errors
    /// [`RefusalReason`] if the volume, a node or the target is not suitable.
    pub fn draft_transfer(
        &self,
        id: TransferId,
        (namespace, name): (&Name, &Name),
        node: NodeId,
        work: &TransferWork,
    ) -> Result<Transfer, RefusalReason> {
        let (volume, found) = (full_name(namespace, name), self.volume_named(namespace, name));
        if found.is_some_and(|found| found.driver != VolumeDriver::Local) {
            return Err(reason!(VolumeNotLocal, volume));
        }
        found.map_or(Ok(()), |found| found.check_own_place())?;
        let holder = |name: &Name| self.volume_named(namespace, name).and_then(|volume| volume.node);
        let mut names = BTreeSet::from([name.clone()]);
        match (work, holder(name)) {
            (TransferWork::Move { .. }, Some(on)) if on == node => return Err(reason!(VolumeIsThere, volume)),
            (TransferWork::Move { source, .. }, Some(on)) if on == *source => {
                names.extend(self.volume_group(namespace, name).into_iter().filter(|other| holder(other) == Some(on)));
            }
            (TransferWork::Backup { policy, .. }, Some(on)) if on == node => drop(self.writable_target(&policy.target)?),
            (TransferWork::Move { .. } | TransferWork::Backup { .. }, _) => return Err(reason!(VolumeChanged, volume)),
            (TransferWork::Restore { origin, origin_namespace, replaces, .. }, Some(_))
                if *replaces || (origin == name && origin_namespace.is_none()) => {}
            (TransferWork::Adopt { .. }, _) => {}
            (_, Some(_)) => return Err(reason!(VolumeHasData, volume)),
            (_, None) => {}
        }
        names.iter().try_for_each(|name| self.check_free_for(work, namespace, name))?;
        let copy = |name: Name| {
            let old = self.volume_named(namespace, &name).filter(|old| old.node.is_some());
            VolumeCopy {
                old: old.map(|old| old.id),
                old_by_id: old.is_some_and(|old| old.stored_by_id),
                new: if let TransferWork::Adopt { copy, .. } = work { *copy } else { derive_id(id.0, &name) },
                name,
            }
        };
        let transfer = Transfer {
            id,
            namespace: namespace.clone(),
            work: work.clone(),
            volumes: names.into_iter().map(copy).collect(),
            node,
            // The client of an import is already connected, and the leader has no part in it.
            phase: if *work == TransferWork::Import { Copying } else { Queued },
            progress: TransferProgress::default(),
            stored: None,
            is_unverified: false,
            kept_as: None,
            has_leftovers: false,
            keeps_lock: false,
            created_at: self.clock.now,
            stopped_at: None,
            ended_at: None,
            updated_at: self.clock.now,
            version: self.revision,
        };
        // A scheduled backup on an unsuitable node has to fail visibly, so it starts.
        if transfer.kind() != TransferKind::Backup {
            self.check_exchange(&transfer)?;
        }
        Ok(transfer)
    }

    fn check_free_for(&self, work: &TransferWork, namespace: &Name, name: &Name) -> Result<(), RefusalReason> {
        let is_outdated = self.volume_named(namespace, name).is_some_and(|volume| volume.lineage.is_outdated);
        if is_outdated && matches!(work, TransferWork::Move { .. } | TransferWork::Backup { .. }) {
            return Err(reason!(VolumeOutdated, volume = full_name(namespace, name)));
        }
        if self.backup_in_the_way(work, namespace, name).is_some() { Ok(()) } else { self.check_no_transfer(namespace, name) }
    }

    /// A restore is urgent, and discards the data that a backup of the same volume waits for.
    fn backup_in_the_way(&self, work: &TransferWork, namespace: &Name, name: &Name) -> Option<&Arc<Transfer>> {
        let replaces = matches!(work, TransferWork::Restore { .. } | TransferWork::Adopt { .. });
        let open = self.open_transfer(namespace, name).filter(|open| open.kind() == TransferKind::Backup);
        open.filter(|_| replaces)
    }

    /// Nodes, volumes and mounts can change during a long copy, so each phase checks them again.
    fn check_exchange(&self, transfer: &Transfer) -> Result<(), RefusalReason> {
        for id in transfer.source().into_iter().chain([transfer.node]) {
            let node = self.last_node_name(id).map_or_else(|| id.to_string(), ToString::to_string);
            if self.is_lost_or_removed(id) {
                return Err(reason!(TransferNodeLost, node));
            }
        }
        for copy in transfer.volumes.iter().filter(|_| transfer.source().is_some()) {
            if copy.old.and_then(|id| self.volume(id)).is_none_or(|old| old.node != transfer.source()) {
                return Err(reason!(VolumeChanged, volume = full_name(&transfer.namespace, &copy.name)));
            }
        }
        if let TransferWork::Adopt { copy, .. } = transfer.work
            && let Some(kept) = self.volume(copy)
        {
            let volume = full_name(&kept.namespace, &kept.name);
            if let Some(user) = self.deployments_mounting(kept).next() {
                return Err(reason!(CopyIsMounted, volume, user = user.spec.name));
            }
            if kept.namespace != transfer.namespace || kept.node != Some(transfer.node) || !self.is_replaced(kept) {
                return Err(reason!(VolumeChanged, volume));
            }
            self.check_no_transfer(&kept.namespace, &kept.name)?;
        }
        self.check_data_follows(transfer)
    }
}

impl Tx<'_> {
    pub(super) fn apply_transfer_command(&mut self, command: &TransferCommand) -> CommandResult {
        match command {
            TransferCommand::Start { id, namespace, name, node, work } => {
                self.start_transfer(*id, (namespace, name), *node, work)?;
            }
            TransferCommand::Advance { id, phase } => self.advance_transfer(self.open_transfer(*id)?, *phase)?,
            TransferCommand::Report { id, progress } => {
                self.put_transfer(Transfer { progress: progress.clone(), ..self.open_transfer(*id)? });
            }
            TransferCommand::NoteStored { id, backup, is_unverified } => {
                self.put_transfer(Transfer {
                    stored: Some(backup.clone()),
                    is_unverified: *is_unverified,
                    ..self.open_transfer(*id)?
                });
            }
            TransferCommand::Fail { id, message } => {
                let transfer = self.open_transfer(*id)?;
                let fills = !matches!(transfer.work, TransferWork::Backup { .. } | TransferWork::Adopt { .. });
                let has_leftovers = fills && transfer.phase > Queued;
                if transfer.phase == Final {
                    self.keep_sources(&transfer);
                }
                self.end_transfer(Transfer { phase: Failed, has_leftovers, ..transfer }, message);
            }
            TransferCommand::NoteClean { id } => {
                if let Some(transfer) = self.state.transfer(*id).cloned() {
                    self.put_transfer(Transfer { has_leftovers: false, ..Transfer::clone(&transfer) });
                }
            }
            TransferCommand::Forget { id } => {
                if self.state.transfer(*id).is_some_and(|transfer| !transfer.phase.is_open()) {
                    self.delete(RowKey::Transfer(*id));
                }
            }
        }
        Ok(Reply::Done)
    }

    fn start_transfer(
        &mut self,
        id: TransferId,
        (namespace, name): (&Name, &Name),
        node: NodeId,
        work: &TransferWork,
    ) -> Result<(), RefusalReason> {
        if self.state.transfer(id).is_some() {
            return Err(reason!(IdTaken, kind = Table::Transfer.object_name(), id));
        }
        if self.state.transfers().filter(|one| one.namespace == *namespace).count() >= limits::TRANSFERS_PER_NAMESPACE {
            return Err(reason!(TooManyTransfers, namespace, limit = limits::TRANSFERS_PER_NAMESPACE));
        }
        let mut transfer = self.state.draft_transfer(id, (namespace, name), node, work)?;
        if transfer.kind() != TransferKind::Backup {
            let users = self.state.transfer_users(&transfer).map(|user| user.deployment.id);
            super::paused_nodes::check_followers(self.state, users)?;
        }
        self.ensure_namespace(namespace);
        if let Some(backup) = self.state.backup_in_the_way(work, namespace, name).cloned() {
            self.end_transfer(Transfer { phase: Failed, ..Transfer::clone(&backup) }, "a restore of the volume has ended it");
        }
        let has_name = |one: &Transfer| one.namespace == *namespace && one.volumes.iter().any(|copy| copy.name == *name);
        let earlier = self.state.transfers().find(|one| one.keeps_lock && has_name(one)).cloned();
        if let Some(earlier) = earlier {
            self.put_transfer(Transfer { keeps_lock: false, ..Transfer::clone(&earlier) });
        }
        if let TransferWork::Backup { policy, origin: None, .. } = &mut transfer.work {
            policy.keep = self.retention_for_backup(namespace, name, policy.keep);
        }
        self.put_transfer(transfer);
        Ok(())
    }

    fn open_transfer(&self, id: TransferId) -> Result<Transfer, RefusalReason> {
        let transfer = self.state.transfer(id).ok_or_else(|| RefusalReason::not_found(Table::Transfer, id))?;
        if transfer.phase.is_open() { Ok(Transfer::clone(transfer)) } else { Err(wrong_phase(transfer)) }
    }

    fn advance_transfer(&mut self, mut transfer: Transfer, phase: TransferPhase) -> Result<(), RefusalReason> {
        let stops = matches!(transfer.kind(), TransferKind::Move | TransferKind::Restore);
        let next = match transfer.phase {
            Queued => Copying,
            Copying if stops => Stopping,
            Stopping => Final,
            _ => Succeeded,
        };
        let is_backup = transfer.kind() == TransferKind::Backup;
        if phase != next || (is_backup && phase == Succeeded && transfer.stored.is_none()) {
            return Err(wrong_phase(&transfer));
        }
        if !is_backup {
            self.state.check_exchange(&transfer)?;
            self.state.transfer_wait(&transfer, phase).map_or(Ok(()), Err)?;
        }
        transfer.phase = phase;
        transfer.progress.message.clear();
        if phase == Stopping && self.stop_users(&transfer) {
            transfer.stopped_at = Some(self.at);
        }
        if phase != Succeeded {
            self.put_transfer(transfer);
            return Ok(());
        }
        for copy in transfer.volumes.iter().filter(|_| !is_backup) {
            transfer.kept_as = self.exchange(&transfer, copy)?;
        }
        if !is_backup {
            self.request_snapshots();
        }
        self.end_transfer(Transfer { has_leftovers: transfer.source().is_some(), ..transfer }, "");
        Ok(())
    }

    /// Returns true if an instance has to stop.
    fn stop_users(&mut self, transfer: &Transfer) -> bool {
        let workers = self.state.transfer_users(transfer).filter(|user| user.deployment.spec.kind == Kind::Worker);
        let slots: BTreeSet<_> =
            workers.flat_map(|user| user.instances(self.state)).map(|i| (i.deployment, i.slot, may_run(i))).collect();
        for (id, slot, runs) in &slots {
            let Some(deployment) = self.state.deployment(*id).cloned() else { continue };
            self.clear_slot(&deployment, *slot);
            if *runs {
                let message = format!("slot {slot} stops for the {} of its volume", transfer.kind());
                self.event(*id, EventLevel::Info, EventKind::InstanceStopping, EventSubject::NONE, message);
            }
        }
        slots.iter().any(|(.., runs)| *runs)
    }

    /// A transfer may have succeeded after the snapshot, so its new volumes can be the only current data. Nothing deletes them.
    pub(super) fn abandon_transfers(&mut self) {
        for transfer in self.state.transfers().filter(|one| one.phase.is_open()).cloned().collect::<Vec<_>>() {
            self.end_transfer(Transfer { phase: Failed, ..Transfer::clone(&transfer) }, "the cluster was restored");
        }
    }

    /// Gives up the data of the failed transfers for which a slot waits. Returns false if there is none.
    pub(super) fn release_kept_locks(&mut self, deployment: &Deployment, slot: u32) -> bool {
        let mut released = false;
        while let Some((failed, _)) = self.state.volume_lock(deployment, slot).filter(|(one, _)| one.keeps_lock) {
            let transfer = Transfer { keeps_lock: false, ..failed.clone() };
            self.put_transfer(transfer);
            released = true;
        }
        released
    }

    fn end_transfer(&mut self, mut transfer: Transfer, message: &str) {
        transfer.progress.message = message.chars().take(limits::TRANSFER_MESSAGE).collect();
        transfer.ended_at = Some(self.at);
        transfer.keeps_lock = transfer.phase == Failed && transfer.volumes.iter().any(|copy| copy.old.is_none());
        self.record_backup(&transfer);
        self.put_transfer(transfer);
    }

    fn put_transfer(&mut self, transfer: Transfer) {
        self.put(Row::Transfer(Arc::new(Transfer { updated_at: self.at, version: self.revision, ..transfer })));
    }
}

fn wrong_phase(transfer: &Transfer) -> RefusalReason {
    reason!(TransferPhaseDiffers, kind = transfer.kind(), phase = transfer.phase)
}
