//! Plans a scheduled job: starts the runs that are due and deletes old ones. The job itself has no instances.

use ring_state::{Action, Cause, Phase, ScheduleProgress, WholeRun};
use ring_types::{Calendar, DeploymentStatus, Name, Reason, Schedule, Span, Timestamp};

use crate::deployment::DeploymentPlanner;
use crate::status::{DerivedStatus, Finding};

/// A run that is at most this late counts as punctual. So an election is no outage, even with `catch_up: 0s`.
const TOLERANCE: Span = Span::seconds(10);

pub(super) fn plan(planner: &mut DeploymentPlanner<'_, '_>, schedule: &Schedule, progress: ScheduleProgress) {
    let times = format!("'{}' ({})", schedule.cron, schedule.timezone);
    let (status, reason, message) = match schedule.calendar() {
        // A release with other time zone data has accepted the schedule.
        Err(error) => (DeploymentStatus::ConfigError, Reason::Schedule, error.to_string()),
        Ok(_) if progress.suspended => {
            (DeploymentStatus::Pending, Reason::Suspended, format!("the schedule {times} is suspended"))
        }
        Ok(_) if planner.state.is_held_for_drill(planner.deployment) => {
            (DeploymentStatus::Pending, Reason::Drill, crate::messages::held_for_drill(&planner.deployment.spec))
        }
        Ok(calendar) => {
            advance(planner, &calendar, schedule.catch_up, progress.handled_until);
            (DeploymentStatus::Pending, Reason::Scheduled, format!("runs on the schedule {times}"))
        }
    };
    expire_runs(planner, schedule.keep);
    let is_valid = status == DeploymentStatus::Pending;
    let finding = if is_valid { Finding::new(Phase::Done, Cause::Scheduled) } else { Finding::failed(Cause::InvalidSchedule) };
    planner.record_status(DerivedStatus::with_reason(status, reason, message).with_finding(finding));
}

/// A step has no instances either. Its status only says whether the runs contain it.
pub(super) fn plan_step(planner: &mut DeploymentPlanner<'_, '_>, chain: &Name) {
    let (state, step) = (planner.state, planner.deployment);
    let scheduled = state.deployment_named(&step.spec.namespace, chain).filter(|job| job.schedule.is_some());
    let derived = if scheduled.is_some_and(|job| state.steps_of(job).iter().any(|one| one.id == step.id)) {
        DerivedStatus::with_reason(DeploymentStatus::Pending, Reason::Scheduled, format!("is a step of each run of '{chain}'"))
            .with_finding(Finding::new(Phase::Done, Cause::Scheduled))
    } else {
        let message = format!("never runs, because the schedule of '{chain}' or an earlier step is gone: apply the whole chain");
        DerivedStatus::with_reason(DeploymentStatus::ConfigError, Reason::Schedule, message)
            .with_finding(Finding::failed(Cause::InvalidSchedule))
    };
    planner.record_status(derived);
}

/// Handles the next scheduled time. After an outage, it handles all missed times together.
fn advance(planner: &mut DeploymentPlanner<'_, '_>, calendar: &Calendar, catch_up: Span, handled_until: Timestamp) {
    let Some(first) = calendar.next_after(handled_until) else { return };
    let now = planner.now;
    if first > now {
        planner.out.wake_at(first);
        return;
    }
    let time = if now.since(first) <= TOLERANCE { first } else { calendar.last_until(now).unwrap_or(first) };
    let starts = now.since(time) <= catch_up.max(TOLERANCE);
    let missed = if !starts {
        skipped(first, time, &format!("the delay exceeds catch_up of {catch_up}"))
    } else if time > first {
        skipped(first, calendar.last_until(time - Span(1)).unwrap_or(first), "only the latest missed run starts")
    } else {
        String::new()
    };
    let run = starts.then(|| planner.ids.deployment());
    planner.out.push(Action::AdvanceSchedule { deployment: planner.deployment.id, time, run, missed });
}

fn skipped(first: Timestamp, last: Timestamp, reason: &str) -> String {
    let (from, to) = (first.whole_seconds(), last.whole_seconds());
    let runs = if first == last { format!("the run of {from}") } else { format!("the runs from {from} to {to}") };
    format!("skipped {runs}: the cluster had no leader or its clock jumped, and {reason}")
}

/// Deletes the runs that finished first. The order of their starts would delete a long run directly after its end.
fn expire_runs(planner: &mut DeploymentPlanner<'_, '_>, keep: u32) {
    let spec = &planner.deployment.spec;
    let mut finished = planner.state.whole_runs(&spec.namespace, &spec.name);
    finished.retain(|run| run.finished_at().is_some());
    finished.sort_by_cached_key(WholeRun::finished_at);
    if finished.len() <= keep as usize {
        return;
    }
    let needed = planner.state.needed_hook_runs();
    for run in finished.iter().rev().skip(keep as usize).map(WholeRun::first).filter(|run| !needed.contains(&run.id)) {
        planner.out.push(Action::ExpireRun { deployment: run.id });
    }
}
