//! Assigns the instances of a worker to its slots and finds free and surplus slots.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use ring_types::{Goal, InstanceState, StopCause};

use crate::deployment::view::{self, InstanceView};
use crate::deployment::{DeploymentPlanner, NewInstance};
use crate::update::pairs::OtherVersions;
use crate::update::ready_slots;

/// One slot. The indexes refer to the list of instances.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slot {
    pub(super) number: u32,
    pub(super) state: SlotState,
    /// The newest ended instance. Its logs are kept.
    pub(super) ended: Option<usize>,
    /// An instance of this slot is still stopping.
    pub(super) stopping: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SlotState {
    /// This instance has the goal `run` and has not ended. It can be lost without a replacement.
    Live(usize),
    /// The instance has ended, and another one follows.
    Ended,
    /// A health check stopped this instance permanently.
    Stopped(usize),
    /// This instance has ended, and `restart.on` allows no other.
    Finished(usize),
    /// The slot is not in use.
    Free,
}

impl Slot {
    pub(super) fn live(&self) -> Option<usize> {
        match self.state {
            SlotState::Live(index) => Some(index),
            _ => None,
        }
    }

    /// Returns the ended instance to keep.
    pub(super) fn kept(&self) -> Option<usize> {
        match self.state {
            SlotState::Stopped(index) | SlotState::Finished(index) => Some(index),
            _ => self.ended,
        }
    }

    pub(super) fn in_use(&self) -> bool {
        self.state != SlotState::Free
    }
}

