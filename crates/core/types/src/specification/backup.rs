//! The backup policy of a volume, and the places that store backups.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::outcome::status::words;
use crate::{Name, Schedule, Span, Timestamp, VolumeId};

/// How a backup deals with programs that write to the volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BackupMode {
    /// Copies the files while they change.
    Live,
    /// Freezes all writers for the last changes, so the copy equals the files after a crash.
    Pause,
    /// Stores the output of a command.
    Dump,
}

words!(BackupMode { Live = "live", Pause = "pause", Dump = "dump" });

/// Why a backup exists, unless it comes from the schedule in a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupOrigin {
    /// A user has requested it. It deletes no other backup, and does not expire.
    Manual,
    /// The volume has no policy of its own. Such a backup deletes only others of this origin.
    Default,
}

words!(BackupOrigin { Manual = "manual", Default = "default" });

/// Numbers of backups to keep: the newest ones, and the newest of each period in UTC. If all are 0, no backup is deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Retention {
    pub last: u32,
    pub hourly: u32,
    pub daily: u32,
    pub weekly: u32,
    pub monthly: u32,
}

impl Retention {
    /// Highest value of each number.
    pub const MAX: u32 = 10_000;

    /// The shortest retention that deletes no backup that one of the two keeps.
    #[must_use]
    pub fn union(self, other: Self) -> Self {
        if self == Self::default() || other == Self::default() {
            return Self::default();
        }
        Self {
            last: self.last.max(other.last),
            hourly: self.hourly.max(other.hourly),
            daily: self.daily.max(other.daily),
            weekly: self.weekly.max(other.weekly),
            monthly: self.monthly.max(other.monthly),
        }
    }
}

/// The field `backup` of a mount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPolicy {
    /// Name of a backup target.
    pub target: String,
    /// Cron expression. Without one, only users start backups.
    pub schedule: Option<String>,
    /// IANA name. None: UTC.
    pub timezone: Option<String>,
    pub mode: BackupMode,
    /// Only for [`BackupMode::Dump`].
    pub command: Vec<String>,
    /// The longest freeze, or the longest time without output of a dump. None: [`Self::MAX_PAUSE`] or [`Self::MAX_SILENCE`].
    pub max_pause: Option<Span>,
    pub keep: Retention,
}

impl BackupPolicy {
    /// The warning for a dump with the tag [`StoredBackup::UNVERIFIED`].
    pub const UNVERIFIED_DUMP: &str = "ring cannot tell whether the dump is complete, so it deletes no older one; use `mode: pause`, \
        or a script that checks its result, stops at each error (`set -eo pipefail`), and ends with `echo dump complete >&2`";
    /// The default of `max_pause`.
    pub const MAX_PAUSE: Span = Span::seconds(30);
    /// The default of `max_pause` for a dump.
    pub const MAX_SILENCE: Span = Span::seconds(30 * 60);
    /// The only file in the backup of a dump.
    pub const DUMP_FILE: &str = "dump";

    /// A policy without a schedule that deletes no backup.
    pub fn new(target: String, mode: BackupMode) -> Self {
        Self { target, schedule: None, timezone: None, mode, command: Vec::new(), max_pause: None, keep: Retention::default() }
    }

    /// The cron expression with its time zone.
    pub fn times(&self) -> Option<Schedule> {
        let default = Schedule::new(self.schedule.as_deref()?);
        Some(Schedule { timezone: self.timezone.clone().unwrap_or(default.timezone), ..default })
    }
}

/// The place of a backup target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupLocation {
    /// An absolute path on the host that writes or reads the backup.
    Folder { path: String },
    /// An S3-compatible bucket. The prefix can be empty, and has no slash at its ends.
    Bucket { endpoint: String, bucket: String, prefix: String, region: String },
}

impl BackupLocation {
    /// The repository of cluster snapshots, below a target.
    pub const CLUSTER_REPOSITORY: &str = "cluster";
    /// The only file in the backup of a cluster snapshot.
    pub const SNAPSHOT_FILE: &str = "cluster.snapshot";
    /// Most S3-compatible servers accept this region.
    pub const DEFAULT_REGION: &str = "us-east-1";

    /// The repository of a volume, below a target. It follows the name, because a move or a restore changes the id.
    pub fn volume_repository(namespace: &Name, name: &Name) -> String {
        format!("volumes/{namespace}/{name}")
    }
}

/// Writes the location as restic expects it.
impl fmt::Display for BackupLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder { path } => f.write_str(path),
            Self::Bucket { endpoint, bucket, prefix, .. } if prefix.is_empty() => write!(f, "s3:{endpoint}/{bucket}"),
            Self::Bucket { endpoint, bucket, prefix, .. } => write!(f, "s3:{endpoint}/{bucket}/{prefix}"),
        }
    }
}

/// How a client reaches a bucket, apart from its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BucketOptions {
    /// Trusted in addition to the certificates of the host, PEM.
    pub authority: Option<String>,
    /// The name of the bucket is a part of the host name, and not of the path.
    pub virtual_hosts: bool,
}

/// A backup in a repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredBackup {
    /// The id of the restic snapshot.
    pub id: String,
    pub time: Timestamp,
    pub bytes: u64,
    /// Such as `mode=pause` and `runtime=docker`.
    pub tags: Vec<String>,
}

impl StoredBackup {
    /// The key of the tag with the identity of the data.
    pub const CONTENT: &str = "content";

    /// The key of the tag with the [`BackupOrigin`].
    pub const ORIGIN: &str = "origin";

    /// The tag of a dump that has probably failed, although its command has succeeded.
    pub const DOUBTFUL: &str = "doubtful";

    /// The tag of a dump from a script that can hide a failure, and has not confirmed it.
    pub const UNVERIFIED: &str = "unverified";

    pub fn is_doubtful(&self) -> bool {
        self.tags.iter().any(|tag| tag == Self::DOUBTFUL)
    }

    /// Whether the backup has the tag [`Self::UNVERIFIED`].
    pub fn is_unverified(&self) -> bool {
        self.tags.iter().any(|tag| tag == Self::UNVERIFIED)
    }

    /// The identity of the data. None for migrated data without one.
    pub fn content(&self) -> Option<VolumeId> {
        self.tag(Self::CONTENT)
    }

    pub fn origin(&self) -> Option<BackupOrigin> {
        self.tag(Self::ORIGIN)
    }

    /// The value of the tag `KEY=VALUE`.
    pub fn tag<T: FromStr>(&self, key: &str) -> Option<T> {
        self.tags.iter().find_map(|tag| tag.strip_prefix(key)?.strip_prefix('=')?.parse().ok())
    }
}
