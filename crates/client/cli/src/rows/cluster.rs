//! Table rows of nodes, control nodes and join tokens.

use ring_api::model::{JoinToken, Member, Node, NodeDetails, NodeDisk, NodeProblem};
use ring_types::NodeStatus;
use serde::{Deserialize, Serialize};

use crate::amounts::format_bytes;
use crate::output::{Cell, Row};
use crate::resolve::named;

fn yes_or_no(value: bool) -> Cell {
    Cell::status(if value { "yes" } else { "no" })
}

/// Whether a node accepts new instances, or the progress of its drain.
fn schedulable(NodeDetails { node, problems, .. }: &NodeDetails) -> Cell {
    if problems.iter().any(|problem| problem.kind == NodeProblem::OTHER_FORMAT) {
        return Cell::status("paused");
    }
    match node.drain {
        Some(drain) => Cell::status(if drain.is_over() { "drained" } else { "draining" }),
        None => yes_or_no(node.schedulable),
    }
}

pub(super) const fn status(status: NodeStatus) -> &'static str {
    match status {
        NodeStatus::Joining => "joining",
        NodeStatus::Ready => "ready",
        NodeStatus::Unreachable => "unreachable",
        NodeStatus::Lost => "lost",
    }
}

/// The free space of the disk that causes the disk pressure, else of the disk with the least free space.
fn free_disk(disks: &[NodeDisk]) -> Cell {
    let Some(disk) = disks.iter().min_by_key(|disk| (!disk.pressure, disk.free_bytes)) else { return "".into() };
    let text = format_bytes(disk.free_bytes);
    if disk.pressure { Cell::status(&text) } else { text.into() }
}

/// A node with the disks that its agent has reported.
#[derive(Serialize, Deserialize)]
pub(crate) struct NodeRow {
    #[serde(flatten)]
    pub(crate) details: NodeDetails,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) disks: Vec<NodeDisk>,
}

impl Row for NodeRow {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Id", false),
        ("Name", false),
        ("Status", false),
        ("Problems", false),
        ("Schedulable", false),
        ("Ingress", false),
        ("Runtimes", false),
        ("Cpu reserved", false),
        ("Mem reserved", false),
        ("Free disk", false),
        ("Gpus", false),
        ("Instances", false),
        ("Labels", true),
        ("Address", true),
        ("Platform", true),
        ("Agent", true),
    ];
    const OPTIONAL: &'static [&'static str] = &["Agent", "Platform", "Address", "Runtimes"];
    const OMIT_EMPTY: &'static [&'static str] = &["Problems", "Ingress", "Free disk", "Gpus"];

    fn cells(&self) -> Vec<Cell> {
        let node = &self.details.node;
        let mut problems: Vec<_> = self.details.problems.iter().map(|problem| problem.kind.as_str()).collect();
        problems.dedup();
        let usable = node.runtimes.iter().filter(|r| r.problem.is_none()).map(|r| r.kind.as_str());
        let labels = node.labels.iter().map(|(key, value)| format!("{key}={value}"));
        vec![
            Cell::id(node.id),
            node.name.as_str().into(),
            Cell::status(status(node.status)),
            Cell::status(&problems.join(",")),
            schedulable(&self.details),
            if node.ingress { Cell::good("yes") } else { "".into() },
            usable.collect::<Vec<_>>().join(",").into(),
            format!("{}/{}", node.reserved.cpu, node.capacity.cpu).into(),
            format!("{}/{}", format_bytes(node.reserved.memory.0), format_bytes(node.capacity.memory.0)).into(),
            free_disk(&self.disks),
            node.gpus.map_or_default(|gpus| format!("{}/{}", gpus.reserved, gpus.total)).into(),
            node.instances.to_string().into(),
            Cell::keep_start(labels.collect::<Vec<_>>().join(",")),
            node.address.as_str().into(),
            node.platform.as_str().into(),
            node.agent_version.as_str().into(),
        ]
    }
}

named!(Node as "node" by name);

impl Row for Member {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Id", false),
        ("Name", false),
        ("Address", false),
        ("Api", false),
        ("Role", false),
        ("Leader", false),
        ("Reachable", false),
        ("Lag", false),
        ("Last log", true),
    ];

    fn cells(&self) -> Vec<Cell> {
        let number = |n: Option<u64>| n.map_or_default(|n| n.to_string());
        vec![
            Cell::id(self.id),
            self.name.as_str().into(),
            self.address.as_str().into(),
            self.api_address.as_str().into(),
            Cell::status(self.role.as_str()),
            yes_or_no(self.leader),
            self.reachable.map_or_else(|| "unknown".into(), yes_or_no),
            number(self.lag).into(),
            number(self.last_log).into(),
        ]
    }
}

named!(Member as "control node" by name);

impl Row for JoinToken {
    const COLUMNS: &'static [(&'static str, bool)] =
        &[("Id", false), ("Role", false), ("Expires", false), ("Uses left", false), ("Created", false)];

    fn cells(&self) -> Vec<Cell> {
        vec![
            Cell::id(self.id),
            self.role.as_str().into(),
            Cell::time(self.expires_at),
            self.uses_left.map_or_else(|| "unlimited".to_owned(), |uses| uses.to_string()).into(),
            Cell::time(self.created_at),
        ]
    }
}

named!(JoinToken as "join token" by id);
