//! Waits for a release. Its members give the progress, but only the status that the leader has stored is a success.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ring_api::client::{Client, ClientError};
use ring_api::model::{Deployment, Release};
use ring_api::query::DeploymentQuery;
use ring_types::{DeploymentStatus, Kind, OnReleaseFailure, ReleaseStatus};
use tokio::time::{Instant, sleep, timeout};

use super::goal::Until;
use super::job_output::JobOutput;
use super::release_report::{self, is_automatic_rollback};
use super::report::WaitResult;
use super::request::{Wait, WaitTarget};
use super::stall::STALL_TIMEOUT;
use crate::commands::poll::{MAX_OUTAGE, MAX_PAUSE, PAUSE};
use crate::error::{CliError, Exit};
use crate::output::print_note;
use crate::resolve::Named;
use crate::rows::release_title;

/// Maximum time between the failure of a member and the reaction of the leader. It covers an election.
const REACTION_TIMEOUT: Duration = Duration::from_secs(30);

/// The result of a wait for a release.
#[derive(Default)]
pub(crate) struct ReleaseEnd {
    /// The last known state of the members.
    pub(crate) deployments: Vec<Deployment>,
    /// `None` if the history no longer has the release.
    pub(crate) release: Option<Release>,
    /// The release that `on_failure: rollback` has started.
    pub(crate) rollback: Option<Release>,
    pub(crate) failure: Option<CliError>,
}

/// A wait for one release.
#[derive(Clone)]
pub(crate) struct ReleaseWait<'a> {
    client: &'a Client,
    namespace: String,
    name: String,
    number: u64,
    /// One limit for the release and its automatic rollback. `None`: no limit while there is progress.
    timeout: Option<Duration>,
    start: Instant,
}

impl<'a> ReleaseWait<'a> {
    pub(crate) fn start(client: &'a Client, (namespace, name): (&str, &str), number: u64, timeout: Option<Duration>) -> Self {
        Self { client, namespace: namespace.to_owned(), name: name.to_owned(), number, timeout, start: Instant::now() }
    }

    /// Like [`Self::run`], for the members that can still change.
    pub(crate) async fn run_for_members(&self, release: &Release) -> Result<ReleaseEnd, CliError> {
        self.run(self.open_members(release).await?, JobOutput::none()).await
    }

    /// Waits for these members and for the end of the release. After a failure, it also waits for the automatic rollback.
    ///
    /// # Errors
    /// [`CliError::Interrupted`] after Ctrl-C, or an error of the API. Neither hides a failure that is already known.
    pub(crate) async fn run(&self, watched: Vec<WaitTarget>, output: JobOutput) -> Result<ReleaseEnd, CliError> {
        let mut end = interruptible(Box::pin(self.judge(watched, output))).await?;
        let Some(failed) = end.release.as_ref().filter(|release| expects_rollback(release)) else { return Ok(end) };
        let outcome = interruptible(Box::pin(self.follow_rollback(failed, &mut end.rollback))).await;
        if let Some(CliError::WaitFailed { details, .. }) = &mut end.failure {
            details
                .extend(outcome.unwrap_or_else(|error| vec![format!("the end of the automatic rollback is unknown: {error}")]));
        }
        Ok(end)
    }

    /// Waits for the members, unless the release ends without success.
    async fn follow_members(&self, mut watched: Vec<WaitTarget>, mut output: JobOutput) -> Result<WaitResult, CliError> {
        loop {
            let members = Wait { client: self.client, until: Until::Done, timeout: self.remaining() };
            let is_open = AtomicBool::new(true);
            let has_bad_end = |history: &[Release]| {
                is_open.store(self.status(history) == Some(ReleaseStatus::Progressing), Ordering::Relaxed);
                has_ended_badly(self.status(history))
            };
            let bad_end = async { self.read_until(Duration::MAX, has_bad_end).await.map(drop) };
            let result = members.run_until(watched.clone(), output, Some(&is_open), bad_end).await?;
            if result.exit() != Exit::General {
                return Ok(result);
            }
            // A restart gives a member a new id, and the release then waits for that version.
            let history = self.read().await?;
            let release = history.iter().find(|one| one.number == self.number && !has_ended_badly(Some(one.status)));
            let Some(release) = release else { return Ok(result) };
            let current = self.open_members(release).await?;
            if !has_successors(&watched, &current, &result) {
                return Ok(result);
            }
            (watched, output) = (current, JobOutput::none());
        }
    }

