//! The networks of a project, which decide who reaches whom.

use std::collections::BTreeSet;

use ring_types::{Network, Networks};

use super::context::{Context, Service};
use crate::manifest::compose::model::Item;

/// Whether the networks of the project prevent any connection. If not, all services stay in the default network, where the
/// deployments of manifests reach them. Inactive profiles count, so that a service is the same in each apply.
pub(super) fn is_needed(cx: &Context<'_>) -> bool {
    let attached = cx.merged.root["services"].children().filter(|service| is_attached(service));
    let all: BTreeSet<_> = attached.map(|service| networks(cx, service)).collect();
    all.iter().any(|own| own.are_internal() || all.iter().any(|other| !own.meet(other)))
}

/// Sets the networks of a service in a project that [needs them](is_needed).
pub(super) fn translate(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) {
    let joined = networks(cx, service.item);
    if !is_attached(service.item) || joined.all().eq([Network::DEFAULT]) {
        return;
    }
    for (field, names) in [("network.join", joined.open), ("network.join_internal", joined.internal)] {
        out.set(field, service["networks"].with(names.into_iter().map(Item::from).collect::<Item>()));
    }
}

/// Whether no client outside of the project can connect to a service.
pub(super) fn is_offline(cx: &Context<'_>, service: &Service<'_>) -> bool {
    mode(service.item) == "none" || (is_attached(service.item) && networks(cx, service.item).are_internal())
}

/// The network mode of a service. `x-ring` can replace it.
pub(super) fn mode(service: &Item) -> &str {
    service["x-ring"]["network"]["mode"].or(&service["network_mode"]).as_str()
}

fn is_attached(service: &Item) -> bool {
    !matches!(mode(service), "host" | "none")
}

/// The names are sorted, so that their order in the file changes no deployment.
fn networks(cx: &Context<'_>, service: &Item) -> Networks {
    let mut names: BTreeSet<_> = service["networks"].entries().map(|(name, _)| name.to_owned()).collect();
    if names.is_empty() {
        names.insert(Network::DEFAULT.name.to_owned());
    }
    let (internal, open) = names.into_iter().partition(|name| cx.merged.root["networks"][name.as_str()]["internal"].is_true());
    Networks { open, internal }
}
