//! Shared parts of the commands that accept a scheduled job.

use ring_api::client::Client;
use ring_api::model::{Deployment, Schedule};
use ring_types::Reason;

use crate::error::CliError;
use crate::output::print_note;
use crate::resolve::Named;
use crate::time::{format_age, format_time, now};

/// The time of the next run, or the reason that there is none.
pub(super) fn next_run_line(schedule: &Schedule) -> String {
    let name = schedule.full_name();
    match schedule.next_run_at {
        Some(time) => format!("schedule {name}: next run at {} (in {})", format_time(time), format_age(time, now())),
        None if schedule.suspended => format!("schedule {name} suspended; resume it with: ring schedule resume {name}"),
        None => format!("schedule {name} has no next run; check the field schedule of its manifest"),
    }
}

/// The next step for a user who wants to run a scheduled job.
pub(super) fn start_hint(job: &impl Named) -> String {
    format!("start a run with: ring schedule run {}", job.full_name())
}

/// Replaces a scheduled job by its latest run. Queued runs are skipped if there is another one, because they have no output.
pub(super) async fn latest_run_or_self(client: &Client, job: Deployment) -> Result<Deployment, CliError> {
    if job.options.schedule.is_none() {
        return Ok(job);
    }
    let runs = client.schedule(job.id).await?.runs;
    let Some(run) = runs.iter().find(|run| run.reason != Some(Reason::Queued)).or(runs.last()) else {
        let message = format!("schedule '{}' has no runs", job.full_name());
        return Err(CliError::Failed { message, details: Vec::new(), hint: Some(start_hint(&job)) });
    };
    print_note(&format!("latest run: {}/{}", job.namespace, run.name));
    Ok(client.deployment(run.id).await?)
}
