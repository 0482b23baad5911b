//! Keeps the execute bit of local files that become configs.

use ring_api::client::{ApplyOptions, Client};
use ring_api::model::{ApplyOutcome, Manner};
use ring_types::DeploymentStatus;

use super::deployed::if_permitted;
use crate::commands::apply::loaded::{FullName, LoadedManifest};
use crate::commands::apply::release;
use crate::error::CliError;
use crate::output::print_note;

pub(super) fn set_all(loaded: &mut LoadedManifest) {
    set_where(loaded, |_| true);
}

fn set_where(loaded: &mut LoadedManifest, is_selected: impl Fn(&FullName) -> bool) {
    for (name, index) in loaded.local.programs.clone() {
        if let Some(mount) = loaded.mount_mut(&name, index) {
            mount.mode = is_selected(&name).then_some(0o755);
        }
    }
}

/// Sets the modes, unless they would be the only change. The mode alone must neither restart a working deployment nor repeat a job.
pub(super) async fn set(client: &Client, loaded: &mut LoadedManifest, options: &ApplyOptions) -> Result<(), CliError> {
    if loaded.local.programs.is_empty() {
        return Ok(());
    }
    let mut kept = Vec::new();
    for planned in release::plan(client, loaded, options).await?.deployments {
        let stays = planned.outcome == ApplyOutcome::Unchanged || planned.how == Some(Manner::Scale);
        let program = loaded.local.programs.iter().find(|(name, _)| stays && name.is(&planned.namespace, &planned.name));
        let (Some((name, _)), Some(id)) = (program, planned.current_id) else { continue };
        let current = if_permitted(client.deployment(id).await)?;
        if current.is_none_or(|one| one.is_ready() || one.status == DeploymentStatus::Completed) {
            print_note(&format!("the mounted files of {name} become executable with its next change, or with --force"));
            kept.push(name.clone());
        }
    }
    set_where(loaded, |name| !kept.contains(name));
    Ok(())
}
