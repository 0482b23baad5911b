//! Pages and ports that a change opens to more clients.

use std::path::Path;

use ring_types::ConsequenceKind::AccessOpened;
use ring_types::ingress::{RouteDefinition, RouteProtocol};
use ring_types::{Consequence, NetworkMode, Specification};

use super::succession::{Succession, has_run};
use crate::commands::refusal::name_of;
use crate::ingress::routes_of;
use crate::{Deployment, State};

/// The routes whose requests lose a rule of access. Another deployment of the same request can take a route.
pub(super) fn of_routes(step: &Succession<'_>, old: &Specification, versions: &[&Deployment]) -> Vec<Consequence> {
    let mut found = Vec::new();
    for route in old.routes.iter().filter(|route| route.rules.access_rules().next().is_some()) {
        for (owner, heir) in heirs(route, old, &step.new.spec, versions).into_iter().filter(|(_, heir)| heir.redirect.is_none()) {
            for rule in lacking_rules(route, &heir) {
                let loss = format!("the route {} would lose its rule {rule}, and so admit more clients", route.key());
                let safe_way = if heir.key() == route.key() {
                    format!("keep {rule}")
                } else {
                    format!("keep the route, or write {rule} in the route {}", heir.key())
                };
                found.push(Consequence::new(AccessOpened, name_of(owner), loss, safe_way));
            }
        }
    }
    found
}

/// The routes that lead to the same pages afterwards: the one with the same key, or else those that enclose it.
fn heirs<'a>(
    route: &RouteDefinition,
    old: &Specification,
    new: &'a Specification,
    versions: &[&'a Deployment],
) -> Vec<(&'a Specification, RouteDefinition)> {
    let with_routes = |spec: &'a Specification| routes_of(spec).map(move |route| (spec, route));
    let mut all = versions.iter().flat_map(|version| with_routes(&version.spec));
    if let Some(same) = all.find(|(_, other)| other.key() == route.key()) {
        return vec![same];
    }
    let covers = |other: &RouteDefinition| other.host == route.host && Path::new(&route.path).starts_with(&other.path);
    // After a rename, no rule for added routes knows the old ones.
    let is_added = |other: &RouteDefinition| routes_of(old).all(|known| known.key() != other.key());
    let is_heir = |other: &RouteDefinition| if is_added(other) { old.name != new.name } else { covers(other) };
    with_routes(new).filter(|(_, other)| other.port == route.port && is_heir(other)).collect()
}

/// The new routes that lack a rule of their pages: that of another route, or their own before they ended.
pub(super) fn of_added_routes(before: &State, deleted: Option<&Deployment>, new: &Deployment) -> Vec<Consequence> {
    let (namespace, name) = (&new.spec.namespace, &new.spec.name);
    let old = before.deployment_named(namespace, name).map(AsRef::as_ref).filter(|old| has_run(before, old)).or(deleted);
    let old: Vec<_> = old.iter().flat_map(|old| routes_of(&old.spec)).collect();
    let former: Vec<_> = old.iter().chain(ended_routes(before, &new.spec)).cloned().collect();
    let routes: Vec<_> = routes_of(&new.spec).collect();
    let is_added = |route: &&RouteDefinition| {
        route.redirect.is_none() && old.iter().all(|known| known.key() != route.key() || known.redirect.is_some())
    };
    let mut found = Vec::new();
    for route in routes.iter().filter(is_added) {
        let ended = before.precedents_in(namespace).flat_map(|row| &row.guarded_routes).filter(|one| one.key() == route.key());
        let returned = ended.flat_map(|guarded| lacking_rules(guarded, route).map(move |rule| (guarded, rule)));
        let bypassed = former.iter().flat_map(|guarded| lacking_rules(guarded, route).map(move |rule| (guarded, rule)));
        let bypassed = bypassed.filter(|(guarded, rule)| bypasses((&routes, route), (&former, guarded), rule));
        for (guarded, rule) in returned.chain(bypassed) {
            let (key, other) = (route.key(), guarded.key());
            let cause = if key == other { "that it had before its removal".to_owned() } else { format!("of the route {other}") };
            let loss = format!("the new route {key} lacks the rule {rule} {cause}, and so admits more clients");
            found.push(Consequence::new(AccessOpened, name_of(&new.spec), loss, format!("write {rule} in the route {key}")));
        }
    }
    found
}

fn ended_routes<'a>(state: &'a State, spec: &Specification) -> &'a [RouteDefinition] {
    state.precedent(&spec.namespace, &spec.name).map_or(&[], |row| &row.guarded_routes)
}

