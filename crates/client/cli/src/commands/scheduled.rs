//! Shared parts of the commands that accept a scheduled job.

use ring_api::client::Client;
use ring_api::model::{Deployment, Schedule, ScheduleRun};
use ring_types::Reason;

use super::wait::WaitTarget;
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
pub(super) fn start_hint(schedule: &str) -> String {
    format!("start a run with: ring schedule run {schedule}")
}

/// The full name of the scheduled job whose runs copy this job. None for all other deployments.
pub(super) fn schedule_of(job: &Deployment) -> Option<String> {
    job.schedule_name().map(|name| format!("{}/{name}", job.namespace))
}

/// Replaces a scheduled job or a step by its job in the latest run. Queued runs are skipped if there is another one, because they
/// have no output.
pub(super) async fn latest_run_or_self(client: &Client, job: Deployment) -> Result<Deployment, CliError> {
    let Some(schedule) = schedule_of(&job) else { return Ok(job) };
    let runs = runs_of(client, &job, &schedule).await?;
    let run = runs.iter().find(|run| run.reason != Some(Reason::Queued)).or(runs.last());
    let own = run.and_then(|run| match job.chain {
        Some(_) => run.steps.iter().find(|one| one.step == job.name).map(|one| (one.id, &one.name)),
        None => Some((run.id, &run.name)),
    });
    let Some((id, name)) = own else {
        let message = format!("schedule '{}' has no runs", job.full_name());
        return Err(CliError::Failed { message, details: Vec::new(), hint: Some(start_hint(&schedule)) });
    };
    print_note(&format!("latest run: {}/{name}", job.namespace));
    Ok(client.deployment(id).await?)
}

/// The jobs of the newest run that a scheduled job or a step stands for: all of them, or that step. Empty without a run.
pub(super) async fn jobs_of_newest_run(client: &Client, job: &Deployment) -> Result<Vec<WaitTarget>, CliError> {
    let Some(schedule) = schedule_of(job) else { return Ok(Vec::new()) };
    let Some(run) = runs_of(client, job, &schedule).await?.into_iter().next() else { return Ok(Vec::new()) };
    let target = |id, name: &str| (id, format!("{}/{name}", job.namespace));
    if run.steps.is_empty() && job.chain.is_none() {
        return Ok(vec![target(run.id, &run.name)]);
    }
    let steps = run.steps.iter().filter(|one| job.chain.is_none() || one.step == job.name);
    Ok(steps.map(|one| target(one.id, &one.name)).collect())
}

/// The newest run is the first.
async fn runs_of(client: &Client, job: &Deployment, schedule: &str) -> Result<Vec<ScheduleRun>, CliError> {
    if job.chain.is_none() {
        return Ok(client.schedule(job.id).await?.runs);
    }
    let all = client.schedules(Some(&job.namespace)).await?;
    Ok(all.into_iter().find(|one| one.full_name() == schedule).map_or_default(|one| one.runs))
}
