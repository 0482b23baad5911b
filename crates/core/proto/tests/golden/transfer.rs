//! Examples of transfers and backup targets.

use std::sync::Arc;

use ring_state::{
    BackupCommand, BackupRecord, BackupTarget, Row, SnapshotPlan, Transfer, TransferCommand, TransferProgress, TransferWork,
    VolumeCopy,
};
use ring_types::{BackupLocation, BackupMode, BackupPolicy, Retention, Revision, RuntimeKind, Span, TransferId, TransferPhase};

use crate::{AT, NODE, REQUEST, VOLUME, name};

pub(crate) const ID: TransferId = TransferId(REQUEST.0);
const KEEP: Retention = Retention { last: 1, hourly: 2, daily: 3, weekly: 4, monthly: 5 };

fn progress() -> TransferProgress {
    TransferProgress { bytes: 7, total: 9, message: "waits".into(), is_damage: false }
}

fn plan() -> SnapshotPlan {
    SnapshotPlan { schedule: "@hourly".into(), keep: KEEP }
}

pub(crate) fn works() -> Vec<TransferWork> {
    let policy = BackupPolicy {
        schedule: Some("@daily".into()),
        timezone: Some("Europe/Paris".into()),
        command: vec!["pg_dump".into()],
        max_pause: Some(Span(5)),
        keep: KEEP,
        ..BackupPolicy::new("offsite".into(), BackupMode::Dump)
    };
    vec![
        TransferWork::Move { source: NODE, max_downtime: Span(6) },
        TransferWork::Import,
        TransferWork::Backup { policy, deployment: "db".into(), check_part: 3, origin: None },
        TransferWork::Restore {
            target: name("offsite"),
            origin: name("data"),
            backup: "ab".into(),
            runtime: RuntimeKind::Podman,
            origin_namespace: None,
            replaces: false,
            content: None,
            taken_at: None,
        },
        TransferWork::Adopt { copy: VOLUME, content: Some(VOLUME), successor: Some(VOLUME) },
    ]
}

pub(crate) fn commands() -> Vec<TransferCommand> {
    vec![
        TransferCommand::Start { id: ID, namespace: name("shop"), name: name("data"), node: NODE, work: TransferWork::Import },
        TransferCommand::Advance { id: ID, phase: TransferPhase::Final },
        TransferCommand::Report { id: ID, progress: progress() },
        TransferCommand::NoteStored { id: ID, backup: "ab".into(), is_unverified: false },
        TransferCommand::Fail { id: ID, message: "full".into() },
        TransferCommand::NoteClean { id: ID },
        TransferCommand::Forget { id: ID },
    ]
}

pub(crate) fn backup_commands() -> Vec<BackupCommand> {
    let (name, location) = (|| name("offsite"), BackupLocation::Folder { path: "/mnt".into() });
    vec![
        BackupCommand::NoteMount { name: name(), location: location.clone(), depth: 2 },
        BackupCommand::PutTarget { name: name(), location, sealed: vec![1], replace: true, options: None },
        BackupCommand::DeleteTarget { name: name(), force: true },
        BackupCommand::ResumeTarget { name: name() },
        BackupCommand::RequestSnapshot { name: name(), plan: Some(plan()) },
        BackupCommand::StopSnapshots { name: name() },
        BackupCommand::RecordSnapshot { name: name(), request: Some(AT), error: "full".into() },
        BackupCommand::NoteLate { name: name(), volume: Some(VOLUME) },
        BackupCommand::NoteDeleted { name: name(), volume: VOLUME, backup: "ab".into(), before: Some(AT) },
    ]
}

pub(crate) fn rows() -> Vec<Row> {
    let (at, version) = (Some(AT), Revision(8));
    let transfer = Transfer {
        id: ID,
        namespace: name("shop"),
        work: TransferWork::Import,
        volumes: vec![VolumeCopy { name: name("data"), old: Some(VOLUME), old_by_id: true, new: VOLUME }],
        node: NODE,
        phase: TransferPhase::Succeeded,
        progress: progress(),
        stored: Some("ab".into()),
        kept_as: Some(name("old")),
        has_leftovers: true,
        keeps_lock: true,
        is_unverified: false,
        created_at: AT,
        stopped_at: at,
        ended_at: at,
        updated_at: AT,
        version,
    };
    let [endpoint, bucket, prefix, region, target, error] =
        ["https://s3.test", "b", "p", "r", "offsite", "full"].map(String::from);
    let target = BackupTarget {
        name: name("offsite"),
        location: BackupLocation::Bucket { endpoint, bucket, prefix, region },
        sealed: vec![1],
        suspended: true,
        snapshot_plan: Some(plan()),
        snapshot_requested: at,
        snapshots: Some(BackupRecord {
            target,
            success_at: at,
            attempt_at: at,
            error,
            checks: 2,
            checked_at: at,
            is_late: true,
            is_damaged: true,
            newest: None,
            is_unverified: false,
        }),
        created_at: AT,
        version,
        options: ring_types::BucketOptions::default(),
        mount_depth: 0,
    };
    vec![Row::Transfer(Arc::new(transfer)), Row::BackupTarget(Arc::new(target))]
}
