//! The symptoms of volumes, backups and webhooks.

use ring_planner::problems::Pace;
use ring_state::{BackupTarget, State, Subject, Symptom, Transfer, Volume, Webhook};
use ring_types::{BackupMode, BackupPolicy, ProblemKind, SubjectKind, Timestamp, TransferKind, VolumeDriver, counted};

use crate::view::transfer::{backup_target, volume_status};

pub(super) fn symptoms(state: &State, now: Timestamp, pace: Pace) -> Vec<Symptom> {
    let local = state.volumes().filter(|volume| volume.driver == VolumeDriver::Local);
    let mut found: Vec<_> = local.flat_map(|volume| of_volume(state, volume, now)).flatten().collect();
    let is_hung =
        |one: &Transfer| one.phase.is_open() && one.kind() == TransferKind::Backup && one.updated_at + pace.minutes(10) <= now;
    found.extend(state.transfers().filter(|one| is_hung(one)).filter_map(|one| hung(one)));
    found.extend(state.backup_targets().filter_map(|target| of_snapshots(state, target, now)));
    found
        .extend(state.webhooks().filter(|_| state.drill().is_none()).filter_map(|webhook| of_webhook(state, webhook, now, pace)));
    found.extend(state.drill().map(|_| {
        let cause = "this cluster is a drill, so workloads, schedules, webhooks, certificate orders and backups wait";
        Symptom::new(ProblemKind::Drill, Subject::CLUSTER, "is on hold", cause, "ring start NAME")
    }));
    found
}

fn of_volume(state: &State, volume: &Volume, now: Timestamp) -> [Option<Symptom>; 3] {
    let status = volume_status(state, volume, None, now);
    let subject = || Subject::namespaced(SubjectKind::Volume, &volume.namespace, &volume.name);
    let inspect = || format!("ring volume inspect {}", subject().full_name());
    let backup = status.backup.unwrap_or_default();
    let missing = status.problem.map(|problem| {
        let is_covered = volume.node.is_some_and(|node| state.node(node).is_some() && state.is_lost_or_removed(node));
        Symptom { is_covered, ..Symptom::new(ProblemKind::DataMissing, subject(), "lacks its data", problem, inspect()) }
    });
    // Backups cannot work without the data.
    let failed = backup.problem.filter(|_| missing.is_none()).map(|problem| {
        let plain = Symptom::new(ProblemKind::BackupFailed, subject(), "has a backup problem", problem, inspect());
        let since = backup.last_attempt_at.filter(|_| backup.error.is_some());
        Symptom { part: "backup".to_owned(), quotes_output: status.backup_mode == Some(BackupMode::Dump), since, ..plain }
    });
    let shorter = backup.retention_shortens_at.map(|at| {
        let cause = format!("a shorter retention deletes backups from {} on", at.whole_seconds());
        let next = "to prevent that, apply the former `keep` again";
        Symptom::new(ProblemKind::RetentionShortens, subject(), "will lose backups", cause, next)
    });
    let unverified = backup.unverified.then(|| {
        let (summary, cause) = ("has an unverified backup", BackupPolicy::UNVERIFIED_DUMP);
        let next = format!("change backup.command, apply it, and run `ring backup create {}`", subject().full_name());
        Symptom::new(ProblemKind::BackupUnverified, subject(), summary, cause, next)
    });
    [missing.or(failed), shorter, unverified]
}

fn hung(backup: &Transfer) -> Option<Symptom> {
    let subject = Subject::namespaced(SubjectKind::Volume, &backup.namespace, &backup.volumes.first()?.name);
    let cause = match &backup.work {
        _ if !backup.progress.message.is_empty() => backup.progress.message.clone(),
        ring_state::TransferWork::Backup { policy, .. } if policy.mode == BackupMode::Dump => {
            "its command prints nothing, perhaps because it waits for a lock".to_owned()
        }
        _ => "the disk or the target does not answer".to_owned(),
    };
    let next =
        format!("see `ring volume transfers -n {}`, or run `ring volume cancel {}`", backup.namespace, subject.full_name());
    let plain = Symptom::new(ProblemKind::BackupHung, subject, "has a backup that makes no progress", cause, next);
    Some(Symptom { since: Some(backup.updated_at), ..plain })
}

fn of_snapshots(state: &State, target: &BackupTarget, now: Timestamp) -> Option<Symptom> {
    let problem = backup_target(state, target, now).snapshots?.problem?;
    let subject = Subject::global(SubjectKind::BackupTarget, &target.name);
    Some(Symptom::new(
        ProblemKind::BackupFailed,
        subject,
        "has a problem with cluster snapshots",
        problem,
        "ring backup target list",
    ))
}

fn of_webhook(state: &State, webhook: &Webhook, now: Timestamp, pace: Pace) -> Option<Symptom> {
    // The user of a test has seen its result.
    let failed = state.deliveries_of(webhook.id).filter(|one| one.attempts > 0 && one.event.kind != ring_types::HookKind::Test);
    let oldest =
        failed.min_by_key(|one| one.event.at).filter(|one| one.due.is_none() || one.event.at + pace.minutes(10) <= now)?;
    let summary = match state.backlog(webhook.id).dead {
        0 => "accepts no deliveries".to_owned(),
        dead => format!("has {}", counted(dead, "dead letter")),
    };
    let next = format!("ring webhook deliveries {}", webhook.id);
    let plain = Symptom::new(ProblemKind::WebhookFailing, webhook_subject(webhook), summary, &oldest.error, next);
    Some(Symptom { since: Some(oldest.event.at), ..plain })
}

/// The address can contain a secret, so the name is the start of the id.
pub(super) fn webhook_subject(webhook: &Webhook) -> Subject {
    Subject::global(SubjectKind::Webhook, &format!("{:.8}", webhook.id.to_string()))
}
