//! The faults of a host that the status of its node does not show. The API, the metrics and the dashboard use this one list.

use ring_api::model::NodeProblem;
use ring_state::{Node, RuntimeOutage, State};
use ring_types::network::firewall_commands;
use ring_types::{DataFormat, NodeStatus, Span};

pub(crate) const NETWORK_BLOCKED: &str = "network_blocked";
pub(crate) const DISK_PRESSURE: &str = "disk_pressure";
/// For this time after a node has returned, reports about its tunnels can still describe its absence.
const SETTLING: Span = Span::seconds(20);

/// The problems of a node, the most serious first. Without `with_causes`, they contain no messages of deployments.
pub(crate) fn node_problems(state: &State, node: &Node, with_causes: bool) -> Vec<NodeProblem> {
    let mut problems = Vec::from_iter(other_format(node));
    // The last report of a silent agent is outdated.
    if node.status == NodeStatus::Ready {
        problems.extend(node.outages.iter().map(|outage| runtime_down(node, outage)));
        problems.extend(broken_network(state, node));
        problems.extend(network_faults(node).chain(blocked_tunnels(state, node)));
        problems.extend(disk_pressure(node));
        problems.extend(failed_starts(node, with_causes));
    }
    problems.extend(rejected_copy(node));
    problems
}

fn other_format(node: &Node) -> Option<NodeProblem> {
    node.has_other_format().then(|| {
        let summary = format!("has data format {}", node.info.format);
        let message =
            format!("the cluster has format {}, so the node keeps its instances, but gets no changes", DataFormat::CURRENT);
        NodeProblem::new(NodeProblem::OTHER_FORMAT, summary, message, "ring host upgrade")
    })
}

fn rejected_copy(node: &Node) -> Option<NodeProblem> {
    let copy = node.recent_copy(crate::clock::now())?;
    let message = format!("the host at {} started with a copy of its data directory, and was rejected", copy.address);
    let next_step = format!(
        "let that host continue as this node with `ring cluster token create --replace {}`, or move its data directory aside \
         and join it with a new token",
        node.name
    );
    let mut problem = NodeProblem::new("cloned", "has a clone", message, next_step);
    problem.since = Some(copy.at);
    Some(problem)
}

fn runtime_down(node: &Node, outage: &RuntimeOutage) -> NodeProblem {
    let (name, runtime) = (&node.name, outage.runtime);
    let report = node.info.runtimes.iter().find(|report| report.kind == runtime);
    let cause = report.and_then(|report| report.problem.as_deref()).unwrap_or("the agent no longer has this runtime");
    let repair = format!("start or repair {runtime} on the host");
    let (effect, next_step) = if outage.lost {
        ("count as lost", repair)
    } else {
        (
            "count as lost after the grace period, unless the runtime is or was just down on most nodes",
            format!("{repair}, or replace its instances now with `ring node lost {name}`"),
        )
    };
    let message = format!("{cause}; its instances {effect}");
    let mut problem = NodeProblem::new(NodeProblem::RUNTIME_DOWN, format!("cannot use {runtime}"), message, next_step);
    (problem.runtime, problem.since) = (Some(runtime.to_string()), Some(outage.since));
    problem
}

/// A host without a tunnel has never been a part of the cluster network, which can be intended.
fn broken_network(state: &State, node: &Node) -> Option<NodeProblem> {
    node.info.network.as_ref().filter(|network| network.tunnel.is_some() && node.block.is_some())?;
    let problem = state.network_problem(node)?;
    let (cause, next_step) = problem.rsplit_once("; ").unwrap_or((&problem, "see `ring network status`"));
    Some(NodeProblem::new(NETWORK_BLOCKED, "cannot configure the cluster network", cause, next_step))
}

fn network_faults(node: &Node) -> impl Iterator<Item = NodeProblem> {
    let faults = node.info.network.iter().flat_map(|network| &network.faults);
    faults.map(|fault| NodeProblem::new(NETWORK_BLOCKED, "blocks traffic of instances", &fault.cause, &fault.remedy))
}

/// Only ready peers count, because a host that is down does not answer either.
fn blocked_tunnels(state: &State, node: &Node) -> Option<NodeProblem> {
    let now = crate::clock::now();
    // The time of the cluster can be far ahead of this clock, which must not hide a problem.
    let is_settled =
        |one: &Node| one.status == NodeStatus::Ready && !(now - SETTLING..now + SETTLING).contains(&one.status_since);
    let network = node.info.network.as_ref().filter(|_| is_settled(node))?;
    let peers = network.silent_peers.iter().filter_map(|id| state.node(*id)).filter(|peer| is_settled(peer));
    let names: Vec<_> = peers.map(|peer| peer.name.as_str()).collect();
    let port = network.tunnel.as_ref().filter(|_| !names.is_empty())?.port;
    let message = format!("no packets pass through the tunnel to {}", names.join(", "));
    let next_step = format!(
        "allow incoming UDP port {port} in the firewall of the provider, and on the host with one of `{}`; \
         `ring network check` tests both ends, and has the command for nftables",
        firewall_commands(port).join("`, `")
    );
    Some(NodeProblem::new(NETWORK_BLOCKED, "cannot reach other nodes", message, next_step))
}

fn disk_pressure(node: &Node) -> Option<NodeProblem> {
    node.info.disk_pressure.then(|| {
        let message = "it gets only instances whose data is there";
        let next_step = format!("free space on the host; `ring node prune {} --all --dry-run` lists unused images", node.name);
        NodeProblem::new(DISK_PRESSURE, "has a nearly full disk", message, next_step)
    })
}

fn failed_starts(node: &Node, with_causes: bool) -> Option<NodeProblem> {
    let failed = node.failed_starts.as_ref().filter(|_| node.fails_starts())?;
    let cause =
        if with_causes && !failed.message.is_empty() { format!("; the last error: {}", failed.message) } else { String::new() };
    let message = format!("{} starts failed there and succeeded on other nodes{cause}", failed.count);
    let next_step = format!("run `ring doctor` on the host, or exclude the node with `ring node cordon {}`", node.name);
    Some(NodeProblem::new("failed_starts", "fails to start instances", message, next_step))
}
