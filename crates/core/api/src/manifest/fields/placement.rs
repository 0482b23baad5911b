//! The resources, the number and the nodes of the instances.

use ring_types::spec_limits::MAX_REPLICAS;
use ring_types::{Autoscale, Name, Placement, ResourceAmounts, Resources, Rule};
use serde_json::Value as Json;

use crate::manifest::syntax::{Node, Value};
use crate::manifest::table::Shape::{Either, Words};
use crate::manifest::table::shape::{CONSTRAINT, CPU, MEMORY, NAME, TEXT, integer, list};
use crate::manifest::table::{FieldPath, FromNode, REQUIRED, Reader, ToJson, table};

table! {
    RESOURCES: Resources = Resources { limits, requests },
    "Resources",
    "CPU and memory of an instance. The planner reserves the requests on the node, or the limits if there are no requests.";
    "limits": AMOUNTS.shape(), "none", "Maximum usage. The runtime enforces it.", limits;
    "requests": AMOUNTS.shape(), "the limits", "Amounts that are reserved on the node.", requests;
}

impl FromNode for Resources {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        RESOURCES.parse(Self::default(), reader, node, at)
    }
}

table! {
    AMOUNTS: ResourceAmounts = ResourceAmounts { cpu, memory }, "Amounts", "";
    "cpu": CPU.such_as(&["500m", "1", "0.5"]), "none",
        "Number of processors, or thousandths of a processor with `m`. A limit is at least `10m`.", cpu;
    "memory": MEMORY.such_as(&["512Mi", "0.5Gi"]), "none",
        "A number with `Ki`, `Mi`, `Gi`, `K`, `M` or `G`, or whole bytes. A limit is at least `6Mi`.", memory;
}

impl FromNode for ResourceAmounts {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        AMOUNTS.parse(Self::default(), reader, node, at)
    }
}

table! {
    AUTOSCALE: Autoscale = Autoscale { min, max, target_cpu },
    "Autoscale",
    "Changes the number of instances with their processor load.";
    "min": integer(1, MAX_REPLICAS), REQUIRED, "Minimum number of instances.", min;
    "max": integer(1, MAX_REPLICAS), REQUIRED, "Maximum number of instances, at least `min`.", max;
    "target_cpu": integer(1, 99), REQUIRED, "Target load, in percent of the requested CPU.", target_cpu;
}

impl FromNode for Autoscale {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        AUTOSCALE.parse(Self { min: 0, max: 0, target_cpu: 0 }, reader, node, at)
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Replicas {
    Count(u32),
    All,
}

impl FromNode for Replicas {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        match &node.value {
            Value::Text(text) if text == "all" => Some(Self::All),
            _ => u32::from_node(reader, node, at).map(Self::Count),
        }
    }
}

impl ToJson for Replicas {
    fn to_json(&self) -> Json {
        match *self {
            Self::Count(count) => count.into(),
            Self::All => "all".into(),
        }
    }
}

#[derive(Default)]
pub(crate) struct PlacementFields {
    pub(super) rules: Placement,
    pub(super) group: Option<Name>,
}

table! {
    PLACEMENT: PlacementFields = PlacementFields { rules: Placement { nodes, constraints, spread, max_per_node }, group },
    "Placement", "";
    "nodes": list(&[NAME]), "any", "Allowed nodes.", nodes;
    "constraints": list(&[CONSTRAINT]), "none", "Conditions on node labels. A node has to satisfy all of them.", constraints;
    "spread": Either(&[Words(&["node"]), TEXT.such_as(&["zone"])]), "`node`",
        "Spread the instances evenly over nodes, or over the values of this node label.", spread;
    "max_per_node": integer(1, u32::MAX), "none",
        "Maximum number of instances on one node. Both versions of a rolling update count.", max_per_node;
    "group": NAME, "none",
        "Deployments of a namespace with the same group run on one node, for example to share a host folder.",
        group;
}

impl FromNode for PlacementFields {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let mut placement = Self::default();
        let fields = PLACEMENT.read(reader, node, at, &mut placement)?;
        if let Some((node, at)) = fields.get("max_per_node").filter(|_| placement.rules.max_per_node == Some(0)) {
            reader.fail(&at, node.line, Rule::Zero, "max_per_node must be at least 1");
        }
        Some(placement)
    }
}
