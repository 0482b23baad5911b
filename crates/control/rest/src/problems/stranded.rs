//! The workers that are down because their data is on a node that does not answer, and their ways out.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_state::{Deployment, Node, State, Subject};
use ring_types::{Kind, NodeStatus, Timestamp};

/// The number of workers that a text names.
const MAX_NAMED: usize = 5;

pub(super) struct Stranded<'a> {
    node: &'a Node,
    /// By the name of the worker: the time of the data that its backups have. None if a volume has no backup.
    workers: BTreeMap<String, Option<Timestamp>>,
}

impl<'a> Stranded<'a> {
    /// None if all workers of the node run elsewhere, or will.
    pub(super) fn on(state: &State, node: &'a Node) -> Option<Self> {
        let mut workers = BTreeMap::new();
        for instance in state.instances_on(node.id).filter(|instance| instance.uses_resources()) {
            let is_down = |worker: &&Arc<Deployment>| {
                let slots = state.wanted_slots(worker);
                let is_wanted = worker.spec.kind == Kind::Worker && !worker.stopped && !worker.deleting && !slots.is_empty();
                is_wanted && !slots.into_iter().any(|slot| state.is_served(worker, slot))
            };
            let Some(worker) = state.deployment(instance.deployment).filter(is_down) else { continue };
            if state.data_node(worker, instance.slot) == Some(node.id) {
                let backups = state.slot_volumes(worker, instance.slot).map(|volume| volume.backups.as_ref()?.success_at);
                workers.insert(Subject::of(worker).to_string(), backups.min().flatten());
            }
        }
        (!workers.is_empty()).then_some(Self { node, workers })
    }

    /// `shop/db is down`
    pub(super) fn summary(&self) -> String {
        let named = self.workers.keys().take(MAX_NAMED).map(String::as_str).collect::<Vec<_>>().join(", ");
        match self.workers.len() {
            1 => format!("{named} is down"),
            ..=MAX_NAMED => format!("{named} are down"),
            count => format!("{named} and {} more are down", count - MAX_NAMED),
        }
    }

    pub(super) fn backups(&self) -> String {
        let describe = |(name, backup): (&String, &Option<Timestamp>)| match backup {
            Some(at) => format!("{name} has its data there, and a backup of {}", at.whole_seconds()),
            None => format!("{name} has its data there, and no backup"),
        };
        self.workers.iter().take(MAX_NAMED).map(describe).collect::<Vec<_>>().join("; ")
    }

    /// The return of the host comes first, because each other way loses data.
    pub(super) fn next_step(&self) -> String {
        let declare = (self.node.status != NodeStatus::Lost).then(|| format!("`ring node lost {}`", self.node.name));
        let restore = self.workers.values().any(Option::is_some).then(|| "`ring volume restore --lost`".to_owned());
        let without_backup = self.workers.iter().filter(|(_, backup)| backup.is_none()).take(MAX_NAMED);
        let empty = without_backup.map(|(name, _)| format!("`ring start {name} --empty`"));
        let commands: Vec<_> = declare.into_iter().chain(restore).chain(empty).collect();
        format!("start the host; if it will not return, run {}", commands.join(", then "))
    }
}
