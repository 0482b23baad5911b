//! Which data a volume has. An empty start, an import and a restore begin new data, and a move continues it.

use std::sync::Arc;

use ring_types::{CopyMark, InstanceState, Name, NodeId, Obstacle, REPLACED_VOLUME_MARK, Timestamp, TransferPhase, VolumeId};

use crate::commands::refusal::{full_name, reason};
use crate::{Deployment, RefusalReason, State, Volume};

/// Each transfer that reaches its source removes the earlier successors from the mark there, so few are needed.
const KNOWN_SUCCESSORS: usize = 16;

/// The origin of the data of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The identity of the data. None for migrated data without one.
    pub content: Option<VolumeId>,
    /// The time at which this copy got its name.
    pub since: Option<Timestamp>,
    /// The last time at which other data took the name.
    pub reset_at: Option<Timestamp>,
    pub began_empty: bool,
    /// The id of the backup with which the data began.
    pub restored_from: Option<String>,
    /// One id for each time that this copy was replaced, or was about to be. A mark that names another one proves that the state is older.
    pub successors: Vec<VolumeId>,
    /// The name of the volume before it was replaced.
    pub former_name: Option<Name>,
    /// The host has the current [`CopyMark`].
    pub is_marked: bool,
    /// The state comes from a snapshot, and a later copy has replaced this one.
    pub is_outdated: bool,
}

impl Lineage {
    pub(crate) fn begin(content: VolumeId, at: Timestamp) -> Self {
        Self { content: Some(content), since: Some(at), ..Self::default() }
    }

    #[must_use]
    pub(crate) fn with_successor(&self, successor: Option<VolumeId>) -> Self {
        let mut successors = self.successors.clone();
        successors.extend(successor);
        successors.drain(..successors.len().saturating_sub(KNOWN_SUCCESSORS));
        Self { successors, is_marked: false, ..self.clone() }
    }
}

impl Volume {
    /// The name under which the host still has the data of a replaced volume that is not stored by id.
    pub fn other_stored_name(&self) -> Option<&Name> {
        self.lineage.former_name.as_ref().filter(|_| !self.stored_by_id)
    }

    /// Agents find mounts, and the sources of ended transfers, only by id or by the current name.
    pub(crate) fn check_own_place(&self) -> Result<(), RefusalReason> {
        let Some(former) = self.other_stored_name() else { return Ok(()) };
        Err(reason!(
            CopyHasFormerName,
            volume = full_name(&self.namespace, &self.name),
            former = full_name(&self.namespace, former)
        ))
    }

    /// Whether a mark on any host proves that this volume is not the current copy of its name.
    pub fn is_outdated_by(&self, state: &State, mark: &CopyMark) -> bool {
        if mark.id == self.id {
            return mark.unknown_successor(&self.lineage.successors).is_some();
        }
        (&mark.namespace, &mark.name) == (&self.namespace, &self.name)
            && mark.replaced_by.is_none()
            && mark.since > self.lineage.since
            && state.volume(mark.id).is_none_or(|known| known.lineage.since < mark.since)
    }
}

impl State {
    /// The mark that the host of a volume should have.
    pub fn copy_mark(&self, volume: &Volume) -> Option<CopyMark> {
        let Lineage { content, since, successors, former_name, .. } = &volume.lineage;
        Some(CopyMark {
            cluster: self.meta()?.cluster,
            id: volume.id,
            namespace: volume.namespace.clone(),
            name: former_name.as_ref().unwrap_or(&volume.name).clone(),
            content: *content,
            since: *since,
            replaced_by: former_name.as_ref().and(successors.last().copied()),
        })
    }

    /// The mark of the volume can have a successor that the state does not know yet.
    pub fn is_being_replaced(&self, volume: &Volume) -> bool {
        self.open_transfer(&volume.namespace, &volume.name).is_some_and(|open| open.phase == TransferPhase::Final)
    }

    /// The volume with the data that the name had before its last restore, adoption or empty start.
    pub fn replaced_volume<'a>(&'a self, namespace: &'a Name, name: &Name) -> Option<&'a Arc<Volume>> {
        let prefix = format!("{name}{REPLACED_VOLUME_MARK}");
        let had_name = |volume: &&Arc<Volume>| match &volume.lineage.former_name {
            Some(former) => former == name,
            None => volume.name.as_str().starts_with(&prefix),
        };
        self.volumes_in(namespace).filter(had_name).max_by_key(|volume| (volume.lineage.reset_at, volume.updated_at))
    }

    /// The replaced volume that owns the data which a node stores under this name.
    pub fn kept_by_name<'a>(&'a self, node: NodeId, namespace: &'a Name, name: &Name) -> Option<&'a Arc<Volume>> {
        self.volumes_in(namespace).find(|kept| kept.node == Some(node) && kept.other_stored_name() == Some(name))
    }

    /// The volume that keeps a slot from starting, because a later copy has replaced it.
    pub fn outdated_volume<'a>(&'a self, deployment: &'a Deployment, slot: u32) -> Option<&'a Arc<Volume>> {
        self.slot_volumes(deployment, slot).find(|volume| volume.lineage.is_outdated)
    }

    /// The last start of the slot has failed, because its node lacks data.
    pub fn reports_missing_data(&self, deployment: &Deployment, slot: u32) -> bool {
        let ended_or_running = self.instances_of_slot(deployment.id, slot).filter(|i| i.state >= InstanceState::Running);
        let latest = ended_or_running.max_by_key(|i| (i.attempt, i.created_at));
        latest.is_some_and(|latest| latest.start_obstacle() == Some(Obstacle::DataMissing))
    }

    /// A slot with this volume waits for data that its node lacks. That data can be another mount of the slot.
    pub fn may_lack_data(&self, volume: &Volume) -> bool {
        let mut users = self.volume_users(&volume.namespace, &volume.name).filter(|user| user.is_current());
        users.any(|user| user.slots().any(|slot| self.reports_missing_data(user.deployment, slot)))
    }
}
