//! Plans a parallel job. Each index follows the rules of a single job. The planner sees only the instances of open indexes.

use ring_state::{IndexProgress, PlacementFailure};
use ring_types::{DeploymentStatus, IndexStatus, InstanceState, Reason};

use super::derive::{describe_end, status_before_start};
use super::{NotCreated, is_backing_off, never_ran, next_attempt, remove_failed_starts, stop_retried};
use crate::deployment::view::InstanceView;
use crate::deployment::{Blocker, DeploymentPlanner, NewInstance};
use crate::status::DerivedStatus;

pub(super) fn is_complete(progress: &IndexProgress) -> bool {
    progress.count(IndexStatus::Completed) as usize == progress.statuses().len()
}

/// Creates the next attempts of active indexes, and then the first attempts of pending ones. Returns why instances are missing,
/// and their number.
pub(super) fn create_instances(planner: &mut DeploymentPlanner<'_, '_>, progress: &IndexProgress) -> (Option<NotCreated>, u32) {
    let (mut due, backs_off) = plan_open_indexes(planner);
    let is_done = progress.count(IndexStatus::Active) == 0 && progress.startable() == 0;
    if is_done || planner.deployment.is_finished_job() {
        return (Some(NotCreated::Finished), 0);
    }
    let pending = progress.indexes(IndexStatus::Pending).take(progress.startable() as usize);
    due.extend(pending.map(|slot| NewInstance { slot, attempt: 1, restart: false }));
    // A late report can make a failed index active again.
    due.truncate(planner.desired.saturating_sub(planner.state.startable_count(planner.deployment.id)) as usize);
    if !due.is_empty()
        && let Some(blocker) = planner.blocker()
    {
        return (Some(NotCreated::Blocked(blocker)), due.len() as u32);
    }
    for (created, instance) in due.iter().enumerate() {
        match planner.create(*instance) {
            Ok(true) => {}
            Ok(false) => break,
            Err(refused) => return (Some(NotCreated::Blocked(Blocker::Placement(refused))), (due.len() - created) as u32),
        }
    }
    (backs_off.then_some(NotCreated::Backoff), 0)
}

/// Returns the attempts that are due, and whether another one waits for its backoff.
fn plan_open_indexes(planner: &mut DeploymentPlanner<'_, '_>) -> (Vec<NewInstance>, bool) {
    let (mut due, mut backs_off, mut planned) = (Vec::new(), false, Vec::new());
    for attempts in std::mem::take(&mut planner.views).chunk_by(|a, b| a.slot == b.slot) {
        planner.views = attempts.to_vec();
        stop_retried(planner);
        remove_failed_starts(planner);
        // The index becomes pending when this plan deletes its last instance.
        let waits = !planner.views.iter().any(InstanceView::is_live) && planner.views.iter().any(|view| !view.forgotten);
        if let Some(attempt) = next_attempt(planner).filter(|_| waits) {
            if is_backing_off(planner, attempt) {
                backs_off = true;
            } else {
                due.push(NewInstance { slot: attempts[0].slot, attempt, restart: false });
            }
        }
        planned.append(&mut planner.views);
    }
    planner.views = planned;
    (due, backs_off)
}

/// The status contains no counts while the job runs, so that the end of an index does not change the deployment.
pub(super) fn status(
    planner: &DeploymentPlanner<'_, '_>,
    progress: &IndexProgress,
    stop: Option<&NotCreated>,
    noted: Option<&PlacementFailure>,
) -> DerivedStatus {
    if matches!(stop, Some(NotCreated::Finished)) {
        return final_status(planner, progress);
    }
    let mut derived = status_before_start(planner, stop, noted);
    let ran = |view: InstanceView<'_>| view.state >= InstanceState::Running && !never_ran(&view);
    let mut instances = planner.state.instances_of(planner.deployment.id);
    if planner.deployment.status == DeploymentStatus::Running
        || instances.any(|record| ran(InstanceView::from_record(record, &planner.deployment.spec)))
    {
        derived.status = DeploymentStatus::Running;
    } else if derived.status == DeploymentStatus::Pending && planner.views.iter().any(InstanceView::is_live) {
        derived.status = DeploymentStatus::Creating;
    }
    derived
}

/// The exit status of the job is that of the first failed index, or else that of the last index that ran.
fn final_status(planner: &DeploymentPlanner<'_, '_>, progress: &IndexProgress) -> DerivedStatus {
    let total = progress.statuses().len() as u32;
    let result = |index| {
        planner
            .state
            .deciding_instance(planner.deployment, index)
            .map(|record| InstanceView::from_record(record, &planner.deployment.spec))
    };
    if is_complete(progress) {
        let exit = (0..total).rev().find_map(result).and_then(|view| view.exit().cloned());
        return DerivedStatus { exit, ..DerivedStatus::without_reason(DeploymentStatus::Completed) };
    }
    // A late report can allow a retry, but a finished job starts none.
    let failed = progress.count(IndexStatus::Failed) + progress.count(IndexStatus::Active);
    let Some(first) = progress.indexes(IndexStatus::Failed).chain(progress.indexes(IndexStatus::Active)).find_map(result) else {
        let pending = progress.count(IndexStatus::Pending);
        let message = format!("{pending} of {total} indexes did not start, because lost indexes counted for max_failed");
        return DerivedStatus::with_reason(DeploymentStatus::Failed, Reason::MaxFailed, message);
    };
    let (reason, description) = describe_end(planner, &first);
    let (reason, rest) = match progress.count(IndexStatus::Pending) {
        0 => (reason, String::new()),
        pending => (Reason::MaxFailed, format!(", which exceeds max_failed, so {pending} did not start")),
    };
    let message = format!("{failed} of {total} indexes failed{rest}; index {}: {description}", first.slot);
    DerivedStatus { exit: first.exit().cloned(), ..DerivedStatus::with_reason(DeploymentStatus::Failed, reason, message) }
}
