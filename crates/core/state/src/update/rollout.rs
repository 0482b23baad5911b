//! Rolling updates: stored progress, and the rules for the number of instances. The planner and the state machine use the same
//! rules.
//!
//! During a rolling update, a name has two deployments. The parent is the old version, and the child is the new one. When all
//! instances of the child are ready, the parent is deleted. If the update fails, the child is marked as failed and the parent
//! stays unchanged.

use std::sync::Arc;

use ring_types::{
    DeploymentId, Goal, InstanceState, Kind, Name, NetworkMode, NodeId, NodeStatus, Permission, Span, Specification, Timestamp,
    VolumeKind,
};

use crate::{Canary, Deployment, Instance, PinnedConfigs, PinnedSecrets, RegistryPassword, State, Strategy};

/// Progress of a rolling update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rollout {
    /// Current phase.
    pub phase: RolloutPhase,
    /// The deadline of the request, see [`Deployment::rollout_deadline`]. The start period of the health checks is added.
    pub deadline: Span,
    /// Time when the update started, or when the highest number of ready instances last grew.
    pub progress_at: Timestamp,
    /// The highest number of ready instances so far.
    pub ready: u32,
    pub strategy: Strategy,
    /// The update begins with a canary.
    pub canary: Option<Canary>,
}

/// Phase of a rolling update. It only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RolloutPhase {
    /// Instances of the child replace those of the parent.
    Progressing,
    /// The child has replaced the parent.
    Completed,
    /// The update failed or was cancelled. The parent stays.
    Failed,
}

/// A request to replace a deployment by another one with the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplaceDeployment {
    /// The deployment to replace.
    pub id: DeploymentId,
    pub successor: DeploymentId,
    /// As in an apply request.
    pub rollout_deadline: Option<Span>,
}

/// The previous version of a deployment, for a rollback.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreviousVersion {
    /// Its specification.
    pub spec: Arc<Specification>,
    pub registry_password: Option<RegistryPassword>,
    /// The owner of its anonymous volumes, which stay for a rollback.
    pub volume_origin: Option<DeploymentId>,
    /// The digest of its image. None for an image that is in no registry.
    pub image_digest: Option<String>,
    /// The contents of configs that a release gave it.
    pub configs: PinnedConfigs,
    /// See [`crate::Membership::secrets`].
    pub secrets: PinnedSecrets,
    /// See [`Deployment::untested`].
    pub untested: bool,
    /// See [`crate::ReleaseMember::completed`].
    pub completed: bool,
}

impl PreviousVersion {
    /// A return to it would run finished work again.
    pub fn runs_once(&self) -> bool {
        self.completed || (self.spec.kind == Kind::Job && !self.spec.is_template())
    }
}

/// A version that was never ready, but may have written to its anonymous volumes. They stay until the next version, and return
/// with its specification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkippedVersion {
    pub spec: Arc<Specification>,
    pub volume_origin: DeploymentId,
}

/// Returns how many instances the parent keeps while `ready` instances of the child are ready.
///
/// `parent` and `child` are the requested numbers of instances. The parent loses one instance for each ready one of the child. It
/// loses fewer if the child is larger, so that the sum never exceeds the size of the child. If the child is smaller, the
/// remaining instances stop when its last one is ready.
pub fn parent_replicas(parent: u32, child: u32, ready: u32) -> u32 {
    if ready >= child {
        return 0;
    }
    parent.saturating_sub(ready).max(parent.min(child - ready))
}

/// Whether several instances write to the same volume. Volumes without a name do not count,
/// because each instance has its own.
fn writes_shared_volume(spec: &Specification) -> bool {
    spec.volumes.iter().any(|volume| {
        let shared = !volume.source.is_empty();
        volume.kind == VolumeKind::Volume && volume.permission == Permission::ReadWrite && shared && !volume.per_replica
    })
}

