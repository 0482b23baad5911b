//! Simulates how an agent and its runtime mount data, protect it and delete it.

use std::collections::BTreeSet;

use ring_agent::{Assignment, Desired, Phase};
use ring_runtime::Observed;
use ring_types::{Goal, InstanceId, InstanceState};

use super::super::data::{IMAGE_WITH_VOLUME, Mount, Storage};
use super::super::network::Grant;
use super::super::run::{Mutation, Sim};
use super::{Agent, InstanceEntry};

/// The storage that a grant requires does not exist.
pub(super) struct MissingData;

impl Sim {
    /// Finds or creates the storage of a new container.
    pub(super) fn mount(&mut self, node: usize, assignment: &Assignment, grant: &Grant) -> Result<Option<Mount>, MissingData> {
        let anonymous = || grant.slot_volume.clone().unwrap_or_else(|| assignment.instance.to_string());
        let of_image = (assignment.spec.name.as_str() == IMAGE_WITH_VOLUME).then(|| Storage::Anonymous(anonymous()));
        let Some(storage) = Storage::of(&assignment.spec).or(of_image) else { return Ok(None) };
        let must_exist = (grant.is_used || grant.slot_volume.is_some()) && !self.mutated(Mutation::RecreateMissingData);
        let disk = &mut self.agents[node].machine.disk;
        if must_exist && !disk.contains_key(&storage) {
            return Err(MissingData);
        }
        let content = *disk.entry(storage.clone()).or_insert_with(|| self.data.new_content());
        Ok(Some(Mount { storage, content }))
    }

    /// Deletes the anonymous volumes that no container uses and no slot keeps.
    pub(super) fn delete_unkept_volumes(&mut self, node: usize) {
        let agent = &mut self.agents[node];
        let Some(kept) = agent.kept_volumes.as_ref().filter(|_| agent.machine.engine_answers()) else { return };
        if agent.machine.disk.is_empty() {
            return;
        }
        // An instance whose container has vanished may still report its volume.
        let recorded = agent.ledger.values().filter(|record| record.phase < Phase::Removed).map(|record| &record.volumes);
        let unrecorded = agent.known.iter().filter(|(id, _)| agent.ledger.get(id).is_none_or(|r| r.phase < Phase::Removed));
        let in_memory = unrecorded.filter_map(|(_, known)| known.volatile.volumes.as_ref());
        let mut needed: BTreeSet<String> = recorded.chain(in_memory).flat_map(|volumes| volumes.values().cloned()).collect();
        needed.extend(agent.runtime.values().flat_map(|container| container.anonymous_volumes().into_values()));
        let is_needed = |name| needed.contains(name) || kept.contains(name);
        let unneeded =
            agent.machine.disk.keys().filter(|storage| matches!(storage, Storage::Anonymous(name) if !is_needed(name)));
        for storage in unneeded.cloned().collect::<Vec<_>>() {
            agent.machine.disk.remove(&storage);
        }
    }
}

impl Agent {
    /// Returns true if an instance with data has to wait for an instance that the cluster has given up.
    pub(super) fn has_other_writer(&self, instance: InstanceId) -> bool {
        let Some(own) = self.runtime.get(&instance).filter(|container| container.mount.is_some()) else { return false };
        let is_given_up = |other: &InstanceEntry| match &other.desired {
            Desired::Unknown => false,
            Desired::Unassigned => true,
            // In the simulation, only the versions of one name share data.
            Desired::Assigned(old) => {
                old.state >= InstanceState::Lost && (old.goal != Goal::Run || old.spec.name == own.spec.name)
            }
        };
        let may_run = |id: &InstanceId, other: &InstanceEntry| match (self.ledger.get(id).map(|r| r.phase), &other.observed) {
            _ if other.volatile.process_ended => false,
            (_, Some(Observed::Running { .. })) | (None | Some(Phase::Starting | Phase::Started), None) => true,
            _ => false,
        };
        self.known.iter().any(|(id, other)| *id != instance && is_given_up(other) && may_run(id, other))
    }
}
