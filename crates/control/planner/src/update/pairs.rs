//! Pairs the equal slots of the versions of a worker. Each slot has a name in the cluster network, so a new instance has to
//! replace the old one of the same slot.

use std::collections::BTreeMap;

use ring_state::{Deployment, State};
use ring_types::Goal;

/// How the other versions use a slot. A version fills the slots in this order, and gives them up in the opposite one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SlotUse {
    Unused,
    /// An instance exists, but receives no requests.
    Unready,
    Served,
}

/// The slots of all other versions of a worker.
pub(crate) struct OtherVersions(BTreeMap<u32, SlotUse>);

impl OtherVersions {
    pub(crate) fn of(state: &State, worker: &Deployment) -> Self {
        let mut slots = BTreeMap::new();
        for other in state.deployments_named(&worker.spec.namespace, &worker.spec.name).filter(|other| other.id != worker.id) {
            for instance in state.instances_of(other.id).filter(|i| i.goal == Goal::Run && i.state.is_live()) {
                let serves = state.serves(instance, other) && state.is_reachable(instance);
                let found = if serves { SlotUse::Served } else { SlotUse::Unready };
                let known = slots.entry(instance.slot).or_insert(found);
                *known = found.max(*known);
            }
        }
        Self(slots)
    }

    pub(crate) fn usage(&self, slot: u32) -> SlotUse {
        self.0.get(&slot).copied().unwrap_or(SlotUse::Unused)
    }
}
