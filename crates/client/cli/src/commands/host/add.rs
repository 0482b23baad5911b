//! `ring host add`: installs ring on hosts, and creates, restores or joins a cluster.

mod addresses;
mod checks;
mod first_host;
mod joins;
mod request;
mod summary;
mod tokens;

use ring_api::client::Client;

pub(super) use self::request::Add;
use self::request::Setup;
use super::fleet::{Fleet, has_current_format};
use super::plan::Plan;
use super::records::Records;
use super::remote::{Run, UNCHANGED, all_or_none};
use super::ssh::Access;
use crate::context::Context;
use crate::env::env_var;
use crate::error::CliError;
use crate::globals::Globals;
use crate::output::Reply;

pub(super) async fn run(given: &Context, args: &Add, runs_nodes: bool) -> Result<Reply, CliError> {
    if args.destinations.len() > 1 && (args.name.is_some() || args.replace.is_some()) {
        return Err(CliError::Usage("--name and --replace need exactly one host".to_owned()));
    }
    let context = select_context(given, args)?;
    let records = Records::of(&context, &context.target_or_new()?.context);
    // A missing login must appear before the questions of ssh.
    let client = if args.own_context().is_none() { Some(current_client(&context)?) } else { None };
    let needs_upgrade = match &client {
        Some(client) => !has_current_format(client).await?,
        None => false,
    };
    let run = Run::new(Access::new(&args.ssh)?, "add");
    let hosts = all_or_none(run.open_all(&args.destinations).await, UNCHANGED)?;
    let setup = Setup { args, context, records, hosts: &hosts };
    let fleet = match &client {
        Some(client) if needs_upgrade => return remember_members(&setup, &Fleet::read(&client.any_format()).await?).await,
        Some(client) => Some(Fleet::read(client).await?),
        None => first_host::earlier_result(&setup).await?,
    };
    let (plan, newcomers) = checks::make_plan(&setup, fleet.as_ref(), runs_nodes).await?;
    let steps = async {
        let mut rest = &newcomers[..];
        if let (None, Some((first, others))) = (&fleet, newcomers.split_first()) {
            first_host::create(&setup, first).await?;
            rest = others;
        }
        let client = setup.client()?;
        joins::run(&setup, &client, rest).await?;
        summary::finish(&setup, &client, &newcomers).await
    };
    Box::pin(plan.run(&args.plan, steps)).await
}

/// No host can join a cluster with another data format. But its upgrade needs the destinations of those that it has.
async fn remember_members(setup: &Setup<'_>, fleet: &Fleet) -> Result<Reply, CliError> {
    let names = setup.hosts.iter().map(|host| {
        let problem = format!("it cannot join, because the cluster still has data format {}", fleet.status.level);
        fleet.of(&host.facts).map(|roles| &roles.name).ok_or_else(|| host.error(problem, "run first: ring host upgrade"))
    });
    let names = all_or_none(names, UNCHANGED)?;
    let mut plan = Plan::default();
    for (name, host) in names.iter().zip(setup.hosts) {
        plan.keep(name, format!("is reached as {}", host.destination()));
    }
    let steps = async {
        for (name, host) in names.iter().zip(setup.hosts) {
            setup.records.remember(name, host.destination())?;
        }
        Ok(Reply::line("the destinations are stored").note("next: ring host upgrade"))
    };
    plan.run(&setup.args.plan, steps).await
}

fn current_client(context: &Context) -> Result<Client, CliError> {
    context.client().map_err(|error| match error {
        CliError::NotLoggedIn(_) if context.file.contexts.is_empty() => CliError::failed(
            "this machine knows no cluster",
            "create one with --new NAME, or log in first: ring login --host ADDRESS",
        ),
        other => other,
    })
}

fn select_context(given: &Context, args: &Add) -> Result<Context, CliError> {
    let Some(name) = args.own_context() else { return Context::load(given.globals.clone()) };
    if let Some(variable) =
        ["RING_HOST", "RING_TOKEN", "RING_CA_FINGERPRINT", "RING_CA_FILE"].into_iter().find(|one| env_var(one).is_some())
    {
        return Err(CliError::Usage(format!("{variable} would have priority over the context '{name}': unset it")));
    }
    if given.globals.context.as_ref().is_some_and(|other| other != name.as_str()) {
        return Err(CliError::Usage(format!("the context is '{name}': omit -c")));
    }
    Context::load(Globals { context: Some(name.to_string()), ..given.globals.clone() })
}
