//! Records which work has finished, and with which data. Format 6 stored neither.

use std::sync::Arc;

use ring_state::{Command, Deployment, Release, ReleaseMember, Reply, Row, State};
use ring_types::{DeploymentStatus, VolumeId};
use uuid::Uuid;

use crate::migrate::steps::Replayed;

/// No volume has this identity.
const FORMER_DATA: VolumeId = VolumeId(Uuid::max());

pub(super) fn record_data(state: &mut State) {
    for old in state.deployments().filter(|one| one.status == DeploymentStatus::Completed).cloned().collect::<Vec<_>>() {
        let mut new = Deployment::clone(&old);
        new.membership.data = state.data_of(&old, &[]);
        let ended_at = old.exit.as_ref().map(|exit| exit.finished_at);
        for volume in state.volumes_in(&old.spec.namespace).filter(|volume| volume.lineage.reset_at > ended_at) {
            let places = new.membership.data.values_mut().filter(|identity| Some(**identity) == volume.lineage.content);
            places.for_each(|identity| *identity = FORMER_DATA);
        }
        if new != *old {
            state.put_migrated(Row::Deployment(Arc::new(new)));
        }
    }
}

/// The record of an earlier version is gone. It counts as completed if the name has no version that shows it to be a server, because
/// a rollback that omits a server destroys nothing.
pub(super) fn mark_completed(state: &mut State) {
    let was_step = |state: &State, member: &ReleaseMember| {
        let current = state.deployment_named(&member.spec.namespace, &member.spec.name);
        member.spec.may_be_step() && current.is_none_or(|current| current.is_completed_worker())
    };
    for old in state.releases().cloned().collect::<Vec<_>>() {
        let mut new = Release::clone(&old);
        for member in &mut new.members {
            member.completed |= was_step(state, member);
        }
        state.put_migrated(Row::Release(Arc::new(new)));
    }
    for old in state.deployments().filter(|one| one.is_completed_worker()).cloned().collect::<Vec<_>>() {
        let mut new = Deployment::clone(&old);
        if let Some(previous) = new.previous.as_mut().filter(|previous| previous.spec.may_be_step()) {
            Arc::make_mut(previous).completed = true;
            state.put_migrated(Row::Deployment(Arc::new(new)));
        }
    }
}

/// The old rules also pruned the jobs of releases and dependents, and later entries can create them again.
pub(super) fn prune_as_before(entry: &Replayed<'_>, state: &mut State) {
    let (Command::Prune { namespace, .. }, Reply::Deleted(_)) = (entry.command(), &entry.applied.reply) else { return };
    let is_idle = |one: &Deployment| state.instances_of(one.id).all(|instance| !instance.state.is_live());
    let kept = state.deployments_in(namespace).filter(|one| one.is_finished_work() && is_idle(one));
    for old in kept.cloned().collect::<Vec<_>>() {
        let deleted = Deployment { deleting: true, status: DeploymentStatus::Deleted, ..Deployment::clone(&old) };
        state.put_migrated(Row::Deployment(Arc::new(deleted)));
    }
}
