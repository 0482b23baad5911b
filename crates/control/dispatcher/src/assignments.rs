//! The assignments that an agent session sends: first all of them, then changes.

use std::collections::{BTreeMap, BTreeSet};

use ring_proto::Wire;
use ring_proto::agent::v1::{Assignment, Assignments, KeptVolumes};
use ring_proto::state::v1 as wire;
use ring_state::{Instance, RowKey, State};
use ring_types::{DeploymentId, Generation, Goal, InstanceId, InstanceState, NodeId};
use uuid::Uuid;

use super::log_search::namespace_key;

/// The assignments that a session has sent to its node.
pub(super) struct AssignmentSet {
    node: NodeId,
    instances: BTreeMap<InstanceId, Generation>,
    /// New instances that wait for a ticket of the claim window.
    unsent: BTreeSet<InstanceId>,
    /// Instances whose assignments had no image digest and can still get one, sorted by deployment.
    without_digest: BTreeSet<(DeploymentId, InstanceId)>,
    /// Instances whose containers the node keeps for their files. An instance on another node can end that.
    holding_files: BTreeSet<InstanceId>,
    /// The last list of anonymous volumes that the node has received.
    kept_volumes: Option<KeptVolumes>,
}

impl AssignmentSet {
    pub(super) fn new(node: NodeId) -> Self {
        Self {
            node,
            instances: BTreeMap::new(),
            unsent: BTreeSet::new(),
            without_digest: BTreeSet::new(),
            holding_files: BTreeSet::new(),
            kept_volumes: None,
        }
    }

    /// Returns all assignments of the node. The agent removes instances that are not in this list.
    pub(super) fn complete(&mut self, state: &State) -> Assignments {
        self.instances.clear();
        self.unsent.clear();
        self.without_digest.clear();
        self.holding_files.clear();
        let mut jobs = BTreeSet::new();
        let assignments = state.instances_on(self.node).filter_map(|i| self.add(state, i, &mut jobs)).collect();
        self.kept_volumes = None;
        let kept_volumes = self.changed_volumes(state);
        Assignments { revision: state.revision().0, complete: true, assignments, kept_volumes, ..Assignments::default() }
    }

    /// Returns the anonymous volumes that the node has to keep, unless it has this list already.
    fn changed_volumes(&mut self, state: &State) -> Option<KeptVolumes> {
        let names = state.kept_volumes(self.node).into_iter().map(str::to_owned).collect();
        let current = KeptVolumes { names };
        (self.kept_volumes.as_ref() != Some(&current)).then(|| self.kept_volumes.insert(current).clone())
    }

    /// Returns the assignments that changed with these rows, or None without a change for the node. New instances wait for
    /// [`Self::take_unsent`].
    pub(super) fn change(&mut self, state: &State, keys: &BTreeSet<RowKey>) -> Option<Assignments> {
        let mut message = Assignments { revision: state.revision().0, ..Assignments::default() };
        let resolved = keys.iter().filter_map(|key| self.newly_resolved(state, key)).flatten();
        let changed = keys.iter().filter_map(|key| if let RowKey::Instance(id) = key { Some(*id) } else { None });
        let all: BTreeSet<InstanceId> = resolved.chain(changed).collect();
        let mut jobs = BTreeSet::new();
        for id in all {
            self.unsent.remove(&id);
            match state.instance(id).filter(|i| i.node == self.node) {
                // Only a new instance that should run waits for the claim window, because only it causes a claim.
                Some(instance) if instance.goal == Goal::Run && !self.instances.contains_key(&id) => {
                    self.unsent.insert(id);
                }
                Some(instance) if self.is_changed(state, instance) => {
                    message.assignments.extend(self.add(state, instance, &mut jobs));
                }
                Some(instance) if instance.state >= InstanceState::Starting => {
                    self.without_digest.remove(&(instance.deployment, id));
                }
                Some(_) => {}
                None if self.instances.remove(&id).is_some() => {
                    self.holding_files.remove(&id);
                    self.without_digest.retain(|(_, instance)| *instance != id);
                    message.removed.push(id.to_string());
                }
                None => {}
            }
        }
        // The state can be newer than the keys. So each removal checks the list, which must arrive no later than the goal.
        let removes = !message.removed.is_empty() || message.assignments.iter().any(|one| one.goal == goal_number(Goal::Remove));
        if removes || keys.iter().any(|key| matches!(key, RowKey::SlotHome(_))) {
            message.kept_volumes = self.changed_volumes(state);
        }
        (!message.assignments.is_empty() || !message.removed.is_empty() || message.kept_volumes.is_some()).then_some(message)
    }

