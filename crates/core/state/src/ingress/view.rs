//! The options and routes of one ingress node, and their changes.

use std::collections::BTreeSet;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use ring_types::NodeId;
use ring_types::ingress::{IngressEntry, IngressKey, IngressOptions, IngressUpdate, RouteKey, ServedRoute};

use super::index::{IngressNode, RouteIndex};
use crate::State;

/// The ingress view of one node at one moment, without certificates. It shares its entries with the state.
#[derive(Clone, Debug, Default)]
pub struct IngressSnapshot {
    node: Option<IngressNode>,
    options: Option<IngressOptions>,
    index: RouteIndex,
}

impl State {
    /// The ingress view of a node. It is empty if the node does not have the role.
    pub fn ingress_snapshot(&self, node: NodeId) -> IngressSnapshot {
        let Some((node, meta)) = self.routes.nodes.get(&node).zip(self.meta()) else { return IngressSnapshot::default() };
        let options = IngressOptions {
            acme_thumbprint: meta.acme_account.as_ref().map(|account| account.thumbprint.clone()),
            trusted_proxies: meta.ingress.trusted_proxies.clone(),
            proxy_protocol: meta.ingress.proxy_protocol,
            trusted_headers: meta.ingress.trusted_headers.clone(),
            takeover_ports: self.takeover_ports(node.id),
        };
        IngressSnapshot { node: Some(*node), options: Some(options), index: self.routes.clone() }
    }
}

impl IngressSnapshot {
    /// The whole view.
    pub fn complete(&self) -> IngressUpdate {
        let entries = self.index.served.keys().filter_map(|key| self.route(key)).map(IngressEntry::Route).collect();
        IngressUpdate { complete: true, options: self.options.clone(), entries, removed: Vec::new() }
    }

    /// The update for a node that has `earlier`. None if its view is unchanged. The update is complete after a change of the role
    /// or the tunnel of the node. Otherwise the cost depends only on the changed routes.
    pub fn changes_since(&self, earlier: &Self) -> Option<IngressUpdate> {
        if self.node != earlier.node {
            return Some(self.complete());
        }
        let mut keys = changed_keys(&earlier.index.served, &self.index.served);
        keys.extend(changed_keys(&earlier.index.previous, &self.index.previous));
        let instances = changed_keys(&earlier.index.targets, &self.index.targets);
        let versions: BTreeSet<_> = instances.into_iter().map(|(version, _)| version).collect();
        keys.extend(versions.iter().filter_map(|id| self.index.by_version.get(id)).flatten().map(|one| one.route.key()));
        let mut update = IngressUpdate { options: self.options.clone(), ..IngressUpdate::default() };
        for key in keys {
            let route = self.route(&key);
            if route != earlier.route(&key) {
                match route {
                    Some(route) => update.entries.push(IngressEntry::Route(route)),
                    None => update.removed.push(IngressKey::Route(key)),
                }
            }
        }
        (!update.entries.is_empty() || !update.removed.is_empty() || self.options != earlier.options).then_some(update)
    }

    /// One route of the view. Its logins and authorities have only their names.
    pub fn route(&self, key: &RouteKey) -> Option<ServedRoute> {
        self.index.served_route(key, self.node?)
    }
}

fn changed_keys<K: Ord + Clone, V: PartialEq>(old: &OrdMap<K, V>, new: &OrdMap<K, V>) -> BTreeSet<K> {
    let keys = old.diff(new).map(|change| match change {
        DiffItem::Add(key, _) | DiffItem::Update { new: (key, _), .. } => K::clone(key),
        DiffItem::Remove(key, _) => K::clone(key),
    });
    keys.collect()
}
