//! Deletes a finished job after the retention of its namespace.
//!
//! A changed retention wakes no job. The periodic plan of all deployments finds them, so thousands of deletions delay no start.

use ring_state::{Action, limits};

use crate::deployment::DeploymentPlanner;

pub(super) fn expire(planner: &mut DeploymentPlanner<'_, '_>) {
    let job = planner.deployment;
    let Some(end) = planner.state.retention_end(job) else { return };
    // No client could read the result while the cluster had no leader.
    let due = end.max(planner.leading_since + limits::MIN_JOB_RETENTION);
    if due > planner.now {
        planner.out.wake_at(due);
    } else if planner.state.kept_for(job).is_none() {
        planner.out.push(Action::ExpireJob { deployment: job.id });
    }
}
