//! Finds the reason why a running instance is no evidence for a working version.

use ring_state::{Deployment, Instance, Node, State};
use ring_types::{Goal, InstanceState};

use crate::messages;

/// Whether a check or a route has not reached the instance, or it does not listen yet.
pub(super) fn lacks(state: &State, instance: &Instance, deployment: &Deployment) -> bool {
    let is_unproven = instance.health.as_deref().is_some_and(|health| health.unproven.is_some() || !health.ready);
    is_unproven
        || instance.awaits_listener()
        || cut_off_node(state, instance, deployment).is_some()
        || is_out_of_reach(state, instance, deployment)
}

/// Describes the first instance for which the cause is known.
pub(crate) fn describe(state: &State, deployment: &Deployment) -> Option<String> {
    let mut running = state.live_instances_of(deployment.id).filter(|i| i.goal == Goal::Run && i.state == InstanceState::Running);
    running.find_map(|instance| match cut_off_node(state, instance, deployment) {
        Some(node) => Some(messages::cut_off_from_ingress(&node.name)),
        None if is_out_of_reach(state, instance, deployment) => Some(messages::out_of_reach()),
        None if instance.awaits_listener() => Some(messages::not_listening(deployment.is_rolling_out())),
        None => instance.health.as_deref()?.unproven.clone().filter(|cause| !cause.is_empty()),
    })
}

fn cut_off_node<'a>(state: &'a State, instance: &Instance, deployment: &Deployment) -> Option<&'a Node> {
    let node = state.node(instance.node).filter(|_| instance.network_address.is_some())?;
    (state.is_cut_off_from_ingress(node) && deployment.has_routes()).then_some(&**node)
}

/// Outside the cluster network, an ingress node reaches only the instances on its own host. One such replica is enough. Routes from
/// labels do not count, because another proxy can serve them.
fn is_out_of_reach(state: &State, instance: &Instance, deployment: &Deployment) -> bool {
    let is_reached = |one: &Instance| one.network_address.is_some() || state.node(one.node).is_some_and(|node| node.ingress);
    if is_reached(instance) || deployment.spec.routes.iter().all(|route| route.redirect.is_some()) {
        return false;
    }
    let wanted = || state.live_instances_of(deployment.id).filter(|one| one.goal == Goal::Run);
    state.nodes().any(|node| node.ingress)
        && !wanted().any(|one| is_reached(one))
        && wanted().count() as u32 >= deployment.desired_replicas()
}
