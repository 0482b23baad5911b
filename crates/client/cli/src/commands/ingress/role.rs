//! `ring ingress enable` and `disable`: the ingress role of nodes.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{Ingress, IngressNode, Node};
use ring_types::{NodeStatus, Span};

use super::configure::acme_notice;
use crate::commands::poll::poll;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::output::{Reply, print_data};
use crate::resolve::resolve;

pub(super) const NO_INGRESS_NODE: &str = "no node has the ingress role, so no route is reachable; run: ring ingress enable NODE";

/// Longest wait for the ports of new ingress nodes.
const START_TIMEOUT: Span = Span::seconds(15);

#[derive(Debug, Args)]
pub(crate) struct Nodes {
    /// Names or ids of nodes, or unique prefixes of ids
    #[arg(required = true, value_name = "NODE", add = names(NamesOf::Nodes))]
    nodes: Vec<String>,
}

pub(crate) async fn enable_role(client: &Client, nodes: Vec<String>) -> Result<Reply, CliError> {
    enable(client, &Nodes { nodes }).await
}

/// Problems of the nodes are only warnings, because the role is stored and the nodes keep trying.
pub(super) async fn enable(client: &Client, args: &Nodes) -> Result<Reply, CliError> {
    let nodes = set_role(client, args, true).await?;
    let is_awaited = |one: &&IngressNode| nodes.iter().any(|node| node.id == one.id && node.status == NodeStatus::Ready);
    let is_settled = |ingress: &Ingress| ingress.nodes.iter().filter(is_awaited).all(has_result);
    let settled =
        poll(Some(START_TIMEOUT), async || client.ingress().await, |found, _| Ok(Some(found).filter(is_settled))).await?;
    let ingress = match settled {
        Some(ingress) => ingress,
        None => client.ingress().await?,
    };
    let mut reply = Reply::default();
    for node in ingress.nodes.iter().filter(|one| nodes.iter().any(|node| node.id == one.id)) {
        reply = next_steps(node).into_iter().fold(reply.warn(problems(node)), Reply::note);
    }
    Ok(reply
        .note(acme_notice(&ingress.settings))
        .note("to select another ACME service: ring ingress configure --acme-directory URL"))
}

pub(super) async fn disable(client: &Client, args: &Nodes) -> Result<Reply, CliError> {
    let mut reply = Reply::default();
    for node in set_role(client, args, false).await?.iter().filter(|node| node.ingress) {
        reply = reply.note(format!("remove the DNS records that point to node {} ({})", node.name, node.address));
        if node.status != NodeStatus::Ready {
            reply = reply.warn([format!("node {} keeps its routes and private keys until its agent connects", node.name)]);
        }
    }
    Ok(reply.warn(missing_role(client).await))
}

/// Finds all nodes before it changes any of them. Returns the nodes as they were before.
async fn set_role(client: &Client, args: &Nodes, enabled: bool) -> Result<Vec<Node>, CliError> {
    let known = client.nodes().await?;
    let nodes: Vec<Node> = args.nodes.iter().map(|reference| resolve(&known, reference).cloned()).collect::<Result<_, _>>()?;
    for node in &nodes {
        client.set_ingress_role(node.id, enabled).await?;
        print_data(&format!("ingress {} on node {}", if enabled { "enabled" } else { "disabled" }, node.name))?;
    }
    Ok(nodes)
}

fn has_result(node: &IngressNode) -> bool {
    node.answered && !(node.listening.is_empty() && node.problems.is_empty())
}

fn next_steps(node: &IngressNode) -> Vec<String> {
    let name = &node.name;
    if node.listening.is_empty() {
        return vec![format!("node {name} does not listen yet; see: ring ingress status")];
    }
    let bound = node.listening.iter().map(SocketAddr::ip).find(|ip| !ip.is_unspecified());
    let address = bound.map_or_else(|| node.address.clone(), |ip| ip.to_string());
    let ports: BTreeSet<_> = node.listening.iter().map(SocketAddr::port).collect();
    let ports: Vec<_> = ports.iter().map(ToString::to_string).collect();
    vec![dns_step(name, &address), format!("node {name}: open the TCP ports {} in its firewall", ports.join(", "))]
}

/// At many providers, no interface of a server has its public address.
pub(in crate::commands) fn dns_step(node: &str, address: &str) -> String {
    let public = if address.parse().is_ok_and(is_private) { " (for the internet: to its public address)" } else { "" };
    format!("node {node}: point your DNS records to {address}{public}")
}

fn is_private(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_private() || address.is_loopback(),
        IpAddr::V6(address) => address.is_unique_local() || address.is_loopback(),
    }
}

pub(super) fn problems(node: &IngressNode) -> Vec<String> {
    node.problems.iter().map(|problem| format!("node {}: {problem}", node.name)).collect()
}

/// The next step for a cluster without ingress nodes. Not every token can list nodes: then there is none.
pub(crate) async fn missing_role(client: &Client) -> Option<String> {
    let nodes = client.nodes().await.ok()?;
    nodes.iter().all(|node| !node.ingress).then(|| NO_INGRESS_NODE.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_step_for_dns_warns_only_of_a_private_address() {
        assert!(dns_step("h1", "172.31.0.5").contains("its public address"));
        assert!(dns_step("h1", "203.0.113.5").ends_with("203.0.113.5"));
    }
}