/// Returns all slots with instances, by number.
pub(super) fn slots(views: &[InstanceView<'_>]) -> Vec<Slot> {
    let mut slots: Vec<Slot> = Vec::new();
    for (index, view) in views.iter().enumerate().filter(|(_, view)| !view.forgotten) {
        let number = view.slot;
        // Recorded instances are sorted by slot, so most of them need no search.
        let is_next = slots.last().is_none_or(|last| last.number < number);
        let found = if is_next { Err(slots.len()) } else { slots.binary_search_by_key(&number, |slot| slot.number) };
        let position = found.unwrap_or_else(|position| {
            slots.insert(position, Slot { number, state: SlotState::Free, ended: None, stopping: false });
            position
        });
        let slot = &mut slots[position];
        let should_run = view.goal == Goal::Run;
        if view.was_stopped_by_check() {
            slot.state = SlotState::Stopped(index);
        } else if view.finished {
            (slot.state, slot.ended) = (SlotState::Finished(index), None);
        } else if view.has_ended() {
            slot.ended = if should_run || view.was_unhealthy() { Some(index) } else { slot.ended };
        } else if should_run {
            slot.state = SlotState::Live(index);
        } else {
            slot.stopping |= view.is_live();
        }
    }
    for slot in slots.iter_mut().filter(|slot| slot.state == SlotState::Free) {
        if slot.ended.is_some() && !slot.stopping {
            slot.state = SlotState::Ended;
        }
    }
    slots
}

/// Removes surplus slots: first ended ones, then those that do not run, then those that are not ready. Among equal slots,
/// those with a ready instance of a new version are removed first, and then the highest number. An ended slot above the replicas
/// is always removed, because it cannot restart there.
///
/// With data, only the numbers decide. A remaining slot above the wanted number would leave its data at its next restart.
pub(super) fn remove_surplus(planner: &mut DeploymentPlanner<'_, '_>, cause: StopCause) {
    let (desired, limit) = (planner.desired, slot_limit(planner));
    let slots = slots(&planner.views);
    let mut used: Vec<_> = slots.iter().filter(|slot| slot.in_use()).collect();
    let surplus = used.len().saturating_sub(desired as usize);
    let by_number = cause == StopCause::ScaledDown && planner.state.has_slot_data(planner.deployment);
    let surplus = if by_number { used.iter().filter(|slot| slot.number >= desired).count() } else { surplus };
    if by_number {
        used.reverse();
    } else if surplus > 0 {
        let child = planner.state.child_of(planner.deployment).filter(|child| !child.keeps_parent());
        let replaced = child.map_or_default(|child| ready_slots(planner.state, child, planner.when()));
        used.sort_by_cached_key(|slot| (removal_rank(planner, slot), !replaced.contains(&slot.number), Reverse(slot.number)));
    }
    let dead_beyond = |slot: &&&Slot| slot.state == SlotState::Ended && slot.number >= limit;
    let mut surplus_slots: BTreeSet<u32> = used[..surplus].iter().map(|slot| slot.number).collect();
    surplus_slots.extend(used[surplus..].iter().filter(dead_beyond).map(|slot| slot.number));
    let idle_beyond = |slot: &&Slot| !slot.in_use() && slot.number >= limit;
    surplus_slots.extend(slots.iter().filter(idle_beyond).map(|slot| slot.number));
    for view in planner.views.iter_mut().filter(|view| surplus_slots.contains(&view.slot)) {
        view::set_goal(view, Goal::Remove, cause, planner.out);
    }
}

/// Returns the number of the first slot that cannot be filled. An old version needs fewer instances than its replicas, but keeps
/// them in the slots that the new version has not replaced.
fn slot_limit(planner: &DeploymentPlanner<'_, '_>) -> u32 {
    if planner.desired == 0 { 0 } else { planner.desired.max(planner.deployment.desired_replicas()) }
}

/// Returns the removal order. The lowest rank is removed first.
fn removal_rank(planner: &DeploymentPlanner<'_, '_>, slot: &Slot) -> u8 {
    match slot.state {
        SlotState::Live(index) => {
            let view = &planner.views[index];
            let runs = view.state == InstanceState::Running && view.is_reachable(planner.state);
            let ready = view.record.is_some_and(|record| record.is_ready(&planner.deployment.spec));
            1 + u8::from(runs) + u8::from(runs && ready) + u8::from(runs && view.claims_primary())
        }
        // A drain can have started a replacement before the exit, and that one must not repeat the work.
        SlotState::Finished(index)
            if planner.views[index].record.is_some_and(|one| one.completes_slot(&planner.deployment.spec)) =>
        {
            5
        }
        SlotState::Finished(_) | SlotState::Ended | SlotState::Stopped(_) | SlotState::Free => 0,
    }
}

/// Returns instances for free slots, first for those that no other version serves. A slot with a stopping instance becomes free
/// when this instance has ended.
pub(super) fn free_slots(planner: &DeploymentPlanner<'_, '_>) -> Vec<NewInstance> {
    let views = &planner.views;
    let slots = slots(views);
    let (state, worker) = (planner.state, planner.deployment);
    let used = slots.iter().filter(|slot| slot.in_use() && state.is_replica(worker, slot.number)).count() as u32;
    let short = planner.desired.saturating_sub(used + state.stopped_slots(worker).count() as u32) as usize;
    if short == 0 {
        return Vec::new();
    }
    let occupied: BTreeSet<u32> = slots.iter().filter(|slot| slot.in_use()).map(|slot| slot.number).collect();
    let stopping: BTreeSet<u32> = slots.iter().filter(|slot| slot.stopping).map(|slot| slot.number).collect();
    let others = OtherVersions::of(planner.state, planner.deployment);
    let mut free = if worker.spec.every_node { state.wanted_slots(worker) } else { (0..slot_limit(planner)).collect() };
    free.retain(|number| !occupied.contains(number) && !worker.stopped_slots.contains(number));
    free.sort_by_key(|number| others.usage(*number));
    let free = free.into_iter().take(short).filter(|number| !stopping.contains(number));
    free.map(|slot| NewInstance { slot, attempt: next_attempt(views, slot), restart: false }).collect()
}

fn next_attempt(views: &[InstanceView<'_>], slot: u32) -> u32 {
    let first = views.partition_point(|view| view.slot < slot);
    views[first..].iter().take_while(|view| view.slot == slot).map(|view| view.attempt + 1).max().unwrap_or(1)
}
