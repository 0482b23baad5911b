//! Updates that replace all instances together. The new version is prepared while the old one runs, and starts after the old one
//! has ended.
//!
//! The stored instances determine the next step, so a new leader continues where the previous one stopped:
//!
//! 1. The planner creates the new instances on hold. Their agents prepare image, secrets and mounts.
//! 2. When all of them are prepared, the old instances stop.
//! 3. When no old instance can run, the planner releases the new ones.
//!
//! The two versions never run at the same time. The state machine checks [`State::excluded_version_runs`] whenever it creates or
//! releases an instance.

use std::sync::Arc;

use ring_types::Goal;

use crate::{Deployment, Instance, RolloutPhase, State, Strategy, may_run};

/// The instance runs or can start, and is not on hold.
pub fn may_start(instance: &Instance) -> bool {
    may_run(instance) && !instance.hold
}

impl Deployment {
    /// The two versions must not run at the same time, because this one replaces all instances together.
    fn excludes(&self, other: &Self) -> bool {
        let unfinished = self.rollout.is_some_and(|rollout| rollout.phase != RolloutPhase::Completed);
        self.has_strategy(Strategy::AtOnce) && (unfinished || self.parent == Some(other.id))
    }
}

impl State {
    /// Other versions that must not run at the same time as this deployment.
    pub fn excluded_versions<'a>(&'a self, deployment: &'a Deployment) -> impl Iterator<Item = &'a Arc<Deployment>> {
        let named = self.deployments_named(&deployment.spec.namespace, &deployment.spec.name);
        named.filter(|other| other.id != deployment.id && (deployment.excludes(other) || other.excludes(deployment)))
    }

    /// An instance that may still run belongs to a version that this deployment excludes.
    pub fn excluded_version_runs(&self, deployment: &Deployment) -> bool {
        self.excluded_versions(deployment).any(|other| self.startable_count(other.id) > 0)
    }

    /// The new instances were released, so the old version has ended.
    pub fn has_switched(&self, child: &Deployment) -> bool {
        self.instances_of(child.id).any(|instance| !instance.hold)
    }

    /// Number of instances of the new version that are prepared or already started.
    pub fn prepared_count(&self, child: &Deployment) -> u32 {
        let prepared = |i: &&Arc<Instance>| i.goal == Goal::Run && i.state.is_live() && (i.prepared || !i.hold);
        self.instances_of(child.id).filter(prepared).filter(|i| !self.is_lost(i) && self.is_replica(child, i.slot)).count() as u32
    }

    /// The old version has to stop now, because the new one is prepared.
    pub fn is_switching(&self, parent: &Deployment) -> bool {
        self.child_of(parent).is_some_and(|child| child.has_strategy(Strategy::AtOnce) && self.can_switch(child))
    }

    /// The old version may stop, because the new one is prepared or already running.
    pub fn can_switch(&self, child: &Deployment) -> bool {
        self.has_switched(child)
            || (self.prepared_count(child) >= self.required_replicas(child) && self.unstoppable(child).is_none())
    }

    /// An old instance that ring cannot stop now. The new version cannot start before its end, so the other old instances have to
    /// keep running.
    pub fn unstoppable<'a>(&'a self, child: &'a Deployment) -> Option<&'a Arc<Instance>> {
        let old = self.excluded_versions(child);
        old.flat_map(|other| self.instances_of(other.id)).find(|i| may_start(i) && !self.is_reachable(i))
    }
}
