//! What the drain or the removal of a node does to the data and the addresses there.

use ring_types::ConsequenceKind::{AddressMoved, DataHidden, Downtime};
use ring_types::{Consequence, Goal, Kind};

use crate::commands::refusal::name_of;
use crate::{Node, State};

pub(super) fn of_nodes(before: &State, after: &State) -> Vec<Consequence> {
    let mut found = Vec::new();
    for old in after.changed_nodes(before).filter_map(|node| before.node(node.id)) {
        match after.node(old.id) {
            None => found.extend(of_removal(before, old)),
            Some(new) if old.drain.is_none() && new.drain.is_some() => found.extend(of_drain(after, new)),
            Some(_) => {}
        }
    }
    found
}

fn of_removal(state: &State, node: &Node) -> Vec<Consequence> {
    let describe = |data| {
        let loss = format!("the cluster would lose its only copy of the {data}");
        Consequence::new(DataHidden, &node.name, loss, "move or delete the data first")
    };
    state.data_on(node.id).into_iter().map(describe).collect()
}

fn of_drain(state: &State, node: &Node) -> Vec<Consequence> {
    let running = state.instances_on(node.id).filter(|instance| instance.goal == Goal::Run && instance.state.is_live());
    let described = running.filter_map(|instance| {
        let worker = state.deployment(instance.deployment).filter(|one| one.spec.kind == Kind::Worker && !one.spec.every_node)?;
        let (name, on) = (name_of(&worker.spec), &node.name);
        if state.data_node(worker, instance.slot).is_some() {
            let loss = format!("it stops at the deadline, because its data is on node '{on}'");
            return Some(Consequence::new(Downtime, name, loss, "--move-volumes takes named volumes along"));
        }
        let port = worker.spec.ports.first().filter(|_| worker.spec.has_host_address())?.published;
        Some(Consequence::new(
            AddressMoved,
            name,
            format!("its port {port} leaves node '{on}'"),
            "give its clients the new address",
        ))
    });
    described.collect()
}
