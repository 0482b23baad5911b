//! Rows of volumes and their transfers.

use ring_api::model::{BackupStatus, Transfer, Volume, VolumeStatus};
use ring_types::BackupPolicy;
use serde::Serialize;

use crate::amounts::format_bytes;
use crate::output::{Cell, Row};
use crate::time::format_time;

/// A volume with its status, if the control node reports one.
#[derive(Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub(crate) struct VolumeRow {
    #[serde(flatten)]
    volume: Volume,
    size_bytes: Option<u64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    lost: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    outdated: bool,
    backup: Option<BackupStatus>,
    transfer: Option<Transfer>,
    #[serde(skip)]
    pub(crate) problems: Vec<String>,
}

/// One line for each thing about a volume that needs attention.
pub(crate) fn volume_problems(status: &VolumeStatus) -> Vec<String> {
    let backup = status.backup.clone().unwrap_or_default();
    let retention = backup.retention_shortens_at.map(|at| {
        format!("a shorter retention deletes backups from {} on; to prevent that, apply the former `keep` again", format_time(at))
    });
    let unverified = backup.unverified.then(|| BackupPolicy::UNVERIFIED_DUMP.to_owned());
    // Backups cannot work without the data.
    let problems = [status.problem.clone().or(backup.problem).or(unverified), retention].into_iter().flatten();
    problems.map(|problem| format!("volume {}/{}: {problem}", status.namespace, status.name)).collect()
}

impl VolumeRow {
    pub(crate) fn new(volume: Volume, status: Option<VolumeStatus>) -> Self {
        let problems = status.as_ref().map_or_default(volume_problems);
        let VolumeStatus { size_bytes, lost, outdated, backup, transfer, .. } = status.unwrap_or_default();
        Self { volume, size_bytes, lost, outdated, backup, transfer, problems }
    }

    fn problem(&self) -> Cell {
        match self.backup.as_ref().filter(|backup| backup.problem.is_some()) {
            _ if self.outdated => Cell::status("outdated"),
            _ if self.lost => Cell::status("lost"),
            Some(backup) if backup.error.is_some() => Cell::status("backup failed"),
            Some(backup) if backup.late => Cell::status("backup late"),
            Some(backup) if backup.incomplete => Cell::status("backup incomplete"),
            Some(_) => Cell::status("backup blocked"),
            None => "".into(),
        }
    }
}

impl Row for VolumeRow {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Id", false),
        ("Created", false),
        ("Namespace", false),
        ("Name", false),
        ("Driver", false),
        ("Data on", false),
        ("Used by", false),
        ("Updated", true),
        ("Labels", true),
        ("Size", false),
        ("Last backup", false),
        ("Transfer", false),
        ("Problem", false),
    ];
    const OPTIONAL: &'static [&'static str] = &["Created", "Driver", "Id"];
    const OMIT_EMPTY: &'static [&'static str] = &["Transfer", "Problem"];

    fn cells(&self) -> Vec<Cell> {
        let volume = &self.volume;
        let labels: Vec<_> = volume.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
        vec![
            Cell::id(volume.id),
            Cell::time(volume.created_at),
            volume.namespace.as_str().into(),
            volume.name.as_str().into(),
            volume.driver.as_str().into(),
            volume.source.as_deref().or(volume.node.as_deref()).unwrap_or_default().into(),
            volume.used_by.join(",").into(),
            Cell::time(volume.updated_at),
            labels.join(",").into(),
            self.size_bytes.map_or_default(format_bytes).into(),
            Cell::time(self.backup.as_ref().and_then(|backup| backup.last_success_at)),
            self.transfer.as_ref().map_or_default(|transfer| format!("{} ({})", transfer.kind, transfer.phase)).into(),
            self.problem(),
        ]
    }
}

impl Row for Transfer {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Id", true),
        ("Created", false),
        ("Kind", false),
        ("Namespace", false),
        ("Volumes", false),
        ("From", false),
        ("To", false),
        ("Phase", false),
        ("Copied", false),
        ("Ended", true),
        ("Message", false),
    ];
    const OPTIONAL: &'static [&'static str] = &["From", "Copied"];
    const OMIT_EMPTY: &'static [&'static str] = &["Message"];

    fn cells(&self) -> Vec<Cell> {
        let has_more = self.phase.is_open() && self.total_bytes > self.bytes;
        let total = if has_more { format!("/{}", format_bytes(self.total_bytes)) } else { String::new() };
        vec![
            Cell::id(self.id),
            Cell::time(self.created_at),
            self.kind.as_str().into(),
            self.namespace.as_str().into(),
            self.volumes.join(",").into(),
            self.from.as_str().into(),
            self.to.as_str().into(),
            Cell::status(self.phase.as_str()),
            format!("{}{total}", format_bytes(self.bytes)).into(),
            Cell::time(self.ended_at),
            Cell::keep_start(&self.message),
        ]
    }

    /// Commands name a transfer by one of its volumes.
    fn name(&self) -> String {
        format!("{}/{}", self.namespace, self.volumes.first().map_or("", String::as_str))
    }
}

/// Such as `volumes shop/data, shop/log`.
pub(crate) fn transfer_subject(transfer: &Transfer) -> String {
    let names: Vec<_> = transfer.volumes.iter().map(|name| format!("{}/{name}", transfer.namespace)).collect();
    format!("{} {}", if names.len() == 1 { "volume" } else { "volumes" }, names.join(", "))
}
