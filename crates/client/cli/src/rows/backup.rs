//! Rows of backups and their targets.

use ring_api::model::{Backup, BackupTarget};
use ring_types::BackupMode;

use crate::amounts::format_bytes;
use crate::output::{Cell, Row};

/// The beginning of an id, as restic shows it.
pub(crate) fn short_backup_id(id: &str) -> &str {
    id.get(..8).unwrap_or(id)
}

impl Row for Backup {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Id", false),
        ("Created", false),
        ("Target", false),
        ("Mode", false),
        ("Size", false),
        ("Expires", false),
        ("Data", false),
    ];
    const OMIT_EMPTY: &'static [&'static str] = &["Expires", "Data"];

    fn cells(&self) -> Vec<Cell> {
        vec![
            short_backup_id(&self.id).into(),
            Cell::time(self.created_at),
            self.target.as_str().into(),
            self.mode.map_or("", BackupMode::as_str).into(),
            format_bytes(self.size_bytes).into(),
            if self.manual { "never" } else { "" }.into(),
            if self.doubtful {
                Cell::status("doubtful")
            } else if self.earlier {
                format!("earlier {:.8}", self.content.as_deref().unwrap_or_default()).trim_end().into()
            } else if self.unverified {
                Cell::status("unverified")
            } else {
                "".into()
            },
        ]
    }
}

impl Row for BackupTarget {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Name", false),
        ("Status", false),
        ("Location", false),
        ("Snapshot schedule", false),
        ("Last snapshot", false),
        ("Created", true),
        ("Problem", false),
    ];
    const OMIT_EMPTY: &'static [&'static str] = &["Snapshot schedule", "Last snapshot", "Problem"];

    fn cells(&self) -> Vec<Cell> {
        let snapshots = self.snapshots.clone().unwrap_or_default();
        vec![
            self.name.as_str().into(),
            Cell::status(if self.suspended { "suspended" } else { "active" }),
            Cell::keep_end(&self.location),
            snapshots.schedule.unwrap_or_default().into(),
            Cell::time(snapshots.last_success_at),
            Cell::time(self.created_at),
            Cell::keep_start(snapshots.problem.unwrap_or_default()),
        ]
    }
}
