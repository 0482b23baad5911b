//! Assignment of GPUs to instances.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::{InstanceId, NodeId};

use crate::state::uuid_from;
use crate::{Deployment, Instance, Node, State};

impl State {
    /// Instances that reserve GPUs of a node, by id.
    pub fn instances_with_gpus(&self, node: NodeId) -> impl Iterator<Item = &Arc<Instance>> {
        let key = |bytes| (node, InstanceId(uuid_from(bytes)));
        self.gpu_users.range(key(0)..=key(u128::MAX)).filter_map(|(_, id)| self.instances.get(id))
    }

    /// Selects the GPUs for a new instance. None if too few are free. Two instances that never run together can have the same GPU.
    pub(crate) fn select_gpus(&self, node: &Node, deployment: &Deployment, slot: u32) -> Option<Vec<String>> {
        let count = deployment.spec.gpus() as usize;
        if count == 0 {
            return Some(Vec::new());
        }
        let competes = |i: &&Arc<Instance>| {
            self.excluded_versions(deployment).all(|other| other.id != i.deployment)
                && self.slot_writers(deployment, slot).all(|writer| writer.id != i.id)
        };
        let mut taken: BTreeSet<&String> = self.instances_with_gpus(node.id).filter(competes).flat_map(|i| &i.gpus).collect();
        let selected: Vec<String> = node.info.gpus.iter().filter(|gpu| taken.insert(gpu)).take(count).cloned().collect();
        (selected.len() == count).then_some(selected)
    }
}
