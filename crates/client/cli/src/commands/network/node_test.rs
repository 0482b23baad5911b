//! The results of the network tests of one node, for `ring network check` and `ring doctor`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ring_api::client::{Client, ClientError};
use ring_api::model::{Node, PathCheck, Tunnels};
use ring_types::network::{PathResult, firewall_commands};
use serde::Serialize;

use crate::context::single_attempt;
use crate::output::{Cell, Row};

/// Highest number of nodes that run the test at the same time.
const MAX_CONCURRENT: usize = 16;
/// Longer than a control node waits for an agent.
const TIMEOUT: Duration = Duration::from_secs(20);
const NOT_TESTED: &str = "not tested";

#[derive(Serialize)]
pub(crate) struct NodeTest {
    pub(crate) name: String,
    #[serde(flatten)]
    pub(crate) tunnels: Tunnels,
    pub(crate) paths: Vec<PathCheck>,
}

impl NodeTest {
    /// Each failure with its next step.
    pub(crate) fn problems(&self) -> Vec<String> {
        let own = self.tunnels.problem.iter().map(|problem| format!("{}: {problem}", self.name));
        let failed = self.paths.iter().filter(|path| path.passed == Some(false));
        let mut previous = None;
        let paths = failed.map(|path| {
            let remedy = path.remedy.as_deref().unwrap_or_default();
            let remedy = if previous.replace(remedy) == Some(remedy) { "the same remedy applies" } else { remedy };
            format!("{}: {}; {remedy}", self.name, path.detail)
        });
        own.chain(self.tunnels.peers.iter().filter_map(|peer| peer.problem.clone())).chain(paths).collect()
    }

    /// The reason why the node has not tested a path. None after a test.
    pub(crate) fn untested(&self, path: &str) -> Option<&str> {
        self.path(path).map_or(Some("the node has no such test"), |path| path.passed.is_none().then_some(path.detail.as_str()))
    }

    pub(crate) fn passed(&self, path: &str) -> Option<bool> {
        self.path(path)?.passed
    }

    fn path(&self, path: &str) -> Option<&PathCheck> {
        self.paths.iter().find(|one| one.path == path)
    }
}

/// The paths with a column, and their names in messages.
const SHOWN: [(&str, &str); 4] = [
    (PathResult::DNS, "DNS"),
    (PathResult::TCP, "TCP"),
    (PathResult::OUTGOING, "outgoing traffic"),
    (PathResult::ENGINE_RULES, "engine rules"),
];

impl Row for NodeTest {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Node", false),
        ("Device", false),
        ("Peers", false),
        ("DNS", false),
        ("TCP", false),
        ("Outgoing", false),
        ("Engine rules", false),
        ("Result", false),
    ];

    fn cells(&self) -> Vec<Cell> {
        let Tunnels { device, peers, .. } = &self.tunnels;
        let working = peers.iter().filter(|peer| peer.problem.is_none()).count();
        let outcomes = SHOWN.map(|(path, _)| self.passed(path));
        let result = match (self.problems().is_empty(), device) {
            (false, _) => Cell::status("failed"),
            (true, None) => Cell::from("absent"),
            _ if outcomes.iter().all(Option::is_some) => Cell::good("ok"),
            _ if outcomes.iter().any(Option::is_some) => Cell::from("partly tested"),
            _ => Cell::from(NOT_TESTED),
        };
        let paths = outcomes.map(|passed| match passed {
            Some(true) => Cell::good("ok"),
            Some(false) => Cell::status("failed"),
            None => Cell::from(NOT_TESTED),
        });
        let first: [Cell; 3] = [
            self.name.as_str().into(),
            device.as_deref().unwrap_or_default().into(),
            format!("{working}/{}", peers.len()).into(),
        ];
        first.into_iter().chain(paths).chain([result]).collect()
    }
}

pub(crate) fn to_model(results: Vec<PathResult>) -> Vec<PathCheck> {
    results.into_iter().map(|one| PathCheck::new(one.path, one.passed, one.detail, one.remedy)).collect()
}

/// `target` replaces the default servers for outgoing traffic.
pub(crate) async fn test_nodes(client: Client, nodes: &[Node], target: Option<&str>) -> Result<Vec<NodeTest>, ClientError> {
    let client = client.with_patience(single_attempt(TIMEOUT));
    let mut tests = Vec::new();
    for part in nodes.chunks(MAX_CONCURRENT) {
        tests.extend(futures::future::try_join_all(part.iter().map(|node| test_node(&client, node, target))).await?);
    }
    Ok(tests)
}

async fn test_node(client: &Client, node: &Node, target: Option<&str>) -> Result<NodeTest, ClientError> {
    // The test of the tunnels waits for a new peer, whose probes announce its listeners.
    let tunnels = client.tunnels(node.id, true).await?;
    let paths = client.check_paths(node.id, target).await?;
    Ok(NodeTest { name: node.name.clone(), tunnels, paths })
}

/// One line for each reason why nodes have omitted tests.
pub(crate) fn omissions(tests: &[NodeTest]) -> Vec<String> {
    let mut reasons: BTreeMap<&str, (BTreeSet<&str>, BTreeSet<&str>)> = BTreeMap::new();
    for test in tests.iter().filter(|test| test.tunnels.device.is_some()) {
        for (path, name) in SHOWN.into_iter().chain([(PathResult::EXTERNAL_DNS, "external names")]) {
            if let Some(reason) = test.untested(path) {
                let (paths, nodes) = reasons.entry(reason).or_default();
                paths.insert(name);
                nodes.insert(&test.name);
            }
        }
    }
    let list = |names: BTreeSet<&str>| Vec::from_iter(names).join(", ");
    reasons
        .into_iter()
        .map(|(reason, (paths, nodes))| format!("{NOT_TESTED} on {} ({}): {reason}", list(nodes), list(paths)))
        .collect()
}

/// The message for nodes without a tunnel.
pub(crate) fn untested(nodes: &[Node]) -> Option<String> {
    let names: Vec<_> = nodes.iter().map(|node| node.name.as_str()).collect();
    (!names.is_empty()).then(|| format!("no tunnel on {}; for the reason: ring network status", names.join(", ")))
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
