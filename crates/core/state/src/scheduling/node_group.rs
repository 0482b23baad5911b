//! Placement groups: deployments of a namespace that run on one node. A group has no row, because its node follows from the data
//! and the instances of its members.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::NodeId;

use crate::{Deployment, Instance, State, may_run};

impl State {
    /// The deployment and all versions that groups and local volumes connect with it. Empty if none of them has a group.
    pub fn placed_together<'a>(&'a self, deployment: &'a Deployment) -> Vec<&'a Deployment> {
        let has_group = |d: &Deployment| d.spec.node_group.is_some();
        let all = || self.deployments_in(&deployment.spec.namespace).map(AsRef::as_ref);
        if !(has_group(deployment) || (self.local_volumes(deployment).next().is_some() && all().any(has_group))) {
            return Vec::new();
        }
        let members = self.connected(deployment);
        if members.iter().any(|d| has_group(d)) { members } else { Vec::new() }
    }

    /// The deployment and all versions that have to be on the node that its new volumes get. Empty if no other name mounts them.
    pub fn sharing_new_volumes<'a>(&'a self, deployment: &'a Deployment) -> Vec<&'a Deployment> {
        let new: Vec<_> =
            self.local_volumes(deployment).filter(|volume| volume.node.is_none()).map(|one| one.name.as_str()).collect();
        let shares = |other: &Arc<Deployment>| {
            other.spec.name != deployment.spec.name && other.spec.volumes.iter().any(|mount| new.contains(&mount.source.as_str()))
        };
        let is_shared = !new.is_empty() && self.deployments_in(&deployment.spec.namespace).any(shares);
        if is_shared { self.connected(deployment) } else { Vec::new() }
    }

    /// The deployment and all versions that groups and local volumes connect with it.
    fn connected<'a>(&'a self, deployment: &'a Deployment) -> Vec<&'a Deployment> {
        // A finished job stays in its group, because the other members can read its folders. A schedule stands for its runs.
        let has_left = |d: &Deployment| d.is_finished_job() && (d.run.is_some() || d.spec.node_group.is_none());
        let mut rest: Vec<&Deployment> = self.deployments_in(&deployment.spec.namespace).map(AsRef::as_ref).collect();
        rest.retain(|d| d.id != deployment.id && !d.deleting && !d.has_failed_rollout() && !has_left(d));
        let (mut members, mut added) = (Vec::new(), vec![deployment]);
        while !added.is_empty() {
            let groups: BTreeSet<_> = added.iter().filter_map(|d| d.spec.node_group.as_ref()).collect();
            let volumes: BTreeSet<_> = added.iter().flat_map(|d| self.local_volumes(d)).map(|volume| volume.id).collect();
            members.extend(added);
            (added, rest) = rest.into_iter().partition(|d| {
                d.spec.node_group.as_ref().is_some_and(|group| groups.contains(group))
                    || self.local_volumes(d).any(|volume| volumes.contains(&volume.id))
            });
        }
        members
    }

    /// The instances that may run in the groups of these deployments, also those of failed and deleted versions.
    pub fn group_instances(&self, members: &[&Deployment]) -> Vec<&Instance> {
        let groups: BTreeSet<_> = members.iter().filter_map(|d| d.spec.node_group.as_ref()).collect();
        let Some(first) = members.first().filter(|_| !groups.is_empty()) else { return Vec::new() };
        let all = self.deployments_in(&first.spec.namespace);
        let versions = all.filter(|d| d.spec.node_group.as_ref().is_some_and(|group| groups.contains(group)));
        versions.flat_map(|d| self.instances_of(d.id)).filter(|i| may_run(i)).map(AsRef::as_ref).collect()
    }

    /// An instance on this node would run apart from its group.
    pub(crate) fn splits_group(&self, deployment: &Deployment, node: NodeId) -> bool {
        self.group_instances(&[deployment]).iter().any(|instance| instance.node != node)
    }
}
