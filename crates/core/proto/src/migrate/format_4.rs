//! From format 4 to 5, which records where the data of each slot is, and which volumes have data.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use ring_state::{Command, Deployment, Entry, Instance, Row, SlotHome, SlotKey, State, Volume};
use ring_types::network::{AddressPlan, Ipv4Net};
use ring_types::{Goal, Kind, RequestId};

use super::steps::{Replayed, Step};

pub(super) const STEP: Step = Step { replayed, state: adopt_existing_data, ..Step::NO_CHANGE };

/// The ranges from which a cluster without a configured one took the first free one.
const DEFAULT_RANGES: [Ipv4Net; 3] = [range(160), range(48), range(224)];

const fn range(second: u8) -> Ipv4Net {
    Ipv4Net::new_assert(Ipv4Addr::new(10, second, 0, 0), 12)
}

fn replayed(entry: &Replayed<'_>, state: &mut State) {
    for row in entry.created(state) {
        match row {
            // A home would reject the later placements of the tail.
            Row::SlotHome(_) => state.delete_migrated(&row.key()),
            // Each host could have its own build of a tag.
            Row::Deployment(new) => {
                state.put_migrated(Row::Deployment(Arc::new(Deployment { exact_image: false, ..Deployment::clone(&new) })));
            }
            _ => {}
        }
    }
    let is_configured = matches!(entry.command(), Command::ConfigureNetwork { plan: Some(_), .. });
    if entry.before.address_plan().is_none() && state.address_plan().is_some() && !is_configured {
        select_old_range(entry, state);
    }
}

/// Replaces the range that the entry has just selected. No instance has an address in it yet.
fn select_old_range(entry: &Replayed<'_>, state: &mut State) {
    let hosts = || state.nodes().filter_map(|node| node.info.network.as_deref());
    let Some(range) = DEFAULT_RANGES.into_iter().find(|range| hosts().all(|host| host.overlap(*range).is_none())) else { return };
    let plan = Some(AddressPlan { range, node_prefix: AddressPlan::NODE_PREFIX });
    let command = Command::ConfigureNetwork { enabled: state.network_enabled(), plan };
    state.apply(entry.applied.revision, &Entry { at: entry.entry.at, request: RequestId::NONE, command });
}

/// Binds each slot to the node on which it runs, and marks the volumes that may have data. No instance restarts.
fn adopt_existing_data(state: &mut State) {
    let mut deployments: Vec<_> = state.deployments().filter(|one| !one.deleting && !one.has_failed_rollout()).cloned().collect();
    // During an update the old version has the data, so it comes last.
    deployments.sort_by_key(|one| (!one.is_rolling_out(), one.created_at));
    for deployment in deployments {
        let current = state.instances_of(deployment.id).filter(|one| one.goal == Goal::Run && one.may_have_run());
        let mut instances: Vec<_> = current.cloned().collect();
        // The latest instance of a slot decides.
        instances.sort_by_key(|one| (one.slot, one.attempt, one.created_at));
        for instance in instances {
            record_home(state, &deployment, &instance);
        }
    }
    for volume in state.volumes().filter(|volume| may_have_data(state, volume)).cloned().collect::<Vec<_>>() {
        state.put_migrated(Row::Volume(Arc::new(Volume { used: true, ..Volume::clone(&volume) })));
    }
}

/// Records the node of the host folders of an instance, or of the published port of a single replica.
fn record_home(state: &mut State, deployment: &Deployment, instance: &Instance) {
    let (slot, folders) = if state.keeps_folders(deployment) {
        let folders = deployment.spec.data_folders().map(|mount| mount.source.clone()).collect();
        (lower_slot(state, deployment, instance), folders)
    } else if deployment.spec.has_host_address() {
        (0, Vec::new())
    } else {
        return;
    };
    let key = deployment.slot_key(None, slot);
    if folders.is_empty() && state.slot_home(&key).is_some_and(|home| !home.folders.is_empty()) {
        // The folders of the other version keep their node.
        return;
    }
    let SlotKey { namespace, name, owner, slot } = key;
    state.put_migrated(Row::SlotHome(Arc::new(SlotHome {
        namespace,
        name,
        owner,
        slot,
        node: instance.node,
        folders,
        volumes: BTreeMap::new(),
        used: true,
        updated_at: state.clock(),
        version: state.revision(),
    })));
}

/// Moves an instance that a drain has left above the replicas to a free slot, because its own is never filled again. Returns its slot.
fn lower_slot(state: &mut State, deployment: &Deployment, instance: &Instance) -> u32 {
    let replicas = deployment.desired_replicas();
    if instance.slot < replicas || deployment.spec.kind != Kind::Worker {
        return instance.slot;
    }
    let is_free =
        |slot: &u32| state.instances_of_slot(deployment.id, *slot).all(|one| one.goal > Goal::Run && !one.state.is_live());
    let Some(slot) = (0..replicas).find(is_free) else { return instance.slot };
    state.put_migrated(Row::Instance(Arc::new(Instance { slot, generation: instance.generation.next(), ..instance.clone() })));
    slot
}

/// A placement counts as a use of a volume, unless its instance has not started.
fn may_have_data(state: &State, volume: &Volume) -> bool {
    let instances = || state.deployments_mounting(volume).flat_map(|user| state.instances_of(user.id));
    let was_placed = volume.stored_by_id || volume.updated_at > volume.created_at;
    let is_first_start = || instances().any(|one| one.created_at == volume.updated_at);
    volume.node.is_some() && (instances().any(|one| one.may_have_run()) || (was_placed && !is_first_start()))
}
