//! Selects the strategy of an update.

use std::sync::Arc;

use ring_types::{DeploymentId, Kind, Specification, UpdateOrder};

use crate::apply::Tx;
use crate::ingress::routes_of;
use crate::{ApplyDeployment, Deployment, Strategy};

/// How a request wants the instances to be replaced.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::apply) enum Pace {
    /// All instances together.
    Together,
    /// A rolling update, unless the worker is a single replica without checks, routes and `update`. That one may not run twice.
    Default,
    /// Each old instance stops before its successor starts.
    StopFirst,
}

impl Tx<'_> {
    /// `base` receives the requests: `current`, or its parent during an update. None replaces it without an update.
    pub(in crate::apply) fn select_strategy(
        &self,
        current: &Deployment,
        base: &Deployment,
        request: &ApplyDeployment,
        pace: Pace,
    ) -> Option<Strategy> {
        let is_updating = current.id != base.id;
        let serves = self.state.has_running_instance(base);
        let active = is_updating || serves || !self.state.is_final(base);
        let keeps_volumes = !is_updating && self.inherited_volumes(base, request).0 == Some(base.volume_owner());
        // No instance serves yet, so the new version can wait until the old ones have stopped and have reported their volumes.
        let awaits_volumes = keeps_volumes && self.may_have_unknown_volumes(base);
        let may_roll = pace != Pace::Together && active && !awaits_volumes && self.state.can_roll_out(&base.spec, &request.spec);
        // The members of a worker with a primary know each other by their slots, and the order of the slots matters.
        let has_primary = base.spec.primary.is_some() || request.spec.primary.is_some();
        let stops_first = pace == Pace::StopFirst
            || has_primary
            || self.shares_slot_data(base, request)
            || self.is_asked_to_stop_first(&request.spec);
        let has_several = request.spec.every_node || (base.desired_replicas() > 1 && request.spec.wanted() > 1);
        let runs_twice = base.desired_replicas() > 1 || request.spec.wanted() > 1 || routes_of(&request.spec).next().is_some();
        let rolls = runs_twice || !request.spec.health_checks.is_empty() || request.spec.update.is_some();
        if may_roll && stops_first && has_several {
            Some(Strategy::BySlot)
        } else if may_roll && rolls && !stops_first {
            Some(Strategy::StartFirst)
        } else {
            self.can_prepare(base, &request.spec).then_some(Strategy::AtOnce)
        }
    }

    /// Lets a restart that has turned out to be an update roll like any other. It would have stopped first only for its files.
    pub(super) fn start_beside_parent(&mut self, id: DeploymentId) {
        let has_not_begun = |new: &&Arc<Deployment>| new.has_strategy(Strategy::AtOnce) && !self.state.has_switched(new);
        let Some(new) = self.state.deployment(id).filter(has_not_begun).cloned() else { return };
        let Some(parent) = self.state.parent_of(&new).filter(|parent| self.state.serving_count(parent) > 0) else { return };
        let strategy = self.select_strategy(parent, parent, &ApplyDeployment::new(id, new.spec.clone()), Pace::Default);
        if strategy == Some(Strategy::StartFirst) {
            self.edit_deployment(&new, |d| d.rollout.iter_mut().for_each(|rollout| rollout.strategy = Strategy::StartFirst));
        }
    }

    /// The new version can be prepared on its hosts while the old one runs.
    fn can_prepare(&self, base: &Deployment, spec: &Specification) -> bool {
        let workers = base.spec.kind == Kind::Worker && spec.kind == Kind::Worker;
        workers && spec.wanted() > 0 && (self.state.has_running_instance(base) || self.may_return(base))
    }

    /// Whether an open, failed or cancelled update can be the reason that this version lacks instances.
    fn may_return(&self, base: &Deployment) -> bool {
        let is_unfinished = |d: &Deployment| self.state.parent_of(d).is_some_and(|parent| parent.id == base.id);
        let has_begun = |d: &Deployment| self.state.instances_of(d.id).next().is_some();
        !base.stopped
            && !self.state.is_final(base)
            && self.state.deployments_named(&base.spec.namespace, &base.spec.name).any(|d| is_unfinished(d) && has_begun(d))
    }

    /// Whether `update.order` forbids two instances in a slot. An interrupted update with this order keeps its slots until a
    /// later version stops its instances there.
    fn is_asked_to_stop_first(&self, spec: &Specification) -> bool {
        let keeps_slots = |d: &Arc<Deployment>| d.has_open_slot_update() && self.state.startable_count(d.id) > 0;
        let mut versions = self.state.deployments_named(&spec.namespace, &spec.name);
        spec.update.is_some_and(|update| update.order == UpdateOrder::StopFirst)
            || versions.any(|version| (version.spec.update.is_some() || version.files_origin.is_some()) && keeps_slots(version))
    }

    /// Whether the slots of the requested version would use the data of a version that runs or can return.
    fn shares_slot_data(&self, base: &Deployment, request: &ApplyDeployment) -> bool {
        let (volume_origin, anonymous_volumes) = self.inherited_volumes(base, request);
        let new = Deployment { id: request.id, spec: request.spec.clone(), volume_origin, anonymous_volumes, ..base.clone() };
        let mut versions = self.state.deployments_named(&base.spec.namespace, &base.spec.name);
        versions.any(|old| (old.id == base.id || self.state.startable_count(old.id) > 0) && self.state.share_slot_data(&new, old))
    }
}
