//! The owners and backends of all routes. They depend only on the current rows, never on the order of their changes.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use imbl::OrdMap;
use ring_types::ingress::{RouteDefinition, RouteKey, RouteTls};
use ring_types::{DeploymentId, InstanceId, Name, NetworkMode, NodeId, RuntimeKind, Specification};

use super::TlsHost;
use super::declared::{DeclaredRoute, Ranked, declared_routes};
use crate::state::uuid_from;
use crate::{Deployment, Instance, State};

#[derive(Clone, Debug, Default)]
pub(crate) struct RouteIndex {
    pub(super) by_version: OrdMap<DeploymentId, Ranked>,
    pub(super) by_key: OrdMap<RouteKey, Ranked>,
    /// HTTP routes that are not retired. The first one decides the namespace of the host.
    pub(super) by_host: OrdMap<String, Ranked>,
    /// The route that wins each key, followed by the same route in other versions of its deployment.
    pub(super) served: OrdMap<RouteKey, Ranked>,
    /// The outgoing version from which a key moves to its winner.
    pub(super) previous: OrdMap<RouteKey, Arc<DeclaredRoute>>,
    pub(super) tls_hosts: OrdMap<String, TlsHost>,
    pub(super) targets: OrdMap<(DeploymentId, InstanceId), Target>,
    pub(super) nodes: OrdMap<NodeId, IngressNode>,
}

/// A node with the ingress role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct IngressNode {
    pub(super) id: NodeId,
    in_network: bool,
}

/// An instance that serves, of a version with routes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Target {
    pub(super) instance: InstanceId,
    node: NodeId,
    address: Option<IpAddr>,
    pub(super) in_network: bool,
    pub(super) is_primary: bool,
}

impl Target {
    fn new(instance: &Instance, spec: &Specification) -> Self {
        let on_host = spec.runtime == RuntimeKind::Process || spec.network == NetworkMode::Host;
        let address = match instance.network_address {
            Some(address) => Some(IpAddr::V4(address)),
            None if on_host => Some(IpAddr::V4(Ipv4Addr::LOCALHOST)),
            None => instance.address.as_deref().and_then(|text| text.parse().ok()),
        };
        let (in_network, is_primary) = (instance.network_address.is_some(), instance.primary_since.is_some());
        Self { instance: instance.id, node: instance.node, address, in_network, is_primary }
    }

    /// None if the ingress node cannot reach the instance.
    pub(super) fn address_from(&self, node: IngressNode) -> Option<IpAddr> {
        self.address.filter(|_| self.node == node.id || (self.in_network && node.in_network))
    }
}

impl RouteIndex {
    /// The route that decides the namespace of a host.
    pub(super) fn host_owner(&self, host: &str) -> Option<&Arc<DeclaredRoute>> {
        self.by_host.get(host)?.first()
    }

    /// The route that ingress nodes serve for a key.
    pub(super) fn winner(&self, key: &RouteKey) -> Option<&Arc<DeclaredRoute>> {
        self.served.get(key)?.first()
    }

    /// The instances behind a served route, each with the route of its own version.
    pub(super) fn backends(&self, key: &RouteKey) -> Vec<(&DeclaredRoute, Target)> {
        let served = self.serving_previous(key).map(std::slice::from_ref).or_else(|| self.served.get(key).map(Vec::as_slice));
        let versions = served.into_iter().flatten().take_while(|one| one.route.redirect.is_none());
        versions.flat_map(|one| self.targets_of(one.rank.deployment).map(move |target| (&**one, target))).collect()
    }

    /// The instances of a version that serve.
    pub(super) fn targets_of(&self, version: DeploymentId) -> impl Iterator<Item = Target> {
        let id = |bytes| InstanceId(uuid_from(bytes));
        self.targets.range((version, id(0))..=(version, id(u128::MAX))).map(|(_, target)| *target)
    }

    /// The deployments whose served routes use the ACME certificate of a host.
    pub(crate) fn certificate_users(&self, host: &str) -> BTreeSet<DeploymentId> {
        self.served_with_tls(host).filter(|one| one.route.tls == RouteTls::Auto).map(|one| one.rank.deployment).collect()
    }

