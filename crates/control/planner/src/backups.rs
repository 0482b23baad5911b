//! Decides when a backup of a volume or a snapshot of the cluster is due or late.

use ring_state::{BackupRecord, BackupTarget, State, TransferWork, Volume};
use ring_types::{BackupMode, BackupOrigin, BackupPolicy, Schedule, Span, Timestamp, TransferKind};

/// A failed backup is repeated after this time, unless its schedule comes first.
const RETRY_DELAY: Span = Span::seconds(15 * 60);
/// A scheduled backup is late if it is still missing after this time.
const LATE_AFTER: Span = Span::seconds(3600);
const CHECK_INTERVAL: Span = Span::seconds(7 * 24 * 3600);
/// Each check reads one of this many parts of a repository.
const CHECK_PARTS: u32 = 10;

/// The schedule and the results of one repository.
pub struct Backups<'a> {
    pub target: String,
    pub schedule: Option<Schedule>,
    /// None before the first attempt with this target.
    pub record: Option<&'a BackupRecord>,
    /// Scheduled times count from here until the first success.
    since: Timestamp,
    /// The start of the backup in progress.
    running_since: Option<Timestamp>,
    /// See [`State::omitted_folder`].
    pub omitted: Option<&'a str>,
}

impl<'a> Backups<'a> {
    /// None without a policy and without an earlier backup.
    pub fn of_volume(state: &'a State, volume: &'a Volume) -> Option<Self> {
        let (namespace, name) = (&volume.namespace, &volume.name);
        let policy = state.policy_in_effect(volume).map(|(policy, _)| policy);
        let target = policy.as_ref().map(|policy| &policy.target).or_else(|| Some(&volume.backups.as_ref()?.target))?.clone();
        let running = state.open_transfer(namespace, name).filter(|open| open.kind() == TransferKind::Backup);
        let copies_files = policy.as_ref().is_some_and(|policy| policy.mode != BackupMode::Dump);
        Some(Self {
            schedule: policy.as_ref().and_then(BackupPolicy::times).filter(|_| volume.used),
            record: volume.backups.as_ref().filter(|record| record.target == target),
            target,
            since: volume.lineage.reset_at.filter(|_| volume.lineage.began_empty).unwrap_or(volume.created_at),
            running_since: running.map(|open| open.created_at),
            omitted: copies_files.then(|| state.omitted_folder(namespace, name)).flatten(),
        })
    }

    /// None if the target has neither a schedule for snapshots nor an earlier one.
    pub fn of_cluster(target: &'a BackupTarget) -> Option<Self> {
        let (schedule, record) =
            (target.snapshot_plan.as_ref().map(|plan| Schedule::new(plan.schedule.as_str())), target.snapshots.as_ref());
        let since = target.snapshot_requested.unwrap_or(target.created_at);
        let (running_since, omitted) = (target.snapshot_requested, None);
        let target = target.name.to_string();
        (schedule.is_some() || record.is_some()).then_some(Self { target, schedule, record, since, running_since, omitted })
    }

    fn next_after(&self, time: Timestamp) -> Option<Timestamp> {
        self.schedule.as_ref()?.calendar().ok()?.next_after(time)
    }

    /// The earliest scheduled time without a backup.
    fn missing_since(&self) -> Option<Timestamp> {
        self.next_after(self.record.and_then(|record| record.success_at).unwrap_or(self.since))
    }

    /// Missed times cause one backup, because it includes all changes.
    pub fn is_due(&self, now: Timestamp) -> bool {
        let may_retry = |at: Timestamp| at + RETRY_DELAY <= now || self.next_after(at).is_some_and(|next| next <= now);
        self.missing_since().is_some_and(|since| since <= now)
            && self.record.and_then(|record| record.attempt_at).is_none_or(may_retry)
    }

    pub fn is_late(&self, now: Timestamp) -> bool {
        // An old volume with a new policy is due at once, but not late before its first attempt has had its time.
        let was_tried = self.record.is_some() || self.running_since.is_some_and(|at| at + LATE_AFTER <= now);
        was_tried && self.missing_since().is_some_and(|since| since + LATE_AFTER <= now)
    }

    /// A text for people if the backups need attention.
    pub fn problem(&self, state: &State, now: Timestamp) -> Option<String> {
        let blocked = self
            .schedule
            .as_ref()
            .filter(|_| state.drill().is_none())
            .and_then(|_| state.writable_target(&self.target).err())
            .map(|reason| reason.to_string());
        let failed = || {
            self.record.filter(|record| !record.error.is_empty()).map(|record| {
                format!(
                    "{}: {}",
                    if record.is_damaged { "backups are damaged" } else { "the last backup has failed" },
                    record.error
                )
            })
        };
        let late =
            || self.is_late(now).then(|| "a scheduled backup is more than an hour late; see `ring volume transfers`".to_owned());
        blocked.or_else(failed).or_else(late).or_else(|| self.omitted.map(omission))
    }
}

/// Why a volume can have no complete copy.
pub fn omission(folder: &str) -> String {
    format!(
        "a backup would omit {folder}, because the image keeps it in an anonymous volume; use mode: dump, or move that data into a \
         named volume at this path; for a cache, add the mount {{type: volume, destination: {folder}, backup: none}}"
    )
}

/// The work for a backup of a volume. Once a week, it includes a check.
pub fn backup_work(
    state: &State,
    volume: &Volume,
    (policy, origin): (BackupPolicy, Option<BackupOrigin>),
    now: Timestamp,
) -> TransferWork {
    let deployment = state.backup_policy(&volume.namespace, &volume.name).map(|(owner, _)| owner.spec.name.to_string());
    let check_part = match volume.backups.as_ref().filter(|record| record.target == policy.target) {
        Some(record) if record.is_damaged => BackupRecord::ALL_PARTS,
        Some(record) if record.checked_at.is_some_and(|at| at + CHECK_INTERVAL <= now) => record.checks % CHECK_PARTS + 1,
        _ => 0,
    };
    TransferWork::Backup { policy, deployment: deployment.unwrap_or_default(), check_part, origin }
}
