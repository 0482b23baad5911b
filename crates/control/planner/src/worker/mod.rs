//! Plans workers and keeps their instances running.

mod derive;
mod drain;
mod every_node;
mod group;
mod health;
mod moves;
mod restarts;
mod slots;
mod stopped;

use std::collections::BTreeSet;

use ring_state::{Instance, RejectionReason, Strategy};
use ring_types::{DeploymentStatus, Goal, InstanceState, OnNodeLoss, Reason, Span, StopCause, Timestamp, UnknownExit};

use crate::deployment::view::{self, InstanceView};
use crate::deployment::{Blocker, DeploymentPlanner, NewInstance, PlacementMode};
use crate::messages;
use crate::placement::NoFeasibleNode;
use crate::update::capacity::{self, CapacityGrant};
use crate::update::handover::Handover;
use crate::update::{self, RolloutEnd, RolloutProgress, RolloutRole};
use restarts::{Crash, StoppedSlots};
use slots::{Slot, SlotState};

/// A worker runs when one of its processes has been alive for this time.
const MIN_ALIVE: Span = Span::seconds(1);

/// The results of the planning steps, which determine the status.
#[derive(Default)]
pub(crate) struct Findings {
    /// Slots that are not restarted.
    stopped_slots: Option<StoppedSlots>,
    /// No other slot is left, or a new version has failed.
    crash_loop: bool,
    /// An instance with the goal `run` has been alive for [`MIN_ALIVE`].
    alive: bool,
    /// Why missing instances were not created.
    blocker: Option<Blocker>,
    /// The number of missing instances.
    missing: u32,
    /// A crash with a planned restart, and the number of the restart.
    next_restart: Option<(Crash, u32)>,
    /// A slot waits for the end of its backoff.
    backing_off: bool,
}

pub(crate) fn plan(planner: &mut DeploymentPlanner<'_, '_>) {
    if planner.mark_lost() {
        return;
    }
    group::follow(planner);
    if planner.deployment.has_failed_rollout() {
        planner.stop_failed_update();
        return;
    }
    if planner.deployment.stopped {
        stopped::plan(planner);
        return;
    }
    let role = planner.role();
    let progress = planner.set_rollout_size(role);
    let is_child = matches!(role, RolloutRole::Child);
    let settling = !matches!(role, RolloutRole::Alone) && planner.is_new_leader();
    let handover = if is_child { planner.handover() } else { Handover::Done };
    if let Handover::Failed(cause) = &handover {
        let message = messages::rollout_failed(cause, &messages::old_version(planner.state, planner.deployment));
        planner.end_rollout(RolloutEnd::Failed { reason: Some(Reason::RouteNotMoved), message });
        return;
    }
    let holds_route = handover != Handover::Done;
    let required = || planner.deployment.phase_replicas().min(planner.state.required_replicas(planner.deployment));
    if is_child && !settling && (holds_route || progress.ready < required()) && planner.deadline_exceeded() {
        planner.end_rollout(RolloutEnd::overdue(planner.state, planner.deployment, progress));
        return;
    }
    if matches!(role, RolloutRole::Parent(_)) {
        planner.make_room();
    }
    if settling && !is_child {
        // No instance stops before the status of its replacement is known.
        planner.desired = planner.deployment.desired_replicas();
        planner.max_new = Some(0);
    }
    let findings = reconcile(planner, role);
    if planner.out.is_incomplete() {
        return;
    }
    let failure = match &findings.blocker {
        Some(Blocker::Placement(refused)) => Some(refused.failure(findings.missing)),
        _ => None,
    };
    let noted = planner.record_placement(failure);
    let derived = derive::derive(planner, &findings, noted.as_ref());
    let may_end = |end: &RolloutEnd| !(end.is_completed() && (settling || holds_route));
    let end = if is_child { rollout_end(planner, progress, &derived).filter(may_end) } else { None };
    match end {
        Some(RolloutEnd::Completed) => {
            planner.end_rollout(RolloutEnd::Completed);
            planner.record_status(derived);
        }
        Some(failed) => planner.end_rollout(failed),
        None => {
            if is_child {
                planner.record_canary(progress);
                planner.record_progress(progress);
            }
            let derived = derive::with_rollout(derived, role, progress, planner);
            planner.record_status(derived);
        }
    }
}

/// Adds the actions for all instances of the worker.
fn reconcile(planner: &mut DeploymentPlanner<'_, '_>, role: RolloutRole<'_>) -> Findings {
    let mut findings = Findings::default();
    planner.release_held();
    replace_lost(planner);
    let worker = planner.deployment;
    stopped::stop_slots(planner, |slot| worker.stopped_slots.contains(&slot));
    health::stop_unhealthy(planner);
    if planner.deployment.spec.every_node {
        every_node::leave_nodes(planner);
    } else {
        // A drain has priority over a rebalance, and a deployment moves only one instance at a time.
        if !drain::evict_next(planner, role) {
            moves::continue_next(planner, role);
        }
        slots::remove_surplus(planner, role.surplus_cause());
    }
    keep_newest_ended(planner);
    view::forget(planner.state, &mut planner.views, false, planner.out);
    // The slot of a node that is not available neither restarts nor decides the status.
    planner
        .views
        .retain(|view| !view.forgotten && (!view.has_ended() || planner.state.is_replica(planner.deployment, view.slot)));
    if !has_failed(planner) && !planner.has_given_up() {
        create_missing(planner, &mut findings);
    }
    restarts::reset_restarts(planner);
    findings.alive = is_alive(planner);
    findings
}

