//! Predicts where the next instances of a deployment would run, without a change of the state.
//!
//! The prediction covers several plans. It assumes that all dependencies are fulfilled and that replaced instances have ended. In
//! a rolling update, one instance ends at a time. A canary shows only its own instances, beside all old ones. Later changes
//! of the cluster can lead to another placement.

use std::collections::BTreeSet;

use ring_state::{Deployment, Instance, State, Strategy, may_run};
use ring_types::{DeploymentId, NodeId, PullPolicy};

use crate::deployment::dependencies::UnmetDependency;
use crate::deployment::{dependencies, view};
use crate::job::queue;
use crate::messages;
use crate::placement::{InstanceCounts, Placer};
use crate::update::capacity;

/// The predicted instances of one deployment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preview {
    /// The message of an unfulfilled dependency or a missing reference.
    pub waits_for: Option<String>,
    /// One entry for each instance that is missing now.
    pub instances: Vec<PreviewInstance>,
}

/// A predicted instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreviewInstance {
    /// The slot of the instance.
    pub slot: u32,
    /// The node, or the reason why no node is suitable.
    pub placed: Result<NodeId, String>,
}

/// Predicts the missing instances of these deployments, in this order. Each prediction takes the previous ones into account.
pub fn preview(state: &State, deployments: &[DeploymentId]) -> Vec<Preview> {
    let mut placer = Placer::new(state);
    let found: Vec<_> = deployments.iter().map(|id| state.deployment(*id)).collect();
    for deployment in found.iter().flatten() {
        for stopping in stopping_instances(state, deployment) {
            placer.release(stopping);
        }
    }
    found.iter().map(|found| found.map_or_default(|deployment| preview_deployment(state, &mut placer, deployment))).collect()
}

/// Whether nodes should fetch the image of a deployment now: while it waits for a dependency, or for the first checks of its update.
pub fn is_time_to_fetch(state: &State, deployment: &Deployment) -> bool {
    let spec = &deployment.spec;
    if spec.image.is_empty() || !state.expects_instances(deployment) {
        return false;
    }
    // The dependency can be the job that pushes the tag, and a node that has the tag would not pull it again.
    let is_fixed = spec.stored_image().is_some() || spec.image.contains('@') || deployment.image_digest.is_some();
    match dependencies::find_unmet(state, deployment) {
        Some(UnmetDependency::Waiting(_)) => is_fixed || spec.config.image_pull_policy == PullPolicy::Always,
        Some(_) => false,
        // An earlier fetch would share the bandwidth with the first instance.
        None => !deployment.keeps_parent() && state.has_running_instance(deployment),
    }
}

/// The nodes that probably get the missing instances of a deployment, and have none of it yet.
pub fn next_nodes(state: &State, deployment: DeploymentId) -> BTreeSet<NodeId> {
    let used: BTreeSet<NodeId> = state.instances_of(deployment).map(|instance| instance.node).collect();
    let predicted = preview(state, &[deployment]).into_iter().flat_map(|one| one.instances);
    predicted.filter_map(|instance| instance.placed.ok()).filter(|node| !used.contains(node)).collect()
}

/// Returns instances of other versions that end before the new ones start.
fn stopping_instances<'a>(state: &'a State, deployment: &Deployment) -> Vec<&'a Instance> {
    let spec = &deployment.spec;
    let others = state.deployments_named(&spec.namespace, &spec.name).filter(|other| other.deleting);
    let others = others.chain(state.excluded_versions(deployment).filter(|other| !other.deleting));
    others.flat_map(|other| state.instances_of(other.id)).map(AsRef::as_ref).collect()
}

/// Returns the instances that a rolling update replaces. The last one in the list ends first.
fn replaced_instances<'a>(state: &'a State, deployment: &Deployment) -> Vec<&'a Instance> {
    let Some(parent) = state.parent_of(deployment).filter(|_| !deployment.keeps_parent()) else { return Vec::new() };
    let mut instances: Vec<&Instance> = state.instances_of(parent.id).map(AsRef::as_ref).filter(|i| may_run(i)).collect();
    instances.sort_by_key(|instance| std::cmp::Reverse((instance.slot, instance.id)));
    instances
}

fn preview_deployment<'a>(state: &'a State, placer: &mut Placer<'a>, deployment: &'a Deployment) -> Preview {
    let unmet = dependencies::find_unmet(state, deployment).map(|unmet| unmet.reason_and_message().1.to_owned());
    let waits_for = unmet
        .or_else(|| state.finishing_job(deployment).map(|job| messages::waits_for_job(job)))
        .or_else(|| queue::waiting_message(state, deployment))
        .or_else(|| {
            let lacks_nodes = deployment.spec.every_node && !state.nodes().any(|node| node.matches(&deployment.spec));
            lacks_nodes.then(|| messages::no_matching_node(&deployment.spec))
        });
    let views = view::instances(state, deployment.id);
    let mut counts = InstanceCounts::from_views(state, &deployment.spec, &views);
    let running = || {
        views
            .iter()
            .filter(|view| (view.may_run() || view.finished) && state.is_replica(deployment, view.slot))
            .map(|view| view.slot)
    };
    let used: BTreeSet<u32> = running().collect();
    let mut replaced = replaced_instances(state, deployment);
    let missing = deployment.phase_replicas().saturating_sub(u32::try_from(running().count()).unwrap_or(u32::MAX)) as usize;
    let free = state.wanted_slots(deployment).into_iter().filter(|slot| !used.contains(slot)).take(missing);
    let instances = free.map(|slot| {
        placer.for_slot(deployment, slot, |placer| {
            if deployment.has_strategy(Strategy::BySlot) {
                state.slot_writers(deployment, slot).for_each(|writer| placer.release(writer));
                replaced.clear();
            }
            let mut placed = placer.place(deployment, &mut counts);
            let first = if placed.is_ok() {
                replaced.len().checked_sub(1)
            } else {
                let contends = capacity::may_need_capacity(deployment);
                replaced.iter().rposition(|stopping| contends && placer.fits_without(deployment, &counts, stopping))
            };
            if let Some(index) = first {
                placer.release(replaced.remove(index));
            }
            if placed.is_err() && first.is_some() {
                placed = placer.place(deployment, &mut counts);
            }
            PreviewInstance { slot, placed: placed.map_err(|refused| messages::reasons(&refused.reasons)) }
        })
    });
    Preview { waits_for, instances: instances.collect() }
}
