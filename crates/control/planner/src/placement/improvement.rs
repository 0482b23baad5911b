//! Finds better nodes for running instances, with the same score as for new ones.

use ring_state::{Deployment, Node};
use ring_types::{InstanceId, NodeId, Spread};

use super::rejections::RejectionCounts;
use super::score::{self, Score};
use super::{InstanceCounts, NoFeasibleNode, Placer};

/// The lowest difference between two nodes for a migration that improves only the load, in thousandths of the scarcer resource.
const MIN_LOAD_DIFFERENCE: u64 = 200;

/// The improvement by a migration. The counts are those before the migration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Improvement {
    /// Instances of the deployment with each value of the spread label.
    Label { key: String, from: (String, u32), to: (String, u32) },
    /// Instances of the deployment on each node.
    Node { from: u32, to: u32 },
    /// The reserved part of the scarcer resource in thousandths, on each node with the instance.
    Load { from: u64, to: u64 },
    /// Instances of all deployments on each node.
    Instances { from: u32, to: u32 },
}

impl Improvement {
    /// Returns true if the instances of the deployment are spread more evenly.
    pub(crate) fn improves_spread(&self) -> bool {
        matches!(self, Self::Label { .. } | Self::Node { .. })
    }
}

impl<'a> Placer<'a> {
    /// Returns true if the node accepts another instance.
    pub(crate) fn accepts(&self, node: NodeId, deployment: &Deployment, counts: &InstanceCounts) -> bool {
        let node = self.state.node(node);
        node.is_some_and(|node| self.rejection(node, self.usage(node.id), deployment, counts).is_none())
    }

    /// Places an instance on this node. See [`Self::place`].
    pub(crate) fn place_on(
        &mut self,
        node: NodeId,
        deployment: &'a Deployment,
        counts: &mut InstanceCounts,
    ) -> Result<NodeId, NoFeasibleNode> {
        let mut rejections = RejectionCounts::default();
        if let Some(node) = self.state.node(node) {
            let Some(reason) = self.rejection(node, self.usage(node.id), deployment, counts) else {
                self.reserve(node, deployment, counts);
                return Ok(node.id);
            };
            rejections.add(node, reason, &deployment.spec);
        }
        Err(rejections.into_error())
    }

    /// Returns the best node for an instance on `from`, if it is better than `from`.
    pub(crate) fn find_better_node(
        &self,
        deployment: &Deployment,
        counts: &InstanceCounts,
        from: &Node,
    ) -> Option<(&'a Node, Improvement)> {
        let rest = counts.without_one(from, &deployment.spec);
        let mut best: Option<(Score, &'a Node)> = None;
        for node in self.state.nodes().filter(|node| node.id != from.id) {
            let usage = self.usage(node.id);
            if self.rejection(node, usage, deployment, counts).is_some() {
                continue;
            }
            let score = score::score(node, usage, &deployment.spec, &rest);
            if best.as_ref().is_none_or(|(least, _)| score < *least) {
                best = Some((score, node));
            }
        }
        let (_, to) = best?;
        self.improvement(deployment, counts, from, to).map(|improvement| (to, improvement))
    }

    /// Returns the improvement if an instance of the deployment moves from `from` to `to`.
    ///
    /// The number of migrations is finite, because each one reduces a value that later ones do not increase. These values are the
    /// sums of the squared counts of a deployment, by label and by node. Other migrations reduce the higher load of two nodes, or
    /// the sum of the squared counts of the nodes.
    pub(crate) fn improvement(
        &self,
        deployment: &Deployment,
        counts: &InstanceCounts,
        from: &Node,
        to: &Node,
    ) -> Option<Improvement> {
        let spec = &*deployment.spec;
        let rest = counts.without_one(from, spec);
        let stay = score::score(from, self.usage(from.id).without(ring_state::Usage::of(&deployment.spec)), spec, &rest);
        let target_score = score::score(to, self.usage(to.id), spec, &rest);
        if stay.group != target_score.group {
            let Spread::Label(key) = &spec.placement.spread else { return None };
            let value = |node: &Node| node.label(key).unwrap_or_default().to_owned();
            let (from, to) = ((value(from), stay.group + 1), (value(to), target_score.group));
            return (target_score.group < stay.group).then(|| Improvement::Label { key: key.clone(), from, to });
        }
        if stay.on_node != target_score.on_node {
            return (target_score.on_node < stay.on_node)
                .then_some(Improvement::Node { from: stay.on_node + 1, to: target_score.on_node });
        }
        let (cpu, memory) = spec.resources.reserved();
        if cpu.0 == 0 && memory.0 == 0 {
            // The instance reserves no resources, so only the counts can improve.
            let better = target_score.load <= stay.load && target_score.instances < stay.instances;
            return better.then_some(Improvement::Instances { from: stay.instances + 1, to: target_score.instances });
        }
        (stay.load >= target_score.load + MIN_LOAD_DIFFERENCE)
            .then_some(Improvement::Load { from: stay.load, to: target_score.load })
    }

    /// Returns true if the migration would spread the deployment less evenly. The load of the nodes does not count, because it
    /// changes during other migrations.
    pub(crate) fn worsens_spread(&self, deployment: &Deployment, counts: &InstanceCounts, from: &Node, to: &Node) -> bool {
        let (spec, rest) = (&*deployment.spec, counts.without_one(from, &deployment.spec));
        let spread = |node: &Node| {
            let score = score::score(node, self.usage(node.id), spec, &rest);
            (score.group, score.on_node)
        };
        spread(to) > spread(from)
    }

    /// Moves an instance in the simulated usage of the nodes.
    pub(crate) fn move_instance(
        &mut self,
        instance: InstanceId,
        deployment: &'a Deployment,
        counts: &mut InstanceCounts,
        (from, to): (&Node, &Node),
    ) {
        if let Some(existing) = self.state.instance(instance).filter(|_| !self.released.contains(&instance)) {
            self.release(existing);
        } else {
            // An earlier simulated migration moved the instance to this node.
            self.used.insert(from.id, self.usage(from.id).without(ring_state::Usage::of(&deployment.spec)));
            if let Some(planned) = self.ports.get_mut(&from.id)
                && let Some(index) = planned.iter().position(|spec| std::ptr::eq(*spec, &raw const *deployment.spec))
            {
                planned.swap_remove(index);
            }
        }
        *counts = counts.without_one(from, &deployment.spec);
        self.reserve(to, deployment, counts);
    }
}
