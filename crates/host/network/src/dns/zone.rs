//! The names of a view, and their meaning for each client.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Instant;

use ring_types::InstanceId;
use ring_types::network::{
    DOMAIN, Endpoint, HostSuffix, Ipv4Net, LocalNetwork, NetworkView, Service, Subnet, node_address, stand_in_address, subnet_of,
};

use super::GivenAddresses;

/// The sender of a query.
#[derive(Clone, Copy)]
pub(super) enum Client<'a> {
    Host,
    /// An instance, with its subnet and its address.
    Instance(&'a Subnet, Ipv4Addr),
}

impl Client<'_> {
    /// A forwarded query would carry data out of an internal network.
    pub(super) fn may_leave(self) -> bool {
        !matches!(self, Self::Instance(subnet, _) if subnet.networks.are_internal())
    }
}

/// The meaning of a name.
pub(super) enum Lookup {
    /// The name exists. The list is empty if no instance is ready.
    Addresses(Vec<Ipv4Addr>),
    /// The name of an address.
    Pointer(String),
    /// The name belongs to the cluster, but does not exist for the client.
    Missing,
    /// The servers of the host decide.
    External,
}

struct Entry {
    service: Service,
    endpoints: Vec<Endpoint>,
}

impl Entry {
    fn belongs_to(&self, client: Client<'_>) -> bool {
        matches!(client, Client::Instance(subnet, _) if subnet.reaches(&self.service.namespace, &self.service.networks))
    }

    fn allows(&self, client: Client<'_>) -> bool {
        match client {
            Client::Host => true,
            Client::Instance(subnet, _) => self.belongs_to(client) || self.service.admits(subnet),
        }
    }

    /// The answer for the plain name, and for an alias.
    fn answer(&self, client: Client<'_>) -> Vec<Ipv4Addr> {
        // Only the connections through the virtual IP end with a change of the primary. A standby needs that name too.
        if self.service.follows_primary {
            return self.service.virtual_ip.or(self.service.primary).into_iter().collect();
        }
        // Programs listen on their own name, and health checks connect to it before the instance is ready.
        let own = match client {
            Client::Instance(_, source) => self.endpoints.iter().any(|one| one.address == source).then_some(source),
            Client::Host => None,
        };
        if self.service.round_robin {
            return self.addresses(Selection::All);
        }
        if let Some(address) = own.or(self.service.virtual_ip).filter(|_| self.service.stable) {
            return vec![address];
        }
        let ready = self.addresses(Selection::Ready);
        if ready.is_empty() { own.into_iter().collect() } else { ready }
    }

    /// The answer for the name that Compose gives the container of a slot. A single replica keeps its stable address.
    fn answer_for_slot(&self, client: Client<'_>, slot: u32) -> Vec<Ipv4Addr> {
        if slot == 0 && self.endpoints.iter().all(|one| one.slot == 0) {
            return self.answer(client);
        }
        self.endpoints.iter().filter(|one| one.slot == slot && (one.ready || one.wanted)).map(|one| one.address).collect()
    }

    fn addresses(&self, selection: Selection) -> Vec<Ipv4Addr> {
        // During an update, the next instance of a member waits beside the wanted one.
        let has_wanted = |slot: u32| self.endpoints.iter().any(|other| other.slot == slot && other.wanted);
        let selected = self.endpoints.iter().filter(|endpoint| match selection {
            Selection::Ready => endpoint.ready,
            Selection::All => endpoint.ready || endpoint.wanted,
            Selection::VirtualIp => false,
            Selection::Slot(slot) if endpoint.member => endpoint.slot == slot && (endpoint.wanted || !has_wanted(slot)),
            Selection::Slot(slot) => endpoint.ready && endpoint.slot == slot,
            Selection::Instance(id) => (endpoint.ready || endpoint.member) && endpoint.instance == id,
            Selection::Container(end) => endpoint.ready && endpoint.instance.0.as_u128() as u32 == end,
            Selection::Announced(end) => endpoint.instance.0.as_u128() as u32 == end,
        });
        let virtual_ip = self.service.virtual_ip.filter(|_| matches!(selection, Selection::VirtualIp));
        selected.map(|endpoint| endpoint.address).chain(virtual_ip).collect()
    }
}

