//! Finds the node of a placement group: the one with the data of a member, else the one with its instances, else the best one
//! for all members together.

use ring_state::{Deployment, Instance, Node, RejectedNodes, RejectionReason, State, Usage};
use ring_types::{Kind, NodeId};

use super::rejections::RejectionCounts;
use super::{InstanceCounts, NoFeasibleNode, Placer, score};
use crate::messages;

/// The versions that have to run on one node.
pub(crate) struct Group<'a> {
    state: &'a State,
    /// The subject of its rules, for users.
    name: String,
    members: Vec<&'a Deployment>,
    /// The instances that may run.
    pub(crate) instances: Vec<&'a Instance>,
}

impl<'a> Group<'a> {
    pub(crate) fn of(state: &'a State, deployment: &Deployment) -> Option<Self> {
        let members = state.placed_together(state.deployment(deployment.id)?);
        let name = members.iter().find_map(|member| member.spec.node_group.as_ref())?;
        Some(Self { state, name: format!("placement group '{name}'"), instances: state.group_instances(&members), members })
    }

    /// The deployments that the first instance ties to its node, because they mount one of its new volumes.
    pub(super) fn of_new_volumes(state: &'a State, deployment: &Deployment) -> Option<Self> {
        let members = state.sharing_new_volumes(state.deployment(deployment.id)?);
        let volume = state.local_volumes(members.first()?).find(|volume| volume.node.is_none())?;
        Some(Self { state, name: format!("volume '{}'", volume.name), instances: Vec::new(), members })
    }

    /// Returns the node with the data, and the member that has it.
    ///
    /// If members disagree, the node of the instances decides, so that a new member stops nothing. Next comes a lost node,
    /// because the readers of that data must not start without it.
    pub(crate) fn data(&self) -> Option<(NodeId, &'a Deployment)> {
        let state = self.state;
        let node = |member: &Deployment| (0..member.desired_replicas().max(1)).find_map(|slot| state.data_node(member, slot));
        let all = self.members.iter().filter_map(|member| Some((node(member)?, *member)));
        all.min_by_key(|(node, d)| {
            (self.instances.iter().all(|i| i.node != *node), !state.is_lost_or_removed(*node), d.created_at, d.id)
        })
    }

    /// The members without the versions that updates replace.
    fn newest(&self) -> impl Iterator<Item = &'a Deployment> {
        self.members.iter().copied().filter(|member| self.state.child_of(member).is_none())
    }

    /// The instances of all versions of the members, also of those from before the group.
    fn records(&self) -> Vec<&'a Instance> {
        let versions = self.newest().flat_map(|member| self.state.deployments_named(&member.spec.namespace, &member.spec.name));
        versions.flat_map(|version| self.state.instances_of(version.id)).map(AsRef::as_ref).collect()
    }

    fn explain(&self, node: NodeId, cause: &str) -> RejectedNodes {
        let name = self.state.last_node_name(node).map_or_else(|| node.to_string(), ToString::to_string);
        let others = self.state.nodes().filter(|other| other.id != node).count() as u32;
        RejectedNodes { reason: messages::group_rule(&self.name, &format!("{cause} on {name}")), nodes: others }
    }
}

/// Whether the jobs of a group need their resources at the same time as its workers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Jobs {
    Alone,
    BesideWorkers,
}

impl Placer<'_> {
    /// Returns the only node for the next instance of a member, with the reason. `own` is the node with the data of its slot.
    pub(super) fn group_node(
        &mut self,
        group: &Group<'_>,
        own: Option<NodeId>,
    ) -> Result<(NodeId, RejectedNodes), NoFeasibleNode> {
        let planned = group.members.iter().find_map(|member| self.created_on(member.id));
        let (node, cause) = match (group.data(), group.instances.first().map(|i| i.node).or(planned)) {
            (Some((node, member)), _) => (node, format!("has the data of '{}'", member.spec.name)),
            (None, Some(node)) => (node, "runs".to_owned()),
            (None, None) => (self.choose_for_group(group)?, "starts".to_owned()),
        };
        let reason = group.explain(node, &cause);
        let conflict = own.filter(|own| *own != node).map(|own| self.data_reason(self.slot, own));
        let stray = group.instances.iter().find(|i| i.node != node).map(|i| group.explain(i.node, "still runs"));
        match conflict.or(stray) {
            Some(obstacle) => Err(NoFeasibleNode { reasons: vec![reason, obstacle], too_large: false }),
            None => Ok((node, reason)),
        }
    }

    /// Returns the best node that accepts all members. Reserves nothing.
    pub(crate) fn choose_for_group(&mut self, group: &Group<'_>) -> Result<NodeId, NoFeasibleNode> {
        let (state, records) = (self.state, group.records());
        let last = records.iter().filter(|i| i.started_at.is_some()).max_by_key(|i| i.created_at).map(|i| i.node);
        let address = group.newest().find_map(|member| state.address_node(member));
        self.without_instances(&records, |placer| {
            let (mut rejections, mut ranked) = (RejectionCounts::default(), Vec::new());
            for node in state.nodes() {
                if let Some((member, reason)) = placer.rejected_member(group, node, Jobs::Alone) {
                    let rule = messages::group_rule(&group.name, &format!("needs a node that also suits '{}'", member.spec.name));
                    rejections.add(node, rule, &member.spec);
                    rejections.add(node, reason, &member.spec);
                    continue;
                }
                let failures = group.newest().map(|member| score::failure_rank(state, member, node)).max();
                let is_tight = placer.rejected_member(group, node, Jobs::BesideWorkers).is_some();
                let scores =
                    group.newest().map(|d| score::score(node, placer.usage(node.id), &d.spec, &InstanceCounts::default()));
                ranked.push(((failures, address != Some(node.id), is_tight, last != Some(node.id), scores.max()), node.id));
            }
            ranked.into_iter().min().map(|(_, node)| node).ok_or_else(|| rejections.into_error())
        })
    }

    /// Returns a member that could not run on this node after the group has stopped elsewhere.
    pub(crate) fn obstacle_to_move<'g>(&mut self, group: &Group<'g>, node: &Node) -> Option<(&'g Deployment, RejectionReason)> {
        self.without_instances(&group.records(), |placer| placer.rejected_member(group, node, Jobs::Alone))
    }

    fn rejected_member<'g>(&self, group: &Group<'g>, node: &Node, jobs: Jobs) -> Option<(&'g Deployment, RejectionReason)> {
        let (before, mut usage) = (self.usage(node.id), self.usage(node.id));
        group.newest().find_map(|member| {
            let check = |usage| self.rejection(node, usage, member, &InstanceCounts::default()).map(|reason| (member, reason));
            // An idle member needs no resources now, but its next version has to run on the same node.
            if member.stopped || member.status.is_final() || member.desired_replicas() == 0 {
                return check(Usage::default());
            }
            if member.spec.kind == Kind::Job && jobs == Jobs::Alone {
                return check(before);
            }
            let without_last = (1..member.desired_replicas()).fold(usage, |usage, _| usage.with(&member.spec));
            usage = without_last.with(&member.spec);
            check(without_last)
        })
    }
}
