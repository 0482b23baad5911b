//! `ring network check`: the connectivity test between nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::Args;
use ring_api::client::{Client, ClientError};
use ring_api::model::{Node, Tunnels};
use ring_types::network::firewall_commands;
use serde::Serialize;

use crate::commands::node_info::{find, has_tunnel};
use crate::completion::{NamesOf, names};
use crate::context::single_attempt;
use crate::error::CliError;
use crate::format::OutputArgs;
use crate::output::{Cell, ListView, Reply, Row};

/// Highest number of nodes that run the test at the same time.
const MAX_CONCURRENT: usize = 16;
/// Longer than a control node waits for an agent.
const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Name or id of the node, or a unique prefix of the id [default: all nodes with a tunnel]
    #[arg(add = names(NamesOf::Nodes))]
    node: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

/// The result of the test on one node.
#[derive(Serialize)]
pub(crate) struct NodeTest {
    pub(crate) name: String,
    #[serde(flatten)]
    pub(crate) tunnels: Tunnels,
}

impl NodeTest {
    pub(crate) fn problems(&self) -> Vec<String> {
        let own = self.tunnels.problem.iter().map(|problem| format!("{}: {problem}", self.name));
        own.chain(self.tunnels.peers.iter().filter_map(|peer| peer.problem.clone())).collect()
    }
}

impl Row for NodeTest {
    const COLUMNS: &'static [(&'static str, bool)] = &[("Node", false), ("Device", false), ("Peers", false), ("Result", false)];

    fn cells(&self) -> Vec<Cell> {
        let Tunnels { device, peers, .. } = &self.tunnels;
        let working = peers.iter().filter(|peer| peer.problem.is_none()).count();
        let result = match (self.problems().is_empty(), device) {
            (false, _) => Cell::status("failed"),
            (true, None) => Cell::from("absent"),
            (true, Some(_)) => Cell::good("ok"),
        };
        vec![
            self.name.as_str().into(),
            device.as_deref().unwrap_or_default().into(),
            format!("{working}/{}", peers.len()).into(),
            result,
        ]
    }
}

pub(super) async fn run(client: Client, args: CheckArgs) -> Result<Reply, CliError> {
    let (nodes, outside): (Vec<_>, Vec<_>) = match &args.node {
        Some(reference) => (vec![find(&client, reference).await?], Vec::new()),
        None => client.nodes().await?.into_iter().partition(has_tunnel),
    };
    let tests = test_nodes(client, &nodes).await?;
    let notes: Vec<_> = tests.iter().flat_map(NodeTest::problems).chain(firewall_steps(&tests)).collect();
    let reply = Reply::view(ListView(tests), args.output.format).warn(untested(&outside)).exit(u8::from(!notes.is_empty()));
    Ok(notes.into_iter().fold(reply, Reply::note))
}

/// The message for nodes without a tunnel.
pub(crate) fn untested(nodes: &[Node]) -> Option<String> {
    let names: Vec<_> = nodes.iter().map(|node| node.name.as_str()).collect();
    (!names.is_empty()).then(|| format!("no tunnel on {}; for the reason: ring network status", names.join(", ")))
}

pub(crate) async fn test_nodes(client: Client, nodes: &[Node]) -> Result<Vec<NodeTest>, ClientError> {
    let client = client.with_patience(single_attempt(TIMEOUT));
    let mut tests = Vec::new();
    for part in nodes.chunks(MAX_CONCURRENT) {
        let replies = futures::future::try_join_all(part.iter().map(|node| client.tunnels(node.id, true))).await?;
        tests.extend(part.iter().zip(replies).map(|(node, tunnels)| NodeTest { name: node.name.clone(), tunnels }));
    }
    Ok(tests)
}

/// The firewall commands for both ends of all blocked tunnels, once for each port.
pub(crate) fn firewall_steps(tests: &[NodeTest]) -> Vec<String> {
    let mut ports: BTreeMap<u16, BTreeSet<&str>> = BTreeMap::new();
    for test in tests {
        for peer in test.tunnels.peers.iter().filter(|peer| !peer.outbound) {
            ports.entry(peer.port).or_default().insert(&peer.name);
            if let Some(port) = test.tunnels.port {
                ports.entry(port).or_default().insert(&test.name);
            }
        }
    }
    let mut lines = Vec::new();
    for (port, nodes) in ports {
        lines.push(format!("on {}, run the command for your firewall:", Vec::from_iter(nodes).join(", ")));
        lines.extend(firewall_commands(port).map(|command| format!("  {command}")));
    }
    lines
}
