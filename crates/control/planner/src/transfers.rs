//! Selects the destinations of transfers, their order, and the time to delete the data that they leave behind.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_state::{Node, RejectedNodes, State, Transfer, TransferWork, Volume, VolumeCopy};
use ring_types::{Kind, NodeId, NodeStatus, RuntimeKind, Span, Specification, Timestamp, TransferKind, TransferPhase};

use crate::deployment::view;
use crate::messages;
use crate::placement::{Group, InstanceCounts, Placer};

/// More transfers would only share the disk of a node, and each needs memory.
const TRANSFERS_PER_NODE: usize = 2;
/// A backup without progress for this time waits for its dump or its target, so it leaves its place to other namespaces.
const STALL_TIME: Span = Span::seconds(20);
/// Includes the stalled ones.
const BACKUPS_PER_NODE: usize = 16;
/// The source of a move keeps its copy for this time, and the record of an ended transfer stays as long.
const KEEP_TIME: Span = Span::seconds(24 * 3600);
/// Backups are frequent, and their volume has the last result. The record only has to outlast a waiting client.
const KEEP_BACKUP_RECORD: Span = Span::seconds(600);
/// After this time, ring stops asking a node to delete leftovers.
const GIVE_UP_TIME: Span = Span::seconds(30 * 24 * 3600);

/// Checks that the destination can run all slots that will follow the volumes of a transfer.
///
/// # Errors
/// A message with the deployment and the reason.
pub fn check_destination(state: &State, transfer: &Transfer) -> Result<(), String> {
    let node = state.node(transfer.node).ok_or("the destination was removed from the cluster")?;
    if node.status != NodeStatus::Ready {
        return Err(format!("node '{}' is {}; wait until it is ready, or choose another node", node.name, node.status));
    }
    if node.has_other_format() {
        return Err(format!("node '{}' has another format; run `ring host upgrade`, or choose another node", node.name));
    }
    let mut placer = Placer::new(state);
    placer.moves_data = true;
    let mut groups =
        state.transfer_users(transfer).filter(|user| user.is_current()).filter_map(|user| Group::of(state, user.deployment));
    if let Some(group) = groups.find(|group| group.data().is_none_or(|(on, _)| on != node.id))
        && let Some((member, reason)) = placer.obstacle_to_move(&group, node)
    {
        return Err(cannot_run(&member.spec, node, &[RejectedNodes { reason, nodes: 1 }]));
    }
    // The state reserves nothing for a transfer, so the earlier ones are placed first.
    let is_earlier = |other: &&Transfer| {
        other.phase.is_open() && other.node == node.id && other.id != transfer.id && other.created_at <= transfer.created_at
    };
    let (mut placed, mut counts) = (BTreeSet::new(), BTreeMap::new());
    for one in state.transfers().map(AsRef::as_ref).filter(is_earlier).chain([transfer]) {
        for user in state.transfer_users(one).filter(|user| user.is_current()) {
            let (deployment, spec) = (&**user.deployment, &user.deployment.spec);
            let arrives = |slot: &u32| {
                state.data_node(deployment, *slot) != Some(node.id)
                    && placed.insert((spec.namespace.clone(), spec.name.clone(), *slot))
            };
            for slot in user.slots().filter(arrives) {
                let existing = || InstanceCounts::from_views(state, spec, &view::instances(state, deployment.id));
                let counts = counts.entry(deployment.id).or_insert_with(existing);
                let is_idle = spec.kind == Kind::Job || slot >= deployment.desired_replicas();
                if (!is_idle || !placer.accepts(node.id, deployment, counts))
                    && let Err(refused) = placer.place_on(node.id, deployment, counts)
                    && one.id == transfer.id
                {
                    return Err(cannot_run(spec, node, &refused.reasons));
                }
            }
        }
    }
    Ok(())
}

fn cannot_run(spec: &Specification, node: &Node, reasons: &[RejectedNodes]) -> String {
    let (namespace, name, node, reasons) = (&spec.namespace, &spec.name, &node.name, messages::reasons(reasons));
    let step =
        if spec.placement.nodes.is_empty() { "correct this" } else { "apply its manifest with this node in placement.nodes" };
    format!("deployment '{namespace}/{name}' cannot run on node '{node}' ({reasons}); {step}, or choose another node")
}

