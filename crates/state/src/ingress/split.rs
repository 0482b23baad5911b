//! Divides the instances behind a route by the roles of their versions.

use std::net::SocketAddr;

use ring_types::ingress::{Backend, Route, RouteKey, ServedCanary, ServedRoute};

use super::declared::DeclaredRoute;
use super::index::{IngressNode, RouteIndex};
use crate::TrafficRole;

impl RouteIndex {
    /// A route as one ingress node serves it. None if no version has the route, or only a canary of weight 0: a new path would
    /// otherwise take requests from a shorter one of the old version.
    pub(super) fn served_route(&self, key: &RouteKey, node: IngressNode) -> Option<ServedRoute> {
        let all = self.served.get(key)?;
        let winner = all.first()?;
        let weighted =
            all.iter().find_map(|one| if let TrafficRole::Canary { weight } = one.role { Some((one, weight)) } else { None });
        let others = || all.iter().filter(|one| !matches!(one.role, TrafficRole::Canary { .. }));
        // Options such as a redirect apply to all requests, so those of a canary wait for its promotion.
        let route = match others().find(|one| !one.rank.retired) {
            // The certificate of the host follows the winner.
            Some(first) => Route { tls: winner.route.tls.clone(), ..first.route.clone() },
            None if matches!(weighted, Some((_, 0))) => return None,
            None => winner.route.clone(),
        };
        let forwards = |one: &DeclaredRoute| route.redirect.is_none() && one.route.redirect.is_none();
        let with_role = |role| -> Vec<Backend> {
            let versions = others().take_while(|one| forwards(one)).filter(|one| one.role == role);
            versions.flat_map(|one| self.reachable(one, node)).collect()
        };
        let mut backends = with_role(TrafficRole::Regular);
        if backends.is_empty() {
            backends = with_role(TrafficRole::Standby);
        }
        let mut canary = weighted.filter(|(one, _)| forwards(one)).map(|(one, weight)| ServedCanary {
            deployment: one.rank.deployment,
            weight,
            backends: self.reachable(one, node).collect(),
        });
        // An older agent would drop the canary, although no other instance can answer.
        if let Some(only) = canary.take_if(|canary| !node.supports_canaries && backends.is_empty() && canary.weight > 0) {
            backends = only.backends;
        }
        Some(ServedRoute { route, namespace: winner.namespace.clone(), deployment: winner.name.clone(), backends, canary })
    }

    /// The instances of one version that serve, and that the node can reach.
    fn reachable(&self, own: &DeclaredRoute, node: IngressNode) -> impl Iterator<Item = Backend> {
        let Route { port, protocol, proxy_protocol, .. } = own.route;
        self.targets_of(own.rank.deployment).filter_map(move |target| {
            let address = SocketAddr::new(target.address_from(node)?, port);
            Some(Backend { instance: target.instance, address, protocol, proxy_protocol })
        })
    }
}
