//! Translates a view into the chains and sets that `hooks.nft` uses.
//!
//! Identifiers contain only addresses. Subnets with the same namespace and networks have the same rights, and the lowest local one
//! identifies this group. The chains `sender` and `receiver` return for an allowed connection. Sets contain a subnet as its first
//! address, so they need no intervals.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use ring_types::RuntimeKind;
use ring_types::network::{
    ALL_NAMESPACES, Endpoint, INTERFACE, Ipv4Net, LocalNetwork, NetworkView, SUBNET_PREFIX, Service, Subnet, instance_addresses,
    node_address, stand_in_address,
};

use super::cgroups::Cgroups;
use super::table::Table;
use crate::dns::LISTEN_PORT;

const MASK: Ipv4Addr = Ipv4Addr::from_bits(u32::MAX << (32 - SUBNET_PREFIX));
/// The upper half of the connection mark of a process. The lower half comes from its address.
const PROCESS_MARK: u32 = 0x5200_0000;
const VIRTUAL_IP_CHAIN: &str = "vip_";

/// An optional addition to the hooks.
pub(super) const HALF_CLOSED: &str = include_str!("half_closed.nft");

/// The endpoints of each virtual IP that has some.
pub(super) type Backends = BTreeMap<Ipv4Addr, BTreeSet<Ipv4Addr>>;

pub(super) fn backends(view: &NetworkView) -> Backends {
    let (mut ready, mut backends) = (Backends::new(), Backends::new());
    for (endpoint, service) in service_endpoints(view).filter(|(_, service)| !service.follows_primary) {
        let Some(virtual_ip) = service.virtual_ip else { continue };
        if endpoint.ready {
            ready.entry(virtual_ip).or_default().insert(endpoint.address);
        } else if service.stable && endpoint.wanted {
            // Some services become ready only after a client has set them up.
            backends.entry(virtual_ip).or_default().insert(endpoint.address);
        }
    }
    // One ready endpoint replaces all others of its service.
    backends.extend(ready);
    backends.extend(primaries(view).into_iter().map(|(virtual_ip, primary)| (virtual_ip, BTreeSet::from([primary]))));
    backends
}

/// The primary behind each virtual IP that has one.
pub(super) type Primaries = BTreeMap<Ipv4Addr, Ipv4Addr>;

pub(super) fn primaries(view: &NetworkView) -> Primaries {
    view.services.values().filter_map(|service| service.virtual_ip.zip(service.primary)).collect()
}

pub(super) fn keeps_endpoints(old: &Backends, new: &Backends) -> bool {
    old.iter().all(|(address, old)| new.get(address).is_some_and(|new| old.is_subset(new)))
}

/// Whether two tables differ only in the endpoints of their virtual IPs.
pub(super) fn differ_in_choices(old: &Table, new: &Table) -> bool {
    let is_other = |(name, _): &(&String, &Vec<String>)| !name.starts_with(VIRTUAL_IP_CHAIN);
    old.hooks == new.hooks && old.sets == new.sets && old.chains.iter().filter(is_other).eq(new.chains.iter().filter(is_other))
}

/// The subnets of processes on this node.
pub(crate) fn process_subnets(view: &NetworkView) -> Vec<Ipv4Net> {
    local_subnets(view).filter(|subnet| subnet.runtime == RuntimeKind::Process).map(|subnet| subnet.prefix).collect()
}

