//! Updates a worker with data or with `order: stop_first`. The versions of a slot must not overlap, and the other slots keep the
//! service up:
//!
//! 1. The planner creates the new instance of a slot on hold, on the node with its data.
//! 2. When that instance is prepared, the old one of the same slot stops.
//! 3. When the old one has ended, the new one starts. The next slot follows when it is ready.
//!
//! `update.parallelism` slots take these steps at the same time. A failed update returns its slots to the old version in the
//! same way.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_state::{Deployment, Instance, State, Strategy, may_start};
use ring_types::{Goal, InstanceId, InstanceState, StopCause};

use super::pairs::{OtherVersions, SlotUse};
use super::ready_slots;
use crate::deployment::{DeploymentPlanner, NewInstance, PlacementMode, view};

/// Returns true if the new version has taken over a slot, or is about to.
fn is_taken(state: &State, child: &Deployment, slot: u32) -> bool {
    let has_taken = |i: &Instance| i.goal < Goal::Remove && (!i.hold || (i.prepared && i.state.is_live()));
    state.instances_of_slot(child.id, slot).any(|i| has_taken(i))
}

/// Returns true if an old instance is about to create the anonymous volumes of a slot, which a restart must continue with. A new
/// instance would be prepared with other volumes until the old one has reported them.
fn awaits_volumes(state: &State, worker: &Deployment, slot: u32) -> bool {
    let shares_volumes =
        |old: &Instance| state.deployment(old.deployment).is_some_and(|d| d.volume_owner() == worker.volume_owner());
    state.keeps_anonymous_volumes(worker)
        && state.volume_home(worker, slot).is_none_or(|home| home.volumes.is_empty())
        && state.slot_writers(worker, slot).any(|old| old.state < InstanceState::Running && shares_volumes(old))
}

impl DeploymentPlanner<'_, '_> {
    /// Removes the missing instances whose data another version uses. For the new version, it sorts them instead.
    pub(crate) fn select_slots(&mut self, missing: &mut Vec<NewInstance>) {
        let (state, worker) = (self.state, self.deployment);
        let has_data = worker.spec.data_folders().next().is_some() || state.has_slot_data(worker);
        let versions = || state.deployments_named(&worker.spec.namespace, &worker.spec.name);
        let is_paired = has_data || versions().any(|version| version.has_open_slot_update());
        if is_paired && versions().any(|other| self.placer.has_created(other.id)) {
            // The rules for writers see only stored instances. The new instance of the other version causes another plan.
            missing.clear();
        } else if worker.is_rolling_out() && worker.has_strategy(Strategy::BySlot) {
            // Slots that are down come first. If one cannot start, the update fails before it has stopped a healthy instance.
            self.hold_back_primary(missing);
            let restarts = |one: &NewInstance| one.restart && state.slot_writers(worker, one.slot).next().is_none();
            missing.sort_by_cached_key(|one| (state.is_served(worker, one.slot), !restarts(one)));
            let down = missing.partition_point(|one| !state.is_served(worker, one.slot));
            // Members without a quorum become ready only together. Later, a slot can be down because of this version, so only
            // those that have crashed start beside the unready ones.
            if worker.spec.has_replica_volumes() {
                let together = if self.views.is_empty() { down } else { missing.iter().filter(|one| restarts(one)).count() };
                self.max_new = self.max_new.map(|limit| limit.max(together as u32));
            }
            let limit = self.max_new.map_or(usize::MAX, |limit| (limit as usize).saturating_sub(self.slots_in_backoff(missing)));
            missing.truncate(down.max(limit).min(self.max_new.map_or(usize::MAX, |limit| limit as usize)));
            missing.retain(|one| !awaits_volumes(state, worker, one.slot));
        } else if !self.creates_on_hold() {
            let child = state.child_of(worker).filter(|child| child.has_strategy(Strategy::BySlot));
            missing.retain(|one| {
                state.slot_writers(worker, one.slot).next().is_none()
                    && !child.is_some_and(|child| is_taken(state, child, one.slot))
            });
        } else if worker.spec.keep_anonymous {
            missing.retain(|one| !awaits_volumes(state, worker, one.slot));
        }
    }

    /// The primary comes last, when the new version is ready in all other slots. So an update costs one handover, and a version
    /// that does not work costs none.
    fn hold_back_primary(&self, missing: &mut Vec<NewInstance>) {
        let (state, worker) = (self.state, self.deployment);
        let is_old = |primary: &&Arc<Instance>| primary.deployment != worker.id && primary.goal == Goal::Run;
        let Some(primary) = state.primary_of(worker).filter(is_old) else { return };
        let ready = ready_slots(state, worker, self.when());
        if state.wanted_slots(worker).iter().any(|slot| *slot != primary.slot && !ready.contains(slot)) {
            missing.retain(|one| one.slot != primary.slot);
        }
    }

