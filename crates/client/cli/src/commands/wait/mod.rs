//! Waits until deployments reach a goal or fail, even if control nodes fail in the meantime. One loop serves all waits, with and
//! without a release. `explain/` has their texts.

pub(super) mod canaries;
pub(super) mod goal;
pub(super) mod old_instances;
pub(super) mod release;
pub(super) mod request;
pub(super) mod result;
pub(super) mod stall;
mod state;
mod update;
mod watcher;

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::OptionFuture;
use ring_api::client::Client;
use ring_api::model::{Deployment, Release};
use ring_types::{ReleaseStatus, RuntimeKind, Span};
use tokio::time::{Instant, timeout};

pub(crate) use goal::Until;
pub(crate) use release::is_automatic_rollback;
pub(crate) use request::{ReleaseId, Wait, WaitEnd, WaitTarget};

use canaries::CanaryWatcher;
use release::{ReleaseWatcher, expects_rollback, open_members};
use result::{Causes, WaitResult};
use state::WaitState;
use watcher::DeploymentWatcher;

use super::explain::{release as report, summary};
use super::job_output::JobOutput;
use super::poll::MAX_OUTAGE;
use crate::error::CliError;
use crate::output::{Reply, print_note};
use crate::resolve::Named;
use crate::rows::release_title;

/// Maximum waiting time for a start without `--timeout`.
pub(super) const START_TIMEOUT: Duration = Duration::from_mins(5);
/// Maximum time for the remaining output of jobs after the bad end of their release. Other jobs may still write.
const STOP_OUTPUT_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum time between the failure of a member and the reaction of the leader. It covers an election.
const REACTION_TIMEOUT: Duration = Duration::from_secs(30);

