//! The backup policy of a mount.

use ring_types::{BackupMode, BackupPolicy, Retention};

use super::command::read_command;
use super::lifecycle::name_as_text;
use crate::manifest::syntax::{Node, truncate};
use crate::manifest::table::Shape::{Either, Words};
use crate::manifest::table::shape::{DURATION, NAME, TEXT, integer, list};
use crate::manifest::table::{FieldPath, FromNode, REQUIRED, Reader, ToJson, table, unless_default};

/// The field `backup` of a mount.
pub(super) enum BackupField {
    None,
    Policy(Box<BackupPolicy>),
}

impl BackupField {
    pub(super) fn into_policy(self) -> Option<Box<BackupPolicy>> {
        match self {
            Self::None => None,
            Self::Policy(policy) => Some(policy),
        }
    }
}

impl FromNode for BackupField {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        if node.entries().is_some() {
            return BackupPolicy::from_node(reader, node, at).map(|policy| Self::Policy(Box::new(policy)));
        }
        let word = reader.text(node, at)?;
        let invalid = || format!("'{}' is no backup policy: write none, or a map with target and mode", truncate(&word));
        reader.ok_or_fail((word == "none").then_some(Self::None).ok_or_else(invalid), node, at)
    }
}

impl ToJson for BackupField {
    fn to_json(&self) -> serde_json::Value {
        match self {
            Self::None => "none".into(),
            Self::Policy(policy) => BackupPolicy::to_json(policy),
        }
    }
}

table! {
    BACKUP: BackupPolicy = BackupPolicy { target, schedule, timezone, mode, command, max_pause, keep },
    "Backup",
    "Backups of a volume in the format of restic. With `per_replica`, the volume of each slot has its own backups.";
    "target": NAME, REQUIRED, "A bucket or folder from `ring backup target list`.", target, read name_as_text;
    "schedule": TEXT.such_as(&["30 2 * * *", "@daily"]), "none",
        "A [cron expression](#cron-expressions). Without it, only `ring backup create` starts a backup.", schedule;
    "timezone": TEXT.such_as(&["Europe/Paris"]), "`UTC`", "IANA name of the time zone of `schedule`.", timezone;
    "mode": Words(BackupMode::WORDS), REQUIRED,
        "`live` copies files while they change, which is unsafe for databases. `pause` freezes the instances for the last \
         changes, so the copy equals the files after a crash. `dump` stores the output of `command`.", mode;
    "command": Either(&[list(&[TEXT]), TEXT]), "none",
        "Only for `dump`, which requires it. Runs without a shell in an instance that mounts the volume.",
        command, read read_command;
    "max_pause": DURATION, "`30s`, for a dump `30m`",
        "The backup fails if the instances are frozen for longer, or if a dump prints nothing for longer. Not for `live`.", max_pause;
    "keep": RETENTION.shape(), "all backups", "After each scheduled backup, ring deletes the others of the current data, except manual ones. Each mode counts separately.", keep;
}

impl FromNode for BackupPolicy {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        BACKUP.parse(Self::new(String::new(), BackupMode::Live), reader, node, at)
    }
}

table! {
    RETENTION: Retention = Retention { last, hourly, daily, weekly, monthly },
    "Retention",
    "A backup stays if one of the fields keeps it. Periods are in UTC, and each of them also keeps all backups of the last 24 hours. If all fields are 0, ring deletes no backup.";
    "last": integer(0, Retention::MAX), "0", "Number of newest backups.", last, write unless_default;
    "hourly": integer(0, Retention::MAX), "0", "Number of hours whose newest backup stays.", hourly, write unless_default;
    "daily": integer(0, Retention::MAX), "0", "Number of days whose newest backup stays.", daily, write unless_default;
    "weekly": integer(0, Retention::MAX), "0", "Number of weeks whose newest backup stays.", weekly, write unless_default;
    "monthly": integer(0, Retention::MAX), "0", "Number of months whose newest backup stays.", monthly, write unless_default;
}

impl FromNode for Retention {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        RETENTION.parse(Self::default(), reader, node, at)
    }
}