/// The instance runs or can still start. An instance that was stopped before its claim cannot start.
pub fn may_run(instance: &Instance) -> bool {
    let is_withdrawn = instance.state == InstanceState::Assigned && instance.goal > Goal::Run;
    instance.state.is_live() && !is_withdrawn && !instance.process_ended
}

impl Deployment {
    /// The deployment is currently replacing its parent.
    pub fn is_rolling_out(&self) -> bool {
        !self.deleting && self.rollout.is_some_and(|rollout| rollout.phase == RolloutPhase::Progressing)
    }

    /// Maximum number of slots that a rolling update to this version replaces at the same time.
    pub fn update_parallelism(&self) -> u32 {
        self.spec.update.map_or(1, |update| update.parallelism.of(self.desired_replicas()))
    }

    /// Longest time between two ready instances. The manifest has priority over the request, because it can change in place.
    pub fn rollout_deadline(&self) -> Span {
        let of_manifest = self.spec.update.and_then(|update| update.deadline);
        of_manifest.or(self.rollout.map(|rollout| rollout.deadline)).unwrap_or(Span::ZERO)
    }

    /// The rolling update that created this deployment failed or was cancelled.
    pub fn has_failed_rollout(&self) -> bool {
        self.rollout.is_some_and(|rollout| rollout.phase == RolloutPhase::Failed)
    }
}

impl State {
    /// Two versions of this deployment must never run at the same time. The reason is a shared writable volume, host networking or
    /// [`Specification::stop_on_disconnect`]. The planner does not know which ports an instance uses on the network of its host.
    /// Published ports do not count: the planner places two versions with the same port on different hosts.
    pub fn is_exclusive(&self, spec: &Specification) -> bool {
        spec.network == NetworkMode::Host || spec.stop_on_disconnect.is_some() || writes_shared_volume(spec)
    }

    /// The deployment may have one additional instance for a short time. This is not allowed if two instances would write to the same
    /// volume, if the additional one would lack the data of its slot or split its group, or if
    /// [`Specification::stop_on_disconnect`] is set.
    pub fn may_surge(&self, deployment: &Deployment) -> bool {
        let spec = &deployment.spec;
        spec.stop_on_disconnect.is_none()
            && spec.node_group.is_none()
            && !writes_shared_volume(spec)
            && !self.has_slot_data(deployment)
    }

    /// Whether the new version can replace the old one in a rolling update.
    pub(crate) fn can_roll_out(&self, from: &Specification, to: &Specification) -> bool {
        let workers = from.kind == Kind::Worker && to.kind == Kind::Worker;
        if from.every_node || to.every_node {
            // Only the slots of `replicas: all` pair the instances of one node.
            let is_paired = |spec: &Specification| spec.every_node && !writes_shared_volume(spec);
            return is_paired(from) && is_paired(to);
        }
        // Members are replaced slot by slot, so their ports on a host never overlap.
        let has_members = |spec: &Specification| spec.has_replica_volumes() && !writes_shared_volume(spec);
        workers && ((has_members(from) && has_members(to)) || (!self.is_exclusive(from) && !self.is_exclusive(to)))
    }

    /// The deployment that is currently replacing this one.
    pub fn child_of(&self, parent: &Deployment) -> Option<&Arc<Deployment>> {
        let mut all = self.deployments_named(&parent.spec.namespace, &parent.spec.name);
        all.find(|d| d.parent == Some(parent.id) && d.is_rolling_out())
    }

    /// The deployment that this one replaces in a rolling update, also after the update failed.
    pub fn parent_of(&self, child: &Deployment) -> Option<&Arc<Deployment>> {
        let parent = child.parent.and_then(|id| self.deployment(id)).filter(|parent| !parent.deleting);
        parent.filter(|_| child.rollout.is_some_and(|rollout| rollout.phase != RolloutPhase::Completed))
    }

    /// Number of instances that can receive requests, see [`Self::serves`]. Completed slots count too, because they
    /// need no instance.
    pub fn serving_count(&self, deployment: &Deployment) -> u32 {
        let serving =
            self.instances_of(deployment.id).filter(|i| self.serves(i, deployment) && self.is_replica(deployment, i.slot));
        serving.count() as u32 + self.completed_count(deployment)
    }

