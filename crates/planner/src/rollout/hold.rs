//! Releases instances on hold. Their agents prepare them, and they start when other instances have ended.
//!
//! An update that replaces all instances at once holds the new ones until no old one can run. A rolling update holds the next
//! instance while an old one still uses its capacity.

use ring_state::{Action, Deployment, Instance, State};
use ring_types::Goal;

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

impl DeploymentPlanner<'_, '_> {
    /// Releases all instances on hold that may start now.
    pub(crate) fn release_held(&mut self) {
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
        if deployment.replaces_at_once() {
            let prepares = deployment.is_rolling_out() && !state.can_switch(deployment);
            return !prepares && !state.excluded_version_runs(deployment);
        }
        let spec = &deployment.spec;
        // The placement of a slot has counted on the end of its old instance, and no other node could take it now.
        let fits = deployment.replaces_by_slot() || has_capacity(state, self.placer, held, &[]);
        fits && state.surge(&spec.namespace, &spec.name) != Some(0)
    }
}
