//! Transfers, backup targets and the status of volumes as the API shows them.

use ring_api::model;
use ring_planner::backups::Backups;
use ring_state::{BackupTarget, State, Transfer, TransferWork, Volume};
use ring_types::{NodeId, Timestamp};

/// A node that has left the cluster has only its id.
pub(crate) fn node_name(state: &State, node: NodeId) -> String {
    state.node(node).map_or_else(|| node.to_string(), |node| node.name.to_string())
}

pub(crate) fn transfer(state: &State, stored: &Transfer) -> model::Transfer {
    let (mut view, node) = (model::Transfer::new(stored.id, stored.kind(), stored.created_at), node_name(state, stored.node));
    (view.from, view.to, view.backup) = match &stored.work {
        TransferWork::Move { source, .. } => (node_name(state, *source), node, None),
        TransferWork::Import => (String::new(), node, None),
        TransferWork::Backup { policy, .. } => (node, policy.target.clone(), stored.stored.clone()),
        TransferWork::Restore { target, backup, .. } => (target.to_string(), node, Some(backup.clone())),
    };
    view.namespace = stored.namespace.to_string();
    view.volumes = stored.volumes.iter().map(|copy| copy.name.to_string()).collect();
    (view.bytes, view.total_bytes, view.message) =
        (stored.progress.bytes, stored.progress.total, stored.progress.message.clone());
    view.kept_as = stored.kept_as.as_ref().map(ToString::to_string);
    (view.phase, view.stopped_at, view.ended_at) = (stored.phase, stored.stopped_at, stored.ended_at);
    view
}

/// `has_data` is the answer of the node. A new host can continue as a node, without its disk.
pub(crate) fn volume_status(state: &State, volume: &Volume, has_data: Option<bool>, now: Timestamp) -> model::VolumeStatus {
    let mut view = model::VolumeStatus::default();
    (view.namespace, view.name) = (volume.namespace.to_string(), volume.name.to_string());
    view.used = volume.used;
    view.backup = Backups::of_volume(state, volume).map(|backups| backup_status(state, &backups, now));
    if volume.used && !state.is_replaced(volume) {
        view.lost = has_data == Some(false) || volume.node.is_some_and(|node| state.is_lost_or_removed(node));
        view.unconfirmed = !view.lost && has_data.is_none();
    }
    view.backup_mode = state.backup_policy(&volume.namespace, &volume.name).map(|(_, policy)| policy.mode);
    view.transfer = state.open_transfer(&volume.namespace, &volume.name).map(|open| transfer(state, open));
    view
}

pub(crate) fn backup_target(state: &State, target: &BackupTarget, now: Timestamp) -> model::BackupTarget {
    let mut view = model::BackupTarget::default();
    (view.name, view.location, view.created_at) = (target.name.to_string(), target.location.to_string(), target.created_at);
    (view.suspended, view.snapshot_pending) = (target.suspended, target.snapshot_requested.is_some());
    view.snapshots = Backups::of_cluster(target).map(|backups| backup_status(state, &backups, now));
    view
}

fn backup_status(state: &State, backups: &Backups<'_>, now: Timestamp) -> model::BackupStatus {
    let mut view = model::BackupStatus::default();
    (view.target, view.schedule) = (backups.target.to_owned(), backups.schedule.as_ref().map(|schedule| schedule.cron.clone()));
    (view.late, view.problem) = (backups.is_late(now), backups.problem(state, now));
    if let Some(record) = backups.record {
        (view.last_success_at, view.last_attempt_at) = (record.success_at, record.attempt_at);
        view.error = Some(record.error.clone()).filter(|error| !error.is_empty());
    }
    view
}
