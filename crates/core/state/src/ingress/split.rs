//! Divides the instances behind a route by the roles of their versions.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use ring_types::ingress::{Backend, RouteDefinition, RouteKey, ServedAuthority, ServedCanary, ServedRoute};

use super::declared::DeclaredRoute;
use super::index::{IngressNode, RouteIndex};
use crate::TrafficRole;

impl RouteIndex {
    /// A route as one ingress node serves it. None if no version has the route, or only a canary of weight 0: a new path would
    /// otherwise take requests from a shorter one of the old version.
    pub(super) fn served_route(&self, key: &RouteKey, node: IngressNode) -> Option<ServedRoute> {
        let versions = self.served.get(key)?;
        let all = self.serving_previous(key).map_or(&versions[..], std::slice::from_ref);
        let (mut served, options) = self.split(all, node)?;
        // The certificate of the host follows the winner.
        served.route.tls = versions.first()?.route.tls.clone();
        served.rules = self.served_rules(key, &options.rules);
        let names: BTreeSet<_> = served.all_backends().filter_map(|backend| backend.tls.as_ref()?.ca.clone()).collect();
        served.authorities = names.into_iter().map(|name| ServedAuthority { name, pem: String::new() }).collect();
        Some(served)
    }

    /// Also returns the route whose options apply to all requests.
    fn split<'a>(&self, all: &'a [Arc<DeclaredRoute>], node: IngressNode) -> Option<(ServedRoute, &'a RouteDefinition)> {
        let owner = all.first()?;
        let weighted =
            all.iter().find_map(|one| if let TrafficRole::Canary { weight } = one.role { Some((one, weight)) } else { None });
        let others = || all.iter().filter(|one| !matches!(one.role, TrafficRole::Canary { .. }));
        // Options such as a redirect apply to all requests, so those of a canary wait for its promotion.
        let options = match others().find(|one| !one.rank.retired) {
            Some(first) => &first.route,
            None if matches!(weighted, Some((_, 0))) => return None,
            None => &owner.route,
        };
        let forwards = |one: &DeclaredRoute| options.redirect.is_none() && one.route.redirect.is_none();
        let with_role = |role| -> Vec<Backend> {
            let versions = others().take_while(|one| forwards(one)).filter(|one| one.role == role);
            versions.flat_map(|one| self.reachable(one, node)).collect()
        };
        let mut backends = with_role(TrafficRole::Regular);
        if backends.is_empty() {
            backends = with_role(TrafficRole::Standby);
        }
        let canary = weighted.filter(|(one, _)| forwards(one)).map(|(one, weight)| ServedCanary {
            deployment: one.rank.deployment,
            weight,
            backends: self.reachable(one, node).collect(),
        });
        let empty = ServedRoute::new(options.clone().into(), owner.namespace.clone(), owner.name.clone());
        Some((ServedRoute { backends, canary, ..empty }, options))
    }

    /// The instances of one version that serve, and that the node can reach.
    fn reachable(&self, own: &DeclaredRoute, node: IngressNode) -> impl Iterator<Item = Backend> {
        let RouteDefinition { port, protocol, proxy_protocol, .. } = own.route;
        let tls = own.route.backend_tls();
        self.targets_of(own.rank.deployment).filter_map(move |target| {
            let address = SocketAddr::new(target.address_from(node)?, port);
            Some(Backend {
                instance: target.instance,
                address,
                protocol,
                proxy_protocol,
                tls: tls.clone(),
                is_primary: target.is_primary,
            })
        })
    }
}
