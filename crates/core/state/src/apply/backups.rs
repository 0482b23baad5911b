//! Stores backup targets and the results of backups, and tells webhooks about these results.

use std::sync::Arc;

use ring_types::{
    BackupLocation, BackupPolicy, BucketOptions, HookKind, Name, Retention, SubjectKind, TimelineKind, Timestamp, TransferPhase,
    VolumeId,
};

use super::timeline::Happening;
use super::webhook_events::WebhookEvent;
use super::{CommandResult, Tx};
use crate::commands::refusal::{name_of, reason};
use crate::{
    AcceptedRetention, ApplyDeployment, BackupCommand, BackupRecord, BackupTarget, EventLevel, HookObject, RefusalReason, Reply,
    Row, RowKey, SnapshotPlan, State, Subject, Transfer, TransferWork, Volume, limits,
};

impl State {
    /// # Errors
    /// [`RefusalReason`] if the target is missing.
    pub fn existing_target(&self, target: &str) -> Result<&Arc<BackupTarget>, RefusalReason> {
        self.backup_target(target).ok_or_else(|| reason!(TargetMissing, target))
    }

    /// # Errors
    /// [`RefusalReason`] if the target is missing or suspended.
    pub fn writable_target(&self, target: &str) -> Result<&Arc<BackupTarget>, RefusalReason> {
        match self.existing_target(target)? {
            found if !found.suspended => Ok(found),
            _ if self.drill().is_some() => Err(reason!(TargetInDrill, target)),
            _ => Err(reason!(TargetSuspended, target)),
        }
    }
}