/// The addresses of a service that a name stands for.
#[derive(Clone, Copy)]
enum Selection {
    Ready,
    All,
    VirtualIp,
    Slot(u32),
    Instance(InstanceId),
    /// The last 32 bits of the instance id.
    Container(u32),
    /// The same, also before the instance is ready. Programs announce these names to their peers while they start.
    Announced(u32),
}

impl Selection {
    fn of_label(label: &str) -> Option<Self> {
        if label.eq_ignore_ascii_case("vip") {
            return Some(Self::VirtualIp);
        }
        if label.eq_ignore_ascii_case("all") {
            return Some(Self::All);
        }
        label.parse().ok().map(Self::Slot).or_else(|| label.parse().ok().map(Self::Instance))
    }
}

/// Positions in [`Zone::entries`] by a name in lower case. Names can contain dots and capitals, so services can share a key.
type Index = HashMap<String, Vec<usize>>;

#[derive(Default)]
pub(super) struct Zone {
    pub(super) given: Arc<GivenAddresses>,
    local: Option<LocalNetwork>,
    /// The blocks of all known nodes.
    blocks: BTreeSet<Ipv4Net>,
    /// The subnets of this node.
    subnets: HashMap<Ipv4Net, Subnet>,
    entries: Vec<Entry>,
    /// By `NAME.NAMESPACE`.
    services: Index,
    /// By `ALIAS.NAMESPACE`.
    aliases: Index,
    /// The services with the alias `PROJECT-NAME-1`, by `PROJECT-NAME.NAMESPACE`.
    numbered: HashMap<String, usize>,
    /// By `NAMESPACE_NAME`.
    containers: Index,
    /// By `HOST_NAME.NAMESPACE`, and by the reverse name that Docker gives a container for its neighbours.
    announced: HashMap<String, (usize, u32)>,
    /// The entry and the host name of each address. A virtual IP has no host name.
    owners: HashMap<Ipv4Addr, (usize, Option<HostSuffix>)>,
}

impl Zone {
    pub(super) fn new(view: &NetworkView) -> Self {
        let mut zone = Self { local: view.local, blocks: view.assigned_blocks(), ..Self::default() };
        for subnet in view.subnets.values().filter(|subnet| view.is_local(subnet.prefix.network())) {
            zone.subnets.insert(subnet.prefix, subnet.clone());
        }
        let mut positions = BTreeMap::new();
        for service in view.services.values() {
            positions.insert((&service.namespace, &service.name), zone.add(service.clone()));
        }
        for endpoint in view.endpoints.values() {
            let (namespace, name) = (&endpoint.namespace, &endpoint.service);
            // Most jobs have endpoints without a service.
            let position = *positions.entry((namespace, name)).or_insert_with(|| zone.add(service_of(view, endpoint)));
            // An instance without a stored suffix has its own name, so that name resolves too.
            let own = HostSuffix::of(endpoint.instance);
            zone.owners.insert(endpoint.address, (position, Some(endpoint.host_suffix.unwrap_or(own))));
            let (host, end) = (own.host_name(name), own.0);
            let network = subnet_of(endpoint.address).network();
            for key in [format!("{host}.{namespace}"), format!("{namespace}_{name}_{end:08x}.ring-{namespace}-{network}")] {
                zone.announced.insert(key.to_ascii_lowercase(), (position, end));
            }
            zone.entries[position].endpoints.push(endpoint.clone());
        }
        // A lost instance, or one on hold, shares the name of its slot with the one that runs. The later entry wins.
        let (active, idle): (Vec<_>, Vec<_>) = view.endpoints.values().partition(|one| one.ready || one.wanted);
        for endpoint in idle.into_iter().chain(active) {
            let (namespace, name) = (&endpoint.namespace, &endpoint.service);
            if let Some(suffix) = endpoint.host_suffix {
                let key = format!("{}.{namespace}", suffix.host_name(name)).to_ascii_lowercase();
                zone.announced.insert(key, (positions[&(namespace, name)], HostSuffix::of(endpoint.instance).0));
            }
        }
        zone
    }

