//! Migration of worker instances to other nodes, for an even spread.
//!
//! The row of an instance contains its pending migration. A deployment migrates one instance at a time. Another instance starts
//! on the new node. When it is ready, the first one stops. The rows determine which instance is next.

use std::sync::Arc;

use ring_types::{Goal, InstanceId, Kind, NodeId, Span, Timestamp};

use crate::{Deployment, Instance, State};

/// A pending migration of an instance to another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Migration {
    /// The node where the replacement starts.
    pub to: NodeId,
    /// Position among all migrations. Migrations to the same node start in this order.
    pub order: u64,
    /// The instance stays on its node if it has not migrated by then.
    pub until: Timestamp,
    /// The replacement has been created.
    pub begun: bool,
}

/// A request to migrate instances. The state machine skips instances that can no longer migrate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rebalance {
    /// In the order in which they start; at most [`crate::limits::MIGRATIONS_PER_REBALANCE`].
    pub moves: Vec<MigrationRequest>,
    /// Time limit. Instances that have not migrated by then stay on their nodes.
    pub within: Span,
}

/// One instance of a rebalance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MigrationRequest {
    /// The instance to migrate.
    pub instance: InstanceId,
    pub to: NodeId,
}

impl Instance {
    /// The migration of this instance, unless the instance was stopped or has ended.
    pub fn pending_migration(&self) -> Option<&Migration> {
        self.moving.as_deref().filter(|_| self.goal == Goal::Run && self.state.is_live())
    }
}

impl State {
    /// Live instances with a migration by id, including those that are already stopping.
    pub fn migrating_instances(&self) -> impl Iterator<Item = &Arc<Instance>> {
        self.migrating.iter().filter_map(|id| self.instances.get(id))
    }

    /// The instance of a deployment that migrates now or next.
    pub fn next_migration(&self, deployment: &Deployment) -> Option<&Arc<Instance>> {
        if self.migrating.is_empty() {
            return None;
        }
        let order = |i: &&Arc<Instance>| i.pending_migration().map_or(u64::MAX, |pending| pending.order);
        self.instances_of(deployment.id).filter(|i| i.pending_migration().is_some()).min_by_key(order)
    }

    /// The deployment may have one additional instance, which replaces an instance that leaves its node.
    pub(crate) fn has_replacement_slot(&self, deployment: &Deployment) -> bool {
        let moves = || deployment.spec.kind == Kind::Worker && self.next_migration(deployment).is_some();
        self.may_surge(deployment) && (self.has_draining_instance(deployment) || moves())
    }
}
