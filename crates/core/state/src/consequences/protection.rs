//! Rules of access, backups and values that a change removes.

use std::path::Path;

use ring_types::ConsequenceKind::{AccessOpened, BackupRemoved, FileOmitted, ValueEmptied};
use ring_types::ingress::RouteDefinition;
use ring_types::{Consequence, EnvValue, MountSpec, Port, Specification};

use super::succession::Succession;
use crate::commands::refusal::{full_name, name_of};
use crate::ingress::routes_of;
use crate::{Deployment, Release, State};

/// The routes whose requests lose a rule of access. Another deployment of the same request can take a route.
pub(super) fn of_routes(step: &Succession<'_>, old: &Specification, versions: &[&Deployment]) -> Vec<Consequence> {
    let mut found = Vec::new();
    for route in old.routes.iter().filter(|route| route.rules.access_rules().next().is_some()) {
        for (owner, heir) in heirs(route, old, &step.new.spec, versions).into_iter().filter(|(_, heir)| heir.redirect.is_none()) {
            for rule in route.rules.access_rules().filter(|rule| heir.rules.access_rules().all(|kept| kept != *rule)) {
                let loss = format!("the route {} would lose its rule {rule}, and so admit more clients", route.key());
                found.push(Consequence::new(
                    AccessOpened,
                    name_of(owner),
                    loss,
                    format!("write {rule} in the route {}", heir.key()),
                ));
            }
        }
    }
    found
}

/// The routes that lead to the same pages afterwards: the one with the same key, or else those that replace it.
fn heirs<'a>(
    route: &RouteDefinition,
    old: &Specification,
    new: &'a Specification,
    versions: &[&'a Deployment],
) -> Vec<(&'a Specification, RouteDefinition)> {
    let with_routes = |spec: &'a Specification| routes_of(spec).map(move |route| (spec, route));
    let mut all = versions.iter().flat_map(|version| with_routes(&version.spec));
    if let Some(same) = all.find(|(_, other)| other.key() == route.key()) {
        return vec![same];
    }
    let covers = |other: &RouteDefinition| other.host == route.host && Path::new(&route.path).starts_with(&other.path);
    let is_added = |other: &RouteDefinition| routes_of(old).all(|known| known.key() != other.key());
    with_routes(new).filter(|(_, other)| other.port == route.port && (covers(other) || is_added(other))).collect()
}

pub(super) fn of_settings(step: &Succession<'_>, old: &Specification) -> Vec<Consequence> {
    let ports = old.ports.iter().filter_map(|port| opened_port(step, old, port));
    let backups = old.volumes.iter().filter_map(|mount| removed_backup(step, mount));
    let values = emptied_values(old, &step.new.spec).into_iter().map(|field| {
        let safe_way = "set its variable, or remove the entry if the program needs none";
        step.consequence(ValueEmptied, format!("{field} has a value, and would become empty"), safe_way)
    });
    ports.chain(backups).chain(values).collect()
}

fn opened_port(step: &Succession<'_>, old: &Specification, port: &Port) -> Option<Consequence> {
    let is_public = |spec: &Specification| spec.ports.iter().any(|other| other.target == port.target && other.is_public());
    (is_public(&step.new.spec) && !is_public(old)).then(|| {
        let loss = format!("port {} listens only on {}, and would listen on all addresses", port.published, port.host_ip);
        step.consequence(AccessOpened, loss, format!("keep the address {}", port.host_ip))
    })
}

/// A volume that loses its mount is hidden, and `backup: none` names the loss.
fn removed_backup(step: &Succession<'_>, mount: &MountSpec) -> Option<Consequence> {
    mount.backup.as_ref()?.schedule.as_ref()?;
    let (namespace, name) = (&step.new.spec.namespace, mount.volume_of_slot(0)?);
    step.before.volume_named(namespace, &name).filter(|volume| volume.used)?;
    let users = step.after.volume_mounts(namespace, &name).filter(|user| user.is_current());
    // The old version of an update still has the policy.
    let mounts: Vec<_> = users.filter(|user| step.after.child_of(user.deployment).is_none()).map(|user| user.mount).collect();
    let is_settled =
        |other: &&MountSpec| other.no_backup || other.backup.as_ref().is_some_and(|policy| policy.schedule.is_some());
    (!mounts.is_empty() && !mounts.iter().any(is_settled)).then(|| {
        let loss = format!("volume '{}' would lose the schedule of its backups", mount.source);
        step.consequence(BackupRemoved, loss, "keep the field backup, or write backup: none")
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