    async fn judge(&self, watched: Vec<WaitTarget>, output: JobOutput) -> Result<ReleaseEnd, CliError> {
        let result = self.follow_members(watched, output).await?;
        let has_ended = |history: &[Release]| self.status(history) != Some(ReleaseStatus::Progressing);
        let history = self.read_until(self.time_for_status(&result), has_ended).await?;
        let release = history.iter().find(|one| one.number == self.number).cloned();
        // Messages name the limit of the user, not its rest.
        let wait = Wait { client: self.client, until: Until::Done, timeout: self.timeout };
        let failure = match &release {
            None => Some(release_report::forgotten(&format!("{}/{}", self.namespace, self.name), self.number)),
            Some(release) if has_ended_badly(Some(release.status)) => {
                Some(release_report::bad_end(self.client, release, &history, &result).await)
            }
            // A newer release can replace the members in the entry that records this success.
            Some(release)
                if release.status == ReleaseStatus::Succeeded && history.iter().any(|one| one.number > release.number) =>
            {
                None
            }
            Some(release) if !result.is_good() => Some(release_report::with_next_step(result.failure(&wait).await, release)),
            Some(release) if release.status == ReleaseStatus::Progressing => Some(release_report::unfinished(release)),
            Some(_) => None,
        };
        Ok(ReleaseEnd { deployments: result.into_states(), release, rollback: None, failure })
    }

    /// The leader stores the status after the last change of a member, so the client can be ahead of it.
    fn time_for_status(&self, members: &WaitResult) -> Duration {
        match members.exit() {
            _ if members.is_good() => self.remaining().unwrap_or(STALL_TIMEOUT),
            Exit::General => self.remaining().unwrap_or(REACTION_TIMEOUT).min(REACTION_TIMEOUT),
            _ => Duration::ZERO,
        }
    }

    /// Returns the lines about the end of the automatic rollback, and stores its last known state.
    async fn follow_rollback(&self, failed: &Release, last: &mut Option<Release>) -> Result<Vec<String>, CliError> {
        // The failure and its rollback are one log entry.
        let history = self.read().await?;
        let Some(rollback) = history.iter().find(|one| is_automatic_rollback(one, failed)) else {
            // The message of the release has the reason.
            return Ok(vec!["ring has started no rollback".to_owned()]);
        };
        *last = Some(rollback.clone());
        let target = rollback.rollback_to.unwrap_or_default();
        print_note(&format!("{} failed, so release {} returns to release {target}", release_title(failed), rollback.number));
        let wait = Self { number: rollback.number, ..self.clone() };
        let end = wait.judge(wait.open_members(rollback).await?, JobOutput::none()).await?;
        let mut lines = release_report::rollback_lines(rollback, end.failure.as_ref());
        *last = end.release.or(last.take());
        let kept = self.kept_members(failed, rollback).await;
        lines.extend(kept.map_or_else(
            |error| Some(format!("deployments that release {} has added may still run: {error}", failed.number)),
            |names| release_report::kept_line(failed, &names),
        ));
        Ok(lines)
    }

