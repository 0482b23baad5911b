//! Frees capacity for rolling updates of workers with published ports, reserved resources, host folders or `max_per_node`. Both
//! versions cannot always run on the same node.
//!
//! If a node accepts the next new instance, this instance starts first, as in every rolling update. Otherwise one old instance
//! stops first, if this frees enough capacity. The planner checks all nodes for each decision and stores nothing.

use ring_state::{Deployment, Instance, State, Strategy, may_run};
use ring_types::{Condition, Goal, StopCause};

use crate::deployment::{DeploymentPlanner, PlacementMode, dependencies, predecessor, references, view};
use crate::placement::{InstanceCounts, Placer};
use crate::update::pairs::OtherVersions;
use crate::update::{RolloutProgress, hold};

/// What the next instance of a new version needs.
#[derive(Clone, Copy)]
pub(crate) enum CapacityNeed<'a> {
    /// A node accepts the instance now.
    Satisfied,
    /// An instance is already stopping. Its end may free enough capacity.
    Wait,
    /// This instance has to stop first.
    Stop(&'a Instance),
    /// The end of one instance is not enough.
    Unavailable,
}

/// Returns true if an old instance may have to stop before a new one can start.
pub(crate) fn may_need_capacity(deployment: &Deployment) -> bool {
    let spec = &deployment.spec;
    let needs_whole_units = !spec.ports.is_empty() || spec.placement.max_per_node.is_some() || spec.gpus() > 0;
    needs_whole_units || spec.resources.reserved() != Default::default() || spec.data_folders().next().is_some()
}

/// Returns true if the next instance can be prepared while `evicted` still runs. A prepared container already has its GPUs,
/// and the state machine lends it only the capacity of its parent.
fn can_prepare(child: &Deployment, evicted: &Instance) -> bool {
    child.spec.gpus() == 0 && child.parent == Some(evicted.deployment)
}

/// Returns true if the new version needs another instance and nothing but capacity can prevent it.
fn needs_next_instance(state: &State, child: &Deployment, progress: RolloutProgress, placer: &Placer<'_>) -> bool {
    let short = progress.unready == 0 && progress.ready < child.desired_replicas();
    // With more instances than replicas, a surplus one is about to stop, and may free enough capacity.
    let may_grow = state.surge(&child.spec.namespace, &child.spec.name).is_none_or(|free| free >= child.update_parallelism());
    short
        && may_grow
        && !placer.has_created(child.id)
        && !child.conditions.contains(&Condition::BackingOff)
        && !predecessor::is_running(state, child)
        && dependencies::find_unmet(state, child).is_none()
        && references::find_missing(state, child).is_none()
}

/// Returns what the next instance of `child` needs.
pub(crate) fn capacity_need<'a>(state: &'a State, child: &Deployment, placer: &mut Placer<'a>) -> CapacityNeed<'a> {
    let counts = InstanceCounts::from_views(state, &child.spec, &view::instances(state, child.id));
    let is_free =
        |slot: &u32| !state.instances_of_slot(child.id, *slot).any(|i| i.state.is_live() || i.finishes_slot(&child.spec));
    let versions = OtherVersions::of(state, child);
    let next_slot = (0..child.desired_replicas()).filter(is_free).min_by_key(|slot| versions.usage(*slot)).unwrap_or(0);
    placer.for_slot(child, next_slot, |placer| {
        if placer.fits(child, &counts) {
            return CapacityNeed::Satisfied;
        }
        let Some(others) = replaceable_instances(state, child, next_slot) else { return CapacityNeed::Wait };
        let first = others.into_iter().find(|i| placer.fits_without(child, &counts, i));
        first.map_or(CapacityNeed::Unavailable, CapacityNeed::Stop)
    })
}

