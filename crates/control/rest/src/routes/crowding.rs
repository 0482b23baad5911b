//! Warns about an implausible number of instances on one node. Without requests, nothing else limits it.

use ring_state::{Node, State};
use ring_types::{Kind, NodeStatus, Specification};

/// A plausible number of instances for each processor of a node.
const PER_CPU: u64 = 100;
/// A bridge of Linux has 1,024 ports.
const PER_NODE: u64 = 1000;

/// The warning if an equal share of the instances would be too many for a node.
pub(super) fn warning(state: &State, spec: &Specification) -> Option<String> {
    let wanted = match spec.kind {
        Kind::Worker => spec.replicas,
        Kind::Job => spec.parallel.map_or(1, |parallel| parallel.parallelism.min(parallel.completions)),
    };
    let wanted = Some(u64::from(wanted)).filter(|wanted| *wanted > PER_CPU && !spec.every_node)?;
    let has_runtime = |node: &Node| node.info.runtimes.iter().any(|report| report.kind == spec.runtime);
    let is_usable =
        |node: &Node| node.status == NodeStatus::Ready && node.schedulable && has_runtime(node) && !node.is_excluded(spec);
    let nodes: Vec<_> = state.nodes().filter(|node| is_usable(node)).collect();
    let share = wanted.div_ceil(nodes.len().max(1) as u64);
    let counts = nodes.into_iter().map(|node| (share.min(most(node, spec)), node));
    let (count, node) = counts.filter(|(count, node)| *count > plausible(node)).max_by_key(|(count, _)| *count)?;
    Some(format!(
        "about {count} instances would run on node '{}' with {} CPU; set resources.requests or placement.max_per_node, or \
         server.agent.max_instances on the node",
        node.name, node.info.capacity.cpu
    ))
}

fn plausible(node: &Node) -> u64 {
    (node.info.capacity.cpu.0 * PER_CPU / 1000).clamp(PER_CPU, PER_NODE)
}

/// The number of instances that the node accepts at most.
fn most(node: &Node, spec: &Specification) -> u64 {
    let ((cpu, memory), capacity) = (spec.resources.reserved(), node.info.capacity);
    let by_requests = [capacity.cpu.0.checked_div(cpu.0), capacity.memory.0.checked_div(memory.0)];
    let by_limits = [spec.placement.max_per_node, node.info.max_instances].map(|limit| limit.map(u64::from));
    by_requests.into_iter().chain(by_limits).flatten().min().unwrap_or(u64::MAX)
}
