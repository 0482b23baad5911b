//! Backups, values and files that a change removes.

use ring_types::ConsequenceKind::{BackupRemoved, FileOmitted, ValueEmptied};
use ring_types::{Consequence, EnvValue, MountSpec, Specification};

use super::succession::Succession;
use crate::commands::refusal::full_name;
use crate::{Release, State};

pub(super) fn of_settings(step: &Succession<'_>, old: &Specification) -> Vec<Consequence> {
    let backups = old.volumes.iter().filter_map(|mount| removed_backup(step, mount));
    let values = emptied_values(old, &step.new.spec).into_iter().map(|field| {
        let safe_way = "set its variable, or remove the entry if the program needs none";
        step.consequence(ValueEmptied, format!("{field} has a value, and would become empty"), safe_way)
    });
    backups.chain(values).collect()
}

/// A volume that loses its mount is hidden, and `backup: none` names the loss.
fn removed_backup(step: &Succession<'_>, mount: &MountSpec) -> Option<Consequence> {
    let (namespace, name) = (&step.new.spec.namespace, mount.volume_of_slot(0)?);
    let volume = step.before.volume_named(namespace, &name).filter(|volume| volume.used)?;
    let is_scheduled = |mount: &MountSpec| mount.backup.as_ref().is_some_and(|policy| policy.schedule.is_some());
    // A policy replaces the default backups, also if it has no schedule.
    let had_default = step.before.default_backup_target().is_some() && step.before.needs_default_backups(volume);
    let replaces_default = had_default && step.after.backup_policy(namespace, &name).is_some();
    if !is_scheduled(mount) && !replaces_default {
        return None;
    }
    let users = step.after.volume_mounts(namespace, &name).filter(|user| user.is_current());
    // The old version of an update still has the policy, and so has a renamed worker until its deletion.
    let users = users.filter(|user| !step.is_rename() || user.deployment.id != step.old.id);
    let mounts: Vec<_> = users.filter(|user| step.after.child_of(user.deployment).is_none()).map(|user| user.mount).collect();
    let is_settled = |other: &&MountSpec| other.no_backup || is_scheduled(other);
    (!mounts.is_empty() && !mounts.iter().any(is_settled)).then(|| {
        let loss = format!("volume '{}' would lose the schedule of its backups", mount.source);
        step.consequence(BackupRemoved, loss, "give it a policy with a schedule, or write backup: none")
    })
}

/// A removed variable is an ordinary edit. An empty one is what a missing variable of a pipeline leaves.
fn emptied_values(old: &Specification, new: &Specification) -> Vec<String> {
    let is_empty = |value: &EnvValue| matches!(value, EnvValue::Plain(text) if text.is_empty());
    let emptied = new.environment.iter().filter(|(_, value)| is_empty(value));
    let variables = emptied.filter(|(name, _)| old.environment.get(*name).is_some_and(|value| !is_empty(value)));
    let arguments = old.command.iter().zip(&new.command).enumerate().filter(|_| old.command.len() == new.command.len());
    let arguments = arguments.filter(|(_, (from, to))| to.is_empty() && !from.is_empty());
    variables.map(|(name, _)| format!("environment.{name}")).chain(arguments.map(|(at, _)| format!("command[{at}]"))).collect()
}

/// One forgotten `-f` can change anything, so the lack of a file counts by itself.
pub(super) fn of_releases(before: &State, after: &State) -> Vec<Consequence> {
    let newest = after.changed_releases(before).filter_map(|one| after.newest_release(&one.namespace, &one.name));
    let describe = |new: &Release| {
        let last = before.newest_release(&new.namespace, &new.name)?;
        let success = before.last_succeeded_release(&new.namespace, &new.name).unwrap_or(last);
        let (mut lacking, known) = (missing(&last.files, &new.files), missing(&success.files, &new.files));
        lacking.retain(|name| known.contains(name));
        (!lacking.is_empty()).then(|| {
            let loss = format!("the deployments would lose what {} of release {} has added", lacking.join(", "), last.number);
            let safe_way = if new.rollback_to.is_some() { "choose a later release" } else { "name each file with -f FILE" };
            Consequence::new(FileOmitted, full_name(&new.namespace, &new.name), loss, safe_way)
        })
    };
    newest.filter_map(|new| describe(new)).collect()
}

/// The names in `before` that `now` lacks. A single file with another name is the same manifest, and unknown names prove nothing.
fn missing<'a>(before: &'a [String], now: &[String]) -> Vec<&'a str> {
    if before.len() < 2 || now.is_empty() {
        return Vec::new();
    }
    let mut unmatched: Vec<_> = now.iter().collect();
    let mut take = |name: &&String| unmatched.iter().position(|other| other == name).map(|at| unmatched.swap_remove(at));
    before.iter().filter(|name| take(name).is_none()).map(String::as_str).collect()
}

/// A target without any success has protected nothing, so users can correct a wrong one.
pub(super) fn of_targets(before: &State, after: &State) -> Option<Consequence> {
    let last = before.default_backup_target().filter(|_| after.default_backup_target().is_none())?;
    let mut records = last.snapshots.iter().chain(before.volumes().filter_map(|volume| volume.backups.as_ref()));
    records.any(|record| record.success_at.is_some()).then(|| {
        let loss = "it is the last target, so all backups of volumes and of the cluster would end";
        Consequence::new(BackupRemoved, &last.name, loss, "create another target first")
    })
}

#[cfg(test)]
mod tests {
    use super::missing;

    #[test]
    fn only_a_lost_part_of_several_files_is_missing() {
        let names = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        for (before, now, expected) in [
            ("compose.yaml prod.yaml", "compose.yaml", "prod.yaml"),
            ("compose.yaml prod.yaml", "compose.yaml staging.yaml", "prod.yaml"),
            ("app.yaml app.yaml", "app.yaml", "app.yaml"),
            ("compose.yaml prod.yaml", "prod.yaml compose.yaml more.yaml", ""),
            ("build-1.yaml", "build-2.yaml", ""),
            ("compose.yaml prod.yaml", "", ""),
        ] {
            assert_eq!(missing(&names(before), &names(now)).join(" "), expected, "{before} -> {now}");
        }
    }
}