    fn add(&mut self, service: Service) -> usize {
        let position = self.entries.len();
        let Service { namespace, name, .. } = &service;
        self.services.entry(format!("{name}.{namespace}").to_ascii_lowercase()).or_default().push(position);
        self.containers.entry(format!("{namespace}_{name}").to_ascii_lowercase()).or_default().push(position);
        for alias in &service.aliases {
            match alias.strip_suffix("-1").filter(|start| service.stable && start.ends_with(&format!("-{name}"))) {
                Some(start) => drop(self.numbered.insert(format!("{start}.{namespace}").to_ascii_lowercase(), position)),
                None => self.aliases.entry(format!("{alias}.{namespace}").to_ascii_lowercase()).or_default().push(position),
            }
        }
        if let Some(address) = service.virtual_ip {
            self.owners.insert(address, (position, None));
        }
        self.entries.push(Entry { service, endpoints: Vec::new() });
        position
    }

    /// None if the source is neither this host nor in one of its subnets.
    pub(super) fn client(&self, source: IpAddr) -> Option<Client<'_>> {
        let IpAddr::V4(source) = source else { return None };
        if source.is_loopback()
            || self.local.is_some_and(|local| [node_address(local.block), stand_in_address(local.block)].contains(&source))
        {
            return Some(Client::Host);
        }
        self.subnets.get(&subnet_of(source)).map(|subnet| Client::Instance(subnet, source))
    }

    /// Looks up a name without its final dot.
    pub(super) fn lookup(&self, client: Client<'_>, name: &str) -> Lookup {
        let found = self.resolve(client, name);
        if let Lookup::Addresses(addresses) = &found {
            // The health check of an instance can ask for its own name, and is no client.
            let is_foreign = |address: &Ipv4Addr| !matches!(client, Client::Instance(_, own) if own == *address);
            self.given.record(addresses.iter().copied().filter(is_foreign), Instant::now());
        }
        found
    }

    fn resolve(&self, client: Client<'_>, name: &str) -> Lookup {
        if let Some(reversed) = strip_domain(name, "in-addr.arpa") {
            return self.reverse(client, reversed);
        }
        if name.eq_ignore_ascii_case(DOMAIN) {
            return Lookup::Addresses(Vec::new());
        }
        let Some(name) = strip_domain(name, DOMAIN) else {
            return self.find(client, name).map_or(Lookup::External, Lookup::Addresses);
        };
        let searched = match client {
            Client::Instance(Subnet { namespace: own, .. }, _) => {
                strip_domain(name, own.as_str()).and_then(|name| self.find(client, name))
            }
            Client::Host => None,
        };
        searched.or_else(|| self.find(client, name)).map_or(Lookup::Missing, Lookup::Addresses)
    }

    /// The namespace of the client comes first, so that no other namespace can hide its names.
    fn find(&self, client: Client<'_>, name: &str) -> Option<Vec<Ipv4Addr>> {
        let is_own = |entry: &Entry| entry.belongs_to(client);
        let own = match client {
            Client::Instance(Subnet { namespace: own, .. }, _) => [&format!("{name}.{own}"), name].into_iter().find_map(|name| {
                self.alias(client, name).or_else(|| self.qualified(client, name, &is_own)).or_else(|| self.slot(client, name))
            }),
            Client::Host => None,
        };
        own.or_else(|| self.qualified(client, name, &|entry: &Entry| entry.allows(client)))
    }

    /// Several services can share an alias. It never hides the name of a service.
    fn alias(&self, client: Client<'_>, name: &str) -> Option<Vec<Ipv4Addr>> {
        let key = name.to_ascii_lowercase();
        let own = |index: &Index| -> Vec<&Entry> {
            let entries = index.get(&key).into_iter().flatten().map(|position| &self.entries[*position]);
            entries.filter(|entry| entry.belongs_to(client)).collect()
        };
        let entries = Some(own(&self.aliases)).filter(|entries| !entries.is_empty() && own(&self.services).is_empty())?;
        let addresses: BTreeSet<_> = entries.iter().flat_map(|entry| entry.answer(client)).collect();
        Some(addresses.into_iter().collect())
    }

    /// Looks up `PROJECT-NAME-NUMBER.NAMESPACE`, whose numbers start at 1.
    fn slot(&self, client: Client<'_>, name: &str) -> Option<Vec<Ipv4Addr>> {
        let Client::Instance(Subnet { namespace: own, .. }, _) = client else { return None };
        let (start, number) = strip_domain(name, own.as_str())?.rsplit_once('-')?;
        let entry = &self.entries[*self.numbered.get(&format!("{start}.{own}").to_ascii_lowercase())?];
        let slot = number.parse::<u32>().ok()?.checked_sub(1).filter(|_| entry.belongs_to(client))?;
        Some(entry.answer_for_slot(client, slot)).filter(|addresses| slot == 0 || !addresses.is_empty())
    }

    /// Looks up a name that contains its namespace.
    fn qualified(&self, client: Client<'_>, name: &str, visible: &dyn Fn(&Entry) -> bool) -> Option<Vec<Ipv4Addr>> {
        let select = |index: &Index, key: &str, selection: Selection| -> Option<Vec<Ipv4Addr>> {
            let entries = index.get(&key.to_ascii_lowercase())?.iter().map(|position| &self.entries[*position]);
            // If names differ only in their capitals, the exact spelling decides.
            let entry = entries.filter(|entry| visible(entry)).min_by_key(|entry| {
                (!key.contains(entry.service.namespace.as_str()), !key.contains(entry.service.name.as_str()))
            })?;
            Some(if matches!(selection, Selection::Ready) { entry.answer(client) } else { entry.addresses(selection) })
        };
        select(&self.services, name, Selection::Ready)
            .or_else(|| {
                let (position, end) = *self.announced.get(&name.to_ascii_lowercase())?;
                Some(&self.entries[position])
                    .filter(|entry| visible(entry))
                    .map(|entry| entry.addresses(Selection::Announced(end)))
            })
            .or_else(|| {
                let (label, service) = name.split_once('.')?;
                select(&self.services, service, Selection::of_label(label)?)
            })
            .or_else(|| {
                let (service, end) = name.rsplit_once('_').filter(|(_, end)| end.len() == 8)?;
                select(&self.containers, service, Selection::Container(u32::from_str_radix(end, 16).ok()?))
            })
            .or_else(|| {
                // Only members have the host name `NAME-SLOT`. For other workers, that name can belong to a real host.
                let (host, namespace) = name.split_once('.')?;
                let (service, slot) = host.rsplit_once('-')?;
                let positions = self.services.get(&format!("{service}.{namespace}").to_ascii_lowercase())?;
                let mut entries = positions.iter().map(|position| &self.entries[*position]);
                let entry = entries.find(|entry| visible(entry) && entry.endpoints.iter().any(|one| one.member))?;
                Some(entry.addresses(Selection::Slot(slot.parse().ok()?)))
            })
    }

    fn reverse(&self, client: Client<'_>, reversed: &str) -> Lookup {
        let Ok(reversed) = reversed.parse::<Ipv4Addr>() else { return Lookup::External };
        let address = Ipv4Addr::from_bits(reversed.to_bits().swap_bytes());
        let mut own = self.blocks.iter().copied().chain(self.local.map(|local| local.plan.service_range()));
        if !own.any(|network| network.contains(&address)) {
            return Lookup::External;
        }
        match self.owners.get(&address) {
            Some(&(position, suffix)) if self.entries[position].allows(client) => {
                let Service { namespace, name, .. } = &self.entries[position].service;
                let host = suffix.map_or_else(|| format!("vip.{name}"), |suffix| suffix.host_name(name));
                Lookup::Pointer(format!("{host}.{namespace}.{DOMAIN}"))
            }
            _ => Lookup::Missing,
        }
    }
}

/// The service of an endpoint that has none in the view.
fn service_of(view: &NetworkView, endpoint: &Endpoint) -> Service {
    let networks = view.subnets.get(&subnet_of(endpoint.address)).map(|subnet| subnet.networks.clone());
    Service { networks: networks.unwrap_or_default(), ..Service::new(endpoint.namespace.clone(), endpoint.service.clone()) }
}

fn strip_domain<'a>(name: &'a str, domain: &str) -> Option<&'a str> {
    let (start, end) = name.split_at_checked(name.len().checked_sub(domain.len())?)?;
    start.strip_suffix('.').filter(|_| end.eq_ignore_ascii_case(domain))
}
