//! Finds the instances that mount a volume or an upload.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_runtime::StoredVolume;
use ring_types::{Goal, InstanceId, InstanceState, MountSpec, Name, Permission, RuntimeKind, Specification};

use super::{InstanceEntry, Instances, State};
use crate::data::freezer::FreezeState;
use crate::data::uploads::uploads;
use crate::instance::desired::{Assignment, Desired};
use crate::instance::mailbox::Presence;
use crate::short_id::short_id;

impl Instances {
    /// The instances that may run and write to a volume. Fails while they are uncertain, or one of them stops.
    pub(crate) fn writers_of(&self, volume: &StoredVolume, runtime: RuntimeKind) -> Result<BTreeSet<InstanceId>, String> {
        let state = self.state();
        if !state.complete || !state.listed.contains(&runtime) {
            return Err("the agent does not know all its instances yet: try again".into());
        }
        let mut writers = BTreeSet::new();
        for (id, entry) in state.may_run(runtime) {
            let Desired::Assigned(assignment) = &entry.desired else {
                return Err(format!(
                    "instance {} is not assigned here, but may still write: try again after its stop",
                    short_id(*id)
                ));
            };
            if mounts(assignment, volume).any(|mount| mount.permission == Permission::ReadWrite) {
                if entry.mailbox.freeze.is_stopping() {
                    return Err(format!("instance {} is stopping, and may still write: try again after its stop", short_id(*id)));
                }
                writers.insert(*id);
            }
        }
        Ok(writers)
    }

    /// The instances of a deployment that mount a volume, may run, and have the goal to run.
    pub(crate) fn users_of(
        &self,
        volume: &StoredVolume,
        runtime: RuntimeKind,
        deployment: &str,
    ) -> Vec<(InstanceId, Arc<Specification>)> {
        let uses = |one: &Assignment| {
            one.goal == Goal::Run && one.spec.name.as_str() == deployment && mounts(one, volume).next().is_some()
        };
        let state = self.state();
        let users = state.may_run(runtime).filter_map(|(id, entry)| match &entry.desired {
            Desired::Assigned(one) if uses(one) => Some((*id, Arc::clone(&one.spec))),
            _ => None,
        });
        users.collect()
    }

    /// The specifications of all instances that may need their mounts. None while one of them is unknown.
    pub(crate) fn specifications(&self) -> Option<Vec<Arc<Specification>>> {
        let (state, mut found) = (self.state(), Vec::new());
        for entry in state.entries.values() {
            match (&entry.desired, entry.mailbox.presence()) {
                (_, Presence::Cleared | Presence::Removed) | (Desired::Unassigned, Presence::Stopped) => {}
                (Desired::Assigned(assignment), _) => found.push(Arc::clone(&assignment.spec)),
                _ => return None,
            }
        }
        state.complete.then_some(found)
    }

    /// The references of the uploads that the running and starting instances of a namespace merge into volumes.
    pub(crate) fn current_uploads(&self, namespace: &Name) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        for entry in self.state().entries.values() {
            if let Desired::Assigned(one) = &entry.desired
                && one.spec.namespace == *namespace
                && one.goal == Goal::Run
                && one.state < InstanceState::Lost
                && !entry.mailbox.has_exited()
            {
                let merged = uploads(&one.spec).into_iter().filter(|(_, mount, _)| !mount.is_plain_upload());
                found.extend(merged.map(|(_, _, upload)| upload.image.clone()));
            }
        }
        found
    }

    pub(crate) fn freeze_state(&self, instance: InstanceId) -> Arc<FreezeState> {
        self.state().entries.get(&instance).map_or_default(|entry| Arc::clone(&entry.mailbox.freeze))
    }
}

impl State {
    fn may_run(&self, runtime: RuntimeKind) -> impl Iterator<Item = (&InstanceId, &InstanceEntry)> {
        self.entries.iter().filter(move |(_, entry)| {
            entry.mailbox.presence() == Presence::MayRun && entry.mailbox.runtime().is_none_or(|kind| kind == runtime)
        })
    }
}

fn mounts<'a>(assignment: &'a Assignment, volume: &'a StoredVolume) -> impl Iterator<Item = &'a MountSpec> {
    assignment.spec.volumes.iter().filter(|mount| {
        assignment.spec.namespace == volume.namespace && mount.volume_of_slot(assignment.slot).as_ref() == Some(&volume.name)
    })
}