pub(super) fn build(view: &NetworkView, local: LocalNetwork, backends: &Backends, cgroups: &Cgroups) -> Table {
    let mut table = Table { hooks: hooks(local), ..Table::default() };
    for chain in ["hairpin", "process_sender", "process_listener", "process_source", "process_zone"] {
        table.chains.insert(chain.to_owned(), Vec::new());
    }
    let shared: Vec<_> = service_endpoints(view).filter(|(_, service)| !service.allow_from.is_empty()).collect();
    let mut groups = BTreeMap::new();
    for subnet @ Subnet { prefix, namespace, runtime, networks } in local_subnets(view) {
        let first = groups.entry((namespace, networks)).or_insert(subnet);
        let id = &identifier(first.prefix.network());
        table.add_rule("sender", format!("ip saddr {prefix} goto from_{id}"));
        table.add_rule("receiver", format!("ip daddr {prefix} ip saddr & {MASK} @subnets_{id} return"));
        // A reply must pass the host, which restores the virtual IP.
        match runtime {
            RuntimeKind::Docker | RuntimeKind::Podman => {
                table.add_rule("hairpin", format!("ip saddr {prefix} ip daddr {prefix} masquerade"));
            }
            RuntimeKind::CloudHypervisor => {
                for address in instance_addresses(*prefix, *runtime) {
                    table.add_rule("hairpin", format!("ip saddr {address} ip daddr {address} masquerade"));
                }
            }
            RuntimeKind::Process => add_processes(&mut table, *prefix, id, cgroups),
        }
    }
    for first in groups.values() {
        add_group(&mut table, view, first, &shared);
    }
    let internal = local_subnets(view).filter(|subnet| subnet.networks.are_internal());
    table.add_set("internal_subnets", "ipv4_addr", internal.map(|subnet| subnet.prefix.network()));
    add_allowed_clients(&mut table, view, &shared);
    add_ingress(&mut table, view);
    table.add_rule("sender", "goto refuse".to_owned());
    table.add_rule("receiver", "drop".to_owned());
    table.add_set("blocks", "ipv4_addr", view.assigned_blocks().iter().map(Ipv4Net::network));
    table.add_set("service_addresses", "ipv4_addr", view.virtual_ips());
    table.add_set("process_subnets", "ipv4_addr", process_subnets(view).iter().map(Ipv4Net::network));
    table.add_set(
        "process_marks",
        "mark : ipv4_addr",
        cgroups.keys().map(|address| format!("{:#x} : {address}", mark(*address))),
    );
    add_virtual_ips(&mut table, backends);
    table
}

fn hooks(local: LocalNetwork) -> String {
    include_str!("hooks.nft")
        .replace("$check", "tcp dport $dns_port ip daddr & $net_mask @blocks ip daddr & $host_mask { 0.0.0.1, $stand_in }")
        .replace("$stand_in", &(stand_in_address(local.block) & local.block.hostmask()).to_string())
        .replace("$to_foreign", "ip daddr & $net_mask != @blocks ip daddr != @service_addresses")
        .replace("$from_foreign", "ip saddr & $net_mask != @blocks ip saddr != @service_addresses")
        .replace("$published", "ct status dnat ct original ip daddr != $block ct original ip daddr != $services")
        .replace("$net_mask", &local.block.netmask().to_string())
        .replace("$tunnel", &format!("\"{INTERFACE}\""))
        .replace("$node", &node_address(local.block).to_string())
        .replace("$dns_port", &LISTEN_PORT.to_string())
        .replace("$range", &local.plan.range.to_string())
        .replace("$services", &local.plan.service_range().to_string())
        .replace("$block", &local.block.to_string())
        .replace("$host_mask", &local.block.hostmask().to_string())
        .replace("$subnet_mask", &MASK.to_string())
}

/// Adds the destinations that the group of a local subnet may reach.
fn add_group(table: &mut Table, view: &NetworkView, first: &Subnet, shared: &[(&Endpoint, &Service)]) {
    let id = identifier(first.prefix.network());
    let subnets = view.subnets.values().filter(|subnet| first.reaches(&subnet.namespace, &subnet.networks));
    table.add_set(&format!("subnets_{id}"), "ipv4_addr", subnets.map(|subnet| subnet.prefix.network()));
    let allowed = shared.iter().filter(|(_, service)| service.admits(first));
    table.add_set(&format!("allowed_{id}"), "ipv4_addr", allowed.map(|(endpoint, _)| endpoint.address));
    let rules = vec![
        format!("ip daddr & {MASK} @subnets_{id} return"),
        format!("ip daddr @allowed_{id} return"),
        "goto refuse".to_owned(),
    ];
    table.chains.insert(format!("from_{id}"), rules);
}

