//! Derives the status of a worker.

use ring_state::{Cause, PlacementFailure, Strategy};
use ring_types::{Condition, DeploymentStatus, ExitStatus, InstanceState, OnNodeLoss, Reason, UnknownExit};

use super::restarts::crash;
use super::slots::{self, Slot, SlotState};
use super::{Findings, every_node, has_failed, health, is_lost};
use crate::deployment::view::InstanceView;
use crate::deployment::{Blocker, DeploymentPlanner};
use crate::messages;
use crate::status::{self, DerivedStatus, Finding};
use crate::update::{RolloutProgress, RolloutRole, evidence};

pub(super) fn derive(
    planner: &DeploymentPlanner<'_, '_>,
    findings: &Findings,
    noted: Option<&PlacementFailure>,
) -> DerivedStatus {
    let mut derived = base_status(planner, findings, noted);
    derived.conditions.clear();
    if status::has_unreachable_instance(planner.state, &planner.views) {
        derived.conditions.push(Condition::NodeUnreachable);
        derived.explain_outage(planner.state, planner.deployment, &planner.views);
    }
    if noted.is_some() {
        derived.conditions.push(Condition::NotPlaced);
    }
    if findings.backing_off {
        derived.conditions.push(Condition::BackingOff);
    }
    if matches!(findings.blocker, Some(Blocker::Dependency(_))) {
        derived.conditions.push(Condition::Waiting);
    }
    if planner.views.iter().any(health::is_unhealthy) {
        derived.conditions.push(Condition::Unhealthy);
    }
    if planner.views.iter().any(|view| health::is_unready(planner, view)) {
        derived.conditions.push(Condition::NotReady);
    }
    if derived.status == DeploymentStatus::Running
        && derived.message.is_empty()
        && let Some(cause) = evidence::describe(planner.state, planner.deployment)
    {
        (derived.reason, derived.message) = (Some(Reason::Unproven), cause);
    }
    derived
}

/// Adds the condition `rolling_out`, and the progress if the status has no other message.
pub(super) fn with_rollout(
    mut derived: DerivedStatus,
    role: RolloutRole<'_>,
    progress: RolloutProgress,
    planner: &DeploymentPlanner<'_, '_>,
) -> DerivedStatus {
    let deployment = planner.deployment;
    let mut reason = Reason::RollingOut;
    let message = match role {
        RolloutRole::Alone => return derived,
        RolloutRole::Parent(child) if child.keeps_parent() => messages::canary::beside(child),
        RolloutRole::Child if deployment.keeps_parent() => {
            let (own_reason, message) = planner.side_by_side_status(progress);
            reason = own_reason;
            message
        }
        RolloutRole::Parent(child) => messages::being_replaced(child.id),
        RolloutRole::Child if let Some(old) = planner.state.unstoppable(deployment) => {
            messages::waits_for_unstoppable(planner.state.node(old.node).map_or("", |node| node.name.as_str()))
        }
        RolloutRole::Child if planner.creates_on_hold() && deployment.has_strategy(Strategy::AtOnce) => {
            messages::preparing(planner.state.prepared_count(deployment), deployment.desired_replicas())
        }
        RolloutRole::Child if deployment.has_strategy(Strategy::BySlot) => {
            messages::rolling_out_stopping_first(progress.ready, deployment.desired_replicas())
        }
        RolloutRole::Child => messages::rolling_out(progress.ready, deployment.desired_replicas()),
    };
    derived.conditions.push(Condition::RollingOut);
    if planner.awaits_promotion() {
        derived.finding = Some(Finding::needs_user(Cause::Promotion));
    } else if planner.is_observed() || (deployment.has_standby_parent() && progress.ready >= deployment.desired_replicas()) {
        derived.finding.get_or_insert(Finding::progressing(Cause::Updating));
    }
    let active = derived.status.is_active();
    if active && derived.message.is_empty() {
        derived.reason = Some(reason);
        derived.message = message;
    }
    derived
}