/// Returns true if the instance was ready once, or if its process has been alive for [`MIN_ALIVE`].
pub(crate) fn is_settled(instance: &Instance, now: Timestamp) -> bool {
    instance.ready_at.is_some() || instance.running_since.is_none_or(|since| since + MIN_ALIVE <= now)
}

/// Returns true if an instance with the goal `run` has been alive for [`MIN_ALIVE`]. Otherwise requests a new plan for this time.
fn is_alive(planner: &mut DeploymentPlanner<'_, '_>) -> bool {
    let runs = |view: &&InstanceView<'_>| view.goal == Goal::Run && view.state == InstanceState::Running && view.may_run();
    let records: Vec<_> = planner.views.iter().filter(runs).filter_map(|view| view.record).collect();
    let alive = records.iter().any(|record| is_settled(record, planner.now));
    if !alive && let Some(since) = records.iter().filter_map(|record| record.running_since).min() {
        planner.out.wake_at(since + MIN_ALIVE);
    }
    alive
}

/// Returns the result of the rollout, if it has ended.
fn rollout_end(
    planner: &mut DeploymentPlanner<'_, '_>,
    progress: RolloutProgress,
    derived: &crate::status::DerivedStatus,
) -> Option<RolloutEnd> {
    if !planner.parent_stays() && progress.ready >= planner.state.required_replicas(planner.deployment) {
        return Some(RolloutEnd::Completed);
    }
    let stopped = slots::slots(&planner.views).iter().any(|slot| matches!(slot.state, SlotState::Stopped(_)));
    RolloutEnd::from_status(planner.state, planner.deployment, derived, stopped || derive::failed_exit(planner).is_some())
}

/// Removes lost instances, withdrawn instances, and instances that their agent stopped because of `stop_on_disconnect`. New ones
/// replace them. If a lost node returns, its agent removes the old ones.
fn replace_lost(planner: &mut DeploymentPlanner<'_, '_>) {
    let fails = planner.deployment.spec.on_node_loss == OnNodeLoss::Fail;
    for view in &mut planner.views {
        if (view.state == InstanceState::Lost && !fails) || view.was_withdrawn() || view.stopped_on_disconnect() {
            view::set_goal(view, Goal::Remove, StopCause::Cleared, planner.out);
        }
    }
}

/// Returns true if the worker has failed, or if an instance is lost with `on_node_loss: fail`.
fn has_failed(planner: &DeploymentPlanner<'_, '_>) -> bool {
    (planner.deployment.status == DeploymentStatus::Failed && !planner.deployment.is_finished_worker())
        || (planner.deployment.spec.on_node_loss == OnNodeLoss::Fail && planner.views.iter().any(is_lost))
}

/// Returns true if the node of the instance was lost or removed while the instance was running.
fn is_lost(view: &InstanceView<'_>) -> bool {
    let node_lost = matches!(view.unknown_exit(), Some(UnknownExit::NodeLost | UnknownExit::NodeRemoved));
    view.goal == Goal::Run && (view.state == InstanceState::Lost || (view.has_ended() && node_lost))
}

/// Keeps the newest ended instance of each slot, because users need its logs.
fn keep_newest_ended(planner: &mut DeploymentPlanner<'_, '_>) {
    let retained: BTreeSet<_> = slots::slots(&planner.views).into_iter().filter_map(|slot| slot.kept()).collect();
    for (index, view) in planner.views.iter_mut().enumerate() {
        if view.has_ended() && !retained.contains(&index) && !planner.deployment.stopped_slots.contains(&view.slot) {
            view::set_goal(view, Goal::Remove, StopCause::Cleared, planner.out);
        }
    }
}

/// Creates missing instances: first restarts after their backoff, then instances for free slots.
fn create_missing(planner: &mut DeploymentPlanner<'_, '_>, findings: &mut Findings) {
    let slots = slots::slots(&planner.views);
    findings.stopped_slots = restarts::stopped_slots(planner, &slots);
    let is_stopped = |slot: &&Slot| findings.stopped_slots.as_ref().is_some_and(|all| all.slots.contains(&slot.number));
    let open: Vec<Slot> = slots.iter().filter(|slot| !is_stopped(slot)).copied().collect();
    let mut missing: Vec<NewInstance> = open.iter().filter_map(|slot| restarts::next_instance(planner, slot, findings)).collect();
    missing.extend(slots::free_slots(planner));
    let nothing_left = missing.is_empty() && !findings.backing_off && !slots.iter().any(|slot| slot.live().is_some());
    // One stopped slot fails an update, because the new version can then never have all its replicas ready.
    findings.crash_loop = findings.stopped_slots.is_some() && (nothing_left || planner.deployment.is_rolling_out());
    if findings.crash_loop {
        return;
    }
    let rejected = every_node::set_aside(planner, &mut missing);
    create_allowed(planner, &slots, missing, findings);
    if let Some((count, refused)) = rejected {
        (findings.missing, findings.blocker) = (count, Some(Blocker::Placement(refused)));
    }
}

