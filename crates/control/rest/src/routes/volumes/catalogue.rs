//! Reads the list of the backups of a volume from its target, and selects from it.

use std::time::Duration;

use ring_api::errors::ErrorCode;
use ring_api::model::Backup;
use ring_planner::backups::Backups;
use ring_state::{BackupTarget, Node, State};
use ring_types::{BackupOrigin, NodeId, StoredBackup};

use super::lookup::{VolumeName, cluster, node, unsuitable};
use crate::App;
use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::view::transfer::node_name;

/// Below the timeout of all requests, so that the error can name the target.
const LIST_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct Listed<'a> {
    volume: &'a VolumeName,
    pub(super) target: &'a BackupTarget,
    /// The node that has read the target.
    pub(super) reader: NodeId,
    /// The oldest first.
    pub(super) backups: Vec<StoredBackup>,
}

impl Listed<'_> {
    /// Finds a backup by the beginning of its id, or the newest one.
    pub(super) fn select(&self, state: &State, id: Option<&str>) -> Result<&StoredBackup> {
        // An unset variable in a script must not select the only backup.
        let mut found = self.backups.iter().rev().filter(|one| id.is_none_or(|id| !id.is_empty() && one.id.starts_with(id)));
        let problem = match (found.next(), found.next(), id) {
            (Some(one), None, _) | (Some(one), _, None) => return Ok(one),
            (None, _, None) => "no backup".to_owned(),
            (None, _, Some(id)) => format!("no backup '{id}'"),
            (Some(_), Some(_), Some(id)) => format!("several backups that begin with '{id}'"),
        };
        let (VolumeName(namespace, name), node) = (self.volume, node_name(state, self.reader));
        let place = format!("target '{}', as node '{node}' sees it", self.target.name);
        let message = format!("volume '{namespace}/{name}' has {problem} in {place}; see `ring backup list {namespace}/{name}`");
        Err(ApiError::new(ErrorCode::ObjectNotFound, message))
    }

    pub(super) fn is_earlier(&self, state: &State, backup: &StoredBackup) -> bool {
        let volume = state.volume_named(&self.volume.0, &self.volume.1);
        // The volume of an old snapshot does not know the data that has followed it.
        let is_known = |since: Option<_>| backup.content().is_none() || since.is_some_and(|since| backup.time < since);
        volume.is_none_or(|volume| volume.lineage.content != backup.content() && is_known(volume.lineage.since))
    }

    pub(super) fn view(&self, state: &State, stored: &StoredBackup) -> Backup {
        let mut backup = Backup::default();
        (backup.mode, backup.target) = (stored.tag("mode"), self.target.name.to_string());
        (backup.id, backup.created_at, backup.size_bytes) = (stored.id.clone(), stored.time, stored.bytes);
        (backup.content, backup.earlier) = (stored.tag(StoredBackup::CONTENT), self.is_earlier(state, stored));
        backup.manual = stored.origin() == Some(BackupOrigin::Manual);
        backup
    }

    /// For a caller with limited namespaces, older backups belong to a deleted namespace with the same name.
    pub(super) fn is_visible(&self, caller: &Caller, state: &State, backup: &StoredBackup) -> bool {
        caller.require_all_namespaces().is_ok()
            || state.namespace(&self.volume.0).is_some_and(|own| own.created_at <= backup.time)
    }
}

pub(super) fn select_target<'a>(
    state: &'a State,
    VolumeName(namespace, name): &VolumeName,
    requested: Option<&str>,
) -> Result<&'a BackupTarget> {
    let own = state.volume_named(namespace, name).and_then(|volume| Backups::of_volume(state, volume));
    if let Some(target) = requested.or(own.as_ref().map(|own| own.target.as_str())) {
        return Ok(state.existing_target(target)?);
    }
    let mut all = state.backup_targets();
    match (all.next(), all.next()) {
        (Some(only), None) => Ok(only),
        (None, _) => Err(unsuitable("the cluster has no backup target; create one with `ring backup target create`".to_owned())),
        _ => Err(unsuitable(format!(
            "volume '{namespace}/{name}' has no backup policy and no known backup, and the cluster has several targets; add --target"
        ))),
    }
}

/// Lists the backups that the caller may use.
pub(super) async fn list<'a>(
    app: &App,
    caller: &Caller,
    state: &State,
    volume: &'a VolumeName,
    target: &'a BackupTarget,
    requested: Option<&str>,
) -> Result<Listed<'a>> {
    let listed = list_all(app, state, volume, target, requested).await?;
    let backups = listed.backups.iter().filter(|backup| listed.is_visible(caller, state, backup)).cloned().collect();
    Ok(Listed { backups, ..listed })
}

pub(super) async fn list_all<'a>(
    app: &App,
    state: &State,
    volume @ VolumeName(namespace, name): &'a VolumeName,
    target: &'a BackupTarget,
    requested: Option<&str>,
) -> Result<Listed<'a>> {
    let failed =
        |cause: &str| unsuitable(format!("cannot read the backups of '{namespace}/{name}' in target '{}': {cause}", target.name));
    let own = state.volume_named(namespace, name).and_then(|volume| volume.node);
    let can_read = |node: &Node| node.is_in_service();
    // After the restore of a cluster, its former nodes still count as ready for a moment.
    let best = state.nodes().filter(|node| can_read(node)).max_by_key(|node| (own == Some(node.id), node.status_since));
    let reader = match requested {
        Some(requested) => node(state, requested)?,
        None => best.map(|node| node.id).ok_or_else(|| failed("no current agent is ready; see `ring node list`"))?,
    };
    let cluster = cluster(app);
    let listing = Box::pin(cluster.list_backups(reader, target.name.as_str(), namespace, name));
    let listed = tokio::time::timeout(LIST_TIMEOUT, listing)
        .await
        .map_err(|_| failed(&format!("{} does not answer; check that it is running and reachable", target.location)))?;
    let backups = listed.map_err(|cause| failed(&cause))?;
    Ok(Listed { volume, target, reader, backups })
}
