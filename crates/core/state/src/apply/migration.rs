//! Commands and actions for migrations.

use ring_types::{Goal, InstanceId, Kind};

use super::{CommandResult, Tx};
use crate::commands::refusal::reason;
use crate::{Deployment, Instance, Migration, MigrationRequest, Rebalance, Reply, limits};

impl Tx<'_> {
    pub(super) fn rebalance(&mut self, request: &Rebalance) -> CommandResult {
        if request.moves.len() > limits::MIGRATIONS_PER_REBALANCE {
            return Err(reason!(TooManyMigrations, limit = limits::MIGRATIONS_PER_REBALANCE));
        }
        let last = self.state.migrating_instances().filter_map(|i| i.moving.as_deref()).map(|pending| pending.order).max();
        let mut order = last.map_or(0, |last| last + 1);
        let mut skipped = 0;
        for one in &request.moves {
            if !self.can_migrate(one) {
                skipped += 1;
                continue;
            }
            let pending = Migration { to: one.to, order, until: self.at + request.within, begun: false };
            self.set_migration(one.instance, Some(pending));
            order += 1;
        }
        Ok(Reply::Planned { skipped })
    }

    fn can_migrate(&self, request: &MigrationRequest) -> bool {
        let Some(instance) = self.state.instance(request.instance) else { return false };
        let worker = self.state.deployment(instance.deployment);
        let worker = worker.is_some_and(|d| d.spec.kind == Kind::Worker && !d.deleting && self.state.may_surge(d));
        let free = instance.goal == Goal::Run && instance.state.is_live() && instance.moving.is_none();
        worker && free && instance.node != request.to && self.state.node(request.to).is_some()
    }

    fn set_migration(&mut self, id: InstanceId, pending: Option<Migration>) {
        if let Some(instance) = self.state.instance(id).cloned() {
            self.put_instance(Instance { moving: pending.map(Box::new), ..Instance::clone(&instance) });
        }
    }

    /// Marks the next migration as started, if the new instance exceeds the requested number.
    pub(super) fn start_migration(&mut self, deployment: &Deployment) {
        let Some(instance) = self.state.next_migration(deployment).cloned() else { return };
        let active = self.state.instances_of(deployment.id).filter(|i| i.goal == Goal::Run && i.state.is_live()).count();
        if let Some(pending) = instance.moving.as_deref().filter(|_| active > deployment.desired_replicas() as usize)
            && !self.state.has_draining_instance(deployment)
        {
            self.set_migration(instance.id, Some(Migration { begun: true, ..*pending }));
        }
    }

    pub(super) fn cancel_migration(&mut self, id: InstanceId) -> bool {
        let moves = self.state.instance(id).is_some_and(|i| i.moving.is_some() && i.goal == Goal::Run);
        if moves {
            self.set_migration(id, None);
        }
        moves
    }

    /// The instance still has to migrate, and it cannot receive requests or enough others can.
    pub(super) fn may_stop_migrated(&self, instance: &Instance) -> bool {
        let Some(deployment) = self.state.deployment(instance.deployment) else { return true };
        let replaced =
            !self.state.serves(instance, deployment) || self.state.serving_count(deployment) > deployment.desired_replicas();
        instance.moving.is_some() && replaced
    }
}