/// Creates those of the missing instances that updates, transfers and dependencies allow now.
fn create_allowed(
    planner: &mut DeploymentPlanner<'_, '_>,
    slots: &[Slot],
    mut missing: Vec<NewInstance>,
    findings: &mut Findings,
) {
    planner.select_slots(&mut missing);
    missing.truncate(planner.max_new.map_or(usize::MAX, |limit| limit as usize));
    let lock = missing.iter().find_map(|one| planner.volume_lock(one.slot));
    missing.retain(|one| lock.is_none() || planner.volume_lock(one.slot).is_none());
    if missing.is_empty() {
        findings.blocker = lock.filter(|_| slots.iter().all(|slot| slot.live().is_none()));
        return;
    }
    findings.missing = missing.len() as u32;
    findings.blocker = planner.blocker();
    if findings.blocker.is_some() {
        return;
    }
    create_all(planner, missing, findings);
}

/// Creates instances until the plan is full or no node is suitable. A slot that waits for its own node does not delay the others.
fn create_all(planner: &mut DeploymentPlanner<'_, '_>, missing: Vec<NewInstance>, findings: &mut Findings) {
    for one in missing {
        planner.hold_for_writer(one.slot);
        match create(planner, one) {
            Ok(true) => findings.missing -= 1,
            Ok(false) => return,
            Err(None) => {
                (findings.missing, findings.blocker) = (0, None);
                return;
            }
            Err(Some(refused)) => {
                findings.blocker.get_or_insert(Blocker::Placement(refused));
                // Without data, all slots have the same choice of nodes, so the next one would be refused too.
                if !planner.state.has_slot_data(planner.deployment) {
                    return;
                }
            }
        }
    }
}

/// Returns true if the new version of a rolling update already has an instance that is not ready.
fn has_starting_replacement(planner: &DeploymentPlanner<'_, '_>) -> bool {
    let child = planner.deployment;
    let is_rolling = child.is_rolling_out() && !child.has_strategy(Strategy::AtOnce);
    is_rolling && (planner.placer.has_created(child.id) || update::progress(planner.state, child, planner.when()).unready > 0)
}

/// Creates an instance. `Err(None)` means that the rolling update has to wait for capacity.
fn create(planner: &mut DeploymentPlanner<'_, '_>, instance: NewInstance) -> Result<bool, Option<NoFeasibleNode>> {
    let refused = match planner.create(instance) {
        // No old instance gives up its capacity before the promotion.
        Err(refused) if planner.deployment.keeps_parent() => return Err(Some(refused)),
        Err(refused) => refused,
        Ok(created) => return Ok(created),
    };
    let has_reason = |is: fn(&RejectionReason) -> bool| refused.reasons.iter().any(|one| is(&one.reason));
    let is_taken =
        has_reason(|reason| matches!(reason, RejectionReason::Port(_) | RejectionReason::Full | RejectionReason::Kept));
    let is_short =
        has_reason(|reason| matches!(reason, RejectionReason::Cpu(_) | RejectionReason::Memory(_) | RejectionReason::Writer));
    // These resources can become free when an old instance stops. That cannot help if no node is large enough.
    let contended = is_taken || (is_short && !refused.too_large);
    if contended && planner.stopped_for_update {
        return Err(None);
    }
    let is_rolling = planner.deployment.is_rolling_out() && !planner.deployment.has_strategy(Strategy::BySlot);
    // Old instances free capacity for one new instance at a time, so further ones wait until that one is ready.
    if (contended || is_rolling) && has_starting_replacement(planner) {
        return Err(None);
    }
    if is_rolling && !planner.creates_on_hold() && capacity::may_need_capacity(planner.deployment) {
        match planner.request_capacity() {
            CapacityGrant::Prepared => return planner.create(instance).map_err(|_| None),
            CapacityGrant::Later if contended => return Err(None),
            CapacityGrant::Later | CapacityGrant::Never => {}
        }
    }
    if !is_taken {
        return Err(Some(refused));
    }
    let limited = planner.deployment.is_rolling_out() && planner.deployment.spec.placement.max_per_node.is_some();
    if !limited || planner.creates_on_hold() {
        return Err(Some(refused));
    }
    // The end of one instance does not free enough capacity, for example after `max_per_node` was reduced. The new version then
    // counts only its own instances, and the limit applies again after the update.
    planner.placement = PlacementMode::IgnoreOtherVersions;
    planner.create(instance).map_err(Some)
}
