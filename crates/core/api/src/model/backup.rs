//! Backups and their targets.

use std::fmt;

use ring_types::{BackupMode, RuntimeKind, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The last results of the backups of a volume, or of the snapshots of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BackupStatus {
    /// Name of the backup target.
    pub target: String,
    /// Cron expression.
    pub schedule: Option<String>,
    /// Absent until a backup has succeeded.
    pub last_success_at: Option<Timestamp>,
    /// End of the last backup, whatever its result.
    pub last_attempt_at: Option<Timestamp>,
    /// The cause, if the last backup has failed.
    pub error: Option<String>,
    /// A scheduled backup is missing for more than an hour.
    pub late: bool,
    /// The backups omit a folder below the mount.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub incomplete: bool,
    /// The last backup is an unverified dump.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unverified: bool,
    /// One sentence for people if backups have failed, are late or incomplete, or cannot run.
    pub problem: Option<String>,
    /// The policy keeps fewer backups than the accepted one, and takes effect at this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention_shortens_at: Option<Timestamp>,
}

/// A backup in the repository of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Backup {
    /// Id of the restic snapshot.
    pub id: String,
    /// Name of the backup target.
    pub target: String,
    /// The backup has the data of this time.
    pub created_at: Timestamp,
    /// Size of the files before compression.
    pub size_bytes: u64,
    /// Absent if another program has stored the backup.
    pub mode: Option<BackupMode>,
    /// The identity of the data. An empty start, an import and a restore begin a new one. Absent if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<String>,
    /// The volume now has other data, or none. No retention deletes such a backup.
    #[serde(default)]
    pub earlier: bool,
    /// The dump has probably failed, although its command has succeeded.
    #[serde(default)]
    pub doubtful: bool,
    /// The dump comes from a script that can hide a failure, and has not confirmed it.
    #[serde(default)]
    pub unverified: bool,
    /// A user has requested the backup, so no retention deletes it.
    #[serde(default)]
    pub manual: bool,
    /// A restore without an id takes this backup.
    #[serde(default)]
    pub preferred: bool,
}

/// The request of `POST /backups/{namespace}/{name}/delete`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct DeleteBackups {
    /// Ids or their beginnings.
    pub backups: Vec<String>,
    /// The default is the target of the volume, or the only target.
    pub target: Option<String>,
    /// Name or id of the node that changes the target.
    pub node: Option<String>,
    /// Also deletes the last backup of some data.
    pub force: bool,
}

/// The request of `POST /copies/{namespace}/{name}/adopt`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct AdoptCopy {
    /// The id of a copy on any host, or its beginning. The default is the newest one that nothing has replaced.
    pub copy: Option<String>,
    /// Selects the data from before the last restore, adoption or empty start instead.
    pub undo: bool,
}

/// The request of `POST /backups/{namespace}/{name}`. The defaults come from the field `backup` of the mount.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct CreateBackup {
    /// Name of a backup target.
    pub target: Option<String>,
    /// `dump` needs a command in the mount.
    pub mode: Option<BackupMode>,
}

/// The request of `POST /backups/{namespace}/{name}/restore`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct RestoreVolume {
    /// The default is all targets that answer.
    pub target: Option<String>,
    /// An id or its beginning. The default is the newest backup.
    pub backup: Option<String>,
    /// Name of a new volume. Without it, the restore replaces the volume, whose data stays under another name.
    pub to: Option<String>,
    /// The namespace of `to`. The default is that of the backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to_namespace: Option<String>,
    /// The volume `to` can exist. Its data then stays under another name.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub replace: bool,
    /// Name or id. The default is the node of the volume, or a suitable one if that is lost.
    pub node: Option<String>,
    /// The runtime that will mount the volume. The default is that of its deployment, or of the backup.
    pub runtime: Option<RuntimeKind>,
}

/// The values with which restic opens the repository of a volume.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BackupKey {
    /// For `RESTIC_REPOSITORY`.
    pub repository: String,
    /// For `RESTIC_PASSWORD`.
    pub password: String,
}

/// A bucket or a folder for backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BackupTarget {
    /// Unique in the cluster.
    pub name: String,
    /// A path, or `s3:ENDPOINT/BUCKET/PREFIX`.
    pub location: String,
    /// The cluster was restored, and writes nothing to the target until a user resumes it.
    pub suspended: bool,
    /// The cluster is a drill, so the target stays suspended.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drill: bool,
    /// The snapshots of the cluster in this target.
    pub snapshots: Option<BackupStatus>,
    /// A requested snapshot has no result yet.
    pub snapshot_pending: bool,
    /// Creation time.
    pub created_at: Timestamp,
}

/// The request of `POST /cluster/backup-targets`. It has either `path`, or `endpoint`, `bucket` and both keys.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct CreateBackupTarget {
    /// Unique in the cluster.
    pub name: String,
    /// An existing folder on each host that writes or reads backups.
    pub path: Option<String>,
    /// URL of an S3-compatible service.
    pub endpoint: Option<String>,
    /// Name of an existing bucket.
    pub bucket: Option<String>,
    /// A folder in the bucket.
    pub prefix: Option<String>,
    /// The default is `us-east-1`.
    pub region: Option<String>,
    /// The value of `AWS_ACCESS_KEY_ID`.
    pub access_key: Option<String>,
    /// The value of `AWS_SECRET_ACCESS_KEY`. No reply contains it.
    pub secret_key: Option<String>,
    /// Certificates that are trusted for the endpoint in addition to those of the host, PEM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authority: Option<String>,
    /// Puts the bucket into the host name instead of the path.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub virtual_hosts: bool,
    /// Changes the location and the keys of an existing target.
    pub replace: bool,
}

/// The request of `POST /cluster/backup-targets/{name}/snapshots`. Unless it has `off`, the leader stores a snapshot at once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ClusterBackup {
    /// Cron expression in UTC. Without it, the schedule and the retention stay as they are.
    pub schedule: Option<String>,
    /// Number of newest snapshots to keep. If this and `keep_daily` are 0, none is deleted.
    #[schema(maximum = 10000)]
    pub keep_last: u32,
    /// Number of days whose newest snapshot stays.
    #[schema(maximum = 10000)]
    pub keep_daily: u32,
    /// Removes the schedule.
    pub off: bool,
}

impl fmt::Debug for BackupKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupKey").field("repository", &self.repository).finish_non_exhaustive()
    }
}

impl fmt::Debug for CreateBackupTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CreateBackupTarget").field("name", &self.name).finish_non_exhaustive()
    }
}
