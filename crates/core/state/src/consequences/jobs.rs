//! Finds the completed work whose result an apply would take for other data.

use ring_types::Consequence;
use ring_types::ConsequenceKind::JobSkipped;

use crate::State;
use crate::commands::refusal::name_of;

/// An apply that keeps such work records the present data in it, so only this apply has the consequence.
pub(super) fn of_kept_results(before: &State, after: &State) -> Vec<Consequence> {
    let kept = after.changed_deployments(before).filter(|job| job.is_finished_work() && !job.deleting);
    kept.filter_map(|job| {
        let seen = &before.deployment(job.id)?.membership.data;
        if *seen == job.membership.data {
            return None;
        }
        let owner = after.owner_of_other_data(job, seen)?;
        let name = name_of(&job.spec);
        let verb = if job.is_finished_job() { "rerun" } else { "restart" };
        let loss = format!("it would not run again, although '{owner}' has other data than in its last run");
        Some(Consequence::new(JobSkipped, &name, loss, format!("add --rerun, or first run `ring deployment {verb} {name}`")))
    })
    .collect()
}
