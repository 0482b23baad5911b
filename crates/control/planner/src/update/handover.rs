//! Delays the update of a worker that passes a route to another one, so that the route always has instances.

use std::collections::BTreeSet;

use ring_state::{Deployment, RejectionReason, State};
use ring_types::ingress::RouteKey;
use ring_types::{DependencySpec, DeploymentId, Name, Prerequisite, Timestamp};

use super::progress;
use crate::PlanTime;
use crate::deployment::dependencies;

/// The effect of moving routes on an update. The most severe variant is the last.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Handover {
    /// No route moves, or its recipient is ready.
    #[default]
    Done,
    /// The recipient passes a route too, so both updates run. The old version keeps an instance until the recipient has one.
    Exchange,
    /// The update starts no instance until the recipient is ready.
    Waiting(String),
    /// The recipient will not become ready, so the update fails and the old version keeps the route.
    Failed(String),
}

impl Handover {
    /// The lowest number of instances of the old version.
    pub(crate) fn kept(&self, parent: &Deployment) -> u32 {
        match self {
            Self::Done => 0,
            Self::Exchange => parent.desired_replicas().min(1),
            Self::Waiting(_) | Self::Failed(_) => parent.desired_replicas(),
        }
    }
}

/// Returns the state of all routes that an update gives away.
pub(crate) fn check(state: &State, update: &Deployment, when: PlanTime) -> Handover {
    let recipients = state.route_recipients(update);
    recipients.iter().map(|(key, recipient)| check_route(state, update, key, recipient, when)).max().unwrap_or_default()
}

fn check_route(state: &State, update: &Deployment, key: &RouteKey, recipient: &Deployment, when: PlanTime) -> Handover {
    let name = format!("{}/{}", recipient.spec.namespace, recipient.spec.name);
    if recipient.deleting || state.is_final(recipient) {
        let cause = if recipient.deleting { "was deleted" } else { "has failed" };
        return Handover::Failed(format!("route {key} cannot move, because '{name}' {cause}; the old version keeps the route"));
    }
    let needs_update =
        |one: &DependencySpec| one.condition == Prerequisite::Deployed && one.deployment == update.spec.name.as_str();
    if recipient.spec.depends_on.iter().any(needs_update)
        && recipient.spec.namespace == update.spec.namespace
        && !recipient.released
        && follows(state, update, recipient)
    {
        let advice = "use the condition `running` in its depends_on";
        return Handover::Failed(format!("route {key} cannot move, because '{name}' starts only after this update: {advice}"));
    }
    let ready = progress(state, recipient, when).ready;
    if recipient.stopped || needs_resources(state, update, recipient) {
        return Handover::Done;
    }
    let awaited = awaited_updates(state, recipient);
    if awaited.through_dependencies.contains(&update.id) {
        return Handover::Done;
    }
    if awaited.through_routes.contains(&update.id) {
        return if ready == 0 && recipient.desired_replicas() > 0 { Handover::Exchange } else { Handover::Done };
    }
    // A started update continues, because it may have stopped old instances already.
    if has_started(state, update) || (!recipient.is_rolling_out() && ready >= recipient.desired_replicas()) {
        return Handover::Done;
    }
    Handover::Waiting(format!("waits until '{name}' is ready for route {key}"))
}

fn has_started(state: &State, update: &Deployment) -> bool {
    state.instances_of(update.id).next().is_some()
}

/// Whether the recipient can start only after the end of an old instance, which has its port or its data.
fn needs_resources(state: &State, update: &Deployment, recipient: &Deployment) -> bool {
    let Some(old) = state.parent_of(update).map(|parent| &parent.spec) else { return false };
    let mut reasons = recipient.placement_failure.iter().flat_map(|failure| &failure.reasons);
    reasons.any(|one| match one.reason {
        RejectionReason::Port(port) => old.ports.iter().any(|own| own.published == port),
        RejectionReason::Writer => !old.volumes.is_empty(),
        _ => false,
    })
}

/// The versions that a recipient waits for, directly or not. An update among them must not wait for the recipient.
#[derive(Default)]
struct Awaited {
    through_routes: BTreeSet<DeploymentId>,
    /// The way to these contains a dependency.
    through_dependencies: BTreeSet<DeploymentId>,
}

fn awaited_updates(state: &State, recipient: &Deployment) -> Awaited {
    let (mut awaited, mut open) = (Awaited::default(), vec![(recipient, false)]);
    while let Some((next, has_dependency)) = open.pop() {
        let names = next.spec.depends_on.iter().filter(|_| !next.released).filter_map(|one| Name::new(&one.deployment).ok());
        let required = names.filter_map(|name| state.deployment_named(&next.spec.namespace, &name));
        let required = required.filter(|one| !follows(state, one, next)).map(|one| (one, true));
        let receiving = state.route_recipients(next).into_iter().map(|(_, one)| (one, has_dependency));
        for (one, has_dependency) in required.chain(receiving) {
            let seen = if has_dependency { &mut awaited.through_dependencies } else { &mut awaited.through_routes };
            if seen.insert(one.id) {
                open.push((&**one, has_dependency));
            }
        }
    }
    awaited
}

/// Whether an update has not started, and passes a route to this dependent. The old version then fulfils the dependency, as when a
/// proxy takes the route of the worker behind it.
pub(crate) fn follows(state: &State, update: &Deployment, dependent: &Deployment) -> bool {
    !has_started(state, update) && state.route_recipients(update).iter().any(|(_, recipient)| recipient.id == dependent.id)
}

/// Returns until when recipients have delayed an update. A recipient counts while it has a deadline of its own.
pub(crate) fn delayed_until(state: &State, update: &Deployment, when: PlanTime) -> Option<Timestamp> {
    let delays = state.route_recipients(update).into_iter().filter_map(|(key, recipient)| {
        match check_route(state, update, &key, recipient, when) {
            Handover::Waiting(_) if recipient.is_rolling_out() => Some(when.now),
            Handover::Waiting(_) => dependencies::delayed_until(state, recipient, when.now).max(Some(recipient.created_at)),
            _ => Some(recipient.updated_at),
        }
    });
    delays.max()
}

/// Returns the next time at which an instance of a recipient becomes ready without a change of the state.
pub(crate) fn next_check(state: &State, update: &Deployment, when: PlanTime) -> Option<Timestamp> {
    state.route_recipients(update).iter().filter_map(|(_, recipient)| progress(state, recipient, when).next_ready_at).min()
}
