//! Restarts the slots of a worker. Each slot has its own restart count, backoff and limit.

use std::collections::BTreeSet;

use ring_state::Action;
use ring_types::{ExitOutcome, Interruption, Reason, Span, Timestamp, UnknownExit};

use super::slots::{self, Slot, SlotState};
use super::{Findings, health};
use crate::deployment::view::InstanceView;
use crate::deployment::{DeploymentPlanner, NewInstance, backoff};
use crate::messages;

/// An update fails after this number of restarts of one slot without a healthy time. The old version keeps running.
const MAX_UPDATE_RESTARTS: u32 = 5;

/// Exit codes 126 and 127 mean a missing command only if the process ended within this time.
const IMMEDIATE_EXIT: Span = Span::seconds(10);

/// An end that counts as a crash.
#[derive(Clone)]
pub(super) struct Crash {
    outcome: ExitOutcome,
    interruption: Option<Interruption>,
    /// The message of the health check that stopped the instance.
    check: Option<String>,
}

impl Crash {
    pub(super) fn reason(&self) -> Reason {
        if self.check.is_some() { Reason::Unhealthy } else { Reason::of_exit(&self.outcome) }
    }

    pub(super) fn text(&self) -> String {
        self.check.clone().unwrap_or_else(|| messages::describe_interrupted(&self.outcome, self.interruption))
    }

    /// Returns the message for a command that can never succeed.
    fn permanent_failure(&self) -> Option<String> {
        if self.check.is_some() { None } else { messages::permanent_failure(&self.outcome) }
    }
}

/// Slots that are not restarted.
pub(super) struct StoppedSlots {
    pub(super) slots: BTreeSet<u32>,
    /// The end of the first of these slots.
    pub(super) crash: Crash,
    /// The restart count of this slot.
    pub(super) restarts: u32,
}

impl StoppedSlots {
    /// Returns the message for a worker without any other slot.
    pub(super) fn message(&self) -> String {
        let permanent_failure = self.crash.permanent_failure().filter(|_| self.restarts == 0);
        permanent_failure.unwrap_or_else(|| messages::crash_loop(&self.crash.text(), self.restarts))
    }
}

/// Returns the crash of an instance. A stopped instance has not crashed, with any exit status, except if a failing health check
/// stopped it.
pub(super) fn crash(planner: &DeploymentPlanner<'_, '_>, view: &InstanceView<'_>) -> Option<Crash> {
    let check = view.was_unhealthy().then(|| health::failure_message(planner, view));
    if view.goal > ring_types::Goal::Run && check.is_none() {
        return None;
    }
    match view.exit().map(|exit| &exit.outcome) {
        Some(ExitOutcome::NotStarted { .. }) | None => None,
        // The host caused these ends, not the program.
        Some(ExitOutcome::Unknown(reason)) if !matches!(reason, UnknownExit::InstanceVanished | UnknownExit::VmLost) => None,
        Some(_) if matches!(view.interruption(), Some(Interruption::HostShutdown | Interruption::EngineRestart)) => None,
        Some(outcome) => Some(Crash { outcome: outcome.clone(), interruption: view.interruption(), check }),
    }
}

fn ended_instance<'v, 'a>(planner: &'v DeploymentPlanner<'a, '_>, slot: &Slot) -> Option<&'v InstanceView<'a>> {
    slot.ended.filter(|_| slot.state == SlotState::Ended).map(|index| &planner.views[index])
}

/// Returns the ended slots that are not restarted.
pub(super) fn stopped_slots(planner: &DeploymentPlanner<'_, '_>, slots: &[Slot]) -> Option<StoppedSlots> {
    let policy = planner.deployment.spec.restart;
    let limit = if planner.deployment.is_rolling_out() { policy.max.min(MAX_UPDATE_RESTARTS) } else { policy.max };
    let runs = |slot: &Slot| slot.live().is_some_and(|index| planner.views[index].state == ring_types::InstanceState::Running);
    let others_run = slots.iter().any(runs);
    let mut found: Option<StoppedSlots> = None;
    for slot in slots {
        let Some((view, crash)) = ended_instance(planner, slot).and_then(|view| Some((view, crash(planner, view)?))) else {
            continue;
        };
        let restarts = view.record.map_or(0, |record| record.restarts);
        // The program itself can exit with 126 or 127. A missing command ends at once, at its first start, and in all slots.
        let never_started = crash.permanent_failure().is_some() && restarts == 0 && !others_run && ended_at_once(view);
        if restarts < limit && !never_started {
            continue;
        }
        found.get_or_insert_with(|| StoppedSlots { slots: BTreeSet::new(), crash, restarts }).slots.insert(slot.number);
    }
    found
}

