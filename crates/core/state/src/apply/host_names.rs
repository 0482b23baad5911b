//! Passes the host name of a slot from one instance to the next. Programs such as RabbitMQ store their data under this name.

use std::sync::Arc;

use ring_types::Kind;
use ring_types::network::HostSuffix;
use uuid::Uuid;

use super::Tx;
use crate::{Deployment, Instance, Row, State, limits, may_run};

impl State {
    /// None if the new instance needs a name of its own.
    pub(super) fn select_host_suffix(&self, deployment: &Deployment, slot: u32, is_held: bool) -> Option<HostSuffix> {
        if !keeps_host_names(deployment) {
            return None;
        }
        let latest = self.named_instances(deployment, slot).max_by_key(|i| (i.deployment == deployment.id, i.created_at, i.id));
        let kept = latest.map(|i| i.effective_host_suffix()).or_else(|| deployment.host_suffixes.get(&slot).copied());
        let suffix = kept.unwrap_or_else(|| first_suffix(deployment, slot));
        // Job queues use the host name as the owner of a lock, so two programs must not have it together. An instance on hold
        // starts after the other one has ended. A lost one does not count, because a restored volume needs its name.
        let mut all = self.versions(deployment).flat_map(|version| self.instances_of_slot(version.id, slot));
        let is_taken = !is_held && all.any(|i| i.effective_host_suffix() == suffix && may_run(i) && !self.is_lost(i));
        (!is_taken).then_some(suffix)
    }

    /// The instances of a slot in all versions, without those whose own name no program has seen.
    fn named_instances<'a>(&'a self, deployment: &'a Deployment, slot: u32) -> impl Iterator<Item = &'a Arc<Instance>> {
        let all = self.versions(deployment).flat_map(move |version| self.instances_of_slot(version.id, slot));
        all.filter(|i| has_named_slot(i))
    }
}

impl Tx<'_> {
    /// Keeps the name of a deleted instance if it was the last one of its slot.
    pub(super) fn keep_host_suffix(&mut self, deleted: &Instance) {
        let (slot, suffix) = (deleted.slot, deleted.effective_host_suffix());
        let Some(deployment) = self.state.deployment(deleted.deployment).filter(|d| keeps_host_names(d)) else {
            return;
        };
        if slot >= limits::SLOTS_WITH_KEPT_NAMES
            || !has_named_slot(deleted)
            || self.state.named_instances(deployment, slot).next().is_some()
        {
            return;
        }
        let kept = Some(suffix).filter(|suffix| *suffix != first_suffix(deployment, slot));
        let outdated = self.state.versions(deployment).filter(|version| version.host_suffixes.get(&slot) != kept.as_ref());
        for mut version in outdated.map(|version| Deployment::clone(version)).collect::<Vec<_>>() {
            version.host_suffixes.remove(&slot);
            version.host_suffixes.extend(kept.map(|suffix| (slot, suffix)));
            self.put(Row::Deployment(Arc::new(Deployment { version: self.revision, ..version })));
        }
    }
}

const fn has_named_slot(instance: &Instance) -> bool {
    instance.host_suffix.is_some() || instance.started_at.is_some()
}

/// It depends only on names, so a service that is deleted and applied again finds the data in its volumes.
fn first_suffix(deployment: &Deployment, slot: u32) -> HostSuffix {
    let name = format!("{}/{}/{slot}", deployment.spec.namespace, deployment.spec.name);
    HostSuffix(Uuid::new_v5(&Uuid::nil(), name.as_bytes()).as_fields().0)
}

fn keeps_host_names(deployment: &Deployment) -> bool {
    deployment.spec.stable_name && deployment.spec.kind == Kind::Worker
}
