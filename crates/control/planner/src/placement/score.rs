//! Scores suitable nodes.

use ring_state::{Deployment, FailedStart, Node, State, Usage};
use ring_types::{Span, Specification, Spread};

use super::InstanceCounts;

/// After this time, a failed start no longer counts against a node.
const FAILURES_EXPIRE: Span = Span::seconds(600);

/// The starts of a deployment that have failed recently, the latest last.
pub(super) fn recent_failures<'a>(state: &'a State, deployment: &'a Deployment) -> impl Iterator<Item = &'a FailedStart> {
    deployment.failed_starts.iter().filter(|failed| failed.at + FAILURES_EXPIRE > state.clock())
}

/// The signs that an instance would not work on a node. They have priority over the score, because a broken node is also the
/// emptiest one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FailureRank {
    /// No ingress node would reach the instance.
    cut_off_from_ingress: bool,
    /// 0 without a failed start, and highest for the latest failure. If starts fail everywhere, they go to each node in turn.
    failed_start: usize,
    /// The nodes that would not reach the instance. A node with a blocked tunnel has all others here, and each of them has one.
    unreached_peers: usize,
}

pub(super) fn failure_rank(state: &State, deployment: &Deployment, node: &Node) -> FailureRank {
    let failed = recent_failures(state, deployment).position(|failed| failed.node == node.id);
    let unreached = state.unreached_peers(node).count();
    let is_affected = unreached > 0 && state.is_in_network(&deployment.spec);
    FailureRank {
        cut_off_from_ingress: is_affected && deployment.has_routes() && state.is_cut_off_from_ingress(node),
        failed_start: failed.map_or(0, |position| position + 1),
        unreached_peers: if is_affected { unreached } else { 0 },
    }
}

/// The score of a node. The lowest one wins, compared field by field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Score {
    /// Instances of the deployment with the same value of the spread label.
    pub(super) group: u32,
    /// Instances of the deployment on the node.
    pub(super) on_node: u32,
    /// The use of the scarcer resource after the placement, in thousandths of the capacity.
    pub(super) load: u64,
    /// Instances of all deployments on the node.
    pub(super) instances: u32,
}

pub(super) fn score(node: &Node, usage: Usage, spec: &Specification, counts: &InstanceCounts) -> Score {
    let group = match &spec.placement.spread {
        Spread::Node => 0,
        Spread::Label(key) => counts.in_group(node.label(key).unwrap_or_default()),
    };
    Score { group, on_node: counts.on_node(node.id), load: load(node, usage, spec), instances: usage.instances }
}

fn load(node: &Node, usage: Usage, spec: &Specification) -> u64 {
    let (cpu, memory) = spec.resources.reserved();
    let capacity = node.info.capacity;
    let cpu = thousandths(usage.cpu.0.saturating_add(cpu.0), capacity.cpu.0);
    cpu.max(thousandths(usage.memory.0.saturating_add(memory.0), capacity.memory.0))
}

fn thousandths(part: u64, whole: u64) -> u64 {
    if whole == 0 {
        return 0;
    }
    // Bytes times 1000 overflow above 16 PiB. The shift keeps the ratio.
    let (part, whole) = if part > u64::MAX / 1000 { (part >> 10, (whole >> 10).max(1)) } else { (part, whole) };
    part * 1000 / whole
}
