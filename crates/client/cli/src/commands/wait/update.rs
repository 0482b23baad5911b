//! Applies a new state of the watched deployments to a wait.

use std::time::Duration;

use ring_api::model::{Cause, Deployment, Phase};
use ring_api::query::DeploymentQuery;
use ring_types::{Condition, DeploymentId, DeploymentStatus, Kind};
use tokio::time::timeout;

use super::goal::{self, GoalState, Until, check_goal};
use super::request::{Wait, WaitTarget};
use super::state::WaitState;
use super::watcher::DeploymentWatcher;
use crate::commands::explain::deployment::last_lines;
use crate::output::{print_note, print_warning};
use crate::resolve::Named;

/// Maximum time for a request that only adds details. A node that does not answer must not delay the result.
const DETAIL_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of workers whose crash loop is shown with its output.
const MAX_SHOWN_CRASHES: usize = 3;

impl Wait<'_> {
    /// A wait for the end shows only the replicas as ready that the verdict counts.
    pub(super) fn count_proven(&self, found: &mut [Deployment]) {
        for one in found {
            if self.until == Until::Done && one.kind == Kind::Worker && one.verdict.phase != Phase::Failed {
                one.ready_replicas = one.verdict.proven;
            }
        }
    }

    /// Warns about workers that have crashed while the wait continued for others. With `reopens`, those that do not work at
    /// present become open again. Returns whether there are any.
    pub(super) async fn reopen_crashed(&self, state: &mut WaitState, reopens: bool) -> bool {
        let earlier = state.ended.reached.split_last().map_or(&[][..], |(_, earlier)| earlier);
        let workers: Vec<_> =
            earlier.iter().filter(|one| one.kind == Kind::Worker).map(|one| (one.id, one.full_name())).collect();
        if self.until != Until::Done || workers.is_empty() || state.has_failure() || !state.open.is_empty() {
            return false;
        }
        let mut watcher = DeploymentWatcher::start(self.client, &workers, false);
        let Ok(Ok(found)) = timeout(DETAIL_TIMEOUT, watcher.next(&workers)).await else { return false };
        for deployment in found {
            let (id, name) = (deployment.id, deployment.full_name());
            let verdict = deployment.verdict;
            let is_down = verdict.phase != Phase::Done && matches!(verdict.cause, Some(Cause::Crashing | Cause::Unhealthy));
            let has_restarted =
                state.ended.reached.iter().any(|old| old.id == id && old.restart_count < deployment.restart_count);
            if is_down || has_restarted {
                let warning = format!("{name} has failed since it was ready\nhint: show its output with: ring logs {name}");
                state.display.suspend(|| print_warning(&warning));
            }
            if is_down && reopens {
                state.ended.reached.retain(|old| old.id != id);
                state.open.push((id, name));
            }
        }
        !state.open.is_empty()
    }

    /// Moves finished deployments from the open ones to the results.
    pub(super) async fn apply_update(&self, found: Vec<Deployment>, state: &mut WaitState) {
        state.print_steps(&found);
        state.print_pulls(&found);
        let accepts_deletion = matches!(self.until, Until::Started | Until::Status(DeploymentStatus::Deleted));
        for deployment in &found {
            match check_goal(self.until, deployment) {
                GoalState::Failed if deployment.status == DeploymentStatus::Deleted => {
                    let target = (deployment.id, deployment.full_name());
                    let successor = self.successor(&target).await;
                    state.ended.successors.extend(successor.map(|id| (target.1, id)));
                    state.record_result(deployment, false, self.until);
                }
                GoalState::Failed => state.record_result(deployment, false, self.until),
                GoalState::Reached if state.has_lost_its_replicas(deployment, self.until) => {
                    state.record_result(deployment, false, self.until);
                }
                GoalState::Reached if !state.old.contains_key(&deployment.id) => {
                    state.record_result(deployment, true, self.until);
                }
                GoalState::Reached | GoalState::Pending => self.explain_crash_loop(deployment, state).await,
            }
        }
        let removed: Vec<_> = state.open.iter().filter(|(id, _)| !found.iter().any(|one| one.id == *id)).cloned().collect();
        for one in removed {
            if !accepts_deletion && let Some(id) = self.successor(&one).await {
                state.ended.successors.insert(one.1.clone(), id);
            }
            state.record_deletion(&one, accepts_deletion);
        }
        state.record_blocked_dependents(&found, self.until);
        state.print_due_results();
        state.update_display(found);
    }

    /// The version that now has the name of a deleted one.
    async fn successor(&self, (id, full_name): &WaitTarget) -> Option<DeploymentId> {
        let (namespace, name) = full_name.split_once('/')?;
        let query = DeploymentQuery { namespaces: vec![namespace.to_owned()], name: Some(name.to_owned()), ..Default::default() };
        let versions = timeout(DETAIL_TIMEOUT, self.client.deployments(&query)).await.ok()?.ok()?;
        versions.iter().find(|one| one.stands() && one.id != *id && one.name == name).map(|one| one.id)
    }

    /// ring restarts a crashed worker for minutes before the wait ends, so the user gets its output at the second crash.
    /// A worker that fails for good at that point has its output in the error.
    async fn explain_crash_loop(&self, worker: &Deployment, state: &mut WaitState) {
        let awaits_restart = worker.restart_count > 0 && worker.conditions.contains(&Condition::BackingOff);
        let has_crashed = worker.verdict.cause == Some(Cause::Crashing) && awaits_restart && goal::last_crash(worker).is_some();
        if self.until == Until::Done && has_crashed && state.crashed.len() < MAX_SHOWN_CRASHES && state.crashed.insert(worker.id)
        {
            let lines = timeout(DETAIL_TIMEOUT, last_lines(self.client, worker, None)).await.unwrap_or_default();
            let heading = (!lines.is_empty()).then(|| format!("{} has crashed, with this output:", worker.full_name()));
            for line in heading.into_iter().chain(lines.iter().map(|line| format!("  {line}"))) {
                state.display.suspend(|| print_note(&line));
            }
        }
    }
}
