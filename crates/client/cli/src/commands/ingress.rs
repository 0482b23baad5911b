//! `ring ingress`: the nodes that publish routes, and their settings.

mod configure;
mod dns_zone;
mod role;

use clap::Subcommand;
use ring_api::client::Client;

use self::role::{NO_INGRESS_NODE, problems};
pub(super) use self::role::{dns_step, enable_role, missing_role};
use crate::error::CliError;
use crate::format::OutputArgs;
use crate::output::{Reply, stdout_info};

/// `ring ingress`
#[derive(Debug, Subcommand)]
pub(crate) enum IngressCommand {
    /// Show the settings, and the ports and problems of all ingress nodes
    Status(OutputArgs),
    /// Let nodes serve all routes, by default on ports 80 and 443
    ///
    /// The nodes receive the private keys of all routes. ring starts to order certificates, which accepts the terms of the ACME
    /// service. To use another service than Let's Encrypt, run `ring ingress configure` first.
    Enable(role::Nodes),
    /// Stop serving routes on nodes; remove their DNS records first
    Disable(role::Nodes),
    /// Change the ACME service, the trusted load balancers or the ports for routes
    ///
    /// Only the given settings change. An empty text restores the default.
    Configure(configure::Configure),
    /// Manage the DNS zones for wildcard certificates and private hosts
    #[command(subcommand)]
    DnsZone(dns_zone::DnsZoneCommand),
}

pub(crate) async fn run(client: Client, command: IngressCommand) -> Result<Reply, CliError> {
    let reply = match command {
        IngressCommand::Status(output) => {
            let ingress = client.ingress().await?;
            let notes = match ingress.nodes.as_slice() {
                _ if output.format.is_for_programs() => Vec::new(),
                [] => vec![NO_INGRESS_NODE.to_owned()],
                nodes => {
                    let kept = configure::kept_routes(&client, &ingress.settings).await;
                    nodes.iter().flat_map(problems).chain(kept).collect()
                }
            };
            notes.into_iter().fold(Reply::view(ingress, output.format), Reply::note)
        }
        IngressCommand::Enable(nodes) => role::enable(&client, &nodes).await?,
        IngressCommand::Disable(nodes) => role::disable(&client, &nodes).await?,
        IngressCommand::Configure(args) => configure::run(&client, args).await?,
        IngressCommand::DnsZone(command) => dns_zone::run(&client, command).await?,
    };
    Ok(reply.wrapped(stdout_info()))
}
