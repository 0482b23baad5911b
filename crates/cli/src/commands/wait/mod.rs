//! Waits until deployments reach a goal or fail, even if control nodes fail in the meantime.

mod canaries;
mod goal;
mod indexes;
mod job_output;
mod old_instances;
mod progress;
mod release;
mod release_report;
mod released;
mod report;
mod request;
mod stall;
mod state;
mod text;
mod watcher;

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ring_api::client::{Client, ClientError};
use ring_api::model::{Cause, Deployment, ListedDeployment, Phase, Verdict};
use ring_api::query::DeploymentQuery;
use ring_types::{Condition, DeploymentId, DeploymentStatus, Kind, RuntimeKind, Span};
use tokio::time::{Instant, timeout};

pub(crate) use goal::Until;
pub(crate) use job_output::JobOutput;
pub(crate) use release::{ReleaseEnd, ReleaseWait};
pub(crate) use release_report::is_automatic_rollback;
pub(crate) use released::{may_change_result, needs_new_command};
pub(crate) use report::{SCALED_TO_ZERO, overtaken};
pub(crate) use request::{AttachedJob, Wait, WaitTarget};
pub(crate) use text::{exit_summary, explain, start_warnings, summary};

use canaries::CanaryWatcher;
use goal::{GoalState, check_goal};
use report::{Causes, WaitResult};
use state::WaitState;
use watcher::DeploymentWatcher;

use super::poll::MAX_OUTAGE;
use crate::error::CliError;
use crate::output::{Reply, print_note};
use crate::resolve::Named;

/// Maximum waiting time for a start without `--timeout`.
pub(super) const START_TIMEOUT: Duration = Duration::from_mins(5);
/// Maximum time for the remaining output of jobs after a stop. Other jobs may still write.
const STOP_OUTPUT_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum time for a request that only adds details. A node that does not answer must not delay the result.
const DETAIL_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of workers whose crash loop is shown with its output.
const MAX_SHOWN_CRASHES: usize = 3;

