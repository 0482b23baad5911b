//! Tells a user when a request starts a volume empty, or does not get the retention or the job results that it expects.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use ring_api::model::{WarningKind, Warnings};
use ring_state::{BackupTarget, Deployment, State};
use ring_types::{BackupMode, ClusterIncarnation, MountSpec, Name, NodeId, Specification, VolumeDriver, VolumeId};
use ring_volume_coordinator::volume_data;
use tokio::time::timeout;

use super::catalogue::list;
use super::lookup::VolumeName;
use super::restores::{Copies, check_no_current_copy};
use crate::App;
use crate::auth::Caller;
use crate::error::Result;
use crate::view::transfer::node_name;

/// An apply must also work while a target is down.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The number of new volumes of one deployment whose backups are searched.
const MAX_VOLUMES: usize = 16;

fn local_mounts(spec: &Specification) -> impl Iterator<Item = (&MountSpec, Name)> {
    let slots = |mount: &MountSpec| 0..if mount.per_replica { spec.replicas } else { 1 };
    let local = spec.volumes.iter().filter(|mount| mount.driver == VolumeDriver::Local);
    local.flat_map(move |mount| slots(mount).filter_map(move |slot| Some((mount, mount.volume_of_slot(slot)?))))
}

/// One warning for each volume of `spec` that has no data yet, although its name has backups, or a copy that a restored cluster lacks.
pub(crate) async fn unused_backups(app: &App, caller: &Caller, state: &State, spec: &Specification) -> Warnings {
    let is_new = |name: &Name| {
        let has_no_data =
            state.volume_named(&spec.namespace, name).is_none_or(|one| !one.used && one.driver == VolumeDriver::Local);
        has_no_data && state.open_transfer(&spec.namespace, name).is_none()
    };
    let new: Vec<_> = local_mounts(spec).filter(|(_, name)| is_new(name)).take(MAX_VOLUMES).collect();
    let restored =
        new.iter().filter(|_| state.incarnation() != ClusterIncarnation::FIRST && caller.require_all_namespaces().is_ok());
    let copies: Vec<_> =
        restored.map(|(_, name)| check_hosts(app, state, VolumeName(spec.namespace.clone(), name.clone()))).collect();
    let new = new.into_iter().flat_map(|(mount, name)| {
        state.backup_targets().map(move |target| {
            let is_own = mount.backup.as_ref().is_some_and(|own| own.target == target.name.as_str());
            (VolumeName(spec.namespace.clone(), name.clone()), &**target, is_own)
        })
    });
    let checks: Vec<_> = new.map(|one| check_target(app, caller, state, one)).collect();
    let (copies, backups) = tokio::join!(join_all(copies), join_all(checks));
    Warnings::of(WarningKind::Data, copies.into_iter().chain(backups).flatten().collect::<BTreeSet<_>>())
}

async fn check_hosts(app: &App, state: &State, volume: VolumeName) -> Option<String> {
    let copies = Copies::find(app, state, &volume).await.found;
    let (node, mark) = copies.into_iter().find(|(_, mark)| mark.replaced_by.is_none() && state.volume(mark.id).is_none())?;
    let (name, node, id) = (format!("{}/{}", volume.0, volume.1), node_name(state, node), mark.id.to_string());
    Some(format!(
        "volume '{name}' starts empty, although node '{node}' has a copy; get it with `ring volume adopt {name} --copy {id:.8}`"
    ))
}

async fn check_target(
    app: &App,
    caller: &Caller,
    state: &State,
    (volume, target, has_policy): (VolumeName, &BackupTarget, bool),
) -> Option<String> {
    let (name, place) = (format!("{}/{}", volume.0, volume.1), &target.name);
    let Ok(Ok(listed)) = timeout(TIMEOUT, list(app, caller, state, &volume, target, None)).await else {
        let unknown = format!("volume '{name}' starts empty, and target '{place}' does not say whether it has backups");
        return has_policy.then(|| format!("{unknown}; see `ring backup list {name}`"));
    };
    let newest = listed.backups.last()?;
    let to = if newest.tag("mode") == Some(BackupMode::Dump) { format!(" --to {}-dump", volume.1) } else { String::new() };
    Some(format!(
        "volume '{name}' starts empty, although it has a backup of {}; get it with `ring volume restore {name} --target {place} \
         --backup {:.8}{to}`",
        newest.time.whole_seconds(),
        newest.id
    ))
}

