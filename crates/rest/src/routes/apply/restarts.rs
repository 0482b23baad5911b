//! Names the versions that a changed config creates. The leader restarts a worker with `on_change: rollout` shortly after the
//! commit, so a client that waited for the earlier version would report its result instead.

use std::time::Duration;

use ring_api::manifest::{ParsedDeployment, ParsedManifest};
use ring_api::model::{Applied, ApplyOutcome};
use ring_dispatcher::Topic;
use ring_planner::outdated_workers;
use tokio::time::timeout;

use crate::App;

/// The leader checks the configs every second. Without a leader, the reply keeps the earlier version.
const LONGEST_WAIT: Duration = Duration::from_secs(5);

/// Requires that this control node has applied the manifest.
pub(super) async fn follow(app: &App, manifest: &ParsedManifest, applied: &mut [Applied]) {
    let follows = |entry: &ParsedDeployment| entry.spec.volumes.iter().any(|mount| mount.rollout_on_change);
    let workers: Vec<_> = manifest.deployments.iter().zip(applied).filter(|(entry, _)| follows(entry)).collect();
    if workers.is_empty() {
        return;
    }
    let ids: Vec<_> = workers.iter().map(|(_, one)| one.id).collect();
    let mut changes = app.notifier.subscribe([Topic::AllDeployments]);
    let is_due = || outdated_workers(&app.store.local_state()).iter().any(|id| ids.contains(id));
    let _ = timeout(LONGEST_WAIT, async { while is_due() && changes.next().await.is_some() {} }).await;

    let state = app.store.local_state();
    for (entry, one) in workers {
        // A version with another specification comes from another request.
        let current = state.deployment_named(&entry.spec.namespace, &entry.spec.name);
        if let Some(restart) = current.filter(|current| current.id != one.id && *current.spec == entry.spec) {
            (one.id, one.outcome) = (restart.id, ApplyOutcome::Updated);
        }
    }
}
