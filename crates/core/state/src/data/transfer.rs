//! Transfers copy the data of volumes. A move, import or restore fills new volumes, and one log entry then gives them the names of
//! the old ones. Until that entry, the old volumes are the only valid copy.

use std::sync::Arc;

use ring_types::{
    BackupOrigin, BackupPolicy, InstanceState, Kind, Name, NodeId, NodeStatus, Revision, RuntimeKind, Span, Timestamp,
    TransferId, TransferKind, TransferPhase, VolumeId,
};

use crate::commands::refusal::{full_name, name_of, reason};
use crate::{Deployment, Instance, Node, RefusalReason, State, VolumeUser, may_run};

/// Time after the end of a transfer in which a cordon does not keep the stopped instances from returning.
const RETURN_TIME: Span = Span::seconds(600);

/// A move, import, backup or restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transfer {
    pub id: TransferId,
    pub namespace: Name,
    pub work: TransferWork,
    /// Only a move can have more than one.
    pub volumes: Vec<VolumeCopy>,
    /// The destination, or the source of a backup.
    pub node: NodeId,
    pub phase: TransferPhase,
    pub progress: TransferProgress,
    /// Id of the stored backup.
    pub stored: Option<String>,
    /// That backup is an unverified dump.
    pub is_unverified: bool,
    /// The new name of the volume that a restore has replaced.
    pub kept_as: Option<Name>,
    /// A node has data without a volume: the source after a move, or the destination after a failure.
    pub has_leftovers: bool,
    /// The transfer failed to fill a name without data. Its slots wait for another attempt or for `ring start --empty`.
    pub keeps_lock: bool,
    pub created_at: Timestamp,
    /// Start of [`TransferPhase::Stopping`], if an instance had to stop.
    pub stopped_at: Option<Timestamp>,
    pub ended_at: Option<Timestamp>,
    pub updated_at: Timestamp,
    pub version: Revision,
}

/// The parameters of each kind of transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransferWork {
    Move {
        source: NodeId,
        max_downtime: Span,
    },
    Import,
    /// `deployment` runs the command of a dump. `check_part` is the tenth of the repository to read afterwards, 0, or
    /// [`crate::BackupRecord::ALL_PARTS`].
    Backup {
        policy: BackupPolicy,
        deployment: String,
        check_part: u32,
        origin: Option<BackupOrigin>,
    },
    /// `origin` is the name of the volume whose repository has the backup.
    Restore {
        target: Name,
        origin: Name,
        backup: String,
        runtime: RuntimeKind,
        origin_namespace: Option<Name>,
        replaces: bool,
        /// The identity of the data in the backup, and the start of that backup.
        content: Option<VolumeId>,
        taken_at: Option<Timestamp>,
    },
    /// Gives the name to a copy that the node already has. `content` and `successor` come from its mark. A volume for the copy
    /// keeps its own content.
    Adopt {
        copy: VolumeId,
        content: Option<VolumeId>,
        successor: Option<VolumeId>,
    },
}

/// One volume of a transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeCopy {
    pub name: Name,
    /// None if the name had no data at the start.
    pub old: Option<VolumeId>,
    /// See [`crate::Volume::stored_by_id`].
    pub old_by_id: bool,
    /// Each transfer fills another id, so no instance can find an incomplete or outdated copy.
    pub new: VolumeId,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransferProgress {
    pub bytes: u64,
    /// 0 while it is unknown.
    pub total: u64,
    /// The cause of a wait or of the failure.
    pub message: String,
    /// The node has found a damaged repository.
    pub is_damage: bool,
}

/// The log entries of transfers. All steps of an ended transfer are rejected, so a former leader cannot continue one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransferCommand {
    Start {
        id: TransferId,
        namespace: Name,
        name: Name,
        node: NodeId,
        work: TransferWork,
    },
    /// Enters the next phase, if its conditions hold.
    Advance {
        id: TransferId,
        phase: TransferPhase,
    },
    Report {
        id: TransferId,
        progress: TransferProgress,
    },
    /// The backup exists, even if its retention or its check fails later.
    NoteStored {
        id: TransferId,
        backup: String,
        is_unverified: bool,
    },
    Fail {
        id: TransferId,
        message: String,
    },
    /// The node has deleted the leftovers.
    NoteClean {
        id: TransferId,
    },
    Forget {
        id: TransferId,
    },
}

