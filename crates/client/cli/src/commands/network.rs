//! `ring network`: the cluster network.

mod check;
mod next_steps;
pub(super) mod node_test;

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::ConfigureNetwork;
use ring_types::Name;

use self::next_steps::next_steps;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::format::OutputArgs;
use crate::output::Reply;

/// `ring network`
#[derive(Debug, Subcommand)]
pub(crate) enum NetworkCommand {
    /// Show the nodes, namespaces and instances that have or lack the network
    Status(OutputArgs),
    /// Give addresses to new instances; running instances do not change
    Enable(Enable),
    /// Give no addresses to new instances; running instances keep theirs
    Disable(Scope),
    /// Test tunnels, DNS and TCP as instances use them, and print the remedy for each failure
    Check(check::CheckArgs),
}

#[derive(Debug, Args)]
pub(crate) struct Scope {
    /// Name of a namespace [default: the setting of the cluster]
    #[arg(value_name = "NAMESPACE", add = names(NamesOf::Namespaces))]
    name: Option<String>,
    // An ignored `-n` would change the whole cluster.
    /// The same as the argument NAMESPACE
    #[arg(short, long, conflicts_with = "name", add = names(NamesOf::Namespaces))]
    namespace: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Enable {
    #[command(flatten)]
    scope: Scope,
    /// Private IPv4 network for all addresses of the cluster, such as 10.56.0.0/13
    #[arg(long)]
    range: Option<String>,
    /// Prefix length of the block of each node, from 16 to 24
    #[arg(long, value_name = "LENGTH")]
    node_prefix: Option<u16>,
}

pub(crate) async fn run(client: Client, command: NetworkCommand) -> Result<Reply, CliError> {
    match command {
        NetworkCommand::Status(output) => {
            let status = client.network().await?;
            let steps = if output.format.is_for_programs() { Vec::new() } else { next_steps(&status) };
            Ok(steps.into_iter().fold(Reply::view(status, output.format), Reply::note))
        }
        NetworkCommand::Enable(Enable { scope, range, node_prefix }) => {
            change(&client, scope, &ConfigureNetwork { enabled: true, range, node_prefix }).await
        }
        NetworkCommand::Disable(scope) => {
            change(&client, scope, &ConfigureNetwork { enabled: false, range: None, node_prefix: None }).await
        }
        NetworkCommand::Check(args) => check::run(client, args).await,
    }
}

async fn change(client: &Client, scope: Scope, settings: &ConfigureNetwork) -> Result<Reply, CliError> {
    let namespace = scope.name.or(scope.namespace).as_deref().map(Name::new).transpose();
    let namespace = namespace.map_err(|error| CliError::Usage(format!("the name of the namespace {error}")))?;
    // The range comes first, because it cannot change after an instance has got an address.
    if namespace.is_none() || settings.range.is_some() || settings.node_prefix.is_some() {
        if let Some(name) = &namespace
            && client.network().await?.namespaces.iter().all(|known| known.name != name.as_str())
        {
            let hint = Some(format!("create it with: ring namespace create {name}"));
            return Err(CliError::Failed { message: format!("namespace '{name}' not found"), details: Vec::new(), hint });
        }
        client.configure_network(settings).await?;
    }
    if let Some(name) = &namespace {
        client.set_namespace_network(name, settings.enabled).await?;
    }
    let target = namespace.as_ref().map_or_default(|name| format!(" for namespace {name}"));
    if !settings.enabled {
        let note = "running instances keep their addresses; to replace them: ring deployment restart NAME";
        return Ok(Reply::line(format!("cluster network disabled{target}")).note(note));
    }
    let mut status = client.network().await?;
    status.namespaces.retain(|one| namespace.as_ref().is_none_or(|name| name.as_str() == one.name));
    Ok(next_steps(&status).into_iter().fold(Reply::line(format!("cluster network enabled{target}")), Reply::note))
}
