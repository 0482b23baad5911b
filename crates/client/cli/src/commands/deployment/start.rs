//! `ring start`: starts stopped workers, and slots that wait for their data.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{ApplyOutcome, StartDeployment};
use ring_types::Span;

use super::lookup::find_in;
use crate::commands::explain::{explain, start_warnings, summary};
use crate::commands::namespaced::{NamespaceArg, collect_failures};
use crate::commands::wait::{START_TIMEOUT, Until, Wait, WaitTarget};
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::output::{Reply, print_data, print_note, print_warning};
use crate::resolve::Named;
use crate::time::parse_duration;

#[derive(Debug, Args)]
pub(crate) struct Start {
    /// Names, NAMESPACE/NAME, ids, or unique prefixes of ids
    #[arg(required = true, value_name = "NAME", add = names(NamesOf::Deployments))]
    ids: Vec<String>,
    #[command(flatten)]
    scope: NamespaceArg,
    /// Start slots that wait for their data without the part that is lost; also for jobs
    #[arg(long)]
    empty: bool,
    /// Only this slot, from 0; with --empty, a stopped member gets new volumes [default: all stopped or waiting slots]
    #[arg(long, value_name = "N")]
    slot: Option<u32>,
    /// Wait until all instances run and are ready; fail if this is not possible
    #[arg(long, conflicts_with = "detach")]
    wait: bool,
    /// Do not wait for the first instance
    #[arg(long)]
    detach: bool,
    /// Maximum waiting time, such as 10m; the start continues (exit code 124) [default: 5m, with --wait 10m without progress]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, conflicts_with = "detach")]
    timeout: Option<Span>,
}

/// Starts all given deployments. A failure does not affect the others.
pub(crate) async fn run(client: &Client, args: Start) -> Result<Reply, CliError> {
    if args.slot.is_some() && args.ids.len() > 1 {
        return Err(CliError::Usage("--slot selects a slot of one deployment: name only one".to_owned()));
    }
    let (mut watched, mut failures) = (Vec::new(), Vec::new());
    for reference in &args.ids {
        match start(client, &args, reference).await {
            Ok(target) => watched.push(target),
            Err(error) => failures.push(error),
        }
    }
    match wait(client, &args, watched).await {
        Err(error) if failures.is_empty() => return Err(error),
        result => failures.extend(result.err()),
    }
    collect_failures(args.ids.len(), failures)
}

async fn start(client: &Client, args: &Start, reference: &str) -> Result<WaitTarget, CliError> {
    let deployment = find_in(client, args.scope.as_deref(), reference).await?;
    let request = if args.empty { StartDeployment::without_data(args.slot) } else { StartDeployment::of_slot(args.slot) };
    let reply = client.start_deployment(deployment.id, &request).await?;
    let has_effect = reply.deployments.iter().any(|one| one.outcome != ApplyOutcome::Unchanged);
    let name = deployment.full_name();
    if !has_effect && !deployment.is_stopped() && deployment.verdict.needs_new_command() {
        let hint = format!("restart it with: ring deployment restart {name}");
        return Err(explain(client, &deployment, true).await.with_hint(hint).into());
    }
    print_data(&match (has_effect, args.slot) {
        (false, None) => format!("deployment {name} is not stopped"),
        (false, Some(slot)) => format!("slot {slot} of deployment {name} is not stopped"),
        (true, Some(slot)) if !args.empty => format!("slot {slot} of deployment {name} starts"),
        (true, Some(slot)) => format!("slot {slot} of deployment {name} starts without its data"),
        (true, None) if args.empty => format!("the waiting slots of deployment {name} start without their data"),
        (true, None) => format!("deployment {name} starts"),
    })?;
    reply.deployments.iter().flat_map(|one| &one.warnings).for_each(|warning| print_warning(warning));
    reply.consequences.iter().for_each(|one| print_warning(&format!("{}; {}", one.loss, one.safe_way)));
    Ok((deployment.id, name))
}

async fn wait(client: &Client, args: &Start, watched: Vec<WaitTarget>) -> Result<(), CliError> {
    let timeout = args.timeout.map(Span::duration);
    // After --empty, the status names the missing data until the new instance runs. A warning about it would be wrong.
    if watched.is_empty() || args.detach || (args.empty && !args.wait) {
        return Ok(());
    }
    if args.wait {
        // The wait itself prints the results of several deployments.
        if let [done] = &(Wait { client, until: Until::Done, timeout }).run(watched).await?[..] {
            print_note(&format!("deployment {} {}", done.full_name(), summary(done)));
        }
        return Ok(());
    }
    let started = Wait { client, until: Until::Started, timeout: timeout.or(Some(START_TIMEOUT)) }.run(watched).await?;
    start_warnings(client, &started).await.iter().for_each(|warning| print_warning(warning));
    Ok(())
}
