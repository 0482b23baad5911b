//! Data that a change deletes, hides from its program, or replaces.

use std::collections::BTreeSet;
use std::path::Path;

use ring_types::ConsequenceKind::{DataDeleted, DataHidden, Downtime, StartsEmpty};
use ring_types::{Consequence, Kind, MountSpec, Permission, Specification, TransferKind, VolumeDriver, VolumeKind};

use super::availability::port_leaves;
use super::succession::Succession;
use crate::commands::refusal::{full_name, name_of};
use crate::{Deployment, SlotHome, State, Transfer};

/// The named volumes and host folders that the program no longer finds at their path.
pub(super) fn of_mounts(step: &Succession<'_>, old: &Specification) -> Vec<Consequence> {
    let new = &*step.new.spec;
    // The state machine has its own refusal for a change of `per_replica`.
    let stays = |mount: &MountSpec| new.volumes.iter().any(|other| other.is_same_place(mount) || becomes_read_only(mount, other));
    // When the last writer of a project's folder leaves, its readers get the files of the workstation in place of the volume.
    let gets_upload = |mount: &MountSpec| {
        let is_fresh_copy =
            |other: &MountSpec| other.source.is_empty() && other.upload.as_ref().is_some_and(|upload| !upload.file);
        mount.object().is_some() && new.volumes.iter().any(|other| is_at(other, &mount.destination) && is_fresh_copy(other))
    };
    let counts = |mount: &MountSpec| mount.holds_data() || gets_upload(mount);
    let hidden = old.volumes.iter().filter(|mount| counts(mount) && !stays(mount) && has_data(step, mount));
    let describe = |mount: &MountSpec| {
        let (path, data) = (&mount.destination, source_of(mount));
        let loss = match new.volumes.iter().find(|other| is_at(other, path)) {
            Some(other) => format!("the data in {data} would vanish from {path}, which gets {}", source_of(other)),
            None => format!("the data in {data} would vanish from {path}"),
        };
        step.consequence(
            DataHidden,
            loss,
            format!("keep the former mount at {path}, or copy what you need and then accept the loss"),
        )
    };
    hidden.map(describe).collect()
}

/// A file of a project gets `:ro`, as ring advises. A folder can have files that only the program has written.
fn becomes_read_only(old: &MountSpec, new: &MountSpec) -> bool {
    old.upload.as_ref().is_some_and(|upload| upload.file)
        && new.permission == Permission::ReadOnly
        && is_at(new, &old.destination)
}

fn is_at(mount: &MountSpec, path: &str) -> bool {
    Path::new(&mount.destination) == Path::new(path)
}

fn source_of(mount: &MountSpec) -> String {
    match mount.kind {
        VolumeKind::Volume if mount.source.is_empty() => "an anonymous volume".to_owned(),
        VolumeKind::Bind => format!("the host folder {}", mount.source),
        kind => format!("{kind} '{}'", mount.source),
    }
}

fn has_data(step: &Succession<'_>, mount: &MountSpec) -> bool {
    let (state, spec) = (step.before, &step.old.spec);
    if is_first_attempt(step) {
        return false;
    }
    if mount.kind == VolumeKind::Bind {
        return state.homes_named(&spec.namespace, &spec.name).any(|home| home.used && home.folders.contains(&mount.source));
    }
    let volume = mount.volume_of_slot(0).and_then(|name| state.volume_named(&spec.namespace, &name));
    // ring does not know the contents of a file server.
    mount.driver == VolumeDriver::Nfs || volume.is_some_and(|volume| volume.used || volume.driver == VolumeDriver::Nfs)
}

/// The first version of a worker has never worked, so its author is still looking for the right mounts.
fn is_first_attempt(step: &Succession<'_>) -> bool {
    let old = step.old;
    old.untested && old.previous.is_none() && old.volume_origin.is_none() && step.before.serving_count(old) == 0
}

/// With `anonymous_volumes: replace` or `on_node_loss: reschedule`, the manifest itself gives these volumes up.
pub(super) fn of_anonymous_volumes(step: &Succession<'_>) -> Vec<Consequence> {
    let (old, new) = (step.old, step.new);
    if !old.spec.keep_anonymous || !step.before.keeps_anonymous_volumes(old) || is_first_attempt(step) {
        return Vec::new();
    }
    let homes = step.before.homes_named(&old.spec.namespace, &old.spec.name);
    let own = homes.filter(|home| home.owner == Some(old.volume_owner()) && home.has_anonymous_data());
    let paths: BTreeSet<_> = own.flat_map(|home| home.volumes.keys()).collect();
    let describe = |path: &String| {
        let safe_way = if step.is_rename() {
            format!("keep the name '{}', or copy the data with a dump", old.spec.name)
        } else if is_covered(&new.spec, path) {
            format!("remove the new mount at {path}, or make a dump now and load it afterwards")
        } else if new.volume_owner() != old.volume_owner() {
            "apply the wanted version as a worker with a further change, which keeps the present volume".to_owned()
        } else {
            return None;
        };
        Some(step.consequence(
            DataHidden,
            format!("the data in the anonymous volume {path} would vanish from the program"),
            safe_way,
        ))
    };
    paths.into_iter().filter(|path| !is_covered(&old.spec, path)).filter_map(describe).collect()
}

/// Another mount takes the place of the anonymous volume at this path.
fn is_covered(spec: &Specification, path: &str) -> bool {
    let in_memory = spec.container.as_ref().is_some_and(|options| options.tmpfs.contains_key(path));
    in_memory || spec.volumes.iter().any(|mount| is_at(mount, path) && (!mount.source.is_empty() || mount.upload.is_some()))
}

