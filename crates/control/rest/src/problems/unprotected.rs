//! The symptoms of data that has no backup, and that no schedule is going to save.

use std::collections::BTreeSet;

use ring_state::{Deployment, State, Subject, Symptom, Volume};
use ring_types::{Kind, ProblemKind, Span, SubjectKind, Timestamp, counted};

/// A volume without a schedule counts as protected for this time after a manual backup.
const RECENT: Span = Span::seconds(7 * 24 * 3600);

pub(super) fn symptoms(state: &State, now: Timestamp) -> Vec<Symptom> {
    let workers = state.deployments().filter(|one| one.spec.kind == Kind::Worker && !one.deleting);
    let current =
        workers.filter(|one| state.deployment_named(&one.spec.namespace, &one.spec.name).is_some_and(|new| new.id == one.id));
    let mut found: Vec<_> = current.filter_map(|worker| outside_volumes(state, worker)).collect();
    let used = || state.volumes().filter(|volume| volume.used);
    if state.default_backup_target().is_some() {
        found.extend(used().filter_map(|volume| unscheduled(state, volume, now)));
        return found;
    }
    let count = used().filter(|volume| state.needs_default_backups(volume)).count();
    found.extend((count > 0).then(|| {
        let cause =
            format!("the loss of a disk would be final for {} and for the state of the cluster", counted(count, "volume"));
        Symptom::new(ProblemKind::NoBackup, Subject::CLUSTER, "has no backup target", cause, "ring backup target create --help")
    }));
    found
}

/// Only a named volume can have backups.
fn outside_volumes(state: &State, worker: &Deployment) -> Option<Symptom> {
    let spec = &worker.spec;
    let is_wanted = |path: &&String| {
        !spec.volumes.iter().any(|mount| mount.destination == **path && (mount.no_backup || !mount.source.is_empty()))
    };
    let homes = || state.homes_named(&spec.namespace, &spec.name).filter(|home| home.used);
    let own = homes().filter(|home| spec.keep_anonymous && home.owner == Some(worker.volume_owner()));
    let anonymous = own.flat_map(|home| home.volumes.keys()).filter(is_wanted).map(|path| format!("the anonymous volume {path}"));
    // A worker on each node, such as a collector of logs, has no data of the application.
    let folders = spec.data_folders().filter(|mount| !mount.no_backup && !spec.every_node);
    let folders = folders.filter(|mount| homes().any(|home| home.folders.contains(&mount.source)));
    let places: BTreeSet<_> = anonymous.chain(folders.map(|mount| format!("the host folder {}", mount.source))).collect();
    (!places.is_empty()).then(|| {
        let subject = Subject::namespaced(SubjectKind::Deployment, &spec.namespace, &spec.name);
        let cause = format!("ring saves only named volumes, and not {}", Vec::from_iter(places).join(", "));
        let next = "move the data into a named volume, or write backup: none in a mount at that path";
        Symptom::new(ProblemKind::NoBackup, subject, "has data without a backup", cause, next)
    })
}

fn unscheduled(state: &State, volume: &Volume, now: Timestamp) -> Option<Symptom> {
    let (_, policy) = state.backup_policy(&volume.namespace, &volume.name)?;
    let has_backup = volume.backups.as_ref().is_some_and(|record| record.success_at.is_some_and(|at| now < at + RECENT));
    (policy.schedule.is_none() && !has_backup).then(|| {
        let subject = Subject::namespaced(SubjectKind::Volume, &volume.namespace, &volume.name);
        let next = format!("add backup.schedule, or run `ring backup create {}`", subject.full_name());
        Symptom::new(ProblemKind::NoBackup, subject, "has no backup of the last week", "its policy has no schedule", next)
    })
}
