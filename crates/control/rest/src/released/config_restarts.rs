//! Restarts the workers of a manifest with `on_change: rollout` below cluster version 5, whose apply does not do it. The leader
//! would restart them later, so a client that waited for the earlier version would report its result instead.

use ring_api::manifest::{DeploymentEntry, Manifest};
use ring_api::model::{Applied, ApplyOutcome};
use ring_planner::outdated_workers;
use ring_state::{Command, ReplaceDeployment, State};
use ring_types::{DeploymentId, Feature};

use crate::App;
use crate::commit::RequestContext;
use crate::error::Result;

const AFTER_UPDATE: &str = "a mounted config has changed during an update, so ring restarts the worker after that update; to wait \
                            for the restart, apply the manifest again when the update has ended";

/// Puts the new versions into the reply. `after` contains the manifest.
pub(crate) async fn restart(
    app: &App,
    request: &RequestContext,
    (manifest, after): (&Manifest, &State),
    applied: &mut [Applied],
) -> Result<()> {
    let follows = |entry: &DeploymentEntry| entry.spec.volumes.iter().any(|mount| mount.rollout_on_change);
    if after.has(Feature::RestartInApply) || !manifest.deployments.iter().any(follows) {
        return Ok(());
    }
    for id in outdated_workers(after).into_iter().filter(|id| applied.iter().any(|one| one.id == *id)) {
        let restart = RequestContext::new(request.derive_id(&format!("restart/{id}")), request.1.clone());
        let successor = DeploymentId(restart.derive_id("successor").0);
        let command =
            Command::RestartDeployment(ReplaceDeployment { id, successor, rollout_deadline: Some(app.rollout_deadline) });
        // A refusal means that the leader or another request was faster.
        if let Err(error) = app.commit(&restart, command).await
            && !error.is_rejected_by_log()
        {
            return Err(error);
        }
    }
    let state = app.store.read().await?;
    for (entry, one) in manifest.deployments.iter().zip(applied).filter(|(entry, _)| follows(entry)) {
        // A version with another specification comes from another request.
        let current = state.deployment_named(&entry.spec.namespace, &entry.spec.name);
        let Some(current) = current.filter(|current| *current.spec == entry.spec) else { continue };
        if current.id != one.id {
            (one.id, one.outcome) = (current.id, ApplyOutcome::Updated);
        }
        if current.is_rolling_out() && state.has_old_files(current) {
            one.warnings.push(AFTER_UPDATE.to_owned());
        }
    }
    Ok(())
}