/// The order of possible destinations, the best first.
pub fn destination_rank(state: &State, transfer: &Transfer) -> impl Ord + use<> {
    let arriving = || state.transfers().filter(|other| other.phase.is_open() && other.node == transfer.node);
    let group: BTreeSet<_> =
        transfer.volumes.iter().flat_map(|copy| state.volume_group(&transfer.namespace, &copy.name)).collect();
    let joins_group = arriving()
        .filter(|other| other.namespace == transfer.namespace)
        .flat_map(|other| &other.volumes)
        .any(|copy| group.contains(&copy.name));
    let users: BTreeSet<_> = state.transfer_users(transfer).map(|user| user.deployment.id).collect();
    // A member counts with its volume, because it may wait for a restore too, or return with more replicas.
    let present = state.volumes_in(&transfer.namespace).filter(|volume| volume.node == Some(transfer.node));
    let present = present.flat_map(|volume| state.volume_mounts(&volume.namespace, &volume.name)).map(|user| user.deployment.id);
    let expected = arriving().flat_map(|other| state.transfer_users(other)).map(|user| user.deployment.id);
    let replicas = present.chain(expected).filter(|id| users.contains(id)).count();
    (!joins_group, replicas, state.usage(transfer.node).instances as usize + arriving().count())
}

/// Whether a node can store volumes of this runtime.
pub fn has_runtime(node: &Node, runtime: RuntimeKind) -> bool {
    node.info.runtimes.iter().any(|report| report.kind == runtime && report.problem.is_none())
}

/// The queued transfers that may begin, the oldest first.
pub fn next_transfers(state: &State, now: Timestamp) -> Vec<&Arc<Transfer>> {
    let mut open: Vec<_> = state.transfers().filter(|one| one.phase.is_open() && one.work != TransferWork::Import).collect();
    open.retain(|one| one.phase != TransferPhase::Queued || !state.waits_for_upgrade(one));
    open.sort_by_key(|one| (one.phase == TransferPhase::Queued, one.created_at));
    let mut running: BTreeMap<(NodeId, bool), Vec<&Transfer>> = BTreeMap::new();
    open.retain(|one| {
        // Backups have places of their own, because a move can wait for hours, and a restore is urgent.
        let is_backup = one.kind() == TransferKind::Backup;
        let places = || one.source().into_iter().chain([one.node]).map(|node| (node, is_backup));
        let is_stalled = |other: &Transfer| other.phase != TransferPhase::Queued && other.updated_at + STALL_TIME <= now;
        let counts = |other: &&&Transfer| !is_backup || other.namespace == one.namespace || !is_stalled(other);
        let has_room =
            |all: &Vec<&Transfer>| all.len() < BACKUPS_PER_NODE && all.iter().filter(counts).count() < TRANSFERS_PER_NODE;
        let is_queued = one.phase == TransferPhase::Queued;
        let runs = !is_queued || places().all(|place| running.get(&place).is_none_or(has_room));
        places().filter(|_| runs).for_each(|place| running.entry(place).or_default().push(one));
        runs && is_queued
    });
    open
}

/// The next step for an ended transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CleanUp {
    /// Delete the incomplete volumes on this node.
    New(NodeId),
    /// Delete the moved volumes on this node.
    Old(NodeId),
    Forget,
}

/// None while the transfer runs, or while its record and its leftovers have to stay.
pub fn clean_up(state: &State, transfer: &Transfer, now: Timestamp) -> Option<CleanUp> {
    let age = now.since(transfer.ended_at?);
    let is_adopted = |copy: &VolumeCopy| {
        let left = if transfer.phase == TransferPhase::Succeeded { copy.old } else { Some(copy.new) };
        left.is_some_and(|id| state.volume(id).is_some())
    };
    if !transfer.has_leftovers || transfer.volumes.iter().any(is_adopted) || age >= GIVE_UP_TIME {
        let keep = if transfer.kind() == TransferKind::Backup { KEEP_BACKUP_RECORD } else { KEEP_TIME };
        let is_awaited = || transfer.keeps_lock && state.transfer_users(transfer).next().is_some();
        return (age >= keep && !is_awaited()).then_some(CleanUp::Forget);
    }
    let is_ready = |node: NodeId| state.node(node).is_some_and(|node| node.is_in_service());
    let Some(source) = transfer.source().filter(|_| transfer.phase == TransferPhase::Succeeded) else {
        return is_ready(transfer.node).then_some(CleanUp::New(transfer.node));
    };
    // The old copy is the last one if the node of the new one is gone. A user can also have adopted data that is stored by name.
    let mut current = transfer.volumes.iter().filter_map(|copy| state.volume_named(&transfer.namespace, &copy.name));
    let is_needed = |volume: &Arc<Volume>| {
        let is_in_doubt = volume.lineage.is_outdated || state.open_transfer(&volume.namespace, &volume.name).is_some();
        let has_named_data = !volume.stored_by_id || state.kept_by_name(source, &volume.namespace, &volume.name).is_some();
        has_named_data || !volume.node.is_some_and(is_ready) || is_in_doubt || state.may_lack_data(volume)
    };
    (age >= KEEP_TIME && is_ready(source) && !current.any(is_needed)).then_some(CleanUp::Old(source))
}
