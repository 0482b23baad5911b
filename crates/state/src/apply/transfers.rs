//! Starts transfers, checks each of their phases, and exchanges the volumes at their end.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::TransferPhase::{Copying, Failed, Final, Queued, Stopping, Succeeded};
use ring_types::{Feature, Kind, Name, NodeId, REPLACED_VOLUME_MARK, TransferId, TransferKind, TransferPhase, VolumeDriver};

use super::volumes::derive_id;
use super::{CommandResult, EventSubject, Tx};
use crate::refusal::{full_name, reason};
use crate::{
    Deployment, EventKind, EventLevel, RefusalReason, Reply, Row, RowKey, State, Table, Transfer, TransferCommand,
    TransferProgress, TransferWork, Volume, VolumeCopy, limits, may_run,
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
        let holder = |name: &Name| self.volume_named(namespace, name).and_then(|volume| volume.node);
        let mut names = BTreeSet::from([name.clone()]);
        match (work, holder(name)) {
            (TransferWork::Move { .. }, Some(on)) if on == node => return Err(reason!(VolumeIsThere, volume)),
            (TransferWork::Move { source, .. }, Some(on)) if on == *source => {
                names.extend(self.volume_group(namespace, name).into_iter().filter(|other| holder(other) == Some(on)));
            }
            (TransferWork::Backup { policy, .. }, Some(on)) if on == node => drop(self.writable_target(&policy.target)?),
            (TransferWork::Move { .. } | TransferWork::Backup { .. }, _) => return Err(reason!(VolumeChanged, volume)),
            (TransferWork::Restore { origin, .. }, Some(_)) if origin == name => {}
            (_, Some(_)) => return Err(reason!(VolumeHasData, volume)),
            (_, None) => {}
        }
        names.iter().try_for_each(|name| self.check_no_transfer(namespace, name))?;
        let copy = |name: Name| {
            let old = self.volume_named(namespace, &name).filter(|old| old.node.is_some());
            VolumeCopy {
                old: old.map(|old| old.id),
                old_by_id: old.is_some_and(|old| old.stored_by_id),
                new: derive_id(id.0, &name),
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

    /// Nodes, volumes and mounts can change during a long copy, so each phase checks them again.
    fn check_exchange(&self, transfer: &Transfer) -> Result<(), RefusalReason> {
        for id in transfer.source().into_iter().chain([transfer.node]) {
            let node = self.last_node_name(id).map_or_else(|| id.to_string(), ToString::to_string);
            if self.is_lost_or_removed(id) {
                return Err(reason!(TransferNodeLost, node));
            }
            if self.node(id).is_some_and(|node| !node.info.level.has(Feature::Transfers)) {
                return Err(reason!(TransferAgentTooOld, node));
            }
        }
        for copy in transfer.volumes.iter().filter(|_| transfer.source().is_some()) {
            if copy.old.and_then(|id| self.volume(id)).is_none_or(|old| old.node != transfer.source()) {
                return Err(reason!(VolumeChanged, volume = full_name(&transfer.namespace, &copy.name)));
            }
        }
        self.check_data_follows(transfer)
    }
}

impl Tx<'_> {
    pub(super) fn apply_transfer_command(&mut self, command: &TransferCommand) -> CommandResult {
        match command {
            TransferCommand::Start { id, namespace, name, node, work } => {
                if self.state.transfer(*id).is_some() {
                    return Err(reason!(IdTaken, kind = Table::Transfer.object_name(), id));
                }
                if self.state.transfers().filter(|one| one.namespace == *namespace).count() >= limits::TRANSFERS_PER_NAMESPACE {
                    return Err(reason!(TooManyTransfers, namespace, limit = limits::TRANSFERS_PER_NAMESPACE));
                }
                let transfer = self.state.draft_transfer(*id, (namespace, name), *node, work)?;
                self.ensure_namespace(namespace);
                let has_name = |one: &Transfer| one.namespace == *namespace && one.volumes.iter().any(|copy| copy.name == *name);
                let earlier = self.state.transfers().find(|one| one.keeps_lock && has_name(one)).cloned();
                if let Some(earlier) = earlier {
                    self.put_transfer(Transfer { keeps_lock: false, ..Transfer::clone(&earlier) });
                }
                self.put_transfer(transfer);
            }
            TransferCommand::Advance { id, phase } => self.advance_transfer(self.open_transfer(*id)?, *phase)?,
            TransferCommand::Report { id, progress } => {
                self.put_transfer(Transfer { progress: progress.clone(), ..self.open_transfer(*id)? });
            }
            TransferCommand::NoteStored { id, backup } => {
                self.put_transfer(Transfer { stored: Some(backup.clone()), ..self.open_transfer(*id)? });
            }
            TransferCommand::Fail { id, message } => {
                let transfer = self.open_transfer(*id)?;
                let has_leftovers = transfer.kind() != TransferKind::Backup && transfer.phase > Queued;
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

    /// Gives the name to the new volume. Returns the name under which the old one stays.
    fn exchange(&mut self, transfer: &Transfer, copy: &VolumeCopy) -> Result<Option<Name>, RefusalReason> {
        let namespace = &transfer.namespace;
        let old = self.state.volume_named(namespace, &copy.name).cloned();
        let is_same_namespace = self.state.namespace(namespace).is_some_and(|found| found.created_at <= transfer.created_at);
        let is_foreign = |old: &Volume| old.driver != VolumeDriver::Local || (old.node.is_some() && Some(old.id) != copy.old);
        if !is_same_namespace || old.as_deref().is_some_and(is_foreign) {
            return Err(reason!(VolumeChanged, volume = full_name(namespace, &copy.name)));
        }
        let mut kept_as = None;
        if let Some(old) = &old {
            self.delete(RowKey::Volume(old.id));
            // Data that is stored by name cannot be found under another one. It stays on its node, as after a deletion.
            if transfer.kind() == TransferKind::Restore && old.node.is_some() && old.stored_by_id {
                let text = format!("{:.80}{REPLACED_VOLUME_MARK}{:08x}", copy.name, copy.new.0.as_fields().0);
                let name = Name::new(&text).ok().filter(|name| self.state.volume_named(namespace, name).is_none());
                let name = name.ok_or_else(|| RefusalReason::exists(Table::Volume, text))?;
                self.put_volume(Volume { name: name.clone(), backups: None, ..Volume::clone(old) });
                kept_as = Some(name);
            }
        } else {
            self.put_local_volume(copy.new, namespace, copy.name.clone());
        }
        if let Some(model) = old.or_else(|| self.state.volume(copy.new).cloned()) {
            self.put_volume(Volume {
                id: copy.new,
                node: Some(transfer.node),
                stored_by_id: true,
                used: true,
                ..Volume::clone(&model)
            });
        }
        Ok(kept_as)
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