    /// Counts the slots that are down until their new instance restarts. They count for the parallelism, because a version that
    /// crashes would otherwise stop all old instances.
    fn slots_in_backoff(&self, missing: &[NewInstance]) -> usize {
        let ended = self.views.iter().filter(|view| view.has_ended() && view.goal < Goal::Remove);
        let mut slots: BTreeSet<u32> = ended.map(|view| view.slot).collect();
        let live = self.views.iter().filter(|view| view.is_live()).map(|view| view.slot);
        for slot in live.chain(missing.iter().map(|one| one.slot)) {
            slots.remove(&slot);
        }
        slots.into_iter().filter(|slot| !self.state.is_served(self.deployment, *slot)).count()
    }

    /// Lets the next instance of the new version wait on hold while an old one uses its slot.
    pub(crate) fn hold_for_writer(&mut self, slot: u32) {
        let (state, worker) = (self.state, self.deployment);
        if worker.is_rolling_out() && worker.has_strategy(Strategy::BySlot) {
            self.placement = match state.slot_writers(worker, slot).next() {
                Some(writer) => PlacementMode::OnHold { evicted: Some(writer) },
                None => PlacementMode::BestNode,
            };
        }
    }

    /// Stops the instances of this deployment whose slots the new version has prepared.
    pub(crate) fn stop_for_prepared_slots(&mut self, child: &Deployment) {
        let state = self.state;
        let is_prepared =
            |i: &Instance| i.hold && i.prepared && i.goal == Goal::Run && i.state.is_live() && state.is_reachable(i);
        let prepared = state.instances_of(child.id).filter(|i| is_prepared(i) && state.is_replica(child, i.slot));
        let prepared: BTreeSet<u32> = prepared.flat_map(|i| state.replaced_slots(child, i.slot)).collect();
        if prepared.is_empty() {
            return;
        }
        let versions = state.deployments_named(&child.spec.namespace, &child.spec.name);
        let has_unstoppable = versions.flat_map(|d| state.instances_of(d.id)).any(|i| may_start(i) && !state.is_reachable(i));
        // With `replicas: all`, no instance depends on one of another node.
        if (has_unstoppable && !child.spec.every_node) || self.is_new_leader() {
            return;
        }
        let mut spare = state.spare_members(child);
        for old in self.views.iter_mut().filter(|view| prepared.contains(&view.slot) && view.is_live()) {
            let is_down = |slot: &u32| *slot != old.slot && !state.is_served(child, *slot);
            if state.primary_of(child).is_some_and(|primary| primary.id == old.id)
                && state.wanted_slots(child).iter().any(is_down)
            {
                continue;
            }
            if state.is_served(child, old.slot) {
                let Some(left) = spare.checked_sub(1) else { continue };
                spare = left;
            }
            view::set_goal(old, Goal::Remove, StopCause::MakesRoom, self.out);
        }
    }

    /// Returns the ready instances of a failed or cancelled update that keep running. The others stop, until as many slots are
    /// down as the parallelism of the old version allows.
    pub(crate) fn retained_slots(&self, parent: &Deployment) -> Vec<InstanceId> {
        let (state, update, slots) = (self.state, self.deployment, self.state.required_replicas(parent));
        if parent.stopped {
            return Vec::new();
        }
        // With data, an instance above the replicas replaces no other one.
        let has_data = state.has_slot_data(parent) || state.has_slot_data(update);
        let counts =
            |i: &Instance, version: &Deployment| state.serves(i, version) && (state.wants_slot(parent, i.slot) || !has_data);
        let running = self.views.iter().filter(|view| view.goal == Goal::Run).filter_map(|view| view.record);
        let mut retained: Vec<&Instance> = running.filter(|record| counts(record, update)).collect();
        let versions = || state.deployments_named(&parent.spec.namespace, &parent.spec.name);
        let has_newer_update = state.child_of(parent).is_some();
        // Several ended updates would stop their instances in the same plan, so the one with the lowest id begins.
        let comes_first = |other: &Deployment| {
            let has_ended = other.parent == Some(parent.id) && !other.is_rolling_out();
            let returns_slots = has_ended && (has_newer_update || other.has_strategy(Strategy::BySlot));
            other.id < update.id && returns_slots && state.instances_of(other.id).any(|i| counts(i, other))
        };
        if !versions().any(|other| comes_first(other)) {
            let ready_of = |d: &Deployment| state.instances_of(d.id).filter(|i| counts(i, d) && state.is_reachable(i)).count();
            let ready: usize = versions().map(|version| ready_of(version) + state.completed_count(version) as usize).sum();
            // A newer update takes the slots over itself, and an old version that has failed fills none.
            let keeps_all = has_newer_update || state.is_final(parent);
            let may_be_down = if keeps_all { 0 } else { parent.update_parallelism() as usize };
            let stopping = (ready + may_be_down).saturating_sub(slots as usize);
            let others = OtherVersions::of(state, update);
            let is_surplus = |i: &Instance| !state.wants_slot(parent, i.slot) || others.usage(i.slot) == SlotUse::Served;
            retained.sort_by_key(|i| (is_surplus(i), i.primary_since.is_none(), i.slot));
            retained.truncate(retained.len().saturating_sub(stopping));
        }
        retained.into_iter().map(|record| record.id).collect()
    }
}