fn lacking_rules<'a>(old: &RouteDefinition, new: &'a RouteDefinition) -> impl Iterator<Item = &'static str> + use<'a> {
    old.rules.access_rules().filter(|rule| !has_rule(new, rule))
}

fn has_rule(route: &RouteDefinition, rule: &str) -> bool {
    route.rules.access_rules().any(|own| own == rule)
}

/// One route among all routes of its version.
type RouteOf<'a> = (&'a [RouteDefinition], &'a RouteDefinition);

/// Whether a new route shows pages of an old one that no client has reached without the rule.
fn bypasses((new, added): RouteOf<'_>, (old, guarded): RouteOf<'_>, rule: &str) -> bool {
    let page = std::cmp::max_by_key(forwarded(added), forwarded(guarded), |path| path.components().count());
    let shows = |all, route: &RouteDefinition| route.port == guarded.port && leads_to((all, route), page);
    shows(new, added) && shows(old, guarded) && !old.iter().any(|other| !has_rule(other, rule) && shows(old, other))
}

/// The start of the paths that the program gets through a route.
fn forwarded(route: &RouteDefinition) -> &Path {
    Path::new(if route.strip_path { "/" } else { &route.path })
}

/// Whether a page of the program has an address for which this route is the best match.
fn leads_to((all, route): RouteOf<'_>, page: &Path) -> bool {
    let Ok(rest) = page.strip_prefix(forwarded(route)) else { return false };
    let address = Path::new(&route.path).join(rest);
    let is_better = |other: &RouteDefinition| {
        other.host == route.host && other.path.len() > route.path.len() && address.starts_with(&other.path)
    };
    route.protocol != RouteProtocol::Tcp && route.redirect.is_none() && !all.iter().any(is_better)
}

/// A port of the program that only a loopback address or routes with rules have led to, and that all clients now reach.
pub(super) fn of_ports(step: &Succession<'_>, old: &Specification) -> Vec<Consequence> {
    let ended = step.before.precedent(&old.namespace, &old.name).into_iter().flat_map(|row| &row.local_ports);
    let local = old.local_ports().chain(ended.copied());
    let routes = old.routes.iter().chain(ended_routes(step.before, old));
    let guarded = routes.filter(|route| route.rules.access_rules().next().is_some()).map(|route| route.port);
    let describe = |port: u16| {
        let way = open_way(&step.new.spec, port).filter(|_| open_way(old, port).is_none())?;
        let loss = format!("its port {port} admits only some clients, and {way} would admit all");
        Some(step.consequence(AccessOpened, loss, "use 127.0.0.1 as the address of a published port, and allow in a route"))
    };
    local.chain(guarded).filter_map(describe).collect()
}

/// The way on which any client reaches all of a port. An HTTP route leads only to the pages of one host.
fn open_way(spec: &Specification, port: u16) -> Option<String> {
    if spec.network == NetworkMode::Host {
        return Some("the network of the host".to_owned());
    }
    if let Some(public) = spec.ports.iter().find(|other| other.target == port && other.is_public()) {
        return Some(format!("the published port {}", public.published));
    }
    let is_open = |route: &&RouteDefinition| route.protocol == RouteProtocol::Tcp && route.rules.access_rules().next().is_none();
    spec.routes.iter().filter(is_open).find(|route| route.port == port).map(|route| format!("the route {}", route.key()))
}

/// An edit or a rollback removes the setting as a whole.
pub(super) fn of_password(step: &Succession<'_>, old: &Specification) -> Vec<Consequence> {
    let new = &step.new.spec;
    // An empty value has a consequence of its own.
    let removed = old.own_password().filter(|name| new.own_password().is_none() && !new.environment.contains_key(*name));
    let describe = |name| {
        step.consequence(AccessOpened, format!("without {name}, it can admit clients without a password"), format!("keep {name}"))
    };
    removed.map(describe).into_iter().collect()
}

/// An instance without a way out of its namespace gets one.
pub(super) fn of_isolation(step: &Succession<'_>, old: &Specification) -> Vec<Consequence> {
    if !old.is_offline() || step.new.spec.is_offline() {
        return Vec::new();
    }
    let setting = if old.network == NetworkMode::None { "the network mode none" } else { "only internal networks" };
    vec![step.consequence(AccessOpened, format!("it has {setting}, and would reach the internet"), format!("keep {setting}"))]
}
