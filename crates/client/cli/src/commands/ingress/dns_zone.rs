//! `ring ingress dns-zone`: the zones in which a job proves the control of names.

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::CreateDnsZone;
use ring_types::ingress::normal_host;

use crate::commands::namespaced::namespace_warnings;
use crate::commands::watch::show_list;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::format::ListArgs;
use crate::output::{ListView, Reply};

#[derive(Debug, Subcommand)]
pub(crate) enum DnsZoneCommand {
    /// Order the certificates of a zone with TXT records that a job creates
    ///
    /// The namespaces get certificates for all names in the zone, including wildcards. Each user who can change deployments in
    /// the namespace of the hook can use its credentials. ring suspends the schedule of the hook.
    Add(Add),
    /// List zones with their hooks and namespaces
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Remove a zone; its certificates stay until they expire
    Remove {
        /// Name of the zone
        zone: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Add {
    /// DNS name, such as example.com; the zone contains all names below it
    zone: String,
    /// Job with a schedule that creates and deletes TXT records
    #[arg(long, value_name = "NAMESPACE/JOB")]
    hook: String,
    /// Namespace whose routes may use the zone; can be repeated
    #[arg(short, long = "namespace", value_name = "NAMESPACE", required = true, add = names(NamesOf::Namespaces))]
    namespaces: Vec<String>,
    /// Resolver that finds the name servers, for split DNS [default: those of the leader's host]
    #[arg(long, value_name = "ADDRESS")]
    resolver: Option<String>,
    /// Replace the hook, the namespaces and the resolver of an existing zone
    #[arg(long)]
    replace: bool,
}

pub(super) async fn run(client: &Client, command: DnsZoneCommand) -> Result<Reply, CliError> {
    match command {
        DnsZoneCommand::Add(args) => add(client, args).await,
        DnsZoneCommand::List(args) if args.watch => show_list(args, async || client.dns_zones().await).await,
        DnsZoneCommand::List(args) => {
            let zones = client.dns_zones().await?;
            let problems = zones.iter().filter_map(|zone| Some(format!("zone {}: {}", zone.name, zone.problem.as_ref()?)));
            let problems: Vec<_> = problems.collect();
            Ok(Reply::view(ListView(zones), args.format()).warn(problems))
        }
        DnsZoneCommand::Remove { zone } => {
            let name = normal_host(&zone);
            let hosts = client.dns_zones().await?.into_iter().find(|one| one.name == name).map_or(0, |one| one.hosts.len());
            client.delete_dns_zone(&name).await?;
            let warning = format!("the zone renewed the certificates of {hosts} of your hosts; see: ring certificate list");
            Ok(Reply::line(format!("DNS zone {name} removed")).warn((hosts > 0).then_some(warning)))
        }
    }
}

async fn add(client: &Client, Add { zone, hook, namespaces, resolver, replace }: Add) -> Result<Reply, CliError> {
    let mut body = CreateDnsZone::default();
    (body.name, body.hook, body.namespaces, body.resolver, body.replace) = (zone, hook, namespaces, resolver, replace);
    let zone = client.create_dns_zone(&body).await?.object;
    let warnings = namespace_warnings(client, zone.namespaces.iter().map(String::as_str)).await;
    let line = format!("DNS zone {} {}", zone.name, if replace { "stored" } else { "added" });
    Ok(Reply::line(line).note(format!("the schedule of {} is suspended: only orders start its runs", zone.hook)).warn(warnings))
}