impl Wait<'_> {
    /// Waits for all deployments and returns them. The results of several deployments are printed as they arrive. The caller
    /// prints the result of a single one.
    ///
    /// # Errors
    /// [`CliError::WaitFailed`] with exit code 1, 7 or 124, [`CliError::Interrupted`] after Ctrl-C, or an error of the API.
    pub(crate) async fn run(&self, watched: Vec<WaitTarget>) -> Result<Vec<Deployment>, CliError> {
        self.run_with(watched, JobOutput::none()).await
    }

    /// Like [`Self::run`], but also prints the output of jobs.
    ///
    /// # Errors
    /// As [`Self::run`].
    pub(crate) async fn run_with(&self, watched: Vec<WaitTarget>, output: JobOutput) -> Result<Vec<Deployment>, CliError> {
        let (ended, failure) = self.observe(watched, output).await?;
        failure.map_or(Ok(ended), Err)
    }

    /// Like [`Self::run_with`], but returns the last known state of all deployments even if some of them failed.
    ///
    /// # Errors
    /// [`CliError::Interrupted`] after Ctrl-C, or an error of the API.
    pub(crate) async fn observe(
        &self,
        watched: Vec<WaitTarget>,
        output: JobOutput,
    ) -> Result<(Vec<Deployment>, Option<CliError>), CliError> {
        tokio::select! {
            result = self.run_to_end(watched, output) => result.map(|(ended, failure)| (ended.into_states(), failure)),
            _ = tokio::signal::ctrl_c() => Err(CliError::Interrupted),
        }
    }

    /// Prints the output of a job as if it ran in this terminal. The caller handles Ctrl-C.
    ///
    /// # Errors
    /// An error of the API.
    pub(crate) async fn attach(&self, job: &WaitTarget, runtime: RuntimeKind) -> Result<AttachedJob, CliError> {
        let (ended, failure) = self.run_to_end(vec![job.clone()], JobOutput::attach(self.client, job, runtime)).await?;
        Ok(AttachedJob { has_all_output: ended.has_all_output, state: ended.into_states().pop(), failure })
    }

    async fn run_to_end(&self, watched: Vec<WaitTarget>, output: JobOutput) -> Result<(WaitResult, Option<CliError>), CliError> {
        let ended = self.run_until(watched, output, None, pending()).await?;
        let failure = if ended.is_good() { None } else { Some(ended.failure(self).await) };
        Ok((ended, failure))
    }

    /// Waits until the goal, the time limit or `stop`. After the last two, the result has open deployments.
    ///
    /// For the members of a release, `release_is_open` says whether the leader still has to end it. Its deadlines then replace the
    /// default limit of the wait.
    async fn run_until(
        &self,
        watched: Vec<WaitTarget>,
        output: JobOutput,
        release_is_open: Option<&AtomicBool>,
        stop: impl Future<Output = Result<(), ClientError>>,
    ) -> Result<WaitResult, CliError> {
        let mut state = WaitState::new(watched, output, self.until);
        state.ended.causes = if release_is_open.is_some() { Causes::InError } else { Causes::InResultLines };
        let following = timeout(self.timeout.unwrap_or(Duration::MAX), self.follow(&mut state, release_is_open));
        let is_stopped = tokio::select! {
            result = following => result.unwrap_or(Ok(())).map(|()| false)?,
            result = stop => result.map(|()| true)?,
        };
        if !is_stopped {
            return Ok(state.into_result());
        }
        timeout(STOP_OUTPUT_TIMEOUT, state.output.finish(&BTreeSet::new(), &state.display)).await.unwrap_or(Ok(()))?;
        let followed = state.output.jobs().iter().copied().filter(|job| !state.output.expects_more(*job)).collect();
        Ok(WaitResult { followed, ..state.into_result() })
    }

    async fn follow(&self, state: &mut WaitState, release_is_open: Option<&AtomicBool>) -> Result<(), CliError> {
        let mut watcher = DeploymentWatcher::start(self.client, &state.open, self.until == Until::Done);
        let (mut canaries, mut last_answer) = (CanaryWatcher::default(), Instant::now());
        loop {
            let found = tokio::select! {
                Some(piece) = state.output.next() => {
                    state.output.print(&piece, &state.display)?;
                    state.print_due_results();
                    continue;
                }
                Some(found) = canaries.next() => {
                    state.record_canaries(found);
                    if state.canaries.all_await_promotion(&state.last) {
                        return state.finish_output().await;
                    }
                    continue;
                }
                found = watcher.next(&state.open) => found,
            };
            match found {
                Ok(found) => {
                    last_answer = Instant::now();
                    let found = self.judged(found).await;
                    state.stall.record(&found, last_answer);
                    state.canaries.record_dependents(&found);
                    state.old.clone_from(watcher.old_instances());
                    self.apply_update(found, state).await;
                    state.check_old_instances(last_answer);
                    if self.until == Until::Done {
                        canaries.start_if_needed(self.client, &state.last);
                    }
                }
                Err(error) if error.retryable() && last_answer.elapsed() < MAX_OUTAGE => {
                    state.display.show_problem(&error.to_string());
                }
                Err(error) => return Err(error.into()),
            }
            if state.open.is_empty() {
                return state.finish_output().await;
            }
            if state.is_rejected() {
                return Ok(());
            }
            if release_is_open.is_some_and(|is_open| is_open.load(Ordering::Relaxed)) {
                state.stall.reset(Instant::now());
            }
            if self.timeout.is_none() && self.until == Until::Done && state.stall.has_stalled(Instant::now()) {
                return Ok(());
            }
        }
    }

    /// Gives each deployment its verdict. A wait for the end shows only the replicas as ready that the verdict counts.
    async fn judged(&self, found: Vec<ListedDeployment>) -> Vec<(Deployment, Verdict)> {
        let mut judged = Vec::with_capacity(found.len());
        for ListedDeployment { mut deployment, verdict, .. } in found {
            let is_counting = |verdict: &Verdict| self.until == Until::Done && verdict.phase != Phase::Failed;
            if let Some(verdict) = verdict.filter(|verdict| deployment.kind == Kind::Worker && is_counting(verdict)) {
                deployment.ready_replicas = Some(verdict.proven);
            }
            let verdict = match verdict {
                Some(verdict) => verdict,
                None if self.until == Until::Done => released::complete_verdict(self.client, &deployment).await,
                None => released::verdict(&deployment),
            };
            judged.push((deployment, verdict));
        }
        judged
    }

    /// Moves finished deployments from the open ones to the results.
    async fn apply_update(&self, judged: Vec<(Deployment, Verdict)>, state: &mut WaitState) {
        let found: Vec<_> = judged.iter().map(|(deployment, _)| deployment.clone()).collect();
        state.print_steps(&found);
        let accepts_deletion = matches!(self.until, Until::Started | Until::Status(DeploymentStatus::Deleted));
        for (deployment, verdict) in &judged {
            match check_goal(self.until, deployment, *verdict) {
                GoalState::Failed if deployment.status == DeploymentStatus::Deleted => {
                    let target = (deployment.id, deployment.full_name());
                    let successor = self.successor(&target).await;
                    state.ended.successors.extend(successor.map(|id| (target.1, id)));
                    state.record_result(deployment, false, self.until);
                }
                GoalState::Failed => state.record_result(deployment, false, self.until),
                GoalState::Reached if state.has_lost_its_replicas(deployment, *verdict, self.until) => {
                    state.record_result(deployment, false, self.until);
                }
                GoalState::Reached if !state.old.contains_key(&deployment.id) => {
                    state.record_result(deployment, true, self.until);
                }
                GoalState::Reached | GoalState::Pending => self.explain_crash_loop(deployment, *verdict, state).await,
            }
        }
        let removed: Vec<_> = state.open.iter().filter(|(id, _)| !found.iter().any(|one| one.id == *id)).cloned().collect();
        for one in removed {
            if !accepts_deletion && let Some(id) = self.successor(&one).await {
                state.ended.successors.insert(one.1.clone(), id);
            }
            state.record_deletion(&one, accepts_deletion);
        }
        state.record_blocked_dependents(&judged, self.until);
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
    async fn explain_crash_loop(&self, worker: &Deployment, verdict: Verdict, state: &mut WaitState) {
        let awaits_restart = worker.restart_count > 0 && worker.conditions.contains(&Condition::BackingOff);
        let has_crashed = verdict.cause == Some(Cause::Crashing) && awaits_restart && goal::last_crash(worker).is_some();
        if self.until == Until::Done && has_crashed && state.crashed.len() < MAX_SHOWN_CRASHES && state.crashed.insert(worker.id)
        {
            let lines = timeout(DETAIL_TIMEOUT, text::last_lines(self.client, worker, None)).await.unwrap_or_default();
            let heading = (!lines.is_empty()).then(|| format!("{} has crashed, with this output:", worker.full_name()));
            for line in heading.into_iter().chain(lines.iter().map(|line| format!("  {line}"))) {
                state.display.suspend(|| print_note(&line));
            }
        }
    }
}

/// Waits until jobs have completed. With `logs`, their output is printed.
pub(crate) async fn wait_for_jobs(
    client: &Client,
    watched: Vec<WaitTarget>,
    logs: bool,
    timeout: Option<Span>,
) -> Result<Reply, CliError> {
    let output = if logs { JobOutput::follow(client, &watched) } else { JobOutput::none() };
    let wait = Wait { client, until: Until::Done, timeout: timeout.map(Span::duration) };
    let done = wait.run_with(watched, output).await?;
    Ok(done.iter().fold(Reply::default(), |reply, job| reply.note(format!("deployment {} {}", job.full_name(), summary(job)))))
}