/// Adds the other namespaces that may reach local endpoints.
fn add_allowed_clients(table: &mut Table, view: &NetworkView, shared: &[(&Endpoint, &Service)]) {
    let (mut open, mut clients) = (Vec::new(), Vec::new());
    for (endpoint, service) in shared.iter().filter(|(endpoint, _)| view.is_local(endpoint.address)) {
        if service.allow_from.iter().any(|allowed| allowed == ALL_NAMESPACES) {
            open.push(endpoint.address);
        } else {
            let subnets = view.subnets.values().filter(|subnet| service.admits(subnet));
            clients.extend(subnets.map(|subnet| format!("{} . {}", endpoint.address, subnet.prefix.network())));
        }
    }
    table.add_set("open_endpoints", "ipv4_addr", open);
    table.add_set("clients", "ipv4_addr . ipv4_addr", clients);
    table.add_rule("receiver", "ip daddr @open_endpoints return".to_owned());
    table.add_rule("receiver", format!("ip daddr . (ip saddr & {MASK}) @clients return"));
}

/// Ingress nodes connect from their node address, which no instance can use.
fn add_ingress(table: &mut Table, view: &NetworkView) {
    let nodes = view.peers.values().filter(|peer| peer.ingress).map(|peer| node_address(peer.block));
    table.add_set("ingress_nodes", "ipv4_addr", nodes);
    let local = view.endpoints.values().filter(|endpoint| view.is_local(endpoint.address));
    let ports = local.flat_map(|endpoint| endpoint.routed_ports.iter().map(|port| format!("{} . {port}", endpoint.address)));
    table.add_set("routed_ports", "ipv4_addr . inet_service", ports);
    table.add_rule("receiver", "ip saddr @ingress_nodes ip daddr . tcp dport @routed_ports return".to_owned());
}

/// The hook for source NAT cannot match sockets, so a connection mark carries the address there.
fn add_processes(table: &mut Table, subnet: Ipv4Net, id: &str, cgroups: &Cgroups) {
    for (address, cgroup) in cgroups.range(subnet.network()..=subnet.broadcast()) {
        let socket = &cgroup.expression;
        // The kernel compares the inode. The comment causes an update when a cgroup was created again.
        let comment = format!("comment \"inode {}\"", cgroup.inode);
        table.add_rule("process_sender", format!("{socket} ct mark set {:#x} goto process_{id} {comment}", mark(*address)));
        table.add_rule("process_listener", format!("ip daddr {address} {socket} accept {comment}"));
        table.add_rule("process_source", format!("{socket} ip saddr set {address} accept {comment}"));
        table.add_rule("process_zone", format!("{socket} ct original zone set {} accept {comment}", number(*address)));
    }
    let to_host = format!("ip daddr & {MASK} != @process_subnets fib daddr type local accept");
    table.chains.insert(format!("process_{id}"), vec![to_host, format!("jump from_{id}"), "accept".to_owned()]);
}

/// A virtual IP without endpoints gets no translation, so the sender rejects it.
fn add_virtual_ips(table: &mut Table, backends: &Backends) {
    let chain = |address: &Ipv4Addr| format!("{VIRTUAL_IP_CHAIN}{}", identifier(*address));
    for (address, endpoints) in backends {
        let choices: Vec<_> = endpoints.iter().enumerate().map(|(index, endpoint)| format!("{index} : {endpoint}")).collect();
        table.add_rule(&chain(address), format!("dnat to numgen random mod {} map {{ {} }}", choices.len(), choices.join(", ")));
    }
    table.add_set(
        "virtual_ips",
        "ipv4_addr : verdict",
        backends.keys().map(|address| format!("{address} : goto {}", chain(address))),
    );
}

fn local_subnets(view: &NetworkView) -> impl Iterator<Item = &Subnet> {
    view.subnets.values().filter(move |subnet| view.is_local(subnet.prefix.network()))
}

fn service_endpoints(view: &NetworkView) -> impl Iterator<Item = (&Endpoint, &Service)> {
    view.endpoints
        .values()
        .filter_map(move |endpoint| Some((endpoint, view.services.get(&(endpoint.namespace.clone(), endpoint.service.clone()))?)))
}

fn identifier(address: Ipv4Addr) -> String {
    format!("{:08x}", address.to_bits())
}

/// Unique on a node, because a block is at most a /16.
fn number(address: Ipv4Addr) -> u32 {
    address.to_bits() & 0xffff
}

fn mark(address: Ipv4Addr) -> u32 {
    PROCESS_MARK | number(address)
}
