//! The names of a service, and the differences between the networks of Compose and a namespace.

use std::collections::BTreeSet;

use super::context::{Context, Service};
use super::separation;
use crate::manifest::compose::model::{Item, Rank};

/// The limit of DNS for one part of a name.
const MAX_LABEL: usize = 63;
const OUTSIDE: &str = "containers outside of the project, such as a proxy, cannot connect through {}: add routes or \
                       network.allow_from to x-ring";

pub(super) fn translate(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) {
    let mode = &service["network_mode"];
    match mode.as_str() {
        _ if service.uses_host_network() => return out.set("network.mode", mode.with("host")),
        _ if separation::mode(service.item) == "none" => return out.set("network.mode", mode.with("none")),
        "" | "bridge" | "default" | "none" => {}
        other if other.contains(':') => {
            let reason = "two instances cannot share a network interface: run both programs in one service, or \
                          connect by the service name if the other one is no VPN";
            cx.report.reject(mode, reason);
        }
        other => cx.report.warn_about(Rank::Behaviour, mode, other, OUTSIDE),
    }
    out.set("network.resolve", "stable");
    if service["deploy"]["endpoint_mode"].as_str() == "dnsrr" && !service.is_job {
        out.set("network.round_robin", service["deploy"]["endpoint_mode"].with(Item::plain(true)));
    }
    out.set("network.aliases", aliases(cx, service));
    check_shared_aliases(cx, service);
    for name in networks(service) {
        check_network(cx, &service["networks"].find(name).unwrap_or(service.item).with(name));
    }
    let addresses = service["networks"].children().flat_map(|one| [&one["ipv4_address"], &one["ipv6_address"]]);
    for address in addresses.filter(|address| !address.is_empty()) {
        check_address(cx, service, address);
    }
}

fn aliases(cx: &Context<'_>, service: &Service<'_>) -> Item {
    let generated = Item::from(format!("{}-{}-1", cx.merged.name, service.name));
    let mut all = vec![service["container_name"].or(&generated).clone(), service["hostname"].clone()];
    let is_label =
        |part: &str| (1..=MAX_LABEL).contains(&part.len()) && part.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    // Such names do not resolve to the service in Compose either.
    all.retain(|name| name.as_str() != "localhost" && name.as_str().split('.').all(is_label));
    all.extend(service["networks"].children().flat_map(|network| network["aliases"].children()).cloned());
    for link in cx.services.iter().flat_map(|other| other["links"].children()) {
        let Some((_, alias)) = link.as_str().split_once(':').filter(|(name, _)| *name == service.name) else { continue };
        let is_rival = |other: &Item| other.as_str().split_once(':').is_some_and(|(name, a)| a == alias && name != service.name);
        if cx.services.iter().flat_map(|other| other["links"].children()).any(is_rival) {
            cx.report.reject(link, format!("'{alias}' names two services, but a name is the same for all clients: rename one"));
        }
        all.push(link.with(alias));
    }
    let mut seen = BTreeSet::from([String::new(), service.name.to_lowercase()]);
    all.retain(|alias| seen.insert(alias.as_str().to_lowercase()));
    for alias in all.extract_if(.., |alias| cx.service(alias.as_str()).is_some()) {
        let reason = "the name {} resolves only to the service of that name: choose another one";
        cx.report.warn_about(Rank::Behaviour, &alias, alias.as_str(), reason);
    }
    Item::from_iter(all)
}

/// An alias answers in all networks of its service. So a client could reach this service where Compose gives it another one.
fn check_shared_aliases(cx: &Context<'_>, service: &Service<'_>) {
    let answers = |server: &Service<'_>, alias: &str, client: &Service<'_>| {
        let mut aliases = networks(client).into_iter().flat_map(|name| server["networks"][name]["aliases"].children());
        aliases.any(|one| one.as_str().eq_ignore_ascii_case(alias))
    };
    for alias in service["networks"].children().flat_map(|network| network["aliases"].children()) {
        let name = alias.as_str();
        let neighbours = cx.services.iter().filter(|client| !networks(client).is_disjoint(&networks(service)));
        let mut misled = neighbours.filter(|client| !answers(service, name, client));
        if let Some(meant) = misled.find_map(|client| cx.services.iter().find(|other| answers(other, name, client))) {
            let reason = format!(
                "'{name}' names {} in another network, but an alias holds in all networks of its service: rename one",
                meant.name
            );
            cx.report.reject(alias, reason);
        }
    }
}

/// The networks of the project that a service joins.
fn networks<'a>(service: &'a Service<'_>) -> BTreeSet<&'a str> {
    if service["networks"].is_empty() && service["network_mode"].is_empty() {
        return BTreeSet::from(["default"]);
    }
    service["networks"].entries().map(|(name, _)| name).collect()
}

fn check_network(cx: &Context<'_>, reference: &Item) {
    let network = cx.definition("networks", reference);
    if network.is_external && network.name.as_str() == "host" {
        cx.report.reject(reference, "this is the network of the host: write network_mode: host instead of networks");
    } else if network.is_external {
        cx.report.warn_about(Rank::Behaviour, network.item, network.name.as_str(), OUTSIDE);
    }
    let (driver, ipv6, ranges) = (&network.item["driver"], &network.item["enable_ipv6"], &network.item["ipam"]["config"]);
    if !matches!(driver.as_str(), "" | "bridge" | "overlay" | "default") {
        cx.report
            .reject(driver, "ring does not have this network driver: remove it and publish ports, or use network_mode: host");
    }
    if ipv6.is_true() {
        cx.report.warn(Rank::Behaviour, ipv6, "instances have only IPv4 addresses: use network_mode: host for IPv6");
    }
    if !ranges.is_empty() {
        let reason = "instances get addresses of the cluster network: change settings that contain this subnet";
        cx.report.warn(Rank::Behaviour, ranges, reason);
    }
}

fn check_address(cx: &Context<'_>, owner: &Service<'_>, address: &Item) {
    let contains = |text: &str| {
        text.match_indices(address.as_str())
            .any(|(at, found)| !text[at + found.len()..].starts_with(|c: char| c.is_ascii_digit()))
    };
    let fields = cx.services.iter().flat_map(|service| service.item.entries()).filter(|(key, _)| *key != "networks");
    for user in fields.flat_map(|(_, item)| item.scalars()).filter(|item| contains(item.as_str())) {
        let reason = format!("ring assigns no fixed address: replace {} with the name {}", address.as_str(), owner.name);
        let is_in = |section: &str| user.keys().iter().any(|key| key == section);
        let reason = if is_in("dns") {
            "ring assigns no fixed address, so a service cannot be the name server of another: remove this entry, and the instance \
             uses the name servers of its node"
        } else if is_in("extra_hosts") {
            "ring assigns no fixed address to a service: remove this entry, and write network aliases for further names"
        } else {
            &reason
        };
        cx.report.reject(user, reason);
    }
    cx.report.warn(Rank::Behaviour, address, "ring assigns no fixed address: let clients use the name of the service");
}
