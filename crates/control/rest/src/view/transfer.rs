//! Transfers, backup targets and the status of volumes as the API shows them.

use ring_api::model;
use ring_planner::backups::Backups;
use ring_state::{BackupTarget, State, Transfer, TransferWork, Volume};
use ring_types::{BackupPolicy, NodeId, Span, Specification, Timestamp, TransferPhase};

const IDLE_PROBLEM: Span = Span::seconds(24 * 3600);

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
        TransferWork::Adopt { .. } => (node.clone(), node, None),
    };
    view.namespace = stored.namespace.to_string();
    view.volumes = stored.volumes.iter().map(|copy| copy.name.to_string()).collect();
    (view.bytes, view.total_bytes, view.message) =
        (stored.progress.bytes, stored.progress.total, stored.progress.message.clone());
    view.kept_as = stored.kept_as.as_ref().map(ToString::to_string);
    let kept = stored.kept_as.as_ref().and_then(|name| state.volume_named(&stored.namespace, name)?.node);
    view.kept_is_lost = kept.is_some_and(|node| state.is_lost_or_removed(node));
    if stored.is_unverified && stored.phase == TransferPhase::Succeeded {
        BackupPolicy::UNVERIFIED_DUMP.clone_into(&mut view.message);
    }
    (view.phase, view.stopped_at, view.ended_at) = (stored.phase, stored.stopped_at, stored.ended_at);
    view
}

/// `has_data` is the answer of the node. A new host can continue as a node, without its disk.
pub(crate) fn volume_status(state: &State, volume: &Volume, has_data: Option<bool>, now: Timestamp) -> model::VolumeStatus {
    let mut view = model::VolumeStatus::default();
    (view.namespace, view.name) = (volume.namespace.to_string(), volume.name.to_string());
    view.used = volume.used;
    view.backup = Backups::of_volume(state, volume).map(|backups| backup_status(state, &backups, now));
    if let Some(backup) = &mut view.backup {
        let has_policy = state.backup_policy(&volume.namespace, &volume.name).is_some();
        backup.retention_shortens_at =
            volume.retention.as_ref().and_then(|one| one.pending_until).filter(|at| has_policy && now < *at);
        backup.unverified &= has_policy;
        // Nothing repeats the failed backup of a volume without users, so its problem would stay for good.
        let is_idle = state.deployments_mounting(volume).next().is_none()
            && backup.last_attempt_at.is_some_and(|at| at + IDLE_PROBLEM < now);
        backup.problem.take_if(|_| is_idle && volume.backups.as_ref().is_some_and(|record| !record.is_damaged));
    }
    if volume.used && !state.is_replaced(volume) {
        view.outdated = volume.lineage.is_outdated;
        let is_lost = has_data == Some(false) || volume.node.is_some_and(|node| state.is_lost_or_removed(node));
        (view.lost, view.unconfirmed) = (is_lost && !view.outdated, !is_lost && !view.outdated && has_data.is_none());
        view.problem = data_problem(state, volume, &view, has_data);
    }
    view.backup_mode = state.policy_in_effect(volume).map(|(policy, _)| policy.mode);
    view.transfer = state.open_transfer(&volume.namespace, &volume.name).map(|open| transfer(state, open));
    view
}

fn data_problem(state: &State, volume: &Volume, view: &model::VolumeStatus, has_data: Option<bool>) -> Option<String> {
    let (name, node) = (format!("{}/{}", volume.namespace, volume.name), volume.node?);
    let (is_node_lost, node) =
        (state.is_lost_or_removed(node), state.last_node_name(node).map_or_else(|| node.to_string(), ToString::to_string));
    let cause = if view.outdated {
        return Some(format!("a later copy has replaced this one; run `ring volume adopt {name}`"));
    } else if is_node_lost {
        format!("its node '{node}' is lost")
    } else if view.lost {
        format!("node '{node}' cannot find its data")
    } else if has_data.is_none() && state.may_lack_data(volume) {
        format!("node '{node}' cannot find data of its deployment")
    } else {
        return None;
    };
    // With `backup: none`, the program has its own copies, or needs none. An empty start also gives up the other lost volumes.
    let wants_none = |spec: &Specification| spec.volumes.iter().filter(|mount| mount.holds_data()).all(|mount| mount.no_backup);
    let mut users = state.volume_users(&volume.namespace, &volume.name);
    let without_backup =
        users.find(|user| user.is_current() && wants_none(&user.deployment.spec)).filter(|_| volume.backups.is_none());
    let way_out = match without_backup {
        Some(user) => format!("ring start {}/{} --empty", volume.namespace, user.deployment.spec.name),
        None => "ring volume restore --lost".to_owned(),
    };
    Some(format!("{cause}; bring the data back, or run `{way_out}`"))
}

pub(crate) fn backup_target(state: &State, target: &BackupTarget, now: Timestamp) -> model::BackupTarget {
    let mut view = model::BackupTarget::default();
    (view.name, view.location, view.created_at) = (target.name.to_string(), target.location.to_string(), target.created_at);
    (view.suspended, view.snapshot_pending) = (target.suspended, target.snapshot_requested.is_some());
    view.drill = state.drill().is_some();
    view.snapshots = Backups::of_cluster(target).map(|backups| backup_status(state, &backups, now));
    view
}

fn backup_status(state: &State, backups: &Backups<'_>, now: Timestamp) -> model::BackupStatus {
    let mut view = model::BackupStatus::default();
    (view.target, view.schedule) = (backups.target.clone(), backups.schedule.as_ref().map(|schedule| schedule.cron.clone()));
    (view.late, view.problem) = (backups.is_late(now), backups.problem(state, now));
    view.incomplete = backups.omitted.is_some();
    if let Some(record) = backups.record {
        (view.last_success_at, view.last_attempt_at) = (record.success_at, record.attempt_at);
        view.unverified = record.is_unverified;
        view.error = Some(record.error.clone()).filter(|error| !error.is_empty());
    }
    view
}
