//! Backup targets, and the last results of backups. The list of backups is only in the target, so it survives the cluster.

use std::path::Path;
use std::sync::Arc;

use ring_types::{
    BackupLocation, BackupMode, BackupOrigin, BackupPolicy, BucketOptions, MountSpec, Name, Retention, Revision, Span,
    Specification, Timestamp, VolumeDriver, VolumeId, VolumeKind,
};

use crate::{Deployment, State, Volume};

/// A bucket or a folder for backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupTarget {
    pub name: Name,
    pub location: BackupLocation,
    /// The keys of a bucket, encrypted with the secret key.
    pub sealed: Vec<u8>,
    pub options: BucketOptions,
    /// The number of components of the deepest mount point that any host has had for the folder.
    pub mount_depth: u32,
    /// The cluster was restored, and the former one may still write to the target.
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

impl SnapshotPlan {
    /// The plan of the first target of a cluster.
    pub fn hourly(since: Timestamp) -> Self {
        Self { schedule: hourly_after(since), keep: Retention { last: 24, daily: 30, ..Retention::default() } }
    }
}

/// Each object has its own minute, so that the backups of a cluster do not all start together.
fn hourly_after(time: Timestamp) -> String {
    format!("{} * * * *", (time.0 / 60_000).rem_euclid(60))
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
    /// Id of the last stored backup.
    pub newest: Option<String>,
    /// See [`crate::Transfer::is_unverified`].
    pub is_unverified: bool,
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
        options: Option<BucketOptions>,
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
    /// The target no longer has `backup`. `before` is the time of the newest backup that the data of the volume still has.
    NoteDeleted {
        name: Name,
        volume: VolumeId,
        backup: String,
        before: Option<Timestamp>,
    },
    /// Raises [`BackupTarget::mount_depth`], if the target still has this location.
    NoteMount {
        name: Name,
        location: BackupLocation,
        depth: u32,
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
        | Self::NoteLate { name, .. }
        | Self::NoteMount { name, .. }
        | Self::NoteDeleted { name, .. }) = self;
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

    /// The oldest target. It protects the volumes without a policy.
    pub fn default_backup_target(&self) -> Option<&Arc<BackupTarget>> {
        self.backup_targets().min_by_key(|target| target.created_at)
    }

    /// A deployment uses the data of the volume, and no mount has a policy or `backup: none`.
    pub fn needs_default_backups(&self, volume: &Volume) -> bool {
        let (namespace, name) = (&volume.namespace, &volume.name);
        let users = || self.volume_users(namespace, name).filter(|user| user.is_current());
        volume.driver == VolumeDriver::Local
            && users().next().is_some()
            && users().all(|user| !user.mount.no_backup)
            && self.backup_policy(namespace, name).is_none()
    }

    /// The policy of a mount, or else the default.
    pub fn policy_in_effect(&self, volume: &Volume) -> Option<(BackupPolicy, Option<BackupOrigin>)> {
        if let Some((_, own)) = self.backup_policy(&volume.namespace, &volume.name) {
            return Some((own.clone(), None));
        }
        let target = self.default_backup_target().filter(|_| self.needs_default_backups(volume))?;
        let policy = BackupPolicy {
            schedule: Some(hourly_after(volume.created_at)),
            // No user has chosen this pause, so it is shorter than that of a policy.
            max_pause: Some(Span::seconds(10)),
            keep: Retention { daily: 7, weekly: 4, ..Retention::default() },
            ..BackupPolicy::new(target.name.to_string(), BackupMode::Pause)
        };
        Some((policy, Some(BackupOrigin::Default)))
    }

    /// A folder below a mount of the volume for which the image declares a volume of its own, so that no copy contains its files.
    pub fn omitted_folder<'a>(&'a self, namespace: &'a Name, volume: &'a Name) -> Option<&'a str> {
        self.volume_users(namespace, volume).filter(|user| user.is_current()).find_map(|user| {
            let is_in_manifest = |path: &Path| user.deployment.spec.volumes.iter().any(|one| Path::new(&one.destination) == path);
            let is_omitted = |path: &Path| path.starts_with(&user.mount.destination) && !is_in_manifest(path);
            user.deployment.anonymous_volumes.iter().map(String::as_str).find(|path| is_omitted(Path::new(path)))
        })
    }
}

/// The specification of a rollback. Volumes that `current` mounts keep their backup policies.
pub(crate) fn with_current_backups(spec: Arc<Specification>, current: Option<&Specification>) -> Arc<Specification> {
    let Some(current) = current else { return spec };
    let mut kept = Specification::clone(&spec);
    let is_named = |mount: &MountSpec| mount.kind == VolumeKind::Volume && !mount.source.is_empty();
    for same in current.volumes.iter().filter(|mount| is_named(mount)) {
        let mut of_source = current.volumes.iter().filter(|other| is_named(other) && other.source == same.source);
        let mut no_backup = of_source.clone().any(|other| other.no_backup);
        let mut policy = of_source.find_map(|other| other.backup.clone());
        // Only one mount of a volume has the policy. An unchanged place keeps the specification equal.
        let mut mounts: Vec<_> = kept.volumes.iter_mut().filter(|one| is_named(one) && one.source == same.source).collect();
        mounts.sort_by_key(|mount| mount.backup.is_none() && !mount.no_backup);
        for mount in mounts {
            (mount.backup, mount.no_backup) = (policy.take(), std::mem::take(&mut no_backup));
        }
    }
    if kept == *spec { spec } else { Arc::new(kept) }
}
