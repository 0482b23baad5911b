//! The last steps of `ring host add`: roles, the context, the checks of the hosts and their network, and what the user does next.

use std::net::SocketAddr;

use ring_api::client::Client;
use ring_api::model::{Node, NodePatch};
use ring_types::{NodeStatus, Span, counted};

use super::super::fleet::{Fleet, Roles};
use super::super::remote::{Host, for_each};
use super::checks::lacks_labels;
use super::first_host::{answers, api_names};
use super::request::{Newcomer, Setup};
use crate::commands::cluster::voter_warning;
use crate::commands::doctor::failed_checks;
use crate::commands::ingress::enable_role;
use crate::commands::login::change_hosts;
use crate::commands::network::node_test::{NodeTest, firewall_steps, test_nodes};
use crate::commands::node_info::has_tunnel;
use crate::commands::poll::poll;
use crate::config::edit;
use crate::context::{Context, Target};
use crate::error::CliError;
use crate::output::{Reply, print_note, printable};

/// The time in which new nodes learn the keys of each other.
const TUNNEL_TIME: Span = Span::seconds(10);

pub(super) async fn finish(setup: &Setup<'_>, client: &Client, newcomers: &[Newcomer<'_>]) -> Result<Reply, CliError> {
    let (args, fleet, known) = (setup.args, Fleet::read(client).await?, setup.records.load()?.destinations);
    let roles_of = |host: &Host| fleet.all.iter().find(|one| known.get(&one.name).is_some_and(|own| own == host.destination()));
    let own: Vec<_> = setup.hosts.iter().filter_map(|host| Some((host, roles_of(host)?))).collect();
    let nodes: Vec<Node> = own.iter().filter_map(|(_, roles)| roles.node.clone()).collect();
    for node in nodes.iter().filter(|node| lacks_labels(args, node)) {
        let labels = args.labels.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
        client.patch_node(node.id, &NodePatch { labels, ..NodePatch::default() }).await?;
    }
    update_context(setup, &own).await?;
    let ingress: Vec<_> = nodes.iter().filter(|node| args.ingress && !node.ingress).map(|node| node.name.clone()).collect();
    let mut reply = if ingress.is_empty() { Reply::default() } else { enable_role(client, ingress).await? };
    print_note("checking the hosts and their network");
    let findings = for_each(newcomers, async |new| doctor(new.host).await).await;
    let failures = check_network(client, &nodes).await?;
    reply = reply.warn(findings.into_iter().flatten()).warn(voter_warning(&fleet.members().cloned().collect::<Vec<_>>()));
    for line in next_steps(setup, &fleet, &nodes) {
        reply = reply.note(line);
    }
    let added = format!("{} added; the cluster has {}", counted(newcomers.len(), "host"), counted(fleet.all.len(), "host"));
    if failures.is_empty() {
        return Ok(reply.note(added));
    }
    let last = format!("{added}, but the network of their instances does not work; after the repair, run: ring network check");
    Ok(failures.into_iter().chain([last]).fold(reply, Reply::note).exit(1))
}

/// The cluster reports only the addresses between its hosts, which this machine may not reach.
async fn update_context(setup: &Setup<'_>, own: &[(&Host, &Roles)]) -> Result<(), CliError> {
    let context = Context::load(setup.context.globals.clone())?;
    let (target, mut found) = (context.target()?, Vec::new());
    for (host, roles) in own {
        let Some(address) = roles.member.as_ref().and_then(|member| member.api_address.parse::<SocketAddr>().ok()) else {
            continue;
        };
        for name in api_names(host, address.ip()).await {
            let url = format!("https://{name}:{}", address.port());
            if answers(&Target { hosts: url.clone(), ..target.clone() }).await {
                found.extend(url.parse::<url::Url>());
                break;
            }
        }
    }
    change_hosts(&context, |urls| {
        let new: Vec<_> = found.iter().filter(|url| !urls.contains(url)).cloned().collect();
        urls.extend(new);
    })?;
    setup.args.own_context().map_or(Ok(()), |name| edit::use_context(&context.paths.config_file, name.as_str()))
}

async fn doctor(host: &Host) -> Vec<String> {
    let output = host.ssh.run("cannot run ring doctor", "ring doctor -o json || true").await.unwrap_or_default();
    failed_checks(&output).iter().map(|line| format!("{}: {}", host.destination(), printable(line))).collect()
}

/// Returns the failures, and the commands for firewalls.
async fn check_network(client: &Client, own: &[Node]) -> Result<Vec<String>, CliError> {
    let nodes: Vec<_> =
        client.nodes().await?.into_iter().filter(|node| has_tunnel(node) && own.iter().any(|one| one.id == node.id)).collect();
    let failures = async || {
        let tests = test_nodes(client.clone(), &nodes, None).await?;
        Ok::<_, CliError>(tests.iter().flat_map(NodeTest::problems).chain(firewall_steps(&tests)).collect::<Vec<_>>())
    };
    let mut last = failures().await?;
    if !last.is_empty() {
        poll(
            Some(TUNNEL_TIME),
            async || Ok(failures().await),
            |found, _| {
                last = found?;
                Ok(last.is_empty().then_some(()))
            },
        )
        .await?;
    }
    Ok(last)
}

fn next_steps(setup: &Setup<'_>, fleet: &Fleet, own: &[Node]) -> Vec<String> {
    let (args, key, mut lines) = (setup.args, setup.records.key_file(), Vec::new());
    if let Some(name) = args.own_context() {
        lines.push(format!("logged in as admin with the context '{name}'"));
        lines.extend(
            Some(setup.records.password_file())
                .filter(|file| file.exists())
                .map(|file| format!("the password of admin is in {}", file.display())),
        );
        lines.extend(
            key.exists().then(|| format!("copy {} to a safe place, because no backup can be restored without it", key.display())),
        );
    }
    let drained = own.iter().filter(|node| !node.schedulable || node.drain.is_some());
    lines.extend(drained.map(|node| format!("{0} gets no instances until you run: ring node uncordon {0}", node.name)));
    if args.restore.is_some() {
        let lost = fleet.nodes().filter(|node| node.status != NodeStatus::Ready);
        lines.extend(lost.map(|node| {
            format!(
                "no host has taken the place of {0}: ring host add HOST --replace {0}, or later: ring host remove {0}",
                node.name
            )
        }));
    }
    if args.restore.is_some() || args.replace.is_some() {
        let ingress = own.iter().filter(|node| node.ingress);
        lines.extend(ingress.map(|node| crate::commands::ingress::dns_step(node.name.as_str(), &node.address)));
    }
    if args.restore.is_some() && !args.keep_access {
        lines.push("all other passwords, tokens and trust rules are revoked, so set or create those that you need".to_owned());
    }
    if args.restore.is_some() {
        lines.push("workers with volumes wait for their data; next: ring volume restore --lost".to_owned());
    }
    lines
}