fn base_status(planner: &DeploymentPlanner<'_, '_>, findings: &Findings, noted: Option<&PlacementFailure>) -> DerivedStatus {
    if has_failed(planner) {
        return failed(planner);
    }
    if planner.has_given_up() {
        return DerivedStatus::recorded(planner.deployment);
    }
    if let Some(status) = every_node::status_without_nodes(planner) {
        return status;
    }
    if let Some(stopped) = findings.stopped_slots.as_ref().filter(|_| findings.crash_loop) {
        return DerivedStatus::with_reason(DeploymentStatus::CrashLoopBackOff, stopped.crash.reason(), stopped.message())
            .with_finding(Finding::failed(Cause::Crashing));
    }
    let slots = slots::slots(&planner.views);
    let live = slots.iter().any(|slot| slot.live().is_some());
    match &findings.blocker {
        Some(Blocker::Placement(refused)) if refused.too_large && !live => {
            let message = noted.map_or_default(messages::too_large);
            return DerivedStatus::with_reason(DeploymentStatus::InsufficientResources, Reason::InsufficientResources, message)
                .with_finding(Finding::failed(Cause::TooLarge));
        }
        Some(Blocker::Reference(missing)) => return DerivedStatus::lacks(missing),
        _ => {}
    }
    finished(planner, findings, &slots)
        .or_else(|| start_failure(planner, &slots))
        .or_else(|| stopped_by_check(planner, findings, &slots))
        .unwrap_or_else(|| progress_status(planner, findings, noted, &slots))
}

/// Returns the exit status of the first slot that has ended for good without a completion.
pub(super) fn failed_exit<'a>(planner: &DeploymentPlanner<'a, '_>) -> Option<&'a ExitStatus> {
    let is_server = planner.deployment.spec.is_server();
    planner.views.iter().filter(|view| view.finished).filter_map(InstanceView::exit).find(|exit| is_server || !exit.success())
}

/// Returns the status if all slots have completed, or if one has failed and does not restart.
fn finished(planner: &DeploymentPlanner<'_, '_>, findings: &Findings, slots: &[Slot]) -> Option<DerivedStatus> {
    let exits = || planner.views.iter().filter(|view| view.finished).filter_map(InstanceView::exit);
    let last = exits().max_by_key(|exit| exit.finished_at)?;
    let is_over =
        exits().count() as u32 >= planner.deployment.desired_replicas() && slots.iter().all(|slot| slot.live().is_none());
    let Some(exit) = failed_exit(planner) else {
        return is_over
            .then(|| DerivedStatus { exit: Some(last.clone()), ..DerivedStatus::without_reason(DeploymentStatus::Completed) });
    };
    let status = if is_over { DeploymentStatus::Failed } else { current_status(planner, findings, slots) };
    let interruption = planner.views.iter().find(|view| view.exit() == Some(exit)).and_then(InstanceView::interruption);
    let message = if exit.success() {
        messages::server_has_ended()
    } else {
        messages::not_restarted(&messages::describe_interrupted(&exit.outcome, interruption))
    };
    let derived =
        DerivedStatus::with_reason(status, Reason::of_exit(&exit.outcome), message).with_finding(Finding::failed(Cause::Exited));
    Some(DerivedStatus { exit: is_over.then(|| exit.clone()), ..derived })
}

/// Returns the status if a health check has stopped instances permanently. It is `error` if no other instance is left.
fn stopped_by_check(planner: &DeploymentPlanner<'_, '_>, findings: &Findings, slots: &[Slot]) -> Option<DerivedStatus> {
    let stopped = slots.iter().filter_map(|slot| match slot.state {
        SlotState::Stopped(index) => Some(&planner.views[index]),
        _ => None,
    });
    let stopped: Vec<_> = stopped.collect();
    let detail = health::failure_message(planner, stopped.first()?);
    let message = messages::stopped_by_check(stopped.len() as u32, planner.deployment.desired_replicas(), &detail);
    let others = slots.iter().any(|slot| slot.live().is_some() || slot.state == SlotState::Ended);
    let status = if others { current_status(planner, findings, slots) } else { DeploymentStatus::Error };
    Some(DerivedStatus::with_reason(status, Reason::StoppedByCheck, message).with_finding(Finding::failed(Cause::Unhealthy)))
}