/// The warnings about the volumes of `spec` that need only the state after an apply. `others` are the parts of the same manifest.
pub(crate) fn after_apply<'a>(after: &State, spec: &Specification, others: impl Iterator<Item = &'a Specification>) -> Warnings {
    let with_policy = local_mounts(spec).filter(|(mount, _)| mount.backup.is_some());
    let delayed = with_policy.filter_map(|(_, name)| {
        let until = after.volume_named(&spec.namespace, &name)?.retention.as_ref()?.pending_until?.whole_seconds();
        Some(format!(
            "volume '{name}' keeps its backups as before until {until}; a shorter retention at once needs volumes:write"
        ))
    });
    let job = after.deployment_named(&spec.namespace, &spec.name).filter(|job| job.is_finished_job());
    let mounted = others.filter(|other| job.is_some() && other.namespace == spec.namespace).flat_map(local_mounts);
    let is_later = |name: &Name| {
        let reset_at = after.volume_named(&spec.namespace, name).and_then(|volume| volume.lineage.reset_at);
        job.and_then(|job| job.exit.as_ref()).is_some_and(|exit| Some(exit.finished_at) < reset_at)
    };
    let replaced = mounted.map(|(_, name)| name).find(is_later);
    let skipped =
        replaced.map(|name| format!("this job ran before volume '{name}' got other data; to run it again, add --rerun"));
    let rivals = local_mounts(spec).filter_map(|(mount, name)| rival_policy(after, spec, mount, &name));
    let mut warnings = Warnings::of(WarningKind::Backup, delayed.chain(rivals));
    warnings.add(WarningKind::Data, skipped);
    warnings
}

fn rival_policy(after: &State, spec: &Specification, mount: &MountSpec, volume: &Name) -> Option<String> {
    let own = mount.backup.as_ref()?;
    let mut others =
        after.volume_users(&spec.namespace, volume).filter(|user| user.is_current() && user.deployment.run.is_none());
    let other =
        others.find(|user| user.deployment.spec.name != spec.name && user.mount.backup.as_ref().is_some_and(|one| one != own))?;
    let (other, winner) = (&other.deployment.spec.name, &after.backup_policy(&spec.namespace, volume)?.0.spec.name);
    Some(format!(
        "deployment '{other}' has another backup policy for volume '{volume}'; only that of '{winner}' applies, and its retention \
         deletes the backups of both; remove one policy"
    ))
}

/// Asks the nodes about the named volumes of an empty start. Returns the missing ones and the intact ones.
pub(crate) async fn find_data(
    app: &App,
    state: &State,
    deployment: &Deployment,
    slot: Option<u32>,
) -> Result<(Vec<VolumeId>, Vec<VolumeId>)> {
    let spec = &deployment.spec;
    let is_selected = |mount: &MountSpec, name: &Name| {
        slot.map_or_else(|| mount.names(name), |slot| mount.volume_of_slot(slot).as_ref() == Some(name))
    };
    let selected = state.volumes_in(&spec.namespace).filter(|one| spec.volumes.iter().any(|mount| is_selected(mount, &one.name)));
    for name in selected.map(|one| one.name.clone()).collect::<Vec<_>>() {
        check_no_current_copy(app, state, &spec.namespace, &name).await?;
    }
    let volumes =
        state.volumes_in(&spec.namespace).filter(|one| one.used && spec.volumes.iter().any(|mount| mount.names(&one.name)));
    let ask = async |(node, id, data): (NodeId, VolumeId, _)| {
        let sizes = timeout(TIMEOUT, app.agents.volume_sizes(node, vec![data])).await.ok()?.ok()?;
        Some((id, *sizes.has_data.get(&0)?))
    };
    let reachable =
        volumes.filter_map(|one| Some((one.node.filter(|node| !state.is_lost_or_removed(*node))?, one.id, volume_data(one))));
    let answers = join_all(reachable.collect::<Vec<_>>().into_iter().map(ask)).await;
    let with = |has_data| answers.iter().flatten().filter(|answer| answer.1 == has_data).map(|answer| answer.0).collect();
    Ok((with(false), with(true)))
}

/// Names the volumes that an empty start has replaced.
pub(crate) fn emptied(before: &State, after: &State, spec: &Specification) -> Vec<String> {
    let namespace = &spec.namespace;
    let mounted = after.volumes_in(namespace).filter(|one| spec.volumes.iter().any(|mount| mount.names(&one.name)));
    let describe = mounted.filter_map(|new| {
        let old = before.volume_named(namespace, &new.name).filter(|old| old.lineage.content != new.lineage.content)?;
        let kept = after.volume(old.id).filter(|kept| kept.id != new.id);
        let kept = kept.map(|kept| format!("; what is left of its data is in '{namespace}/{}'", kept.name)).unwrap_or_default();
        let backups = if old.backups.is_some() { "; its backups stay" } else { "" };
        let later = if old.lineage.is_outdated { "; a node that does not answer can have a later copy" } else { "" };
        Some(format!("volume '{namespace}/{}' starts empty{kept}{later}{backups}", new.name))
    });
    describe.collect()
}
