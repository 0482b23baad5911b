//! Canaries and the rates of routes in the form of the API.

use std::collections::BTreeMap;

use ring_api::model::{self, CanaryPhase, CanaryVersion};
use ring_state::{Deployment, ListedRoute, State};
use ring_types::ingress::{ClusterTraffic, RouteRates};
use ring_types::traffic::{Counts, Observation};
use ring_types::{Name, NodeId};

use super::deployment::node_name;

/// `None` unless the deployment is the new version of a running update with a canary.
pub(crate) fn canary(state: &State, child: &Deployment, observation: Option<&Observation>) -> Option<model::Canary> {
    let stored = child.canary().filter(|_| child.is_rolling_out())?;
    let parent = state.parent_of(child)?;
    let policy = child.canary_policy().unwrap_or_default();
    let observation = observation.filter(|_| child.is_canary());
    let counts = observation.map_or_default(|observation| observation.total);
    let (new, old) = (version(state, child, counts.canary), version(state, parent, counts.previous));
    let mut canary = model::Canary::new(child.spec.namespace.as_str(), child.spec.name.as_str(), new, old);
    canary.release = child.membership.release.as_ref().map(Name::to_string);
    canary.weight = policy.weight;
    canary.max_error_rate = policy.max_error_rate.to_string();
    canary.observed_since = observation.map(|observation| observation.since);
    (canary.phase, canary.until) = match (stored.promoted_at, stored.ready_at, policy.duration) {
        (Some(_), ..) => (CanaryPhase::Promoted, child.keeps_parent_until()),
        (None, None, _) => (CanaryPhase::Starting, None),
        (None, Some(_), None) => (CanaryPhase::AwaitingPromotion, None),
        // A new leader observes for the whole duration again.
        (None, Some(ready_at), Some(duration)) => {
            (CanaryPhase::Observing, Some(ready_at.max(canary.observed_since.unwrap_or(ready_at)) + duration))
        }
    };
    if let Some(observation) = observation.filter(|_| child.has_routes()) {
        canary.silent_nodes = node_names(state, &observation.silent);
    }
    Some(canary)
}

fn version(state: &State, deployment: &Deployment, counts: Counts) -> CanaryVersion {
    let mut version = CanaryVersion::new(deployment.id, deployment.spec.image.as_str());
    (version.ready, version.replicas) = (state.serving_count(deployment), deployment.phase_replicas());
    (version.requests, version.errors) = (counts.requests, counts.errors);
    version
}

/// The rates of all routes in the visible namespaces. Only routes in the state appear, so a node cannot add any.
pub(crate) fn traffic(state: &State, counted: &ClusterTraffic, is_visible: impl Fn(&Name) -> bool) -> model::Traffic {
    let rates: BTreeMap<_, _> = counted.routes.iter().map(|rates| (rates.route.as_str(), rates)).collect();
    let listed = state.route_list();
    let mut claims = BTreeMap::<&str, usize>::new();
    for one in &listed {
        *claims.entry(one.name.as_str()).or_default() += 1;
    }
    // Labels can repeat the route of another namespace. They lose this conflict, and must not reveal its rates.
    let may_have_lost = |one: &ListedRoute| {
        one.problem.is_some() && one.ready == 0 && claims.get(one.name.as_str()).is_some_and(|count| *count > 1)
    };
    let shown = listed.iter().filter(|one| is_visible(&one.namespace) && !may_have_lost(one));
    let mut traffic = model::Traffic::default();
    traffic.seconds = counted.span.duration().as_secs();
    traffic.routes = shown.filter_map(|one| route_traffic(one, rates.get(one.name.as_str()).copied())).collect();
    traffic.silent_nodes = node_names(state, &counted.silent);
    traffic
}

/// `None` for unusable labels, which have no route.
fn route_traffic(listed: &ListedRoute, rates: Option<&RouteRates>) -> Option<model::RouteTraffic> {
    let route = listed.route.as_ref()?;
    let mut traffic = model::RouteTraffic::default();
    (traffic.namespace, traffic.deployment) = (listed.namespace.to_string(), listed.deployment.to_string());
    traffic.listen = route.listen;
    if route.listen.is_none() {
        (traffic.host, traffic.path) = (route.host.clone(), route.path.clone());
    }
    if let Some(rates) = rates {
        (traffic.requests_per_second, traffic.errors_per_second) = (rates.requests_per_second(), rates.errors_per_second());
        (traffic.p50_ms, traffic.p99_ms) = (rates.p50_ms(), rates.p99_ms());
    }
    Some(traffic)
}

fn node_names(state: &State, nodes: &[NodeId]) -> Vec<String> {
    let mut names: Vec<_> = nodes.iter().filter_map(|node| node_name(state, *node)).collect();
    names.sort_unstable();
    names
}
