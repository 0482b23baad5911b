//! Plans jobs. Each index of a job has one instance at a time, and each instance starts at most once.
//!
//! A new attempt needs a remaining retry and an attempt outcome that allows a retry. A new instance of the same attempt needs
//! proof that the previous instance never ran.

mod cancelled;
mod derive;
mod parallel;
pub(crate) mod queue;
mod retention;
mod schedule;

use ring_state::AttemptOutcome;
use ring_types::{Condition, DeploymentStatus, Goal, InstanceState, StartFailure, StopCause};

use crate::deployment::view::{self, InstanceView};
use crate::deployment::{Blocker, DeploymentPlanner, NewInstance, drain};

pub(crate) fn plan(planner: &mut DeploymentPlanner<'_, '_>) {
    let job = planner.deployment;
    if let (Some(schedule), Some(progress)) = (&job.spec.schedule, job.schedule) {
        return schedule::plan(planner, schedule, progress);
    }
    if let Some(chain) = &job.spec.chain {
        return schedule::plan_step(planner, chain);
    }
    let before = planner.out.count();
    plan_attempts(planner);
    // Another action can record a late exit status, which starts the retention again.
    if planner.out.count() == before {
        retention::expire(planner);
    }
}

fn plan_attempts(planner: &mut DeploymentPlanner<'_, '_>) {
    let job = planner.deployment;
    if planner.mark_lost() {
        return;
    }
    if let Some(cancellation) = cancelled::find(planner) {
        return cancelled::plan(planner, cancellation);
    }
    stop_overdue(planner);
    let (stop, missing) = if let Some(progress) = planner.state.index_progress(job.id) {
        parallel::create_instances(planner, progress)
    } else {
        stop_retried(planner);
        remove_failed_starts(planner);
        (create_next(planner), 1)
    };
    let failure = match &stop {
        Some(NotCreated::Blocked(Blocker::Placement(refused))) => Some(refused.failure(missing)),
        _ => None,
    };
    // An incomplete plan may not have tried all placements, so the recorded reason stays until the next plan.
    let noted = if planner.out.is_incomplete() {
        planner.deployment.placement_failure.clone()
    } else {
        planner.record_placement(failure)
    };
    if planner.out.is_incomplete() {
        return;
    }
    let mut derived = derive::derive(planner, stop.as_ref(), noted.as_ref());
    if has_unreachable_attempt(planner) {
        derived.conditions.push(Condition::NodeUnreachable);
        derived.explain_outage(planner.state, job, &planner.views);
    }
    planner.record_status(derived);
}

/// Stops the attempts of a job that exceed its timeout or the deadline of a drain.
pub(crate) fn stop_overdue(planner: &mut DeploymentPlanner<'_, '_>) {
    stop_timed_out(planner);
    drain::stop_overdue(planner, Goal::Stop);
}

fn has_unreachable_attempt(planner: &DeploymentPlanner<'_, '_>) -> bool {
    planner.views.iter().any(|view| view.is_live() && !view.is_reachable(planner.state))
}

/// The reason why the planner created no instance.
enum NotCreated {
    /// An attempt is running.
    Running,
    /// A blocker prevents the next attempt.
    Blocked(Blocker),
    /// The backoff after a failed start or between two attempts is not over.
    Backoff,
    /// The job needs no further attempt.
    Finished,
}

/// Returns the newest attempt that may have run. Its outcome determines the status.
fn deciding_attempt<'v, 'a>(views: &'v [InstanceView<'a>]) -> Option<&'v InstanceView<'a>> {
    views.iter().rev().find(|view| !never_ran(view))
}

/// Returns true if the instance certainly never ran.
fn never_ran(view: &InstanceView<'_>) -> bool {
    match view.start_failure() {
        Some(StartFailure::Cancelled) => view.goal > Goal::Run,
        other => other.is_some(),
    }
}

/// Stops attempts that exceed the timeout of the job.
///
/// The clock of the leader counts from the first report that the attempt runs. Without this report, the time starts when the node
/// is lost. An unreachable agent gets the new goal when it connects again.
fn stop_timed_out(planner: &mut DeploymentPlanner<'_, '_>) {
    let Some(timeout) = planner.deployment.spec.timeout else { return };
    for view in planner.views.iter_mut().filter(|view| view.goal == Goal::Run) {
        let Some(record) = view.record.filter(|r| matches!(r.state, InstanceState::Running | InstanceState::Lost)) else {
            continue;
        };
        let since = record.running_since.or_else(|| record.exit.as_deref().map(|exit| exit.finished_at));
        let Some(due) = since.map(|since| since + timeout) else { continue };
        if due <= planner.now {
            view::set_goal(view, Goal::Stop, StopCause::TimedOut, planner.out);
        } else {
            planner.out.wake_at(due);
        }
    }
}

