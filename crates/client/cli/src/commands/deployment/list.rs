//! `ring deployment list`: the deployments of the cluster.

use clap::Args;
use ring_api::client::{Client, Seen};
use ring_api::model::Deployment;
use ring_api::query::DeploymentQuery;
use ring_types::{DeploymentStatus, Kind};

use crate::commands::namespaced::{namespace_warnings, not_found_message};
use crate::commands::watch::watch;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::format::ListArgs;
use crate::output::{ListView, Reply};
use crate::value_parsers::{enum_parser, key_and_optional_value};

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only deployments in this namespace; can be repeated
    #[arg(short, long = "namespace", value_name = "NAMESPACE", add = names(NamesOf::Namespaces))]
    namespaces: Vec<String>,
    /// Only deployments with this status; can be repeated
    #[arg(short, long = "status", value_name = "STATUS", value_parser = enum_parser(DeploymentStatus::ALL, DeploymentStatus::as_str), hide_possible_values = true)]
    statuses: Vec<DeploymentStatus>,
    /// Only workers or only jobs
    #[arg(long = "type", value_name = "worker|job", value_parser = enum_parser(Kind::ALL, Kind::as_str), hide_possible_values = true)]
    kind: Option<Kind>,
    /// Only deployments with this label; if repeated, with all of the labels
    #[arg(short, long = "label", value_name = "KEY[=VALUE]", value_parser = key_and_optional_value)]
    labels: Vec<(String, Option<String>)>,
    /// Only deployments with an instance on this node
    #[arg(long, add = names(NamesOf::Nodes))]
    node: Option<String>,
    #[command(flatten)]
    output: ListArgs,
}

pub(crate) async fn run(client: &Client, args: List) -> Result<Reply, CliError> {
    let query = DeploymentQuery {
        namespaces: args.namespaces,
        statuses: args.statuses,
        kind: args.kind,
        labels: args.labels.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?))).collect(),
        node: args.node,
        name: None,
    };
    // The REST API filters only by labels with a value.
    let select = |mut all: Vec<Deployment>| {
        all.retain(|one| args.labels.iter().all(|(key, value)| value.is_some() || one.labels.contains_key(key)));
        sorted(all)
    };
    // A script can configure a proxy with this output.
    let client = &client.clone().sending_no_traffic(!args.output.format().is_for_programs());
    if args.output.watch {
        let mut seen = Seen::default();
        let next =
            async || client.changed_deployments(&query, &mut seen).await.map(|found| found.map(|list| ListView(select(list))));
        return watch(args.output.format(), next).await;
    }
    let found = select(client.deployments(&query).await?);
    let warnings = if found.is_empty() { unknown(client, &query).await } else { Vec::new() };
    Ok(Reply::view(ListView(found), args.output.format()).warn(warnings))
}

/// The oldest deployment is first.
pub(super) fn sorted(mut deployments: Vec<Deployment>) -> Vec<Deployment> {
    deployments.sort_by_key(|deployment| (deployment.created_at, deployment.id));
    deployments
}

/// Explains an empty list: a namespace or the node may not exist. Users without the permission to list them get no warning.
pub(super) async fn unknown(client: &Client, query: &DeploymentQuery) -> Vec<String> {
    let mut warning_lines = namespace_warnings(client, query.namespaces.iter().map(String::as_str)).await;
    if let Some(reference) = &query.node
        && let Ok(nodes) = client.nodes().await
        && !nodes.iter().any(|node| node.name == *reference || node.id.to_string() == *reference)
    {
        warning_lines.push(not_found_message("node", reference, nodes.iter().map(|node| node.name.as_str())));
    }
    warning_lines
}
