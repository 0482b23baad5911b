//! Finds workers that must restart because one of their configs changed.
//!
//! The records and events of a deployment show whether the restart already happened. So no leader repeats or omits it.

use ring_state::{Config, Deployment, EventKind, State};
use ring_types::{DeploymentId, Kind, Name, Timestamp, VolumeKind};

/// Returns the workers to restart now, ordered by id.
pub fn outdated_workers(state: &State) -> Vec<DeploymentId> {
    state.deployments().filter(|deployment| is_outdated(state, deployment)).map(|deployment| deployment.id).collect()
}

fn is_outdated(state: &State, deployment: &Deployment) -> bool {
    let worker = deployment.spec.kind == Kind::Worker && !deployment.deleting && !deployment.has_failed_rollout();
    let Some(changed) = last_change(state, deployment).filter(|_| worker) else { return false };
    // A rollout in progress has priority. The new version is checked after the rollout.
    let updating = deployment.is_rolling_out() || state.child_of(deployment).is_some();
    let older = || state.instances_of(deployment.id).any(|i| i.state.is_live() && i.created_at < changed);
    !updating && older() && !was_restarted(state, deployment, changed)
}

/// Returns the time of the last config change that requires a restart.
fn last_change(state: &State, deployment: &Deployment) -> Option<Timestamp> {
    let mounts = deployment.spec.volumes.iter().filter(|v| v.kind == VolumeKind::Config && v.rollout_on_change);
    let names =
        mounts.filter(|volume| deployment.follows_config(&volume.source)).filter_map(|volume| Name::new(&volume.source).ok());
    let configs = names.filter_map(|name| state.config_named(&deployment.spec.namespace, &name));
    configs.map(|config: &std::sync::Arc<Config>| config.updated_at).max()
}

/// Returns true if a new version was created after the change. If this version failed, another restart would fail too.
fn was_restarted(state: &State, deployment: &Deployment, since: Timestamp) -> bool {
    let mut named = state.deployments_named(&deployment.spec.namespace, &deployment.spec.name);
    let is_start = |kind: EventKind| kind == EventKind::RolloutStarted;
    named.any(|other| other.created_at >= since) || state.events(deployment.id).any(|e| is_start(e.kind) && e.at >= since)
}
