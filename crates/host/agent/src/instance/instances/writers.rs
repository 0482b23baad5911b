//! Keeps a new instance away from data that an old one still writes.
//!
//! The cluster gives up the instances of a lost node, and may later place their replacements on the same node. The agent stops the
//! old instances when it returns, but this takes their grace period.

use std::path::Path;

use ring_runtime::AnonymousVolumes;
use ring_types::{Goal, InstanceId, InstanceState, MountSpec, Permission, Specification};

use super::{InstanceEntry, Instances};
use crate::instance::desired::Desired;
use crate::instance::mailbox::Presence;

impl Instances {
    /// Whether an instance that the cluster has given up may still write to the data of `instance`.
    pub(crate) fn has_other_writer(&self, instance: InstanceId, spec: &Specification, slot_volumes: &AnonymousVolumes) -> bool {
        if slot_volumes.is_empty() && data(spec).next().is_none() {
            return false;
        }
        let state = self.state();
        // After the loss of the ledger, only the list of the runtime shows the old instances.
        !state.listed.contains(&spec.runtime)
            || state.entries.iter().any(|(id, other)| *id != instance && other.may_write_to(spec))
    }
}

impl InstanceEntry {
    fn may_write_to(&self, spec: &Specification) -> bool {
        // Each runtime has its own volumes, so only host folders connect two runtimes.
        let can_reach =
            self.mailbox.runtime().is_none_or(|kind| kind == spec.runtime) || data(spec).any(MountSpec::is_data_folder);
        let is_given_up = match &self.desired {
            Desired::Unknown => false,
            Desired::Unassigned => true,
            Desired::Assigned(old) if old.state < InstanceState::Lost => false,
            // A lost job may run for hours, because its result still counts. It must not block unrelated instances.
            Desired::Assigned(old) => old.goal != Goal::Run || shares_data(&old.spec, spec),
        };
        is_given_up && can_reach && self.mailbox.presence() == Presence::MayRun
    }
}

/// The writable named volumes and data folders.
fn data(spec: &Specification) -> impl Iterator<Item = &MountSpec> {
    spec.volumes
        .iter()
        .filter(|v| v.is_data_folder() || (v.permission == Permission::ReadWrite && (v.per_replica || v.object().is_some())))
}

fn shares_data(a: &Specification, b: &Specification) -> bool {
    let names = |one: &MountSpec, other: &MountSpec| other.object().is_some_and(|name| one.names(&name));
    let overlap = |one: &MountSpec, other: &MountSpec| {
        let (first, second) = (Path::new(&one.source), Path::new(&other.source));
        let same_scope = one.kind == other.kind && (one.is_data_folder() || a.namespace == b.namespace);
        same_scope && (names(one, other) || names(other, one) || first.starts_with(second) || second.starts_with(first))
    };
    // Two instances of one deployment can have the same anonymous volumes.
    (&a.namespace, &a.name) == (&b.namespace, &b.name) || data(a).any(|one| data(b).any(|other| overlap(one, other)))
}