impl Transfer {
    pub const fn kind(&self) -> TransferKind {
        match self.work {
            TransferWork::Move { .. } => TransferKind::Move,
            TransferWork::Import => TransferKind::Import,
            TransferWork::Backup { .. } => TransferKind::Backup,
            TransferWork::Restore { .. } | TransferWork::Adopt { .. } => TransferKind::Restore,
        }
    }

    /// The node that a move reads from.
    pub const fn source(&self) -> Option<NodeId> {
        if let TransferWork::Move { source, .. } = self.work { Some(source) } else { None }
    }

    /// A name without data is locked from the start, because an instance would find an empty volume.
    fn locks(&self, state: &State, copy: &VolumeCopy) -> bool {
        if self.keeps_lock {
            // A user can also have adopted data on a node or a file server.
            let volume = state.volume_named(&self.namespace, &copy.name);
            return volume.is_none_or(|volume| volume.node.is_none() && volume.source.is_none());
        }
        self.phase.is_open() && (self.phase >= TransferPhase::Stopping || copy.old.is_none())
    }

    fn mounted_by<'a>(&'a self, deployment: &'a Deployment, slot: u32) -> impl Iterator<Item = &'a VolumeCopy> {
        let spec = &deployment.spec;
        self.volumes.iter().filter(move |copy| {
            let mut mounts = spec.volumes.iter().filter(|mount| self.namespace == spec.namespace && mount.names(&copy.name));
            mounts.any(|mount| mount.slot_of_volume(&copy.name).is_none_or(|own| own == slot))
        })
    }
}

impl State {
    /// A node of the transfer is paused and not lost. A lost one lets the transfer fail, as any other node does.
    pub fn waits_for_upgrade(&self, transfer: &Transfer) -> bool {
        let mut nodes = transfer.source().into_iter().chain([transfer.node]).filter_map(|id| self.node(id));
        nodes.any(|node| node.has_other_format() && node.status != NodeStatus::Lost)
    }

    pub fn transfer(&self, id: TransferId) -> Option<&Arc<Transfer>> {
        self.transfers.get(&id)
    }

    /// All transfers by id.
    pub fn transfers(&self) -> impl Iterator<Item = &Arc<Transfer>> {
        self.transfers.values()
    }

    /// The transfer in progress that reads or replaces a volume.
    pub fn open_transfer(&self, namespace: &Name, name: &Name) -> Option<&Arc<Transfer>> {
        let mut open = self.transfers().filter(|one| one.phase.is_open() && one.namespace == *namespace);
        open.find(|one| one.volumes.iter().any(|copy| copy.name == *name))
    }

    /// # Errors
    /// [`RefusalReason`] if the volume has a transfer in progress.
    pub fn check_no_transfer(&self, namespace: &Name, name: &Name) -> Result<(), RefusalReason> {
        let open = self.open_transfer(namespace, name);
        open.map_or(Ok(()), |open| Err(reason!(VolumeBusy, volume = full_name(namespace, name), kind = open.kind())))
    }