impl Wait<'_> {
    /// Waits for all deployments and returns them. The results of several deployments are printed as they arrive. The caller
    /// prints the result of a single one.
    ///
    /// # Errors
    /// [`CliError::WaitFailed`] with exit code 1, 7 or 124, [`CliError::Interrupted`] after Ctrl-C, or an error of the API.
    pub(crate) async fn run(&self, watched: Vec<WaitTarget>) -> Result<Vec<Deployment>, CliError> {
        self.observe(watched, JobOutput::none(), None).await?.into_result()
    }

    /// Like [`Self::observe`], for the members that can still change.
    pub(crate) async fn run_release(&self, release: &Release) -> Result<WaitEnd, CliError> {
        let id = ReleaseId::new(&release.namespace, &release.name, release.number);
        self.observe(open_members(self.client, release).await?, JobOutput::none(), Some(id)).await
    }

    /// Prints the output of a job as if it ran in this terminal. The caller handles Ctrl-C.
    pub(crate) async fn attach(&self, job: &WaitTarget, runtime: RuntimeKind) -> Result<WaitEnd, CliError> {
        let output = JobOutput::attach(self.client, job, runtime);
        Ok(Box::pin(self.judge(vec![job.clone()], output, None, Instant::now())).await?.0)
    }

    /// Waits for these deployments and for their release. After its failure, it also waits for the automatic rollback.
    ///
    /// # Errors
    /// [`CliError::Interrupted`] after Ctrl-C, or an error of the API. Neither hides a failure that is already known.
    pub(crate) async fn observe(
        &self,
        watched: Vec<WaitTarget>,
        output: JobOutput,
        release: Option<ReleaseId>,
    ) -> Result<WaitEnd, CliError> {
        let start = Instant::now();
        let (mut end, history) = interruptible(Box::pin(self.judge(watched, output, release, start))).await?;
        let Some(failed) = end.release.as_ref().filter(|release| expects_rollback(release)) else { return Ok(end) };
        // The failure and its rollback are one log entry. Without a rollback, the message of the release has the reason.
        end.rollback = history.into_iter().find(|one| is_automatic_rollback(one, failed));
        let lines = match &mut end.rollback {
            Some(rollback) => interruptible(Box::pin(self.follow_rollback(failed, rollback, start))).await,
            None => Ok(vec!["ring has started no rollback".to_owned()]),
        };
        if let Some(CliError::WaitFailed { details, .. }) = &mut end.failure {
            details.extend(lines.unwrap_or_else(|error| vec![format!("the end of the automatic rollback is unknown: {error}")]));
        }
        Ok(end)
    }

    /// Returns the lines about the end of the automatic rollback, and stores its last known state.
    async fn follow_rollback(&self, failed: &Release, rollback: &mut Release, start: Instant) -> Result<Vec<String>, CliError> {
        let target = rollback.rollback_to.unwrap_or_default();
        print_note(&format!("{} failed, so release {} returns to release {target}", release_title(failed), rollback.number));
        let (id, members) =
            (ReleaseId::new(&failed.namespace, &failed.name, rollback.number), open_members(self.client, rollback));
        let (end, history) = self.judge(members.await?, JobOutput::none(), Some(id), start).await?;
        let mut lines = report::rollback_lines(rollback, end.failure.as_ref());
        // A later release may need the added deployments.
        if history.iter().all(|one| one.number <= rollback.number) {
            lines.extend(report::kept_line(self.client, failed, rollback).await);
            lines.extend(report::new_secrets_line(self.client, failed).await);
        }
        if let Some(last) = end.release {
            *rollback = last;
        }
        Ok(lines)
    }

    /// Runs the loop until the time limit that counts from `start`. Also returns the last known history of the release.
    async fn judge(
        &self,
        watched: Vec<WaitTarget>,
        output: JobOutput,
        release: Option<ReleaseId>,
        start: Instant,
    ) -> Result<(WaitEnd, Vec<Release>), CliError> {
        let mut state = WaitState::new(watched, output, self.until);
        let mut release = release.map(|id| ReleaseWatcher::start(self.client, id));
        state.ended.causes = if release.is_some() { Causes::InError } else { Causes::InResultLines };
        let limit = self.timeout.map_or(Duration::MAX, |limit| limit.saturating_sub(start.elapsed()));
        let ended = timeout(limit, async {
            self.follow(&mut state, release.as_mut()).await?;
            // The leader has already made this check for a release.
            if self.reopen_crashed(&mut state, release.is_none()).await { self.follow(&mut state, None).await } else { Ok(()) }
        })
        .await;
        if let Some(release) = release.as_mut().filter(|_| ended.is_err()) {
            // The leader can have decided since the last answer.
            release.refresh(self.client);
            release.next().await.transpose()?;
        }
        ended.unwrap_or(Ok(()))?;
        let result = state.into_result();
        let failure = match &release {
            Some(release) => self.release_failure(release, &result).await,
            None if result.is_good() => None,
            None => Some(result.failure(self).await),
        };
        let last = release.as_ref().and_then(ReleaseWatcher::release).cloned();
        let has_all_output = result.has_all_output;
        let end = WaitEnd { deployments: result.into_states(), release: last, rollback: None, failure, has_all_output };
        Ok((end, release.and_then(|release| release.history).unwrap_or_default()))
    }

    async fn release_failure(&self, watcher: &ReleaseWatcher, members: &WaitResult) -> Option<CliError> {
        let (ReleaseId { namespace, name, number }, history) = (&watcher.id, watcher.history.as_deref().unwrap_or_default());
        match watcher.release() {
            None => Some(report::forgotten(&format!("{namespace}/{name}"), *number)),
            Some(release) if watcher.has_ended_badly() => Some(report::bad_end(self.client, release, history, members).await),
            // A newer release can replace the members in the entry that records this success.
            Some(release) if release.status == ReleaseStatus::Succeeded && history.iter().any(|one| one.number > *number) => None,
            Some(release) if !members.is_good() => Some(report::with_next_step(members.failure(self).await, release)),
            Some(release) => watcher.is_progressing().then(|| report::unfinished(release)),
        }
    }

    async fn follow(&self, state: &mut WaitState, mut release: Option<&mut ReleaseWatcher>) -> Result<(), CliError> {
        let watch = |open: &[WaitTarget]| DeploymentWatcher::start(self.client, open, self.until == Until::Done);
        let (mut watcher, mut canaries) = (watch(&state.open), CanaryWatcher::default());
        // `settled`: since when no member can advance without the leader or a user.
        let (mut last_answer, mut settled) = (Instant::now(), None);
        loop {
            let is_settled = state.open.is_empty() || state.canaries.all_await_promotion(&state.last);
            if is_settled != settled.is_some() {
                settled = is_settled.then(Instant::now);
                if let Some(release) = release.as_mut() {
                    release.refresh(self.client);
                }
            }
            if let Some(end) = self.end(state, release.as_deref(), settled) {
                return end.finish(state).await;
            }
            let answer = tokio::select! {
                Some(piece) = state.output.next() => {
                    state.output.print(piece, &state.display).await?;
                    state.print_due_results();
                    continue;
                }
                Some(found) = canaries.next() => {
                    state.record_canaries(found);
                    continue;
                }
                Some(Some(answer)) = OptionFuture::from(release.as_mut().map(|release| release.next())) => answer.map(|()| None),
                found = watcher.next(&state.open), if !state.open.is_empty() => found.map(Some),
            };
            match answer {
                Ok(Some(mut found)) => {
                    self.count_proven(&mut found);
                    state.stall.record(&found, Instant::now());
                    state.canaries.record_dependents(&found);
                    state.old.clone_from(watcher.old_instances());
                    self.apply_update(found, state).await;
                    state.check_old_instances(Instant::now());
                    if self.until == Until::Done {
                        canaries.start_if_needed(self.client, &state.last);
                    }
                }
                Ok(None) if release.as_ref().is_some_and(|one| state.follow_successors(one.members(), one.is_progressing())) => {
                    watcher = watch(&state.open);
                }
                Ok(None) => {}
                Err(error) if error.retryable() && last_answer.elapsed() < MAX_OUTAGE => {
                    state.display.show_problem(&error.to_string());
                    continue;
                }
                Err(error) => return Err(error.into()),
            }
            last_answer = Instant::now();
        }
    }

    /// None while the wait continues.
    fn end(&self, state: &mut WaitState, release: Option<&ReleaseWatcher>, settled: Option<Instant>) -> Option<End> {
        let now = Instant::now();
        let is_open = release.is_some_and(ReleaseWatcher::is_progressing);
        // The deadlines of the leader replace the default limit.
        if is_open && settled.is_none() {
            state.stall.reset(now);
        }
        // The leader stores the status after the last change of a member, so the client can be ahead of it.
        let awaits_status =
            |since: Instant| is_open && state.open.is_empty() && (!state.has_failure() || now < since + REACTION_TIMEOUT);
        if release.is_some_and(ReleaseWatcher::has_ended_badly) && settled.is_none() {
            Some(End::Stopped)
        } else if settled.is_some_and(|since| !awaits_status(since)) && release.is_none_or(|release| release.is_fresh) {
            Some(End::Settled)
        } else {
            let has_stalled = self.timeout.is_none() && self.until == Until::Done && state.stall.has_stalled(now);
            (state.is_rejected() || has_stalled).then_some(End::GivenUp)
        }
    }
}

/// The way in which the loop has ended. It decides how long the output of jobs can still arrive.
enum End {
    Settled,
    /// The release has ended without success, while members were open.
    Stopped,
    GivenUp,
}

impl End {
    async fn finish(self, state: &mut WaitState) -> Result<(), CliError> {
        match self {
            Self::Settled => state.finish_output().await,
            Self::Stopped => {
                state.is_stopped = true;
                timeout(STOP_OUTPUT_TIMEOUT, state.output.finish(&BTreeSet::new(), &state.display)).await.unwrap_or(Ok(()))
            }
            Self::GivenUp => Ok(()),
        }
    }
}

async fn interruptible<T>(work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    tokio::select! {
        result = work => result,
        _ = tokio::signal::ctrl_c() => Err(CliError::Interrupted),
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
    let done = wait.observe(watched, output, None).await?.into_result()?;
    // The wait has printed the results of several jobs.
    let [job] = &done[..] else { return Ok(Reply::default()) };
    Ok(Reply::default().note(format!("deployment {} {}", job.full_name(), summary(job))))
}
