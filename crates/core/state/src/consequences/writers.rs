//! Finds a second copy of a program on the data of the first. Different programs often share a volume on purpose, such as a web
//! server and its queue worker, so those do not count.

use ring_types::{Consequence, ConsequenceKind, Kind, MountSpec, Specification};

use super::succession::program;
use crate::commands::refusal::name_of;
use crate::{Deployment, State};

pub(super) fn second_writers(before: &State, after: &State, new: &Deployment) -> Vec<Consequence> {
    let spec = &*new.spec;
    let old = before.deployment_named(&spec.namespace, &spec.name).filter(|old| !old.stopped && !old.is_finished_job());
    let is_new = |mount: &MountSpec| old.is_none_or(|old| old.spec.volumes.iter().all(|had| !mount.takes_over(had)));
    let added = spec.volumes.iter().filter(|mount| !new.stopped && mount.holds_data() && !mount.shared && is_new(mount));
    let describe = |mount: &MountSpec| {
        let mut others = after.deployments_in(&spec.namespace).filter(|other| is_other_writer(before, other, new));
        let first = others.find(|other| other.spec.volumes.iter().any(|theirs| is_second(spec, mount, &other.spec, theirs)))?;
        let (first, source) = (name_of(&first.spec), &mount.source);
        Some(Consequence::new(
            ConsequenceKind::TwoWriters,
            // Each `ring run` has a new name, so a flag could not name it.
            if spec.kind == Kind::Job { first.clone() } else { name_of(spec) },
            format!(
                "'{}' would write to '{source}' while '{first}' runs on the same files, which destroys a database",
                spec.name
            ),
            format!("mount it with :ro, run `ring stop {first}` first, or write shared: true if the program allows that"),
        ))
    };
    added.filter_map(describe).collect()
}

/// Members of one release share their data on purpose, and the planner lets a renamed one wait for its former name.
fn is_other_writer(before: &State, other: &Deployment, new: &Deployment) -> bool {
    let is_same_release = new.membership.release.is_some() && other.membership.release == new.membership.release;
    let runs = !other.deleting && !other.stopped && !other.has_failed_rollout() && other.desired_replicas() > 0;
    other.spec.kind == Kind::Worker
        && other.spec.name != new.spec.name
        && runs
        && !is_same_release
        && before.deployment(other.id).is_some_and(|known| !before.is_final(known))
}

fn is_second(spec: &Specification, mount: &MountSpec, first: &Specification, theirs: &MountSpec) -> bool {
    let is_same_volume = mount.object().is_some_and(|name| theirs.names(&name));
    let is_same_data = is_same_volume || (mount.kind, &mount.source) == (theirs.kind, &theirs.source);
    if !is_same_data || !theirs.holds_data() || theirs.shared {
        return false;
    }
    // A job with the settings of the first program can do whatever that program does.
    if let Some(one_off) = &spec.one_off {
        return one_off.source == first.name;
    }
    // Nothing shows that two host folders with one path are on the same node, if a user has chosen the nodes.
    let are_apart = mount.is_data_folder() && !spec.placement.nodes.is_empty() && spec.placement.nodes != first.placement.nodes;
    let has_same_start = spec.process.entrypoint == first.process.entrypoint && first.command.starts_with(&spec.command);
    program(spec) == program(first) && has_same_start && mount.destination == theirs.destination && !are_apart
}
