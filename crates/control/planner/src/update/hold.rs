//! Releases instances on hold. Their agents prepare them, and they start when other instances have ended.
//!
//! An update that replaces all instances at once holds the new ones until no old one can run. A rolling update holds the next
//! instance while an old one still uses its capacity.

use ring_state::{Action, Deployment, Instance, State, Strategy};
use ring_types::{Goal, StopCause};

use crate::deployment::DeploymentPlanner;
use crate::deployment::view::{self, InstanceView};
use crate::placement::{InstanceCounts, Placer};

/// Returns the instance on hold of a new version.
pub(crate) fn held_instance<'a>(state: &'a State, child: &Deployment) -> Option<&'a Instance> {
    let held = |i: &&Instance| i.hold && i.goal == Goal::Run && i.state.is_live();
    state.instances_of(child.id).map(AsRef::as_ref).find(held)
}

/// Returns true if an instance on hold has enough capacity without the instances in `stopping`.
pub(crate) fn has_capacity<'a>(state: &'a State, placer: &mut Placer<'a>, held: &Instance, stopping: &[&Instance]) -> bool {
    let Some(deployment) = state.deployment(held.deployment) else { return false };
    let views: Vec<InstanceView<'_>> =
        view::instances(state, deployment.id).into_iter().filter(|view| view.id != held.id).collect();
    let counts = InstanceCounts::from_views(state, &deployment.spec, &views);
    let all: Vec<&Instance> = stopping.iter().copied().chain([held]).collect();
    placer.without_instances(&all, |placer| placer.accepts(held.node, deployment, &counts))
}

/// Returns true if an old instance has created the anonymous volumes of the slot after this one was prepared with new ones.
fn has_outdated_volumes(state: &State, deployment: &Deployment, instance: &Instance) -> bool {
    let Some(home) = state.volume_home(deployment, instance.slot).filter(|_| instance.hold) else { return false };
    instance.volumes.iter().any(|(path, name)| home.volumes.get(path).is_some_and(|kept| kept != name))
}

impl DeploymentPlanner<'_, '_> {
    /// Releases all instances on hold that may start now. Withdraws those that would start without the data of their slot.
    pub(crate) fn release_held(&mut self) {
        let (state, deployment) = (self.state, self.deployment);
        for view in self.views.iter_mut().filter(|view| view.goal == Goal::Run && view.is_live()) {
            if view.record.is_some_and(|record| has_outdated_volumes(state, deployment, record)) {
                view::set_goal(view, Goal::Remove, StopCause::Superseded, self.out);
            }
        }
        let held =
            |view: &&InstanceView<'_>| view.goal == Goal::Run && view.is_live() && view.record.is_some_and(|record| record.hold);
        let held: Vec<_> = self.views.iter().filter(held).filter_map(|view| view.record).collect();
        for instance in held {
            if self.may_start(instance) {
                self.out.push(Action::ReleaseInstance { instance: instance.id });
            }
        }
    }

    fn may_start(&mut self, held: &Instance) -> bool {
        let (state, deployment) = (self.state, self.deployment);
        if !state.is_only_writer(deployment, held.slot, held.node) || !state.is_replica(deployment, held.slot) {
            return false;
        }
        if deployment.has_strategy(Strategy::AtOnce) {
            let prepares = deployment.is_rolling_out() && !state.can_switch(deployment);
            return !prepares && !state.excluded_version_runs(deployment);
        }
        let spec = &deployment.spec;
        // The placement of a slot has counted on the end of its old instance, and no other node could take it now.
        let fits = deployment.has_strategy(Strategy::BySlot) || has_capacity(state, self.placer, held, &[]);
        fits && state.surge(&spec.namespace, &spec.name) != Some(0)
    }
}
