//! Passes the ages of routes to the next version of their deployment.

use std::collections::BTreeMap;

use ring_types::ingress::{RouteDefinition, label_routes};
use ring_types::{Specification, Timestamp};

use super::declared::{DeclaredRoute, Ranked};
use crate::State;

impl State {
    /// The value of [`crate::Deployment::routed_since`] for a new version. Added hosts and paths inherit nothing.
    pub(crate) fn inherited_route_ages(&self, spec: &Specification) -> BTreeMap<String, Timestamp> {
        let mut ages = BTreeMap::new();
        for route in label_routes(spec).into_iter().flatten() {
            let key = route.key();
            if let Some(since) = inherit(self.routes.by_key.get(&key), spec, |one| one.key_since) {
                ages.insert(key.to_string(), since);
            }
            if let Some(since) = inherit(self.routes.by_host.get(&route.host), spec, |one| one.host_since) {
                ages.insert(route.host, since);
            }
        }
        // A failed move leaves a route in two manifests. An update of its owner must not pass it to the other one.
        for key in spec.routes.iter().map(RouteDefinition::key) {
            let declared =
                self.routes.by_key.get(&key).into_iter().flatten().filter(|one| !one.rank.retired && !one.rank.from_labels);
            let (own, others): (Vec<_>, Vec<_>) = declared.partition(|one| one.owner() == (&spec.namespace, &spec.name));
            if let Some(since) = own.iter().map(|one| one.key_since).min().filter(|_| !others.is_empty()) {
                ages.insert(key.to_string(), since);
            }
        }
        ages
    }
}

fn inherit(all: Option<&Ranked>, spec: &Specification, since: fn(&DeclaredRoute) -> Timestamp) -> Option<Timestamp> {
    let all = all?;
    let own = all.iter().find(|one| !one.rank.retired && one.owner() == (&spec.namespace, &spec.name))?;
    if own.rank.from_labels {
        return Some(since(own));
    }
    // A route that moves from the manifest to labels stays ahead of all waiting routes.
    all.iter().map(|one| Timestamp(since(one).0.saturating_sub(1))).min()
}