/// A new worker covers an anonymous volume that a deleted one of its name has left.
pub(super) fn of_left_volumes(before: &State, new: &Deployment) -> Vec<Consequence> {
    let (spec, name) = (&new.spec, name_of(&new.spec));
    let left = before.homes_named(&spec.namespace, &spec.name).filter(|home| before.is_left_over(home));
    let paths = left.filter(|home| home.owner == Some(new.volume_owner())).flat_map(|home| home.volumes.keys());
    let describe = |path| {
        let loss = format!("the new mount at {path} would hide the anonymous volume that the deleted worker has left");
        Consequence::new(
            DataHidden,
            &name,
            loss,
            format!("remove that mount, or delete the data with `ring rm {name} --delete-data`"),
        )
    };
    paths.filter(|path| is_covered(spec, path)).map(describe).collect()
}

/// A variable or an option leads the program away from its data. The node checks the settings of the image.
pub(super) fn of_paths(after: &State, new: &Deployment) -> Option<Consequence> {
    let (spec, required) = (&new.spec, after.required_data_paths(new)?);
    let cause = spec.moved_data((required, &spec.expected_paths(required)), &after.written_destinations(new, 0))?;
    let safe_way = "keep the former setting, or make a dump now and load it afterwards";
    Some(Consequence::new(DataHidden, name_of(spec), format!("{cause}, so the program would not find its data"), safe_way))
}

/// The runs of a schedule end with it.
pub(super) fn of_runs(step: &Succession<'_>) -> Option<Consequence> {
    let spec = &step.old.spec;
    let has_runs = || step.before.runs_of(&spec.namespace, &spec.name).any(|run| !run.deleting);
    (spec.schedule.is_some() && step.new.spec.schedule.is_none() && has_runs()).then(|| {
        let loss = "without its schedule, all its runs would be interrupted and deleted".to_owned();
        step.consequence(DataDeleted, loss, "keep the schedule, and use `ring schedule suspend`")
    })
}

/// The slots that give up their anonymous volumes or host folders. The removal of a node has its own consequence.
pub(super) fn of_homes(before: &State, after: &State) -> Vec<Consequence> {
    let is_given_up = |old: &SlotHome| {
        let has_data = old.has_anonymous_data() || (old.used && !old.folders.is_empty());
        let is_removal = before.node(old.node).is_some() && after.node(old.node).is_none();
        has_data && !is_removal && after.slot_home(&old.key()).is_none_or(|new| !new.used)
    };
    let old = after.changed_homes(before).filter_map(|home| before.slot_home(&home.key())).filter(|old| is_given_up(old));
    let describe = |home: &SlotHome| {
        let (name, paths) = (full_name(&home.namespace, &home.name), home.volume_paths());
        if before.is_left_over(home) {
            let loss = format!("the anonymous volume {paths} of this deleted worker would be deleted");
            return Consequence::new(DataDeleted, name, loss, "apply the worker again, which continues with the data");
        }
        let data = if paths.is_empty() {
            format!("the host folder {}", home.folders.join(", "))
        } else {
            format!("the anonymous volume {paths}, which is deleted")
        };
        Consequence::new(StartsEmpty, name, format!("slot {} starts without {data}", home.slot), "restore its files afterwards")
    };
    old.map(|home| describe(home)).collect()
}

/// The named volumes that an empty start replaces.
pub(super) fn of_volumes(before: &State, after: &State) -> Vec<Consequence> {
    let current = after.changed_volumes(before).filter_map(|one| after.volume_named(&one.namespace, &one.name));
    let emptied = current.filter_map(|new| {
        let old = before.volume_named(&new.namespace, &new.name).filter(|old| old.lineage.content != new.lineage.content)?;
        (new.lineage.began_empty && new.lineage.reset_at != old.lineage.reset_at).then_some(())?;
        let name = full_name(&new.namespace, &new.name);
        let kept = after.volume(old.id).filter(|kept| kept.id != new.id);
        let kept = kept.map(|kept| format!("; what is left of its data is in '{}'", full_name(&kept.namespace, &kept.name)));
        let later = if old.lineage.is_outdated { "; a node that does not answer can have a later copy" } else { "" };
        let loss = format!("volume '{name}' starts empty{}{later}", kept.unwrap_or_default());
        let safe_way = if old.backups.is_some() { "its backups stay" } else { "it has no backups" };
        Some(Consequence::new(StartsEmpty, name, loss, safe_way))
    });
    emptied.collect()
}

/// What a new move or restore is going to do.
pub(super) fn of_transfers(before: &State, after: &State) -> Vec<Consequence> {
    let stops = |one: &Transfer| matches!(one.kind(), TransferKind::Move | TransferKind::Restore);
    let mut found = Vec::new();
    for transfer in after.changed_transfers(before).filter(|one| before.transfer(one.id).is_none() && stops(one)) {
        let replaced = transfer.volumes.iter().filter(|_| transfer.kind() == TransferKind::Restore);
        for old in replaced.filter_map(|copy| after.volume(copy.old?)).filter(|old| old.used && !old.lineage.is_outdated) {
            let name = full_name(&old.namespace, &old.name);
            let safe_way = format!("`ring volume restore {name} --undo` returns to it");
            found.push(Consequence::new(
                DataHidden,
                name,
                "its present data leaves the program, and gets another name",
                safe_way,
            ));
        }
        for user in after.transfer_users(transfer).map(|user| user.deployment) {
            let address = after.address_node(user).filter(|node| *node != transfer.node).and_then(|node| after.node(node));
            found.extend(address.and_then(|node| port_leaves(&user.spec, node)));
            if user.spec.kind == Kind::Worker && after.has_running_instance(user) {
                let loss = format!("it stops for the last step of the {}", transfer.kind());
                found.push(Consequence::new(Downtime, name_of(&user.spec), loss, "it starts again by itself"));
            }
        }
    }
    found
}
