//! The entries of all network views, derived from nodes, deployments and instances.

use std::net::Ipv4Addr;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use ring_types::network::{Endpoint, Ipv4Net, NetworkEntry, NetworkKey, Peer, Service, Subnet, subnet_of};
use ring_types::{Goal, Kind, Name, NodeId};

use crate::{Deployment, Instance, State};

pub(super) type Entries = OrdMap<NetworkKey, Arc<NetworkEntry>>;

#[derive(Clone, Debug, Default)]
pub(crate) struct NetworkIndex {
    pub(super) entries: Entries,
    /// The number of instance rows in each subnet. An ended instance counts, because its container keeps the network of its engine.
    subnet_rows: OrdMap<Ipv4Net, u32>,
    pub(super) virtual_ips: OrdSet<Ipv4Addr>,
    /// `allow_from` of the services that have it, by namespace and name.
    pub(super) shared: OrdMap<(Name, Name), Vec<String>>,
}

impl NetworkIndex {
    pub(super) fn subnets_in(&self, block: Ipv4Net) -> impl Iterator<Item = &Subnet> {
        let keys = NetworkKey::Subnet(subnet_of(block.network()))..=NetworkKey::Subnet(subnet_of(block.broadcast()));
        self.entries
            .range(keys)
            .filter_map(|(_, entry)| if let NetworkEntry::Subnet(subnet) = &**entry { Some(subnet) } else { None })
    }

    /// Whether an instance with an address may still run.
    pub(crate) fn has_endpoints(&self) -> bool {
        self.entries.range(NetworkKey::Endpoint(Ipv4Addr::UNSPECIFIED)..).next().is_some()
    }

    /// Writes only changes, so that unchanged copies of the map stay identical.
    fn set(&mut self, key: NetworkKey, entry: Option<NetworkEntry>) {
        match entry {
            _ if self.entries.get(&key).map(|old| &**old) == entry.as_ref() => {}
            Some(entry) => drop(self.entries.insert(key, Arc::new(entry))),
            None => drop(self.entries.remove(&key)),
        }
    }
}

impl State {
    /// Updates the peer of a changed or deleted node.
    pub(crate) fn index_peer(&mut self, id: NodeId) {
        let peer = self.node(id).filter(|node| !node.awaits_admission()).and_then(|node| {
            Some(Peer {
                node: id,
                name: node.name.clone(),
                block: node.block?,
                tunnel: node.info.network.as_ref()?.tunnel.clone()?,
                ingress: node.ingress,
            })
        });
        self.network.set(NetworkKey::Peer(id), peer.map(NetworkEntry::Peer));
    }

    /// Updates the service of a changed or deleted deployment.
    pub(crate) fn index_service(&mut self, changed: &Deployment) {
        let (namespace, name) = (changed.spec.namespace.clone(), changed.spec.name.clone());
        let virtual_ip = self.deployments_named(&namespace, &name).find_map(|deployment| deployment.virtual_ip);
        let current = self.deployment_named(&namespace, &name);
        let allow_from = current.map_or_default(|current| current.spec.allow_from.clone());
        let mut aliases = current.map_or_default(|current| current.spec.aliases.clone());
        // Programs announce their host name to their peers.
        let host_name = current.and_then(|current| current.spec.process.hostname.clone());
        aliases.extend(host_name.filter(|host_name| !aliases.contains(host_name)));
        let stable = current.is_some_and(|current| current.spec.stable_name);
        let round_robin = current.is_some_and(|current| current.spec.round_robin);
        let networks = current.map_or_default(|current| current.spec.networks.clone());
        let follows_primary = self.follows_primary(changed);
        let primary = self.primary_of(changed).and_then(|primary| primary.network_address);
        let (index, key) = (&mut self.network, NetworkKey::Service(namespace.clone(), name.clone()));
        let exists = virtual_ip.is_some() || !allow_from.is_empty() || !aliases.is_empty() || follows_primary;
        let new = exists.then_some(Service {
            namespace,
            name,
            virtual_ip,
            allow_from,
            aliases,
            stable,
            round_robin,
            follows_primary,
            primary,
            networks,
        });
        if let Some(NetworkEntry::Service(old)) = index.entries.get(&key).map(|old| &**old) {
            if new.as_ref() == Some(old) {
                return;
            }
            index.shared.remove(&(old.namespace.clone(), old.name.clone()));
            if let Some(address) = old.virtual_ip {
                index.virtual_ips.remove(&address);
            }
        }
        index.virtual_ips.extend(virtual_ip);
        if let Some(new) = new.as_ref().filter(|new| !new.allow_from.is_empty()) {
            index.shared.insert((new.namespace.clone(), new.name.clone()), new.allow_from.clone());
        }
        index.set(key, new.map(NetworkEntry::Service));
    }