    pub(super) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Returns the assignments of the new instances, or None if all of them were deleted.
    pub(super) fn take_unsent(&mut self, state: &State) -> Option<Assignments> {
        let unsent = std::mem::take(&mut self.unsent);
        let mut jobs = BTreeSet::new();
        let assignments: Vec<_> = unsent.into_iter().filter_map(|id| self.add(state, state.instance(id)?, &mut jobs)).collect();
        (!assignments.is_empty()).then(|| Assignments { revision: state.revision().0, assignments, ..Assignments::default() })
    }

    /// Returns the instances that wait for the image digest of a changed deployment.
    fn newly_resolved(&self, state: &State, key: &RowKey) -> Option<Vec<InstanceId>> {
        let RowKey::Deployment(deployment) = key else { return None };
        state.pinned_image_digest(*deployment)?;
        let waiting = self.without_digest.range((*deployment, InstanceId(Uuid::nil()))..).take_while(|(of, _)| of == deployment);
        Some(waiting.map(|(_, instance)| *instance).collect())
    }

    fn is_changed(&self, state: &State, instance: &Instance) -> bool {
        let waits = self.without_digest.contains(&(instance.deployment, instance.id));
        self.instances.get(&instance.id) != Some(&instance.generation)
            || self.holding_files.contains(&instance.id) != holds_files(state, instance)
            || (waits && state.pinned_image_digest(instance.deployment).is_some())
    }

    fn add(&mut self, state: &State, instance: &Instance, jobs: &mut BTreeSet<DeploymentId>) -> Option<Assignment> {
        self.instances.insert(instance.id, instance.generation);
        let assignment = assignment(state, instance, jobs)?;
        if assignment.holds_files {
            self.holding_files.insert(instance.id);
        } else {
            self.holding_files.remove(&instance.id);
        }
        let waits = assignment.image_digest.is_none() && instance.state < InstanceState::Starting;
        let place = (instance.deployment, instance.id);
        if waits {
            self.without_digest.insert(place);
        } else {
            self.without_digest.remove(&place);
        }
        Some(assignment)
    }
}

/// `jobs` contains the parallel jobs whose specification is already in the message. A copy for each index could exceed the size
/// limit of a message.
fn assignment(state: &State, instance: &Instance, jobs: &mut BTreeSet<DeploymentId>) -> Option<Assignment> {
    let deployment = state.deployment(instance.deployment)?;
    let sources =
        if instance.state < InstanceState::Starting { state.file_sources(deployment, instance.slot) } else { Vec::new() };
    Some(Assignment {
        instance_id: instance.id.to_string(),
        generation: instance.generation.0,
        deployment_id: instance.deployment.to_string(),
        spec: (deployment.spec.parallel.is_none() || jobs.insert(deployment.id)).then(|| deployment.spec.to_wire()),
        goal: goal_number(instance.goal),
        state: u32::from(instance.state.number()),
        slot: instance.slot,
        attempt: instance.attempt,
        linger_ms: instance.shutdown_delay(&deployment.spec).0,
        image_digest: state.pinned_image_digest(instance.deployment).map(str::to_owned),
        exact_image: deployment.exact_image,
        hold: instance.hold,
        host_suffix: instance.host_suffix.map(|suffix| suffix.0),
        holds_files: holds_files(state, instance),
        file_sources: sources.iter().filter(|one| one.node == instance.node).map(|one| one.id.to_string()).collect(),
        gpus: instance.gpus.clone(),
        network_address: instance.network_address.map(u32::from),
        namespace_key: state.namespace(&deployment.spec.namespace).map(|namespace| namespace_key(namespace)),
        schedule: deployment.run.as_ref().map_or_default(|_| deployment.manifest_name().to_string()),
    })
}

/// Other goals keep the container anyway.
fn holds_files(state: &State, instance: &Instance) -> bool {
    instance.goal == Goal::Remove && state.holds_files(instance)
}

const fn goal_number(goal: Goal) -> i32 {
    (match goal {
        Goal::Run => wire::Goal::Run,
        Goal::Stop => wire::Goal::Stop,
        Goal::Remove => wire::Goal::Remove,
    }) as i32
}

#[cfg(test)]
mod tests;