    fn served_with_tls<'a>(&'a self, host: &str) -> impl Iterator<Item = &'a Arc<DeclaredRoute>> + use<'a> {
        let all = self.by_host.get(host).into_iter().flatten();
        all.filter(move |one| one.route.tls != RouteTls::Off && self.winner(&one.route.key()) == Some(*one))
    }

    fn host_namespace(&self, host: &str) -> Option<Name> {
        self.host_owner(host).map(|owner| owner.namespace.clone())
    }

    /// Replaces the routes of a version, and decides their keys and hosts again.
    fn replace(&mut self, version: DeploymentId, new: Ranked) {
        let old = self.by_version.get(&version).cloned().unwrap_or_default();
        if old == new {
            return;
        }
        let changed = || old.iter().chain(&new).map(|one| &one.route);
        let mut keys: BTreeSet<RouteKey> = changed().map(RouteDefinition::key).collect();
        let http = changed().filter(|route| route.listen.is_none());
        let hosts: BTreeMap<String, _> = http.map(|route| (route.host.clone(), self.host_namespace(&route.host))).collect();
        for (one, add) in old.iter().map(|one| (one, false)).chain(new.iter().map(|one| (one, true))) {
            edit_ranked(&mut self.by_key, &one.route.key(), one, add, DeclaredRoute::cmp_for_key);
            if one.route.listen.is_none() && !one.rank.retired {
                edit_ranked(&mut self.by_host, &one.route.host, one, add, DeclaredRoute::cmp_for_host);
            }
        }
        set(&mut self.by_version, version, (!new.is_empty()).then_some(new));
        for (host, namespace) in &hosts {
            if self.host_namespace(host) != *namespace {
                keys.extend(self.by_host.get(host).into_iter().flatten().map(|one| one.route.key()));
            }
        }
        for key in keys {
            let served = self.select_versions(&key);
            set(&mut self.served, key.clone(), served);
            let previous = self.select_previous(&key);
            set(&mut self.previous, key, previous);
        }
        for host in hosts.into_keys() {
            let tls = self.select_certificate(&host);
            set(&mut self.tls_hosts, host, tls);
        }
    }

    fn select_versions(&self, key: &RouteKey) -> Option<Ranked> {
        let all = self.by_key.get(key)?;
        let has_host = |one: &DeclaredRoute| self.host_owner(&one.route.host).is_none_or(|o| o.namespace == one.namespace);
        let winner = all.iter().find(|one| !one.rank.retired && has_host(one))?;
        let mut versions = BTreeSet::new();
        let own = all.iter().filter(|one| one.owner() == winner.owner() && versions.insert(one.rank.deployment));
        Some(own.cloned().collect())
    }

    fn select_certificate(&self, host: &str) -> Option<TlsHost> {
        let first = self.served_with_tls(host).next()?;
        let secret = if let RouteTls::Secret(name) = &first.route.tls { Some(name.clone()) } else { None };
        Some(TlsHost { host: host.to_owned(), namespace: first.namespace.clone(), secret })
    }
}

impl State {
    /// Updates the routes of a changed or deleted deployment. The rank of its parent depends on it too.
    pub(crate) fn index_routes(&mut self, changed: &Deployment) {
        for id in std::iter::once(changed.id).chain(changed.parent) {
            let declared = self.deployment(id).map_or_default(|version| declared_routes(self, version));
            self.routes.replace(id, declared);
        }
    }

    /// Updates the target of a changed or deleted instance.
    pub(crate) fn index_target(&mut self, deployment: DeploymentId, id: InstanceId) {
        if !self.routes.by_version.contains_key(&deployment) {
            return;
        }
        let serving = self.instance(id).zip(self.deployment(deployment)).filter(|(instance, d)| self.gets_requests(instance, d));
        let target = serving.map(|(instance, d)| Target::new(instance, &d.spec));
        set(&mut self.routes.targets, (deployment, id), target);
    }

    /// Updates the role of a changed or deleted node.
    pub(crate) fn index_ingress_node(&mut self, id: NodeId) {
        let entry = self.node(id).filter(|node| node.ingress).map(|node| {
            let has_tunnel = node.info.network.as_ref().is_some_and(|network| network.tunnel.is_some());
            IngressNode { id, in_network: has_tunnel && node.block.is_some() }
        });
        set(&mut self.routes.nodes, id, entry);
    }
}

/// Writes only changes, so that unchanged copies of the map stay identical.
fn set<K: Ord + Clone, V: Clone + PartialEq>(map: &mut OrdMap<K, V>, key: K, value: Option<V>) {
    if map.get(&key) != value.as_ref() {
        match value {
            Some(value) => drop(map.insert(key, value)),
            None => drop(map.remove(&key)),
        }
    }
}

/// Adds a route to a list, or removes it. The map contains no empty lists.
fn edit_ranked<K: Ord + Clone>(
    map: &mut OrdMap<K, Ranked>,
    key: &K,
    route: &Arc<DeclaredRoute>,
    add: bool,
    order: fn(&DeclaredRoute, &DeclaredRoute) -> Ordering,
) {
    let mut list = map.remove(key).unwrap_or_default();
    match list.binary_search_by(|one| order(one, route)) {
        Ok(position) if !add => drop(list.remove(position)),
        Err(position) if add => list.insert(position, route.clone()),
        _ => {}
    }
    if !list.is_empty() {
        map.insert(key.clone(), list);
    }
}
