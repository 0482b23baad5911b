//! Backup targets, and the last results of backups. The list of backups is only in the target, so it survives the cluster.

use std::sync::Arc;

use ring_types::{BackupLocation, BackupPolicy, Name, Retention, Revision, Timestamp, VolumeId};

use crate::{Deployment, State};

/// A bucket or a folder for backups. Requires cluster version 5.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupTarget {
    pub name: Name,
    pub location: BackupLocation,
    /// The keys of a bucket, encrypted with the secret key.
    pub sealed: Vec<u8>,
    /// The cluster was restored. The former one may still write to the target, and its repositories have no locks.
    pub suspended: bool,
    pub snapshot_plan: Option<SnapshotPlan>,
    /// Time of a request for a snapshot that has no result yet.
    pub snapshot_requested: Option<Timestamp>,
    pub snapshots: Option<BackupRecord>,
    pub created_at: Timestamp,
    pub version: Revision,
}

/// The schedule of cluster snapshots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotPlan {
    /// Cron expression in UTC.
    pub schedule: String,
    pub keep: Retention,
}

/// The last results of the backups in one repository.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupRecord {
    pub target: String,
    pub success_at: Option<Timestamp>,
    /// End of the last backup.
    pub attempt_at: Option<Timestamp>,
    /// Empty after a success.
    pub error: String,
    /// Number of passed checks. It selects the next part, so that a damaged one is read again.
    pub checks: u32,
    pub checked_at: Option<Timestamp>,
    /// A check or a restore has found damage. New backups reuse stored data, so each one has to check all of it.
    pub is_damaged: bool,
    /// Webhooks have been told that a backup is late.
    pub is_late: bool,
}

impl BackupRecord {
    /// The `check_part` that stands for the whole repository.
    pub const ALL_PARTS: u32 = u32::MAX;
}

/// The log entries of backup targets and cluster snapshots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupCommand {
    PutTarget {
        name: Name,
        location: BackupLocation,
        sealed: Vec<u8>,
        replace: bool,
    },
    DeleteTarget {
        name: Name,
        force: bool,
    },
    ResumeTarget {
        name: Name,
    },
    /// Without `plan`, the schedule stays as it is.
    RequestSnapshot {
        name: Name,
        plan: Option<SnapshotPlan>,
    },
    StopSnapshots {
        name: Name,
    },
    /// `request` is [`BackupTarget::snapshot_requested`] from before the snapshot. An empty `error` means a success.
    RecordSnapshot {
        name: Name,
        request: Option<Timestamp>,
        error: String,
    },
    /// Without `volume`, a snapshot of the cluster is late.
    NoteLate {
        name: Name,
        volume: Option<VolumeId>,
    },
}

impl BackupCommand {
    /// The name of the target.
    pub const fn target(&self) -> &Name {
        let (Self::PutTarget { name, .. }
        | Self::DeleteTarget { name, .. }
        | Self::ResumeTarget { name }
        | Self::RequestSnapshot { name, .. }
        | Self::StopSnapshots { name }
        | Self::RecordSnapshot { name, .. }
        | Self::NoteLate { name, .. }) = self;
        name
    }
}

impl State {
    pub fn backup_target(&self, name: &str) -> Option<&Arc<BackupTarget>> {
        self.backup_targets.get(&Name::new(name).ok()?)
    }

    /// All targets by name.
    pub fn backup_targets(&self) -> impl Iterator<Item = &Arc<BackupTarget>> {
        self.backup_targets.values()
    }

    /// The policy of a volume with its deployment. If several mounts have one, that of the newest deployment counts.
    pub fn backup_policy<'a>(&'a self, namespace: &'a Name, volume: &'a Name) -> Option<(&'a Deployment, &'a BackupPolicy)> {
        let current =
            self.volume_users(namespace, volume).filter(|u| !u.deployment.deleting && !u.deployment.has_failed_rollout());
        // The runs of a schedule keep the policy of their time.
        let policies =
            current.filter(|u| u.deployment.run.is_none()).filter_map(|u| Some((&**u.deployment, u.mount.backup.as_deref()?)));
        policies.max_by_key(|(deployment, _)| deployment.created_at)
    }
}