/// Stops lost attempts that have a successor, in case their nodes return. Their exit status is still recorded.
fn stop_retried(planner: &mut DeploymentPlanner<'_, '_>) {
    let newest = deciding_attempt(&planner.views).map_or(0, |view| view.attempt);
    for view in planner.views.iter_mut().filter(|view| view.state == InstanceState::Lost && view.attempt < newest) {
        view::set_goal(view, Goal::Stop, StopCause::Retried, planner.out);
    }
}

/// Removes failed starts, except the newest one while it explains why the job does not run. Attempts that ran stay, with their
/// logs.
fn remove_failed_starts(planner: &mut DeploymentPlanner<'_, '_>) {
    let newest = planner.views.iter().rposition(|view| never_ran(view) && !view.was_withdrawn());
    let ran = |view: &&InstanceView<'_>| !never_ran(view) && view.state >= InstanceState::Running;
    let started = planner.views.iter().filter(ran).map(|view| view.attempt).max().unwrap_or(0);
    for (index, view) in planner.views.iter_mut().enumerate() {
        if never_ran(view) && (view.attempt <= started || Some(index) != newest) {
            view::set_goal(view, Goal::Remove, StopCause::Cleared, planner.out);
        }
    }
    let (done, mut spent): (Vec<_>, Vec<_>) = std::mem::take(&mut planner.views).into_iter().partition(|view| !never_ran(view));
    view::forget(planner.state, &mut spent, false, planner.out);
    planner.views = done;
    planner.views.extend(spent);
    // The partition has changed the order, but later steps expect the newest attempt at the end.
    planner.views.sort_by_key(|view| (view.attempt, view.record.map(|r| r.created_at), view.id));
}

/// Returns the outcome of an attempt, if it is known.
fn attempt_outcome(planner: &DeploymentPlanner<'_, '_>, view: &InstanceView<'_>) -> Option<AttemptOutcome> {
    view.record.and_then(|record| record.attempt_outcome(&planner.deployment.spec))
}

/// Returns the newest attempt that completed.
fn completed_attempt<'v, 'a>(planner: &'v DeploymentPlanner<'a, '_>) -> Option<&'v InstanceView<'a>> {
    planner.views.iter().rev().find(|view| !never_ran(view) && attempt_outcome(planner, view) == Some(AttemptOutcome::Completed))
}

/// Returns the number of the next attempt. None if an attempt completed, none is left, or the last outcome allows no retry. A
/// finished job stays finished, even if a lost attempt later reports another result.
fn next_attempt(planner: &DeploymentPlanner<'_, '_>) -> Option<u32> {
    if planner.has_given_up() || planner.deployment.status == DeploymentStatus::Completed || completed_attempt(planner).is_some()
    {
        return None;
    }
    // No instance has run yet, so the next one repeats the attempt and uses no retry.
    let Some(last) = deciding_attempt(&planner.views) else { return Some(planner.views.last().map_or(1, |view| view.attempt)) };
    let spec = &planner.deployment.spec;
    let allowed = last.record.is_some_and(|r| r.attempt_outcome(spec).is_some_and(|outcome| outcome.allows_another(r, spec)));
    (allowed && last.attempt < spec.attempts()).then(|| last.attempt + 1)
}

fn create_next(planner: &mut DeploymentPlanner<'_, '_>) -> Option<NotCreated> {
    if planner.views.iter().any(InstanceView::is_live) {
        return Some(NotCreated::Running);
    }
    let Some(attempt) = next_attempt(planner) else { return Some(NotCreated::Finished) };
    if let Some(blocker) = planner.blocker() {
        return Some(NotCreated::Blocked(blocker));
    }
    if is_backing_off(planner, attempt) {
        return Some(NotCreated::Backoff);
    }
    planner
        .create(NewInstance { slot: 0, attempt, restart: false })
        .err()
        .map(|refused| NotCreated::Blocked(Blocker::Placement(refused)))
}

/// Returns true during the backoff after a failed start or after the previous attempt.
fn is_backing_off(planner: &mut DeploymentPlanner<'_, '_>, attempt: u32) -> bool {
    let policy = planner.deployment.spec.restart;
    // A withdrawn instance has not failed, so its end causes no delay.
    let counts = |view: &&InstanceView<'_>| if never_ran(view) { view.attempt == attempt && !view.was_withdrawn() } else { true };
    let Some(last) = planner.views.iter().rev().find(counts) else { return false };
    let Some(record) = last.record else { return false };
    let job = planner.deployment;
    let failed_starts = if job.spec.parallel.is_some() { record.start_failures + 1 } else { job.start_failures.max(1) };
    let pause = policy.pause(if never_ran(last) { failed_starts } else { last.attempt });
    let due = planner.event_times().ended(record) + pause;
    if due > planner.now {
        planner.out.wake_at(due);
    }
    due > planner.now
}
