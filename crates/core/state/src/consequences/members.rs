//! Fewer replicas of a worker with a primary. Its program elects that primary, and ring cannot tell it that members leave for good.

use ring_types::ConsequenceKind::DataHidden;
use ring_types::{Consequence, MountSpec};

use super::succession::Succession;
use crate::commands::refusal::name_of;

/// The remaining members can lack the newest writes if the primary leaves, or if they are no majority.
pub(super) fn of_fewer_members(step: &Succession<'_>) -> Option<Consequence> {
    let (old, new) = (step.old, step.new);
    let has_data = old.spec.volumes.iter().any(MountSpec::holds_data);
    if old.spec.primary.is_none() || !has_data || old.spec.every_node || new.spec.every_node {
        return None;
    }
    let (members, left) = (members_before(step), new.desired_replicas());
    // No replicas are a stop, which keeps all members.
    if left == 0 || left >= members {
        return None;
    }
    if left <= members / 2 {
        let loss = format!("{left} of {members} members are no majority, so they can lack the newest data, and accept no writes");
        return Some(step.consequence(DataHidden, loss, format!("keep at least {} replicas", members / 2 + 1)));
    }
    let slot = step.before.primary_of(old).map(|primary| primary.slot).filter(|slot| *slot >= left)?;
    let name = name_of(&old.spec);
    let loss = format!("its primary in slot {slot} would be removed, and can have data that the others lack");
    Some(step.consequence(DataHidden, loss, format!("let another member take over first, with `ring stop {name} --slot {slot}`")))
}

/// A worker that was scaled to zero still has the volumes of its members.
fn members_before(step: &Succession<'_>) -> u32 {
    let spec = &step.old.spec;
    let has_volume = |slot: &u32| {
        let mut names = spec.volumes.iter().filter(|mount| mount.per_replica).filter_map(|mount| mount.volume_of_slot(*slot));
        names.any(|name| step.before.volume_named(&spec.namespace, &name).is_some_and(|volume| volume.used))
    };
    match step.old.desired_replicas() {
        0 => (0..u32::MAX).take_while(has_volume).count() as u32,
        replicas => replicas,
    }
}
