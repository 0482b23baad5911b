//! Updates a worker whose slots have data. The versions of a slot must not overlap, and the other slots keep the service up:
//!
//! 1. The planner creates the new instance of one slot on hold, on the node with its data.
//! 2. When that instance is prepared, the old one of the same slot stops.
//! 3. When the old one has ended, the new one starts. The next slot follows when it is ready.
//!
//! A failed update returns its slots to the old version in the same way, one at a time.

use ring_state::{Deployment, Instance, State, may_start};
use ring_types::{Goal, InstanceId, StopCause};

use super::hold;
use crate::deployment::{DeploymentPlanner, NewInstance, PlacementMode, view};

/// Returns true if an instance of any version receives the requests of a slot, as far as ring can see.
fn is_served(state: &State, worker: &Deployment, slot: u32) -> bool {
    let mut versions = state.deployments_named(&worker.spec.namespace, &worker.spec.name);
    versions.any(|version| state.instances_of_slot(version.id, slot).any(|i| state.serves(i, version) && state.is_reachable(i)))
}

/// Returns true if the new version has taken over a slot, or is about to.
fn is_taken(state: &State, child: &Deployment, slot: u32) -> bool {
    let has_taken = |i: &Instance| i.goal < Goal::Remove && (!i.hold || (i.prepared && i.state.is_live()));
    state.instances_of_slot(child.id, slot).any(|i| has_taken(i))
}

impl DeploymentPlanner<'_, '_> {
    /// Removes the missing instances whose data another version uses. For the new version, it sorts them instead.
    pub(crate) fn select_slots(&self, missing: &mut Vec<NewInstance>) {
        let (state, worker) = (self.state, self.deployment);
        let has_data = worker.spec.data_folders().next().is_some() || state.has_slot_data(worker);
        let mut versions = state.deployments_named(&worker.spec.namespace, &worker.spec.name);
        if has_data && state.protects_data() && versions.any(|other| self.placer.has_created(other.id)) {
            // The rules for writers see only stored instances. The new instance of the other version causes another plan.
            missing.clear();
        } else if worker.is_rolling_out() && worker.replaces_by_slot() {
            // Slots that are down come first. If one cannot start, the update fails before it has stopped a healthy instance.
            missing.sort_by_cached_key(|one| is_served(state, worker, one.slot));
        } else if !self.creates_on_hold() {
            let child = state.child_of(worker).filter(|child| child.replaces_by_slot());
            missing.retain(|one| {
                state.slot_writers(worker, one.slot).next().is_none()
                    && !child.is_some_and(|child| is_taken(state, child, one.slot))
            });
        }
    }

    /// Lets the next instance of the new version wait on hold while an old one uses its data.
    pub(crate) fn hold_for_writer(&mut self, slot: u32) {
        if self.deployment.is_rolling_out()
            && self.deployment.replaces_by_slot()
            && let Some(writer) = self.state.slot_writers(self.deployment, slot).next()
        {
            self.placement = PlacementMode::OnHold { evicted: Some(writer) };
        }
    }

    /// Stops the instance of this deployment whose slot the new version has prepared.
    pub(crate) fn stop_for_prepared_slot(&mut self, child: &Deployment) {
        let state = self.state;
        let Some(held) = hold::held_instance(state, child).filter(|held| held.prepared) else { return };
        let versions = state.deployments_named(&child.spec.namespace, &child.spec.name);
        let has_unstoppable = versions.flat_map(|d| state.instances_of(d.id)).any(|i| may_start(i) && !state.is_reachable(i));
        if has_unstoppable || !state.is_reachable(held) || self.is_new_leader() {
            return;
        }
        for old in self.views.iter_mut().filter(|view| view.slot == held.slot && view.is_live()) {
            view::set_goal(old, Goal::Remove, StopCause::MakesRoom, self.out);
        }
    }

    /// Returns the ready instances of a failed or cancelled update that keep running. One more stops whenever all slots are ready.
    pub(crate) fn retained_slots(&self, parent: &Deployment) -> Vec<InstanceId> {
        let (state, slots) = (self.state, parent.desired_replicas());
        let serving = self.views.iter().filter(|view| view.goal == Goal::Run && view.slot < slots);
        let serving = serving.filter_map(|view| view.record).filter(|record| state.serves(record, self.deployment));
        let mut retained: Vec<InstanceId> = serving.map(|record| record.id).collect();
        // A newer update takes the slots over itself.
        if parent.stopped {
            retained.clear();
        } else if state.child_of(parent).is_none() && (0..slots).all(|slot| is_served(state, parent, slot)) {
            retained.pop();
        }
        retained
    }
}
