//! `ring deployment restart`: replaces all instances of a worker.

use clap::Args;
use ring_api::client::Client;
use ring_types::Kind;

use super::replacement::{ReplacementArgs, report_replacement, wait_on_request};
use crate::commands::scheduled::{schedule_of, start_hint};
use crate::error::CliError;
use crate::output::{Reply, print_data};
use crate::resolve::Named;

#[derive(Debug, Args)]
pub(crate) struct Restart {
    #[command(flatten)]
    replacement: ReplacementArgs,
    /// First rerun the jobs with the same tag in depends_on, and restart their other workers too; otherwise it keeps their build
    #[arg(long)]
    rerun: bool,
    /// Only the instance of this slot, from 0; it stops first, and the worker gets no new version
    #[arg(long, value_name = "N", conflicts_with = "rerun")]
    slot: Option<u32>,
}

pub(crate) async fn run(client: &Client, Restart { replacement: args, rerun, slot }: Restart) -> Result<Reply, CliError> {
    let deployment = args.deployment.find(client).await?;
    if let Some(schedule) = schedule_of(&deployment) {
        let message = format!("deployment '{}' is a scheduled job, which has no instances", deployment.full_name());
        return Err(CliError::Failed { message, details: Vec::new(), hint: Some(start_hint(&schedule)) });
    }
    if deployment.kind == Kind::Job {
        let name = deployment.full_name();
        let hint = Some(format!("run it again with: ring deployment rerun {name}"));
        return Err(CliError::Failed {
            message: format!("deployment '{name}' is a job, which runs once"),
            details: Vec::new(),
            hint,
        });
    }
    if let Some(slot) = slot {
        client.restart_slot(deployment.id, slot).await?;
        print_data(&format!("slot {slot} of deployment {} restarts", deployment.full_name()))?;
        return wait_on_request(client, &args, vec![(deployment.id, deployment.full_name())]).await;
    }
    let reply =
        if rerun { client.restart_after_jobs(deployment.id).await? } else { client.restart_deployment(deployment.id).await? };
    report_replacement(client, &args, reply, &[]).await
}
