//! Selects the entries that one node needs, and computes their changes.

use std::collections::BTreeSet;

use imbl::ordmap::DiffItem;
use ring_types::network::{ALL_NAMESPACES, LocalNetwork, NetworkEntry, NetworkKey, NetworkUpdate};
use ring_types::{Name, NodeId, Specification};

use super::index::Entries;
use crate::{Node, State};

/// The network view of one node at one moment. It shares its entries with the state.
#[derive(Clone, Debug, Default)]
pub struct NetworkSnapshot {
    scope: Scope,
    entries: Entries,
}

/// Decides which entries a node receives.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Scope {
    local: Option<LocalNetwork>,
    /// Namespaces with a subnet on the node.
    namespaces: BTreeSet<Name>,
    /// Namespaces that the services of `namespaces` allow.
    clients: BTreeSet<String>,
    /// Services of other namespaces that allow one of `namespaces`.
    imported: BTreeSet<(Name, Name)>,
}

impl Scope {
    fn contains(&self, entry: &NetworkEntry) -> bool {
        let may_use = |namespace: &Name, name: &Name| {
            self.namespaces.contains(namespace) || self.imported.contains(&(namespace.clone(), name.clone()))
        };
        match entry {
            NetworkEntry::Peer(_) => true,
            NetworkEntry::Subnet(one) => {
                self.namespaces.contains(&one.namespace) || self.clients.contains(one.namespace.as_str())
            }
            NetworkEntry::Service(one) => may_use(&one.namespace, &one.name),
            NetworkEntry::Endpoint(one) => {
                let is_local = self.local.is_some_and(|local| local.block.contains(&one.address));
                // A client may connect just after an instance has left DNS. Between namespaces, the filter then needs the endpoint.
                let is_imported = || self.imported.contains(&(one.namespace.clone(), one.service.clone()));
                is_local || ((one.ready || one.wanted || one.member) && self.namespaces.contains(&one.namespace)) || is_imported()
            }
        }
    }
}

impl State {
    /// The network view of a node. After the network is disabled, the view stays until the last instance with an address ends.
    pub fn network_snapshot(&self, node: NodeId) -> NetworkSnapshot {
        let index = &self.network;
        let plan = self.address_plan().filter(|_| self.network_enabled() || index.has_endpoints());
        let Some((plan, block)) = plan.zip(self.node(node).and_then(|node| node.block)) else {
            return NetworkSnapshot::default();
        };
        let namespaces = index.subnets_in(block).map(|subnet| subnet.namespace.clone()).collect();
        let mut scope = Scope { local: Some(LocalNetwork { plan, block }), namespaces, ..Scope::default() };
        for (service, allowed) in &index.shared {
            if scope.namespaces.contains(&service.0) {
                scope.clients.extend(allowed.iter().cloned());
            }
            let is_client = |own: &Name| *own != service.0 && allowed.iter().any(|a| a == ALL_NAMESPACES || a == own.as_str());
            if scope.namespaces.iter().any(is_client) {
                scope.imported.insert(service.clone());
            }
        }
        NetworkSnapshot { scope, entries: index.entries.clone() }
    }

    /// Whether the view of a node can have the endpoints of a deployment.
    pub fn resolves_service(&self, node: &Node, spec: &Specification) -> bool {
        let is_shared =
            !spec.allow_from.is_empty() || self.network.shared.contains_key(&(spec.namespace.clone(), spec.name.clone()));
        let mut subnets = node.block.into_iter().flat_map(|block| self.network.subnets_in(block));
        subnets.any(|subnet| is_shared || subnet.namespace == spec.namespace)
    }

    /// Whether a network view may differ from that in an earlier state.
    pub fn network_changed_since(&self, earlier: &Self) -> bool {
        let settings = |state: &Self| (state.network_enabled(), state.address_plan());
        !self.network.entries.ptr_eq(&earlier.network.entries) || settings(self) != settings(earlier)
    }
}

impl NetworkSnapshot {
    /// The whole view.
    pub fn complete(&self) -> NetworkUpdate {
        let entries = self.entries.values().filter(|entry| self.scope.contains(entry)).map(|entry| NetworkEntry::clone(entry));
        NetworkUpdate { complete: true, local: self.scope.local, entries: entries.collect(), removed: Vec::new() }
    }

    /// The update for a node that has `earlier`. None if its view is unchanged. With the same namespaces on the node, the cost
    /// depends only on the number of changes.
    pub fn changes_since(&self, earlier: &Self) -> Option<NetworkUpdate> {
        if self.scope != earlier.scope {
            return Some(self.complete());
        }
        let mut update = NetworkUpdate { local: self.scope.local, ..NetworkUpdate::default() };
        for change in earlier.entries.diff(&self.entries) {
            match change {
                DiffItem::Add(_, new) | DiffItem::Update { new: (_, new), .. } if self.scope.contains(new) => {
                    update.entries.push(NetworkEntry::clone(new));
                }
                DiffItem::Remove(key, old) | DiffItem::Update { old: (key, old), .. } if self.scope.contains(old) => {
                    update.removed.push(NetworkKey::clone(key));
                }
                _ => {}
            }
        }
        (!update.entries.is_empty() || !update.removed.is_empty()).then_some(update)
    }
}
