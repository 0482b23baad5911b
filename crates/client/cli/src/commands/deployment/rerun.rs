//! `ring deployment rerun`: runs a finished job again.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{ApplyReply, Deployment};
use ring_types::{DeploymentStatus, Kind, Span};

use super::indexes::check_parallel;
use super::lookup::DeploymentArg;
use crate::commands::scheduled::{schedule_of, start_hint};
use crate::commands::wait::{WaitTarget, wait_for_jobs};
use crate::error::CliError;
use crate::output::{Reply, print_data};
use crate::resolve::Named;
use crate::time::parse_duration;

#[derive(Debug, Args)]
pub(crate) struct Rerun {
    #[command(flatten)]
    deployment: DeploymentArg,
    /// Repeat only the indexes of a parallel job, or the steps of a run, that did not complete; the earlier output of all indexes is archived
    #[arg(long)]
    failed: bool,
    /// Wait until the job has completed; fail if it fails
    #[arg(long)]
    wait: bool,
    /// Print the output of the job while waiting
    #[arg(long, requires = "wait")]
    logs: bool,
    /// Maximum waiting time, such as 10m; the job continues (exit code 124) [default: 10m without progress]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "wait")]
    timeout: Option<Span>,
}

pub(crate) async fn run(client: &Client, args: Rerun) -> Result<Reply, CliError> {
    let job = args.deployment.find(client).await?;
    if let Some(schedule) = schedule_of(&job) {
        let message = format!("job '{}' has a schedule: only its runs can run again", job.full_name());
        let hint = format!("list them with: ring schedule runs {schedule}; or {}", start_hint(&schedule));
        return Err(CliError::Failed { message, details: Vec::new(), hint: Some(hint) });
    }
    let reply = if args.failed {
        if job.run.is_none() {
            check_parallel(&job, "omit --failed")?;
        }
        client.rerun_failed(job.id).await?
    } else {
        rerun_job(client, &job).await?
    };
    let watched: Vec<WaitTarget> =
        reply.deployments.iter().map(|one| (one.id, format!("{}/{}", one.namespace, one.name))).collect();
    for (id, name) in &watched {
        print_data(&format!("deployment {name} runs again (id {id})"))?;
    }
    if !args.wait {
        return Ok(Reply::default());
    }
    wait_for_jobs(client, watched, args.logs, args.timeout).await
}

/// Runs a finished job again, with the same specification.
async fn rerun_job(client: &Client, job: &Deployment) -> Result<ApplyReply, CliError> {
    let name = job.full_name();
    let rejected = |message: String, hint: String| CliError::Failed { message, details: Vec::new(), hint: Some(hint) };
    if job.kind == Kind::Worker {
        let hint = format!("restart it with: ring deployment restart {name}");
        return Err(rejected(format!("deployment '{name}' is a worker, not a job"), hint));
    }
    if !matches!(job.status, DeploymentStatus::Completed | DeploymentStatus::Failed) {
        let hint = format!("wait for it with: ring deployment wait {name}; or stop it with: ring deployment delete {name}");
        return Err(rejected(format!("job '{name}' has not finished: it is {}", job.status), hint));
    }
    Ok(client.restart_deployment(job.id).await?)
}
