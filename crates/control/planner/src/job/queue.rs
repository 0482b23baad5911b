//! Decides which jobs wait for earlier runs of their schedule, or for other jobs of their concurrency group.

use ring_state::{Deployment, State};
use ring_types::{DeploymentId, Name};

use crate::deployment::dependencies;

/// Returns the message of a job that has to wait. It contains no position, because each start would then change all waiting jobs.
pub(crate) fn waiting_message(state: &State, job: &Deployment) -> Option<String> {
    if let Some(earlier) = state.blocking_run(job) {
        return Some(format!("waits until the earlier run '{}' has ended", earlier.spec.name));
    }
    let concurrency = job.spec.concurrency.as_ref().filter(|_| !job.released)?;
    let (group, limit) = (&concurrency.group, concurrency.limit);
    let waits = !admitted(state, &job.spec.namespace, group).any(|id| id == job.id);
    waits.then(|| format!("waits for earlier jobs of the concurrency group '{group}' (limit {limit})"))
}

/// Returns the waiting jobs of a group that may start now.
///
/// A job that waits for another job does not delay later ones. The other job can be behind it in the same queue.
pub(crate) fn admitted<'s>(state: &'s State, namespace: &Name, group: &Name) -> impl Iterator<Item = DeploymentId> + use<'s> {
    let is_ready = move |job: &Deployment| dependencies::find_unmet(state, job).is_none() && state.blocking_run(job).is_none();
    let (mut count, mut limit) = (0, u32::MAX);
    let within_limits = state.queue(namespace, group).filter(move |job| job.released || is_ready(job)).take_while(move |job| {
        count += 1;
        limit = job.spec.concurrency.as_ref().map_or(limit, |own| limit.min(own.limit));
        count <= limit
    });
    within_limits.filter(|job| !job.released).map(|job| job.id)
}
