//! The routes that one version of a deployment declares, before conflicts are resolved.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::ingress::{RouteDefinition, label_routes};
use ring_types::{DeploymentId, Name, Specification, Timestamp};

use crate::commands::refusal::full_name;
use crate::{Deployment, State, TrafficRole};

/// Decides conflicts, together with the age of a route. The lowest rank wins. The fields are compared in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    /// The version is being deleted, or its update failed. It owns no route, but its instances can still be backends.
    pub(super) retired: bool,
    pub(super) from_labels: bool,
    /// A rolling update is replacing the version.
    pub(super) outgoing: bool,
    pub(super) created_at: Timestamp,
    pub(super) deployment: DeploymentId,
    /// The position among the routes of the version. Those of the manifest come first.
    pub(super) position: usize,
}

/// One route of one version.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct DeclaredRoute {
    pub(super) rank: Rank,
    pub(super) namespace: Name,
    pub(super) name: Name,
    pub(super) route: RouteDefinition,
    pub(super) role: TrafficRole,
    /// The time since which the deployment declares the host.
    pub(super) host_since: Timestamp,
    /// The time since which the deployment declares the route key.
    pub(super) key_since: Timestamp,
}

/// Routes. In the list of a host or a route key, the winner comes first.
pub(super) type Ranked = Vec<Arc<DeclaredRoute>>;

impl DeclaredRoute {
    /// The order among the routes of one key. Names decide between equal ages, because each update changes the id.
    pub(super) fn cmp_for_key(&self, other: &Self) -> Ordering {
        let [left, right] = [self, other].map(|one| {
            let age = (one.key_since, one.rank.from_labels.then(|| one.owner()));
            (one.rank.retired, one.rank.from_labels, one.rank.outgoing, age, one.rank)
        });
        left.cmp(&right)
    }

    /// The order among the routes of one host. An outgoing version keeps its place among labels, because its update can fail.
    pub(super) fn cmp_for_host(&self, other: &Self) -> Ordering {
        let [left, right] = [self, other].map(|one| (one.rank.from_labels.then_some((one.host_since, one.owner())), one.rank));
        left.cmp(&right)
    }

    /// The namespace and the name of the deployment.
    pub(super) fn owner(&self) -> (&Name, &Name) {
        (&self.namespace, &self.name)
    }

    /// The deployment, for messages.
    pub(super) fn owner_name(&self) -> String {
        full_name(&self.namespace, &self.name)
    }

    /// The route is in the manifest of the current version.
    pub(super) fn is_in_current_manifest(&self) -> bool {
        !(self.rank.retired || self.rank.from_labels || self.rank.outgoing)
    }
}

/// The routes of the manifest and of the labels.
pub fn routes_of(spec: &Specification) -> impl Iterator<Item = RouteDefinition> {
    spec.routes.iter().cloned().chain(label_routes(spec).into_iter().flatten().map(RouteDefinition::from))
}

/// The instance ports of all routes from the manifest and from labels, sorted and without duplicates.
pub fn routed_ports(spec: &Specification) -> Vec<u16> {
    let ports: BTreeSet<u16> = routes_of(spec).filter(|route| route.redirect.is_none()).map(|route| route.port).collect();
    ports.into_iter().collect()
}

impl Deployment {
    /// A route of the manifest or of the labels leads to the instances.
    pub fn has_routes(&self) -> bool {
        routes_of(&self.spec).any(|route| route.redirect.is_none())
    }
}

pub(super) fn declared_routes(state: &State, version: &Deployment) -> Ranked {
    let spec = &*version.spec;
    let since = |name: &str| version.routed_since.get(name).copied().unwrap_or(version.created_at);
    let declare = |(position, route): (usize, RouteDefinition)| {
        let rank = Rank {
            retired: version.deleting || version.has_failed_rollout(),
            from_labels: position >= spec.routes.len(),
            outgoing: state.child_of(version).is_some(),
            created_at: version.created_at,
            deployment: version.id,
            position,
        };
        let (host_since, key_since) = (since(&route.host), since(&route.key().to_string()));
        let (namespace, name, role) = (spec.namespace.clone(), spec.name.clone(), state.traffic_role(version));
        Arc::new(DeclaredRoute { rank, namespace, name, route, role, host_since, key_since })
    };
    routes_of(spec).enumerate().map(declare).collect()
}