    /// The workers and scheduled jobs that only the failed release has. A rollback deletes none of them.
    async fn kept_members(&self, failed: &Release, rollback: &Release) -> Result<Vec<String>, ClientError> {
        let added = failed.members.iter().filter(|member| rollback.members.iter().all(|other| other.name != member.name));
        let added: Vec<_> = added.filter_map(|member| member.id).collect();
        // A later release may need these deployments.
        if added.is_empty() || self.read().await?.iter().any(|one| one.number > rollback.number) {
            return Ok(Vec::new());
        }
        let is_kept =
            |one: &&Deployment| added.contains(&one.id) && one.stands() && (one.kind == Kind::Worker || one.is_scheduled());
        Ok(self.deployments().await?.iter().filter(is_kept).map(Deployment::full_name).collect())
    }

    async fn deployments(&self) -> Result<Vec<Deployment>, ClientError> {
        self.client.deployments(&DeploymentQuery { namespaces: vec![self.namespace.clone()], ..DeploymentQuery::default() }).await
    }

    /// Omits stopped workers and finished jobs. The status of the release tells whether they are a failure.
    async fn open_members(&self, release: &Release) -> Result<Vec<WaitTarget>, ClientError> {
        let is_open = |one: &&Deployment| {
            let has_finished =
                one.kind == Kind::Job && matches!(one.status, DeploymentStatus::Completed | DeploymentStatus::Failed);
            // The replacement of a member after the success is no failure of this release.
            let is_replaced = release.status == ReleaseStatus::Succeeded && !one.stands();
            release.members.iter().any(|member| member.id == Some(one.id)) && !has_finished && !is_replaced && !one.is_stopped()
        };
        Ok(self.deployments().await?.iter().filter(is_open).map(|one| (one.id, one.full_name())).collect())
    }

    /// Reads the history at least once, and returns its last state. Outages are tolerated.
    async fn read_until(&self, limit: Duration, is_done: impl Fn(&[Release]) -> bool) -> Result<Vec<Release>, ClientError> {
        let (start, mut pause) = (Instant::now(), PAUSE);
        let mut history = self.read().await?;
        while !is_done(&history) {
            let next = async {
                sleep(pause).await;
                self.read().await
            };
            let Ok(found) = timeout(limit.saturating_sub(start.elapsed()), next).await else { break };
            (history, pause) = (found?, (pause * 2).min(MAX_PAUSE));
        }
        Ok(history)
    }

    async fn read(&self) -> Result<Vec<Release>, ClientError> {
        let start = Instant::now();
        loop {
            match self.client.releases(Some(&self.namespace), Some(&self.name)).await {
                Err(error) if error.retryable() && start.elapsed() < MAX_OUTAGE && self.remaining() != Some(Duration::ZERO) => {
                    sleep(MAX_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    fn status(&self, history: &[Release]) -> Option<ReleaseStatus> {
        history.iter().find(|one| one.number == self.number).map(|one| one.status)
    }

    fn remaining(&self) -> Option<Duration> {
        self.timeout.map(|limit| limit.saturating_sub(self.start.elapsed()))
    }
}

/// `None` stands for a release that the history no longer has.
const fn has_ended_badly(status: Option<ReleaseStatus>) -> bool {
    !matches!(status, Some(ReleaseStatus::Progressing | ReleaseStatus::Succeeded))
}

/// Whether another version exists for each watched one that has failed or was deleted.
fn has_successors(watched: &[WaitTarget], current: &[WaitTarget], result: &WaitResult) -> bool {
    let is_lost = |(id, name): &&WaitTarget| result.deleted.contains(name) || result.failed.iter().any(|one| one.id == *id);
    watched.iter().filter(is_lost).all(|(id, name)| current.iter().any(|(other, same)| other != id && same == name))
}

/// A failed rollback starts no other one.
fn expects_rollback(release: &Release) -> bool {
    release.status == ReleaseStatus::Failed && release.on_failure == OnReleaseFailure::Rollback && release.rollback_to.is_none()
}

async fn interruptible<T>(work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    tokio::select! {
        result = work => result,
        _ = tokio::signal::ctrl_c() => Err(CliError::Interrupted),
    }
}
