//! Counts the instances of a deployment on each node.

use std::collections::BTreeMap;

use ring_state::{Node, State};
use ring_types::{InstanceId, NodeId, Specification, Spread};

use crate::deployment::view::InstanceView;

/// The live instances of a deployment, by node and by value of the spread label.
#[derive(Clone, Debug, Default)]
pub(crate) struct InstanceCounts {
    nodes: BTreeMap<NodeId, u32>,
    labels: BTreeMap<String, u32>,
}

impl InstanceCounts {
    /// Counts all instances that may run.
    pub(crate) fn from_views(state: &State, spec: &Specification, views: &[InstanceView<'_>]) -> Self {
        let mut own = Self::default();
        for view in views.iter().filter(|view| view.may_run()) {
            own.add(state.node(view.node).map(|node| &**node), view.node, spec);
        }
        own
    }

    /// Counts all instances on their nodes after the planned migrations. The migration of `but` does not count.
    pub(crate) fn after_moves(state: &State, spec: &Specification, views: &[InstanceView<'_>], but: InstanceId) -> Self {
        let mut own = Self::default();
        for view in views.iter().filter(|view| view.may_run()) {
            let pending = view.pending_move().filter(|_| view.id != but);
            let node = pending.map_or(view.node, |pending| pending.to);
            own.add(state.node(node).map(|node| &**node), node, spec);
        }
        own
    }

    pub(super) fn add(&mut self, node: Option<&Node>, id: NodeId, spec: &Specification) {
        *self.nodes.entry(id).or_default() += 1;
        if let (Some(node), Spread::Label(key)) = (node, &spec.placement.spread) {
            let value = node.label(key).unwrap_or_default();
            *self.labels.entry(value.to_owned()).or_default() += 1;
        }
    }

    /// Returns the counts without one instance on this node.
    pub(super) fn without_one(&self, node: &Node, spec: &Specification) -> Self {
        let mut rest = self.clone();
        if let Some(count) = rest.nodes.get_mut(&node.id) {
            *count = count.saturating_sub(1);
        }
        if let Spread::Label(key) = &spec.placement.spread
            && let Some(count) = rest.labels.get_mut(node.label(key).unwrap_or_default())
        {
            *count = count.saturating_sub(1);
        }
        rest
    }

    pub(super) fn on_node(&self, node: NodeId) -> u32 {
        self.nodes.get(&node).copied().unwrap_or(0)
    }

    pub(super) fn in_group(&self, value: &str) -> u32 {
        self.labels.get(value).copied().unwrap_or(0)
    }
}