    /// The transfer that keeps a slot from starting, with the locked volume.
    pub fn volume_lock<'a>(&'a self, deployment: &'a Deployment, slot: u32) -> Option<(&'a Transfer, &'a Name)> {
        deployment.spec.volumes.first()?;
        let mut locking = self.transfers().filter(|one| one.phase.is_open() || one.keeps_lock);
        locking.find_map(|one| Some((&**one, &one.mounted_by(deployment, slot).find(|copy| one.locks(self, copy))?.name)))
    }

    /// A transfer has stopped the slot, whose data is on this node. Operators cordon a node before they move its volumes, and a
    /// failed move must not leave the service down.
    pub fn returns_after_transfer(&self, deployment: &Deployment, slot: u32, node: &Node) -> bool {
        let now = self.clock.now;
        let is_recent = |one: &Transfer| one.stopped_at.is_some() && one.ended_at.is_some_and(|end| now < end + RETURN_TIME);
        self.data_node(deployment, slot) == Some(node.id)
            && node.drain.is_none_or(|drain| now < drain.deadline)
            && self.transfers().any(|one| is_recent(one) && one.mounted_by(deployment, slot).next().is_some())
    }

    /// The mounts of all volumes of a transfer.
    pub fn transfer_users<'a>(&'a self, transfer: &'a Transfer) -> impl Iterator<Item = VolumeUser<'a>> {
        transfer.volumes.iter().flat_map(|copy| self.volume_mounts(&transfer.namespace, &copy.name))
    }

    /// The reason why a transfer has to wait before it enters a phase.
    pub fn transfer_wait(&self, transfer: &Transfer, phase: TransferPhase) -> Option<RefusalReason> {
        let source = transfer.source();
        // A lost instance can still write. A move would lose these writes, but a restore discards them anyway.
        let may_write = |i: &Instance| match source {
            Some(source) => i.node == source && (may_run(i) || (i.state == InstanceState::Lost && !i.process_ended)),
            None => may_run(i) && !self.is_lost(i),
        };
        self.transfer_users(transfer).find_map(|user| {
            let (owner, runs) = (user.deployment, user.instances(self).any(|i| may_write(i)));
            let deployment = name_of(&owner.spec);
            match phase {
                TransferPhase::Stopping if runs && owner.spec.kind == Kind::Job => Some(reason!(WaitsForJob, deployment)),
                TransferPhase::Stopping if source.is_some() && owner.is_rolling_out() => {
                    Some(reason!(WaitsForUpdate, deployment))
                }
                TransferPhase::Stopping if source.is_some() && runs => {
                    let is_needed = user.slot.is_some_and(|slot| self.is_served(owner, slot)) && self.spare_members(owner) == 0;
                    is_needed.then(|| reason!(WaitsForMembers, deployment))
                }
                TransferPhase::Final if runs => Some(reason!(WaitsForStop, deployment)),
                _ => None,
            }
        })
    }

    /// Checks that the new volumes would be on the same node as all other data of their slots.
    ///
    /// # Errors
    /// [`RefusalReason`] with the data that would stay behind.
    pub fn check_data_follows(&self, transfer: &Transfer) -> Result<(), RefusalReason> {
        // A user restores the volumes of a lost node one after the other, and gives up the other data there.
        let is_apart = |node: NodeId| node != transfer.node && (transfer.source().is_some() || !self.is_lost_or_removed(node));
        for user in self.transfer_users(transfer).filter(|user| user.is_current()) {
            for (owner, slot) in user.tied_slots(self) {
                let deployment = name_of(&owner.spec);
                if let Some(home) = self.folder_home(owner, slot).filter(|home| is_apart(home.node)) {
                    return Err(reason!(FolderStays, deployment, folder = home.folders.join(", ")));
                }
                if self.volume_home(owner, slot).is_some_and(|home| is_apart(home.node)) {
                    return Err(reason!(AnonymousVolumeStays, deployment, path = owner.anonymous_volumes.join(", ")));
                }
                let mut others =
                    self.slot_volumes(owner, slot).filter(|v| transfer.volumes.iter().all(|copy| copy.name != v.name));
                if let Some(other) = others.find(|other| other.node.is_some_and(is_apart) && !other.lineage.is_outdated) {
                    if let TransferWork::Adopt { .. } = transfer.work {
                        return Err(reason!(CopyIsApart, deployment, volume = full_name(&other.namespace, &other.name)));
                    }
                    return Err(reason!(VolumeStays, deployment, volume = other.name));
                }
            }
        }
        Ok(())
    }
}
