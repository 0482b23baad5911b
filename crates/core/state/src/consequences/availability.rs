//! The downtime of an update, and the addresses that it changes. They lose nothing, so they are only shown.

use ring_types::ConsequenceKind::{AddressMoved, Downtime};
use ring_types::{Consequence, Kind, Specification};

use super::succession::Succession;
use crate::commands::refusal::name_of;
use crate::ingress::routes_of;
use crate::{Deployment, Node, Strategy};

pub(super) fn of_update(step: &Succession<'_>, versions: &[&Deployment]) -> Vec<Consequence> {
    if step.old.spec.kind != Kind::Worker || step.is_rename() {
        return Vec::new();
    }
    downtime(step).into_iter().chain(moved_port(step)).chain(closed_addresses(step, versions)).collect()
}

fn downtime(step: &Succession<'_>) -> Option<Consequence> {
    let (old, new) = (step.old, step.new);
    let stops_all = step.before.deployment(new.id).is_none() && (new.rollout.is_none() || new.has_strategy(Strategy::AtOnce));
    (stops_all && step.before.has_running_instance(old)).then(|| {
        let cause = if step.after.has_local_data(new) {
            "only one version may write to its data"
        } else if new.spec.has_host_address() {
            "a route in place of the published port avoids that"
        } else {
            "a route, a second replica or update.order: start_first avoids that"
        };
        step.consequence(Downtime, "it is down until the new version is ready".to_owned(), cause)
    })
}

fn moved_port(step: &Succession<'_>) -> Option<Consequence> {
    let node = step.before.node(step.before.address_node(step.old)?)?;
    port_leaves(&step.new.spec, node).filter(|_| node.is_excluded(&step.new.spec))
}

pub(super) fn port_leaves(spec: &Specification, node: &Node) -> Option<Consequence> {
    let loss = format!("its port {} leaves node '{}'", spec.ports.first()?.published, node.name);
    Some(Consequence::new(AddressMoved, name_of(spec), loss, "give its clients the new address"))
}

fn closed_addresses(step: &Succession<'_>, versions: &[&Deployment]) -> Vec<Consequence> {
    let (old, new) = (&step.old.spec, &step.new.spec);
    let is_served = |key| versions.iter().any(|version| routes_of(&version.spec).any(|route| route.key() == key));
    let routes = routes_of(old).filter(|route| !is_served(route.key())).map(|route| format!("the route {}", route.key()));
    let ports = old.ports.iter().filter(|port| new.ports.iter().all(|other| other.published != port.published));
    let closed = routes.chain(ports.map(|port| format!("the port {}", port.published)));
    closed.map(|address| step.consequence(AddressMoved, format!("{address} ends"), "keep it while it has clients")).collect()
}