/// Returns instances of other versions that may stop for the new instance of a slot, in the preferred order. None if one is already
/// stopping.
fn replaceable_instances<'a>(state: &'a State, child: &Deployment, slot: u32) -> Option<Vec<&'a Instance>> {
    let named = || state.deployments_named(&child.spec.namespace, &child.spec.name);
    let others = named().filter(|other| other.id != child.id);
    let mut others: Vec<(&Deployment, &Instance)> =
        others.flat_map(|other| state.instances_of(other.id).map(|i| (&**other, &**i))).collect();
    // An instance that was stopped before its start never runs, but it keeps its capacity until its agent confirms the stop.
    if others.iter().any(|(_, i)| i.state.is_live() && i.goal > Goal::Run && state.is_reachable(i)) {
        return None;
    }
    others.retain(|(_, i)| may_run(i));
    let serving: u32 = named().map(|one| state.serving_count(one)).sum();
    let least = state.parent_of(child).map_or(0, |parent| parent.desired_replicas().min(child.desired_replicas()));
    others.retain(|(other, i)| i.goal == Goal::Run && (serving >= least || !state.serves(i, other)));
    // Prefers instances that are not ready, then those of deleted versions, then the same slot, then the highest one.
    others.sort_by_key(|(other, i)| (state.serves(i, other), !other.deleting, i.slot != slot, std::cmp::Reverse(i.slot), i.id));
    Some(others.into_iter().map(|(_, instance)| instance).collect())
}

impl<'a> DeploymentPlanner<'a, '_> {
    /// Stops an instance of this deployment if the next new instance needs its capacity. Creates no instance that would use this
    /// capacity again.
    pub(crate) fn make_room(&mut self) {
        let (namespace, name) = (&self.deployment.spec.namespace, &self.deployment.spec.name);
        let mut named = self.state.deployments_named(namespace, name);
        let stops_first = |d: &Deployment| d.has_strategy(Strategy::BySlot) || may_need_capacity(d);
        let Some(child) = named.find(|d| d.is_rolling_out() && d.id != self.deployment.id && stops_first(d)) else {
            return;
        };
        if child.has_strategy(Strategy::AtOnce) || child.keeps_parent() {
            return;
        }
        if child.has_strategy(Strategy::BySlot) {
            self.stop_for_prepared_slots(child);
            return;
        }
        if let Some(held) = hold::held_instance(self.state, child) {
            self.make_room_for(held, child);
            return;
        }
        let progress = crate::update::progress(self.state, child, self.when());
        // Missing instances have stopped for the next new instance.
        self.stopped_for_update = progress.unready > 0 || self.placer.has_created(child.id);
        if self.is_new_leader() || !needs_next_instance(self.state, child, progress, self.placer) {
            return;
        }
        let need = capacity_need(self.state, child, self.placer);
        // The new version is planned after this one, so an old instance could take its last node and would have to stop again.
        if !matches!(need, CapacityNeed::Unavailable) {
            self.max_new = Some(0);
        }
        // If the new instance can be prepared first, the old one stops later.
        if let CapacityNeed::Stop(instance) = need
            && !can_prepare(child, instance)
            && let Some(own_view) = self.views.iter_mut().find(|view| view.id == instance.id)
        {
            view::set_goal(own_view, Goal::Remove, StopCause::MakesRoom, self.out);
        }
    }

    /// Stops an instance of this deployment when the new one on hold is prepared and needs its capacity.
    fn make_room_for(&mut self, held: &'a Instance, child: &Deployment) {
        self.stopped_for_update = true;
        if !held.prepared || self.is_new_leader() || hold::has_capacity(self.state, self.placer, held, &[]) {
            return;
        }
        let others = replaceable_instances(self.state, child, held.slot).unwrap_or_default();
        let mut on_node = others.into_iter().filter(|other| other.node == held.node);
        let first = on_node.find(|other| hold::has_capacity(self.state, self.placer, held, &[*other]));
        if let Some(own_view) = first.and_then(|first| self.views.iter_mut().find(|view| view.id == first.id)) {
            view::set_goal(own_view, Goal::Remove, StopCause::MakesRoom, self.out);
        }
    }

    /// Decides how a new version gets capacity if no node accepts its next instance. The new instance is prepared on hold where
    /// an old one has to stop, if that is possible.
    pub(crate) fn request_capacity(&mut self) -> CapacityGrant {
        match capacity_need(self.state, self.deployment, self.placer) {
            CapacityNeed::Stop(instance) if can_prepare(self.deployment, instance) => {
                self.placement = PlacementMode::OnHold { evicted: Some(instance) };
                CapacityGrant::Prepared
            }
            CapacityNeed::Wait | CapacityNeed::Stop(_) => CapacityGrant::Later,
            CapacityNeed::Satisfied | CapacityNeed::Unavailable => CapacityGrant::Never,
        }
    }
}

/// The way to get capacity for the next instance of a new version.
pub(crate) enum CapacityGrant {
    /// The planner can create the instance on hold.
    Prepared,
    Later,
    Never,
}
