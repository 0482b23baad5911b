//! Tells a user when a request does not get the retention that it expects, and finds the data of an empty start.

use std::time::Duration;

use futures::future::join_all;
use ring_api::model::{WarningKind, Warnings};
use ring_state::{Deployment, State};
use ring_types::{MountSpec, Name, NodeId, Specification, VolumeDriver, VolumeId};
use ring_volume_coordinator::volume_data;
use tokio::time::timeout;

use super::restores::check_no_current_copy;
use crate::App;
use crate::error::Result;

/// A silent node must not block an empty start.
const TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn local_mounts(spec: &Specification) -> impl Iterator<Item = (&MountSpec, Name)> {
    let slots = |mount: &MountSpec| 0..if mount.per_replica { spec.replicas } else { 1 };
    let local = spec.volumes.iter().filter(|mount| mount.driver == VolumeDriver::Local);
    local.flat_map(move |mount| slots(mount).filter_map(move |slot| Some((mount, mount.volume_of_slot(slot)?))))
}

/// The warnings about the volumes of `spec` that need only the state after an apply.
pub(crate) fn after_apply(after: &State, spec: &Specification) -> Warnings {
    let with_policy = local_mounts(spec).filter(|(mount, _)| mount.backup.is_some());
    let delayed = with_policy.filter_map(|(_, name)| {
        let until = after.volume_named(&spec.namespace, &name)?.retention.as_ref()?.pending_until?.whole_seconds();
        Some(format!("volume '{name}' keeps its backups as before until {until}; `ring backup delete` frees their space earlier"))
    });
    let rivals = local_mounts(spec).filter_map(|(mount, name)| rival_policy(after, spec, mount, &name));
    Warnings::of(WarningKind::Backup, delayed.chain(rivals))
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
