//! The workers that are down because their data is on a node that does not answer, and their ways out.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_state::{Deployment, Node, State, Subject};
use ring_types::{Kind, NodeStatus, Timestamp};

/// The number of workers that a text names.
const MAX_NAMED: usize = 5;

pub(super) struct Stranded<'a> {
    node: &'a Node,
    /// By the name of the worker.
    workers: BTreeMap<String, Protection>,
}

/// What the backups have of the data of one slot.
struct Protection {
    /// The oldest of the last backups of its volumes.
    backup: Option<Timestamp>,
    /// A volume or folder has no backup.
    has_gap: bool,
}

impl Protection {
    fn of(state: &State, worker: &Deployment, slot: u32) -> Self {
        let backups: Vec<_> = state.slot_volumes(worker, slot).map(|volume| volume.backups.as_ref()?.success_at).collect();
        let backup = backups.iter().flatten().min().copied();
        Self { backup, has_gap: backup.is_none() || backups.contains(&None) || state.home_node(worker, slot).is_some() }
    }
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
                workers.insert(Subject::of(worker).to_string(), Protection::of(state, worker, instance.slot));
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
        let describe = |(name, data): (&String, &Protection)| match data.backup {
            Some(at) if data.has_gap => format!("{name} has its data there, and for a part a backup of {}", at.whole_seconds()),
            Some(at) => format!("{name} has its data there, and a backup of {}", at.whole_seconds()),
            None => format!("{name} has its data there, and no backup"),
        };
        self.workers.iter().take(MAX_NAMED).map(describe).collect::<Vec<_>>().join("; ")
    }

    /// The return of the host comes first, because each other way loses data.
    pub(super) fn next_step(&self) -> String {
        let declare = (self.node.status != NodeStatus::Lost).then(|| format!("`ring node lost {}`", self.node.name));
        let restore = self.workers.values().any(|data| data.backup.is_some()).then(|| "`ring volume restore --lost`".to_owned());
        let without_backup = self.workers.iter().filter(|(_, data)| data.has_gap).take(MAX_NAMED);
        let empty = without_backup.map(|(name, _)| format!("`ring start {name} --empty`"));
        let commands: Vec<_> = declare.into_iter().chain(restore).chain(empty).collect();
        format!("start the host; if it will not return, run {}", commands.join(", then "))
    }
}
