//! Finds the local volumes that have to be on one node, because deployments mount them together.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use ring_state::{State, Volume};
use ring_types::{Name, VolumeId};

type Groups = BTreeMap<VolumeId, Rc<[VolumeId]>>;

/// The groups of the namespaces that a plan has needed so far.
#[derive(Default)]
pub(super) struct VolumeGroups(RefCell<BTreeMap<Name, Groups>>);

impl VolumeGroups {
    /// Returns the volumes that are connected with this one, directly or through others. Empty if there are none.
    pub(super) fn of(&self, state: &State, volume: &Volume) -> Rc<[VolumeId]> {
        let mut known = self.0.borrow_mut();
        let groups = known.entry(volume.namespace.clone()).or_insert_with(|| find_groups(state, &volume.namespace));
        groups.get(&volume.id).cloned().unwrap_or_default()
    }
}

fn find_groups(state: &State, namespace: &Name) -> Groups {
    let mut groups = Groups::new();
    for deployment in state.deployments_in(namespace).filter(|d| !d.deleting && d.spec.volumes.len() > 1) {
        let mut members: Vec<VolumeId> = state.local_volumes(deployment).map(|volume| volume.id).collect();
        let connected: Vec<VolumeId> =
            members.iter().filter_map(|id| groups.get(id)).flat_map(|group| group.iter().copied()).collect();
        members.extend(connected);
        members.sort_unstable();
        members.dedup();
        let group: Rc<[VolumeId]> = members.into();
        groups.extend(group.iter().map(|id| (*id, group.clone())));
    }
    groups
}
