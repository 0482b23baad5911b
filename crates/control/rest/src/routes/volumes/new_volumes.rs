//! Finds the earlier data of a volume that would start empty: backups, and copies that a restored cluster does not know.

use std::time::Duration;

use futures::future::join_all;
use ring_api::model::WarningKind;
use ring_state::{BackupTarget, State};
use ring_types::{BackupMode, ClusterIncarnation, Consequence, ConsequenceKind, Name, Specification, VolumeDriver};
use tokio::time::timeout;

use super::catalogue::list_all;
use super::lookup::VolumeName;
use super::restores::Copies;
use super::warnings::local_mounts;
use crate::App;
use crate::auth::Caller;
use crate::routes::outlook::Findings;
use crate::view::transfer::node_name;

/// An apply must also work while a target is down.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The number of new volumes of one deployment whose backups are searched.
const MAX_VOLUMES: usize = 16;

/// Why an empty start is doubtful.
struct Doubt {
    volume: String,
    cause: String,
    next_step: String,
    /// No user of this cluster has deleted the data.
    is_loss: bool,
}

/// Checks the volumes of `spec` that have no data yet.
pub(crate) async fn check(app: &App, caller: &Caller, state: &State, spec: &Specification) -> Findings {
    let is_new = |name: &Name| {
        let has_no_data =
            state.volume_named(&spec.namespace, name).is_none_or(|one| !one.used && one.driver == VolumeDriver::Local);
        has_no_data && state.open_transfer(&spec.namespace, name).is_none()
    };
    let new: Vec<_> = local_mounts(spec).filter(|(_, name)| is_new(name)).take(MAX_VOLUMES).collect();
    let volume = |name: &Name| VolumeName(spec.namespace.clone(), name.clone());
    let copies: Vec<_> = new.iter().filter(|_| is_restored(state)).map(|(_, name)| on_hosts(app, state, volume(name))).collect();
    let mut backups = Vec::new();
    for (mount, name) in &new {
        for target in state.backup_targets() {
            let is_own = mount.backup.as_ref().is_some_and(|own| own.target == target.name.as_str());
            backups.push(in_target(app, caller, state, (volume(name), &**target, is_own)));
        }
    }
    let (copies, backups) = tokio::join!(join_all(copies), join_all(backups));
    let mut found = Findings::default();
    for Doubt { volume, cause, next_step, is_loss } in copies.into_iter().chain(backups).flatten() {
        if is_loss {
            let loss = format!("the volume would start empty, {cause}");
            found.consequences.push(Consequence::new(ConsequenceKind::StartsEmpty, volume, loss, next_step));
        } else {
            found.warnings.add(WarningKind::Data, [format!("volume '{volume}' starts empty, {cause}; {next_step}")]);
        }
    }
    found
}

fn is_restored(state: &State) -> bool {
    state.incarnation() != ClusterIncarnation::FIRST
}

async fn on_hosts(app: &App, state: &State, volume: VolumeName) -> Option<Doubt> {
    let copies = Copies::find(app, state, &volume).await.found;
    let (node, mark) = copies.into_iter().find(|(_, mark)| mark.replaced_by.is_none() && state.volume(mark.id).is_none())?;
    let (volume, id) = (format!("{}/{}", volume.0, volume.1), mark.id.to_string());
    let cause = format!("although node '{}' has a copy", node_name(state, node));
    Some(Doubt { next_step: format!("get it with `ring volume adopt {volume} --copy {id:.8}`"), volume, cause, is_loss: true })
}

async fn in_target(
    app: &App,
    caller: &Caller,
    state: &State,
    (names, target, has_policy): (VolumeName, &BackupTarget, bool),
) -> Option<Doubt> {
    let (volume, place) = (format!("{}/{}", names.0, names.1), &target.name);
    let Ok(Ok(listed)) = timeout(TIMEOUT, list_all(app, state, &names, target, None)).await else {
        let cause = format!("and target '{place}' does not say whether it has backups");
        let (next_step, is_loss) = (format!("see `ring backup list {volume}`"), is_restored(state));
        return (is_loss || has_policy).then_some(Doubt { volume, cause, next_step, is_loss });
    };
    let newest = listed.backups.last()?;
    // This cluster has written a later backup itself, so it has also seen the deletion of that volume.
    let is_loss = newest.time < state.began_at() || target.suspended;
    let to = if newest.tag("mode") == Some(BackupMode::Dump) { format!(" --to {}-dump", names.1) } else { String::new() };
    let next_step = format!("get it with `ring volume restore {volume} --target {place} --backup {:.8}{to}`", newest.id);
    let cause = format!("although it has a backup of {}", newest.time.whole_seconds());
    (is_loss || listed.is_visible(caller, state, newest)).then_some(Doubt { volume, cause, next_step, is_loss })
}