impl Tx<'_> {
    pub(super) fn apply_backup_command(&mut self, command: &BackupCommand) -> CommandResult {
        let name = command.target();
        let found = self.state.existing_target(name.as_str()).map(|target| BackupTarget::clone(target));
        match command {
            BackupCommand::PutTarget { replace: false, .. } if found.is_ok() => return Err(reason!(TargetExists, target = name)),
            BackupCommand::PutTarget { location, sealed, options, .. } => {
                let is_first = self.state.backup_targets().next().is_none();
                self.store_target(name, found.ok(), location, (sealed, options.clone().unwrap_or_default()));
                if is_first {
                    self.schedule_snapshots(SnapshotPlan::hourly(self.at));
                }
            }
            BackupCommand::DeleteTarget { force, .. } => {
                let deleted = found?;
                let specs = || self.state.deployments().filter(|d| !d.deleting && d.run.is_none()).map(|d| &d.spec);
                let user =
                    specs().find(|spec| spec.volumes.iter().flat_map(|mount| &mount.backup).any(|p| p.target == name.as_str()));
                if let Some(user) = user.filter(|_| !force) {
                    return Err(reason!(TargetInUse, target = name, deployment = name_of(user)));
                }
                self.delete(RowKey::BackupTarget(name.clone()));
                let has_other_plan = self.state.backup_targets().any(|other| other.snapshot_plan.is_some());
                if let Some(plan) = deleted.snapshot_plan.filter(|_| !has_other_plan) {
                    self.schedule_snapshots(plan);
                }
            }
            BackupCommand::ResumeTarget { .. } if self.state.drill().is_some() => {
                return Err(reason!(TargetInDrill, target = name));
            }
            BackupCommand::ResumeTarget { .. } => self.put_target(BackupTarget { suspended: false, ..found? }),
            BackupCommand::RequestSnapshot { plan, .. } => {
                let target = BackupTarget::clone(self.state.writable_target(name.as_str())?);
                let snapshot_plan = plan.clone().or(target.snapshot_plan);
                self.put_target(BackupTarget { snapshot_plan, snapshot_requested: Some(self.at), ..target });
            }
            BackupCommand::StopSnapshots { .. } => {
                self.put_target(BackupTarget { snapshot_plan: None, snapshots: None, ..found? });
            }
            BackupCommand::RecordSnapshot { request, error, .. } => {
                let target = found?;
                // A later request needs a snapshot with the later state.
                self.put_target(BackupTarget {
                    snapshot_requested: target.snapshot_requested.filter(|at| Some(*at) != *request),
                    ..target
                });
                let (at, error) = (self.at, error.chars().take(limits::TRANSFER_MESSAGE).collect::<String>());
                self.edit_record(name.as_str(), None, |record| record.end(at, error.is_empty(), &error));
            }
            BackupCommand::NoteLate { volume, .. } => self.edit_record(name.as_str(), *volume, |record| {
                record.is_late = true;
                "late"
            }),
            BackupCommand::NoteDeleted { volume, backup, before, .. } => self.note_deleted(name, *volume, backup, *before),
            BackupCommand::NoteMount { location, depth, .. } => {
                if let Some(target) = found.ok().filter(|target| target.location == *location && target.mount_depth < *depth) {
                    self.put_target(BackupTarget { mount_depth: *depth, ..target });
                }
            }
        }
        Ok(Reply::Done)
    }

    /// Gives the default target a schedule, and requests its first snapshot.
    fn schedule_snapshots(&mut self, plan: SnapshotPlan) {
        if let Some(target) = self.state.default_backup_target().map(|target| BackupTarget::clone(target)) {
            let snapshot_requested = (!target.suspended).then_some(self.at);
            self.put_target(BackupTarget { snapshot_plan: Some(plan), snapshot_requested, ..target });
        }
    }

    fn note_deleted(&mut self, target: &Name, id: VolumeId, backup: &str, before: Option<Timestamp>) {
        let Some(mut volume) = self.state.volume(id).map(|volume| Volume::clone(volume)) else { return };
        let is_newest = |record: &&mut BackupRecord| record.target == target.as_str() && record.newest.as_deref() == Some(backup);
        let Some(record) = volume.backups.as_mut().filter(is_newest) else { return };
        (record.newest, record.success_at) = (None, before);
        self.put_volume(volume);
    }

    /// Compares the policies of a request with the accepted retentions. The state still has the earlier policies.
    pub(super) fn follow_retentions(&mut self, request: &ApplyDeployment) {
        let namespace = &request.spec.namespace;
        for mount in request.spec.volumes.iter().filter(|mount| mount.backup.is_some()) {
            for volume in self.state.volumes_in(namespace).filter(|one| mount.names(&one.name)).cloned().collect::<Vec<_>>() {
                // Retention counts only the backups of the current data, and an unused volume has none.
                self.follow_retention(&volume, mount.backup.as_deref(), !volume.used);
            }
        }
    }

    /// The retention for a backup that starts now.
    pub(super) fn retention_for_backup(&mut self, namespace: &Name, name: &Name, requested: Retention) -> Retention {
        let volume = self.state.volume_named(namespace, name).cloned();
        let policy = self.state.backup_policy(namespace, name).map(|(_, policy)| policy.clone());
        volume.map_or(requested, |volume| self.follow_retention(&volume, policy.as_ref(), false).union(requested))
    }

    /// Returns the retention in effect.
    fn follow_retention(&mut self, volume: &Volume, policy: Option<&BackupPolicy>, is_confirmed: bool) -> Retention {
        let current = || AcceptedRetention::of(self.state.backup_policy(&volume.namespace, &volume.name).map(|(_, own)| own));
        let before = volume.retention.clone().unwrap_or_else(current);
        let after = if is_confirmed { AcceptedRetention::of(policy) } else { before.follow(policy, self.at) };
        let keep = after.in_effect();
        if volume.retention.as_ref() != Some(&after) {
            self.put(Row::Volume(Arc::new(Volume { retention: Some(after), version: self.revision, ..volume.clone() })));
        }
        keep
    }

    /// Requests a snapshot in each target with a schedule, because the last one names a copy that was replaced.
    pub(super) fn request_snapshots(&mut self) {
        let is_active = |target: &&Arc<BackupTarget>| target.snapshot_plan.is_some() && !target.suspended;
        let targets = self.state.backup_targets().filter(is_active);
        for target in targets.cloned().collect::<Vec<_>>() {
            self.put_target(BackupTarget { snapshot_requested: Some(self.at), ..BackupTarget::clone(&target) });
        }
    }

    fn store_target(
        &mut self,
        name: &Name,
        old: Option<BackupTarget>,
        location: &BackupLocation,
        (sealed, options): (&[u8], BucketOptions),
    ) {
        let mut target = old.unwrap_or_else(|| BackupTarget {
            name: name.clone(),
            location: BackupLocation::Folder { path: String::new() },
            sealed: Vec::new(),
            options: BucketOptions::default(),
            mount_depth: 0,
            suspended: self.state.drill().is_some(),
            snapshot_plan: None,
            snapshot_requested: None,
            snapshots: None,
            created_at: self.at,
            version: self.revision,
        });
        // Earlier successes say nothing about another place, so all scheduled backups become due.
        if target.location != *location {
            let is_stored_there = |volume: &&Arc<Volume>| volume.backups.as_ref().is_some_and(|r| r.target == name.as_str());
            for volume in self.state.volumes().filter(is_stored_there).cloned().collect::<Vec<_>>() {
                self.put_volume(Volume { backups: None, ..Volume::clone(&volume) });
            }
            (target.snapshots, target.mount_depth) = (None, 0);
        }
        self.put_target(BackupTarget { location: location.clone(), sealed: sealed.to_vec(), options, ..target });
    }

    pub(super) fn suspend_targets(&mut self) {
        for target in self.state.backup_targets().cloned().collect::<Vec<_>>() {
            self.put_target(BackupTarget { suspended: true, snapshot_requested: None, ..BackupTarget::clone(&target) });
        }
    }

    fn put_target(&mut self, target: BackupTarget) {
        self.put(Row::BackupTarget(Arc::new(BackupTarget { version: self.revision, ..target })));
    }

    /// Records the result of an ended transfer, if it says something about the backups of its volume.
    pub(super) fn record_backup(&mut self, transfer: &Transfer) {
        let is_damaged = transfer.progress.is_damage;
        if let TransferWork::Restore { target, origin, origin_namespace, .. } = &transfer.work
            && let namespace = origin_namespace.as_ref().unwrap_or(&transfer.namespace)
            && let Some(volume) = self.state.volume_named(namespace, origin).filter(|_| is_damaged)
            && volume.backups.as_ref().is_none_or(|record| record.target == target.as_str())
        {
            self.edit_record(target.as_str(), Some(volume.id), |record| {
                (record.is_damaged, record.error) = (true, transfer.progress.message.clone());
                "failed"
            });
        }
        let (TransferWork::Backup { policy, check_part, .. }, Some(copy)) = (&transfer.work, transfer.volumes.first()) else {
            return;
        };
        // A backup with other options must not hide that those of the policy fail.
        let own = self.state.backup_policy(&transfer.namespace, &copy.name);
        if own.is_some_and(|(_, own)| (&own.target, own.mode) != (&policy.target, policy.mode)) {
            return;
        }
        let (at, stored) = (self.at, transfer.stored.clone());
        self.edit_record(&policy.target, copy.old, |record| {
            if stored.is_some() {
                record.is_unverified = transfer.is_unverified;
            }
            record.newest = stored.or(record.newest.take());
            if transfer.phase == TransferPhase::Succeeded && (*check_part > 0 || record.checked_at.is_none()) {
                record.checks += u32::from(*check_part > 0);
                record.checked_at = Some(at);
                record.is_damaged &= *check_part != BackupRecord::ALL_PARTS;
            }
            record.is_damaged |= is_damaged;
            record.end(at, transfer.stored.is_some(), &transfer.progress.message)
        });
    }

    /// Changes the record of a volume, or that of the cluster snapshots. `edit` returns the status for webhooks.
    fn edit_record(&mut self, target: &str, volume: Option<VolumeId>, edit: impl FnOnce(&mut BackupRecord) -> &'static str) {
        let edited = |old: &Option<BackupRecord>| {
            let new = || BackupRecord { target: target.to_owned(), ..BackupRecord::default() };
            let mut record = old.clone().filter(|old| old.target == target).unwrap_or_else(new);
            (edit(&mut record), record.error.clone(), Some(record))
        };
        let (object, status, message) = if let Some(id) = volume {
            let Some(volume) = self.state.volume(id).cloned() else { return };
            let (status, message, backups) = edited(&volume.backups);
            self.put_volume(Volume { backups, ..Volume::clone(&volume) });
            (HookObject::Volume { id, namespace: volume.namespace.clone(), name: volume.name.clone() }, status, message)
        } else {
            let (Some(found), Ok(meta)) = (self.state.backup_target(target).cloned(), self.meta()) else { return };
            let (status, message, snapshots) = edited(&found.snapshots);
            self.put_target(BackupTarget { snapshots, ..BackupTarget::clone(&found) });
            (HookObject::Cluster { id: meta.cluster }, status, message)
        };
        let kind = if status == "succeeded" { HookKind::BackupSucceeded } else { HookKind::BackupProblem };
        if kind == HookKind::BackupProblem {
            let subject = match &object {
                HookObject::Volume { namespace, name, .. } => Subject::namespaced(SubjectKind::Volume, namespace, name),
                _ => Subject::CLUSTER,
            };
            let text = format!("backup {status}: {message}");
            self.record(Happening::new(subject, TimelineKind::Backup, EventLevel::Warning, text).repeatable());
        }
        self.emit(WebhookEvent { after: Some(status.to_owned()), message, ..WebhookEvent::new(kind, object) });
    }
}

impl BackupRecord {
    fn end(&mut self, at: Timestamp, is_stored: bool, error: &str) -> &'static str {
        (self.attempt_at, self.error) = (Some(at), error.to_owned());
        if is_stored {
            (self.success_at, self.is_late) = (Some(at), false);
        }
        if is_stored && error.is_empty() { "succeeded" } else { "failed" }
    }
}