    /// The instance can receive requests, and its node is not lost. For a lost node, the stored state is outdated.
    pub fn serves(&self, instance: &Instance, deployment: &Deployment) -> bool {
        instance.serves(&deployment.spec) && !self.is_lost(instance)
    }

    /// The node is lost or was removed.
    pub fn is_lost_or_removed(&self, node: NodeId) -> bool {
        self.node(node).is_none_or(|node| node.status == NodeStatus::Lost)
    }

    /// A running instance of the deployment is on a draining node.
    pub fn has_draining_instance(&self, deployment: &Deployment) -> bool {
        let leaves = |i: &&Arc<Instance>| i.goal == Goal::Run && self.is_draining(i.node);
        deployment.spec.kind == Kind::Worker && self.instances_of(deployment.id).any(|i| i.state.is_live() && leaves(&i))
    }

    /// The node is being drained.
    pub fn is_draining(&self, node: NodeId) -> bool {
        self.node(node).is_some_and(|node| node.drain.is_some())
    }

    /// Number of instances that all versions of a name may still start. None without a rolling update. The total may
    /// exceed the number of replicas by the parallelism of the current version. Instances on hold do not count.
    ///
    /// Also None while two versions run side by side, because each of them then has its own number of instances. With
    /// `replicas: all`, the slots are the only limit.
    pub fn surge(&self, namespace: &Name, name: &Name) -> Option<u32> {
        let unfinished =
            |d: &Deployment| d.rollout.is_some_and(|r| r.phase != RolloutPhase::Completed && r.strategy != Strategy::AtOnce);
        let mut any = false;
        let (mut limit, mut live) = (0_u32, 0);
        for deployment in self.deployments_named(namespace, name) {
            if deployment.keeps_parent()
                || (deployment.spec.every_node && !deployment.deleting && !deployment.has_failed_rollout())
            {
                return None;
            }
            any |= unfinished(deployment);
            live += self.startable_count(deployment.id);
            if !deployment.deleting && !deployment.has_failed_rollout() {
                limit = limit.max(deployment.desired_replicas());
            }
        }
        let additional = || self.deployment_named(namespace, name).map_or(1, |current| current.update_parallelism());
        any.then(|| limit.saturating_add(additional()).saturating_sub(live))
    }

    /// The current deployment of a name. This is the newest one that is not being deleted and not a failed update. During a
    /// rolling update it is the new version.
    pub fn deployment_named(&self, namespace: &Name, name: &Name) -> Option<&Arc<Deployment>> {
        let is_current = |d: &&Arc<Deployment>| !d.deleting && !d.has_failed_rollout();
        self.deployments_named(namespace, name).filter(is_current).max_by_key(|d| (d.is_rolling_out(), d.created_at, d.version))
    }
}

#[cfg(test)]
mod tests {
    use super::parent_replicas;

    #[test]
    fn a_parents_share_shrinks_as_the_childs_grows() {
        let shares = |parent, child| (0..=child).map(|ready| parent_replicas(parent, child, ready)).collect::<Vec<_>>();
        assert_eq!(shares(3, 3), [3, 2, 1, 0]);
        assert_eq!(shares(1, 1), [1, 0]);
        assert_eq!(shares(3, 5), [3, 3, 3, 2, 1, 0]);
        assert_eq!(shares(5, 3), [5, 4, 3, 0]);
        assert_eq!(shares(0, 2), [0, 0, 0]);
        assert_eq!(shares(2, 0), [0]);
    }

    #[test]
    fn the_total_stays_between_both_replica_counts() {
        for (parent, child) in (0..8).flat_map(|parent| (0..8).map(move |child| (parent, child))) {
            for ready in 0..child {
                let sum = parent_replicas(parent, child, ready) + ready;
                assert!(sum >= parent.min(child) && sum <= parent.max(child), "{parent} to {child}, {ready} ready");
            }
        }
    }
}