    /// Updates the subnet and the endpoint of a created, changed or deleted instance.
    pub(crate) fn index_endpoint(&mut self, old: Option<&Instance>, new: Option<&Instance>) {
        let Some((instance, address)) = new.or(old).and_then(|one| Some((one, one.network_address?))) else { return };
        let spec = self.deployment(instance.deployment).map(|deployment| deployment.spec.clone());
        let (index, prefix) = (&mut self.network, subnet_of(address));
        let rows = index.subnet_rows.get(&prefix).copied().unwrap_or_default();
        if old.is_none() {
            index.subnet_rows.insert(prefix, rows + 1);
            let subnet = spec.as_ref().map(|spec| Subnet {
                prefix,
                namespace: spec.namespace.clone(),
                runtime: spec.runtime,
                networks: spec.networks.clone(),
            });
            index.set(NetworkKey::Subnet(prefix), subnet.map(NetworkEntry::Subnet));
        } else if new.is_none() && rows > 1 {
            index.subnet_rows.insert(prefix, rows - 1);
        } else if new.is_none() {
            index.subnet_rows.remove(&prefix);
            index.set(NetworkKey::Subnet(prefix), None);
        }
        let endpoint =
            new.zip(self.deployment(instance.deployment)).and_then(|(new, d)| endpoint(new, d, self.is_discoverable(d)));
        // The address of an ended instance may already belong to another one.
        if endpoint.is_some() || old.is_some_and(Instance::uses_resources) {
            self.network.set(NetworkKey::Endpoint(address), endpoint.map(NetworkEntry::Endpoint));
        }
    }

    /// Updates the canaries, and the endpoints of all versions, after a change of a deployment.
    pub(crate) fn index_canary(&mut self, changed: &Deployment) {
        if changed.canary().is_none() {
            return;
        }
        if self.deployment(changed.id).is_some_and(|current| current.is_canary()) {
            self.open_canaries.insert(changed.id);
        } else {
            self.open_canaries.remove(&changed.id);
        }
        self.index_discovery(changed);
    }

    /// Updates the endpoints of the other versions when a version gets its first ready instance, or loses its last one.
    pub(crate) fn index_fallback(&mut self, old: Option<&Instance>, new: Option<&Instance>) {
        let Some((instance, version)) = new.or(old).and_then(|one| Some((one, self.deployment(one.deployment)?))) else { return };
        let serves = |one: &Instance| one.serves(&version.spec);
        if old.is_some_and(serves) != new.is_some_and(serves)
            && self.versions(version).any(|one| one.canary().is_some())
            && !self.instances_of(version.id).any(|other| other.id != instance.id && serves(other))
        {
            let version = version.clone();
            self.index_discovery(&version);
        }
    }

    fn index_discovery(&mut self, any_version: &Deployment) {
        let mut endpoints = Vec::new();
        for version in self.versions(any_version) {
            let is_discoverable = self.is_discoverable(version);
            endpoints.extend(self.instances_of(version.id).filter_map(|one| endpoint(one, version, is_discoverable)));
        }
        for one in endpoints {
            self.network.set(NetworkKey::Endpoint(one.address), Some(NetworkEntry::Endpoint(one)));
        }
    }
}

/// None for an instance without an address, or one that has ended.
fn endpoint(instance: &Instance, version: &Deployment, is_discoverable: bool) -> Option<Endpoint> {
    let spec = &version.spec;
    // Any other instance is ready from its start, so other nodes need no earlier message about it.
    let has_members = spec.has_replica_volumes() || spec.primary.is_some();
    let is_early = spec.kind == Kind::Worker && (spec.waits_for_checks() || spec.stable_name || has_members);
    Some(Endpoint {
        address: instance.network_address.filter(|_| instance.uses_resources())?,
        namespace: spec.namespace.clone(),
        service: spec.name.clone(),
        instance: instance.id,
        slot: instance.slot,
        ready: is_discoverable && instance.serves(spec),
        wanted: is_early && is_discoverable && instance.goal == Goal::Run && crate::may_start(instance),
        member: has_members && crate::may_run(instance),
        routed_ports: crate::ingress::routed_ports(spec),
        host_suffix: instance.host_suffix,
    })
}