fn current_status(planner: &DeploymentPlanner<'_, '_>, findings: &Findings, slots: &[Slot]) -> DeploymentStatus {
    let in_use = slots.iter().any(|slot| slot.state != SlotState::Free || slot.stopping);
    if findings.alive || planner.deployment.desired_replicas() == 0 {
        DeploymentStatus::Running
    } else if slots.iter().filter_map(|slot| slot.ended).any(|index| crash(planner, &planner.views[index]).is_some()) {
        DeploymentStatus::Restarting
    } else if in_use {
        DeploymentStatus::Creating
    } else {
        DeploymentStatus::Pending
    }
}

/// Returns the status of a worker without failed starts or stopped slots.
fn progress_status(
    planner: &DeploymentPlanner<'_, '_>,
    findings: &Findings,
    noted: Option<&PlacementFailure>,
    slots: &[Slot],
) -> DerivedStatus {
    let status = current_status(planner, findings, slots);
    if let Some(some) = &findings.stopped_slots {
        let stopped = some.slots.len() as u32;
        let message =
            messages::some_slots_stopped(stopped, planner.deployment.desired_replicas(), &some.crash.text(), some.restarts);
        return DerivedStatus::with_reason(status, some.crash.reason(), message).with_finding(Finding::failed(Cause::Crashing));
    }
    if let Some((crash, restart)) = &findings.next_restart {
        let policy = planner.deployment.spec.restart;
        let message = messages::restarting(&crash.text(), *restart, policy.max, policy.pause(*restart));
        return DerivedStatus::with_reason(status, crash.reason(), message).with_finding(Finding::progressing(Cause::Crashing));
    }
    match (&findings.blocker, noted) {
        (Some(Blocker::Predecessor), _) => DerivedStatus::waits_for_predecessor(planner.state, planner.deployment),
        (Some(Blocker::Dependency(unmet)), _) => DerivedStatus::waits_for(unmet),
        (_, Some(failure)) => DerivedStatus::not_placed(status, failure, planner),
        _ if planner.deployment.desired_replicas() == 0 => {
            DerivedStatus::with_reason(status, Reason::ScaledToZero, messages::scaled_to_zero())
        }
        _ if let Some(message) = messages::members::stopped_slots(planner.state, planner.deployment) => {
            DerivedStatus::with_reason(status, Reason::SlotStopped, message)
        }
        _ => DerivedStatus::without_reason(status),
    }
}

/// Returns the status of a failed start. It stays visible until a start succeeds.
fn start_failure(planner: &DeploymentPlanner<'_, '_>, slots: &[Slot]) -> Option<DerivedStatus> {
    let not_running = |slot: &&Slot| slot.live().is_none_or(|index| planner.views[index].state != InstanceState::Running);
    let ended = slots.iter().filter(not_running).filter_map(|slot| slot.ended).map(|index| &planner.views[index]);
    // A later instance of the slot has run, and was then lost.
    let is_outdated = |failed: &InstanceView<'_>| {
        let mut later = planner.state.instances_of_slot(planner.deployment.id, failed.slot);
        later.any(|i| {
            i.state == InstanceState::Lost && i.running_since.is_some() && failed.record.is_some_and(|f| i.attempt > f.attempt)
        })
    };
    let mut failed = ended.filter(|view| crash(planner, view).is_none() && !is_outdated(view));
    let failure = failed.find_map(InstanceView::start_failure_detail)?;
    Some(status::from_start_failure(&planner.deployment.spec, failure))
}

/// Returns the status of a worker with `on_node_loss: fail` after a node loss. A recorded failure stays. Only the reason changes
/// when a lost node is removed, because it can no longer return.
fn failed(planner: &DeploymentPlanner<'_, '_>) -> DerivedStatus {
    let deployment = planner.deployment;
    let other_reason = deployment.status == DeploymentStatus::Failed && deployment.reason != Some(Reason::NodeLost);
    let lost: Vec<_> = planner.views.iter().filter(|view| is_lost(view)).collect();
    if other_reason || deployment.spec.on_node_loss != OnNodeLoss::Fail || lost.is_empty() {
        return DerivedStatus::recorded(deployment);
    }
    let can_return = lost.iter().any(|view| planner.state.node(view.node).is_some());
    let reason = if can_return { UnknownExit::NodeLost } else { UnknownExit::NodeRemoved };
    DerivedStatus::with_reason(DeploymentStatus::Failed, reason.into(), messages::unknown_exit(reason).to_owned())
        .with_finding(Finding::failed(Cause::NodeLost))
}
