//! Messages about single slots of a worker.

use ring_state::{Deployment, Instance, State};

/// None if no slot is stopped.
pub(crate) fn stopped_slots(state: &State, worker: &Deployment) -> Option<String> {
    let slots: Vec<_> = state.stopped_slots(worker).map(|slot| slot.to_string()).collect();
    let (namespace, name) = (&worker.spec.namespace, &worker.spec.name);
    match slots.as_slice() {
        [] => None,
        [slot] => Some(format!("a user has stopped slot {slot}; `ring start {namespace}/{name}` starts it")),
        _ => Some(format!("a user has stopped the slots {}; `ring start {namespace}/{name}` starts them", slots.join(", "))),
    }
}

/// `slot 1 on host2`
pub(crate) fn member(state: &State, instance: &Instance) -> String {
    let node = state.last_node_name(instance.node).map_or_default(|node| format!(" on {node}"));
    format!("slot {}{node}", instance.slot)
}
