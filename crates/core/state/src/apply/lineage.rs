//! Gives the name of a volume to other data, and keeps the former copy.

use std::sync::Arc;

use ring_types::{Name, REPLACED_VOLUME_MARK, Revision, TransferKind, VolumeDriver, VolumeId};

use super::volumes::derive_id;
use super::{CommandResult, Tx};
use crate::commands::refusal::{full_name, reason};
use crate::{Lineage, RefusalReason, Reply, Row, RowKey, Table, Transfer, TransferWork, Volume, VolumeCopy};

impl Transfer {
    /// The successor in the mark of a replaced copy. The id of an adopted copy would not do, because it can take the name twice.
    pub fn successor(&self, copy: &VolumeCopy) -> VolumeId {
        derive_id(self.id.0, &copy.name)
    }
}

impl Tx<'_> {
    /// Gives the name to the new volume of a transfer. Returns the name under which the old one stays.
    pub(super) fn exchange(&mut self, transfer: &Transfer, copy: &VolumeCopy) -> Result<Option<Name>, RefusalReason> {
        let namespace = &transfer.namespace;
        let old = self.state.volume_named(namespace, &copy.name).cloned();
        let is_same_namespace = self.state.namespace(namespace).is_some_and(|found| found.created_at <= transfer.created_at);
        let is_foreign = |old: &Volume| old.driver != VolumeDriver::Local || (old.node.is_some() && Some(old.id) != copy.old);
        if !is_same_namespace || old.as_deref().is_some_and(is_foreign) {
            return Err(reason!(VolumeChanged, volume = full_name(namespace, &copy.name)));
        }
        let lineage = self.lineage_after(transfer, copy.new, old.as_deref());
        let stored_by_id = self.state.volume(copy.new).is_none_or(|adopted| adopted.stored_by_id);
        if self.state.volume(copy.new).is_some() {
            self.delete(RowKey::Volume(copy.new));
        }
        let mut kept_as = None;
        match &old {
            Some(old) if transfer.kind() == TransferKind::Restore => kept_as = self.set_aside(old, transfer.successor(copy))?,
            Some(old) => self.delete(RowKey::Volume(old.id)),
            None => self.put_local_volume(copy.new, namespace, copy.name.clone()),
        }
        if let Some(model) = old.or_else(|| self.state.volume(copy.new).cloned()) {
            let (id, node) = (copy.new, Some(transfer.node));
            self.put_volume(Volume { id, node, stored_by_id, used: true, lineage, ..Volume::clone(&model) });
        }
        self.keep_restored_results(transfer, copy);
        Ok(kept_as)
    }

    fn lineage_after(&self, transfer: &Transfer, id: VolumeId, old: Option<&Volume>) -> Lineage {
        let since = Some(self.at);
        // The adoption of a current copy only corrects the state.
        let reset_at = since.filter(|_| old.is_some_and(|old| old.used && !old.lineage.is_outdated));
        match (&transfer.work, old, self.state.volume(id)) {
            (TransferWork::Move { .. }, Some(old), _) => Lineage { since, is_marked: false, ..old.lineage.clone() },
            (TransferWork::Adopt { successor, .. }, _, Some(kept)) => {
                // The data of an outdated copy has continued elsewhere, and the backups of that must stay.
                let content = if kept.lineage.is_outdated { Some(self.fresh_volume_id(id)) } else { kept.lineage.content };
                Lineage {
                    content,
                    since,
                    reset_at,
                    former_name: None,
                    is_outdated: false,
                    ..kept.lineage.with_successor(*successor)
                }
            }
            (TransferWork::Adopt { content, successor, .. }, ..) => {
                Lineage { content: *content, since, reset_at, ..Lineage::default().with_successor(*successor) }
            }
            // Restored data lacks the writes after its backup, so it must not displace the later backups.
            (TransferWork::Restore { backup, .. }, ..) => {
                Lineage { reset_at, restored_from: Some(backup.clone()), ..Lineage::begin(id, self.at) }
            }
            _ => Lineage { reset_at, ..Lineage::begin(id, self.at) },
        }
    }

    /// Frees the name of a volume for `successor`. Returns the name under which its data stays.
    pub(super) fn set_aside(&mut self, old: &Volume, successor: VolumeId) -> Result<Option<Name>, RefusalReason> {
        self.delete(RowKey::Volume(old.id));
        if old.node.is_none() {
            return Ok(None);
        }
        let former_name = Some(old.name.clone());
        let lineage = Lineage { reset_at: Some(self.at), former_name, ..old.lineage.with_successor(Some(successor)) };
        let text = format!("{:.80}{REPLACED_VOLUME_MARK}{:08x}", old.name, old.id.0.as_fields().0);
        let name = Name::new(&text).ok().filter(|name| self.state.volume_named(&old.namespace, name).is_none());
        let name = name.ok_or_else(|| RefusalReason::exists(Table::Volume, text))?;
        self.put_volume(Volume { name: name.clone(), backups: None, retention: None, lineage, ..old.clone() });
        Ok(Some(name))
    }

    /// Gives a new volume the data of the replaced one at its location, because the deletion of one would destroy both.
    pub(super) fn take_over_kept_data(&mut self, id: VolumeId) {
        let Some(new) = self.state.volume(id).cloned() else { return };
        let Some(kept) = new.node.and_then(|node| self.state.kept_by_name(node, &new.namespace, &new.name)).cloned() else {
            return;
        };
        self.delete(RowKey::Volume(kept.id));
        let lineage = Lineage { successors: kept.lineage.successors.clone(), ..new.lineage.clone() };
        self.put_volume(Volume { used: kept.used, lineage, ..Volume::clone(&new) });
    }

    /// The leader marks the sources of a transfer as replaced before its last entry. After a failure, they start despite that mark.
    pub(super) fn keep_sources(&mut self, failed: &Transfer) {
        let sources =
            failed.volumes.iter().filter_map(|copy| Some((self.state.volume(copy.old?)?.clone(), failed.successor(copy))));
        for (source, new) in sources.collect::<Vec<_>>() {
            self.edit_lineage(&source, source.lineage.with_successor(Some(new)));
        }
    }

    /// Records what the leader has found on a host. A volume that has changed since `version` needs another look.
    pub(super) fn note_mark(&mut self, id: VolumeId, version: Revision, is_outdated: bool) -> Reply {
        let unchanged = self.state.volume(id).filter(|volume| volume.version == version && !self.state.is_being_replaced(volume));
        let Some(volume) = unchanged.cloned() else { return Reply::Done };
        self.edit_lineage(&volume, Lineage { is_marked: true, is_outdated, ..volume.lineage.clone() });
        if is_outdated && !volume.lineage.is_outdated {
            self.clear_users(&volume);
        }
        Reply::Done
    }

    /// Makes an outdated volume the current copy of its name.
    pub(super) fn accept_copy(&mut self, id: VolumeId, successor: Option<VolumeId>) -> CommandResult {
        let volume = self.state.volume(id).cloned().ok_or_else(|| RefusalReason::not_found(Table::Volume, id))?;
        self.state.check_no_transfer(&volume.namespace, &volume.name)?;
        // The later copy has continued the same data, and its backups must stay.
        let (content, since) = (Some(self.fresh_volume_id(id)), Some(self.at));
        let lineage = Lineage { content, since, is_outdated: false, ..volume.lineage.with_successor(successor) };
        self.edit_lineage(&volume, lineage);
        self.clear_users(&volume);
        self.request_snapshots();
        Ok(Reply::Done)
    }

    /// An id that depends on the time, so that a restored cluster does not repeat one of the former cluster.
    pub(super) fn fresh_volume_id(&self, seed: VolumeId) -> VolumeId {
        VolumeId(uuid::Uuid::new_v5(&seed.0, format!("{}/{}", self.at.0, self.revision.0).as_bytes()))
    }

    fn clear_users(&mut self, volume: &Volume) {
        let users = self.state.volume_mounts(&volume.namespace, &volume.name);
        let slots: Vec<_> = users.flat_map(|user| user.instances(self.state)).map(|i| (i.deployment, i.slot)).collect();
        for (id, slot) in slots {
            if let Some(deployment) = self.state.deployment(id).cloned() {
                self.clear_slot(&deployment, slot);
            }
        }
    }

    /// The time of the volume stays, because its data does not change.
    fn edit_lineage(&mut self, volume: &Volume, lineage: Lineage) {
        self.put(Row::Volume(Arc::new(Volume { lineage, version: self.revision, ..volume.clone() })));
    }
}
