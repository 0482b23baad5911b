//! Limits the placement of a slot to one node: the one with its data or its group, or the one at which clients expect its
//! published ports.

use std::collections::BTreeSet;

use ring_state::{Deployment, Instance, Node, RejectedNodes, RejectionReason};
use ring_types::{NodeId, NodeStatus, StopCause};

use super::rejections::RejectionCounts;
use super::score::recent_failures;
use super::{Group, InstanceCounts, NoFeasibleNode, Placer};
use crate::transfers::has_runtime;

/// A move discards the files of a container, so a single failed start does not cause one.
const FAILURES_BEFORE_MOVE: u32 = 3;

/// The only node for a slot.
#[derive(Clone)]
pub(super) struct Home {
    node: NodeId,
    /// Why no other node can take the slot, if users need to know.
    reason: Option<RejectedNodes>,
}

impl<'a> Placer<'a> {
    /// Calls `query` with only the nodes on which this slot may start.
    pub(crate) fn for_slot<T>(&mut self, deployment: &Deployment, slot: u32, query: impl FnOnce(&mut Self) -> T) -> T {
        let outer_slot = std::mem::replace(&mut self.slot, slot);
        let home = self.find_home(deployment, slot);
        let outer = std::mem::replace(&mut self.home, home);
        let answer = query(self);
        (self.home, self.slot) = (outer, outer_slot);
        answer
    }

    fn find_home(&mut self, deployment: &Deployment, slot: u32) -> Option<Result<Home, NoFeasibleNode>> {
        let (state, spec) = (self.state, &deployment.spec);
        let data = state.data_node(deployment, slot);
        // The first instance of a plan has searched for all of them, and the filter keeps the others with its volumes.
        let is_free = data.is_none() && !state.local_volumes(deployment).any(|volume| self.volumes.contains_key(&volume.id));
        let of_volumes = || is_free.then(|| Group::of_new_volumes(state, deployment)).flatten();
        // A deployment that only shares a volume with a group follows it until that volume has a node.
        if (spec.node_group.is_some() || data.is_none())
            && let Some(group) = Group::of(state, deployment).or_else(of_volumes)
        {
            let home = |(node, reason), placer: &Self| Home {
                node,
                reason: Some(data.map_or(reason, |on| placer.data_reason(slot, on))),
            };
            return Some(self.group_node(&group, data).map(|found| home(found, self)));
        }
        Some(Ok(match state.home_node(deployment, slot).or(data.filter(|_| spec.has_replica_volumes())) {
            Some(node) => Home { node, reason: (!spec.every_node).then(|| self.data_reason(slot, node)) },
            None => self.address_home(deployment).or_else(|| self.files_home(deployment))?,
        }))
    }

    pub(super) fn data_reason(&self, slot: u32, node: NodeId) -> RejectedNodes {
        let node = self.state.node(node).map(|node| node.name.to_string());
        RejectedNodes { reason: RejectionReason::Data { slot, node }, nodes: 1 }
    }

    /// Returns the slots whose homes would accept no instance even after the other versions have stopped there.
    pub(crate) fn rejected_slots(
        &mut self,
        worker: &Deployment,
        slots: impl Iterator<Item = u32>,
    ) -> (BTreeSet<u32>, NoFeasibleNode) {
        let state = self.state;
        let others = state.deployments_named(&worker.spec.namespace, &worker.spec.name).filter(|other| other.id != worker.id);
        let others: Vec<&Instance> = others.flat_map(|other| state.instances_of(other.id)).map(AsRef::as_ref).collect();
        let (mut rejected, mut rejections) = (BTreeSet::new(), RejectionCounts::default());
        self.without_instances(&others, |placer| {
            for (slot, node) in slots.filter_map(|slot| Some((slot, state.node(state.home_node(worker, slot)?)?))) {
                if let Some(reason) = placer.rejection(node, placer.usage(node.id), worker, &InstanceCounts::default()) {
                    rejections.add(node, reason, &worker.spec);
                    rejected.insert(slot);
                }
            }
        });
        (rejected, rejections.into_error())
    }

    pub(super) fn is_allowed(&self, node: NodeId) -> bool {
        self.home.as_ref().is_none_or(|home| home.as_ref().is_ok_and(|home| home.node == node))
    }

    /// The node of the published ports. The replica leaves it only if it is lost, or if a user has excluded it or has put its
    /// volumes elsewhere.
    fn address_home(&self, deployment: &Deployment) -> Option<Home> {
        let (node, spec) = (self.state.node(self.state.address_node(deployment)?)?, &deployment.spec);
        // A rebooting host returns with its address.
        let is_cordoned = !node.schedulable && node.drain.is_none_or(|drain| !drain.shutdown);
        let lacks_runtime = !has_runtime(node, spec.runtime) && node.outage(spec.runtime).is_none_or(|outage| outage.lost);
        if node.status == NodeStatus::Lost || is_cordoned || lacks_runtime || node.is_excluded(spec) {
            return None;
        }
        if self.volume_elsewhere(node.id, deployment).is_some() {
            return None;
        }
        let port = spec.ports.first()?.published;
        let rule = format!("node {} (clients expect port {port} there; placement.nodes moves it)", node.name);
        let others = self.state.node_count().saturating_sub(1) as u32;
        let reason = (others > 0).then_some(RejectedNodes { reason: RejectionReason::Constraint(rule), nodes: others });
        Some(Home { node: node.id, reason })
    }

    /// A restart waits for a node with its files while a running instance would not be replaced either.
    fn files_home(&self, deployment: &Deployment) -> Option<Home> {
        let node = self.files_node(deployment).filter(|node| node.drain.is_none() && !node.is_excluded(&deployment.spec))?;
        let outage = node.outage(deployment.spec.runtime);
        let is_lost = node.status == NodeStatus::Lost || outage.is_some_and(|outage| outage.lost);
        let may_return = !is_lost && (node.status == NodeStatus::Unreachable || outage.is_some());
        may_return.then(|| Home { node: node.id, reason: Some(self.data_reason(self.slot, node.id)) })
    }

    /// The node on which the current slot would keep its files outside of volumes.
    pub(super) fn files_node(&self, deployment: &Deployment) -> Option<&'a Node> {
        let sources = self.state.file_sources(deployment, self.slot);
        let last = sources.into_iter().find(|source| source.started_at.is_some())?;
        let is_broken = deployment.start_failures >= FAILURES_BEFORE_MOVE
            && recent_failures(self.state, deployment).any(|failed| failed.node == last.node);
        self.state.node(last.node).map(AsRef::as_ref).filter(|_| !is_broken && last.stop_cause != Some(StopCause::Rebalanced))
    }

    pub(super) fn place_at_home(
        &mut self,
        home: Home,
        deployment: &'a Deployment,
        counts: &mut InstanceCounts,
    ) -> Result<NodeId, NoFeasibleNode> {
        self.place_on(home.node, deployment, counts).map_err(|refused| {
            let Some(reason) = home.reason else { return refused };
            let own = refused.reasons.into_iter().filter(|one| one.reason != RejectionReason::NoNodes);
            // A larger node would not help.
            NoFeasibleNode { reasons: std::iter::once(reason).chain(own).collect(), too_large: false }
        })
    }
}