fn ended_at_once(view: &InstanceView<'_>) -> bool {
    let ran = view.exit().and_then(|exit| exit.started_at.map(|start| exit.finished_at.since(start)));
    ran.is_none_or(|ran| ran < IMMEDIATE_EXIT)
}

/// Returns the next instance of an ended slot after its backoff.
pub(super) fn next_instance(
    planner: &mut DeploymentPlanner<'_, '_>,
    slot: &Slot,
    findings: &mut Findings,
) -> Option<NewInstance> {
    let view = ended_instance(planner, slot)?.clone();
    let crash = crash(planner, &view);
    let count = view.record.map_or(0, |record| record.restarts) + 1;
    let due = restart_time(planner, &view, crash.is_some().then_some(count));
    if due <= planner.now {
        return Some(NewInstance { slot: slot.number, attempt: view.attempt + 1, restart: crash.is_some() });
    }
    planner.out.wake_at(due);
    findings.backing_off = true;
    // The status describes only one crash, so it gets the slot with the most restarts.
    if let Some(crash) = crash.filter(|_| findings.next_restart.as_ref().is_none_or(|(_, limit)| *limit < count)) {
        findings.next_restart = Some((crash, count));
    }
    None
}

/// Returns when an ended slot starts again. `crashed` is the number of the next restart after a crash.
fn restart_time(planner: &mut DeploymentPlanner<'_, '_>, view: &InstanceView<'_>, crashed: Option<u32>) -> Timestamp {
    let Some(record) = view.record else { return planner.now };
    let failures = record.start_failures + 1;
    let count = match (crashed, view.start_failure()) {
        (Some(count), _) => count,
        (None, Some(_)) => failures,
        (None, None) => return planner.now,
    };
    let pause = backoff::with_jitter(&planner.deployment.spec.restart, count, view.id);
    planner.event_times().ended(record) + pause
}

/// Resets the restart count of each slot that was healthy for long enough. Resets the total count when all slots are healthy.
pub(super) fn reset_restarts(planner: &mut DeploymentPlanner<'_, '_>) {
    let slots = slots::slots(&planner.views);
    let total = planner.deployment.restart_count > 0;
    let counts = |index: &usize| total || planner.views[*index].record.is_some_and(|record| record.restarts > 0);
    let live: Vec<_> = slots.iter().filter_map(Slot::live).filter(counts).collect();
    let mut all_healthy = slots.iter().all(|slot| is_slot_healthy(planner, slot));
    for index in &live {
        let view = planner.views[*index].clone();
        let Some(record) = view.record.filter(|_| is_healthy(planner, &view)) else { continue };
        let until = planner.event_times().healthy_since(record) + backoff::healthy_time(planner.deployment);
        if until > planner.now {
            planner.out.wake_at(until);
            all_healthy = false;
        } else if record.restarts > 0 && !planner.out.push(Action::ForgiveInstance { instance: record.id }) {
            return;
        }
    }
    if all_healthy && total && !live.is_empty() {
        planner.out.push_reserved(Action::ForgiveRestarts { deployment: planner.deployment.id });
    }
}

fn is_healthy(planner: &DeploymentPlanner<'_, '_>, view: &InstanceView<'_>) -> bool {
    view.state == ring_types::InstanceState::Running && !health::is_unhealthy(view) && !health::is_unready(planner, view)
}

fn is_slot_healthy(planner: &DeploymentPlanner<'_, '_>, slot: &Slot) -> bool {
    match slot.state {
        SlotState::Live(index) => is_healthy(planner, &planner.views[index]),
        SlotState::Ended => false,
        // An instance of this slot is still stopping. The state of its replacement counts.
        SlotState::Free => !slot.stopping,
        SlotState::Stopped(_) | SlotState::Finished(_) => true,
    }
}
