//! Waits until deployments reach a goal or fail, even if control nodes fail in the meantime.

mod canaries;
mod dependencies;
mod goal;
mod indexes;
mod job_output;
mod old_instances;
mod progress;
mod release;
mod release_report;
mod report;
mod request;
mod stall;
mod text;
mod watcher;

use std::collections::{BTreeSet, VecDeque};
use std::future::pending;
use std::mem::take;
use std::time::Duration;

use ring_api::client::{Client, ClientError};
use ring_api::model::{Canary, Deployment};
use ring_types::{DeploymentId, DeploymentStatus, RuntimeKind, Span};
use tokio::time::{Instant, timeout};

pub(crate) use dependencies::may_change_result;
pub(crate) use goal::{Until, needs_new_command};
pub(crate) use job_output::JobOutput;
pub(crate) use release::{ReleaseEnd, ReleaseWait};
pub(crate) use release_report::is_automatic_rollback;
pub(crate) use request::{AttachedJob, Wait, WaitTarget};
pub(crate) use text::{exit_summary, explain, start_warnings, summary};

use canaries::{Canaries, CanaryWatcher};
use goal::{GoalState, check_goal, has_own_cause, has_start_problem};
use old_instances::{OldByWorker, StopTimer};
use progress::ProgressLog;
use report::{Causes, WaitResult};
use stall::StallDetector;
use watcher::DeploymentWatcher;

use super::poll::MAX_OUTAGE;
use crate::error::CliError;
use crate::output::{ProgressDisplay, Reply, print_note, print_warning};
use crate::resolve::Named;
use crate::rows::{canary_step, error_rates};
use crate::time;

/// Maximum waiting time for a start without `--timeout`.
pub(super) const START_TIMEOUT: Duration = Duration::from_mins(5);
/// Maximum time for the remaining output of jobs after a stop. Other jobs may still write.
const STOP_OUTPUT_TIMEOUT: Duration = Duration::from_secs(3);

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
        let ended = self.run_until(watched, output, Causes::InResultLines, pending()).await?;
        let failure = if ended.is_good() { None } else { Some(ended.failure(self).await) };
        Ok((ended, failure))
    }

    /// Waits until the goal, the time limit or `stop`. After the last two, the result has open deployments.
    async fn run_until(
        &self,
        watched: Vec<WaitTarget>,
        output: JobOutput,
        causes: Causes,
        stop: impl Future<Output = Result<(), ClientError>>,
    ) -> Result<WaitResult, CliError> {
        let mut state = WaitState::new(watched, output, self.until);
        state.ended.causes = causes;
        let following = timeout(self.timeout.unwrap_or(Duration::MAX), self.follow(&mut state));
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

    async fn follow(&self, state: &mut WaitState) -> Result<(), CliError> {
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
                    state.stall.record(&found, last_answer);
                    state.old.clone_from(watcher.old_instances());
                    self.apply_update(found, state).await?;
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
            if self.timeout.is_none() && self.until == Until::Done && state.stall.has_stalled(Instant::now()) {
                return Ok(());
            }
        }
    }

    /// Moves finished deployments from the open ones to the results.
    async fn apply_update(&self, found: Vec<Deployment>, state: &mut WaitState) -> Result<(), CliError> {
        state.print_steps(&found);
        for deployment in &found {
            let goal_state = match check_goal(self.until, deployment) {
                GoalState::Pending if self.until == Until::Done && dependencies::reports_failed_dependency(deployment) => {
                    let failed = dependencies::has_failed_dependency(self.client, deployment).await.unwrap_or(false);
                    if failed { GoalState::Failed } else { GoalState::Pending }
                }
                GoalState::Reached if state.old.contains_key(&deployment.id) => GoalState::Pending,
                goal_state => goal_state,
            };
            if goal_state != GoalState::Pending {
                state.record_result(deployment, goal_state == GoalState::Reached, self.until);
            }
        }
        if self.until == Until::Started {
            state.record_blocked_dependents(&found);
        }
        let removed: Vec<_> = state.open.iter().filter(|(id, _)| !found.iter().any(|one| one.id == *id)).cloned().collect();
        let is_fine = matches!(self.until, Until::Started | Until::Status(DeploymentStatus::Deleted));
        for one in removed {
            state.record_deletion(&one, is_fine);
        }
        state.print_due_results();
        state.update_display(found);
        Ok(())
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

/// A job whose dependency has failed ends the wait too, but its output has no end.
fn has_ended(job: &Deployment) -> bool {
    matches!(job.status, DeploymentStatus::Completed | DeploymentStatus::Failed)
}

/// The line about the end of one deployment.
struct ResultLine {
    /// A job that has ended. Its output precedes the line.
    after_output_of: Option<DeploymentId>,
    text: String,
    is_success: bool,
}

struct WaitState {
    /// Total number of deployments.
    total: usize,
    open: Vec<WaitTarget>,
    /// The last known state of the open deployments.
    last: Vec<Deployment>,
    old: OldByWorker,
    stop_timer: StopTimer,
    canaries: Canaries,
    ended: WaitResult,
    display: ProgressDisplay,
    stall: StallDetector,
    output: JobOutput,
    /// The status of a job can arrive before its last output. Later results wait too, so that a dependent follows its dependency.
    unprinted: VecDeque<ResultLine>,
    log: ProgressLog,
}

/// Ctrl-C cancels the future of a wait, so only a destructor can print the remaining results in every case.
impl Drop for WaitState {
    fn drop(&mut self) {
        for line in &self.unprinted {
            self.display.print_result(&line.text, line.is_success);
        }
    }
}

impl WaitState {
    fn new(watched: Vec<WaitTarget>, output: JobOutput, until: Until) -> Self {
        Self {
            total: watched.len(),
            log: ProgressLog::new(watched.len(), until == Until::Done),
            open: watched,
            last: Vec::new(),
            old: OldByWorker::new(),
            stop_timer: StopTimer::default(),
            canaries: Canaries::default(),
            ended: WaitResult::default(),
            display: ProgressDisplay::start(),
            stall: StallDetector::start(Instant::now()),
            output,
            unprinted: VecDeque::new(),
        }
    }

    /// Prints the remaining output of the jobs that have ended or were deleted.
    async fn finish_output(&mut self) -> Result<(), CliError> {
        let waiting = self.ended.failed.iter().filter(|job| !has_ended(job)).map(|job| job.id);
        let ongoing = self.open.iter().map(|(id, _)| *id).chain(waiting).collect();
        self.output.finish(&ongoing, &self.display).await
    }

    /// Shows the canaries. An observation counts as progress, so the default time limit does not end it.
    fn record_canaries(&mut self, found: Vec<Canary>) {
        self.canaries.record(found);
        let now = Instant::now();
        if self.last.iter().any(|one| self.canaries.lets_time_pass(one, time::now())) {
            self.stall.reset(now);
        }
        if self.display.is_visible() {
            self.redraw();
        } else {
            for line in self.canaries.lines(&self.last, now) {
                print_note(&line);
            }
        }
    }

    /// Warns about old instances that do not stop.
    fn check_old_instances(&mut self, now: Instant) {
        for warning in self.stop_timer.record(&self.last, &self.old, now) {
            self.display.suspend(|| print_warning(&warning));
        }
        if self.stop_timer.is_in_time() {
            self.stall.reset(now);
        }
    }

    fn print_due_results(&mut self) {
        let is_due = |line: &&ResultLine| line.after_output_of.is_none_or(|job| !self.output.expects_more(job));
        let due = self.unprinted.iter().take_while(is_due).count();
        self.unprinted.drain(..due).for_each(|line| self.display.print_result(&line.text, line.is_success));
    }

    fn into_result(mut self) -> WaitResult {
        let ended = self.ended.reached.iter().chain(&self.ended.failed);
        for job in ended.filter(|job| has_ended(job) && self.output.expects_more(job.id)) {
            let warning = format!("the output may be incomplete; show all with: ring logs {}", job.full_name());
            self.display.suspend(|| print_warning(&warning));
        }
        self.ended.has_all_output = self.output.is_complete();
        let (open, last, old) = (take(&mut self.open), take(&mut self.last), take(&mut self.old));
        let (canaries, followed) = (take(&mut self.canaries), self.output.jobs().clone());
        WaitResult { total: self.total, open, last, old, canaries, followed, ..take(&mut self.ended) }
    }

    fn record_result(&mut self, deployment: &Deployment, well: bool, until: Until) {
        self.open.retain(|(id, _)| *id != deployment.id);
        // Without --wait, a start is reported on a terminal only; a failed start is always explained.
        let is_running = !has_start_problem(deployment) && !deployment.is_scheduled();
        let should_print = if until == Until::Started { self.display.is_visible() && is_running } else { self.total > 1 };
        if should_print {
            let omits_cause = self.ended.causes == Causes::InError && has_own_cause(deployment);
            let result = if omits_cause { deployment.status.to_string() } else { summary(deployment) };
            let text = format!("deployment {} {result}", deployment.full_name());
            self.unprinted.push_back(ResultLine {
                after_output_of: has_ended(deployment).then_some(deployment.id),
                text,
                is_success: well,
            });
        }
        let list = if well { &mut self.ended.reached } else { &mut self.ended.failed };
        list.push(deployment.clone());
    }

    /// Ends the wait for the direct and indirect dependents of deployments that cannot start.
    fn record_blocked_dependents(&mut self, found: &[Deployment]) {
        let is_blocked = |state: &Self, one: &Deployment| {
            state.open.iter().any(|(id, _)| *id == one.id) && dependencies::waits_for_problem(one, &state.ended.reached)
        };
        while let Some(blocked) = found.iter().find(|one| is_blocked(self, one)) {
            self.record_result(blocked, true, Until::Started);
        }
    }

    fn record_deletion(&mut self, one: &WaitTarget, is_fine: bool) {
        self.open.retain(|(id, _)| *id != one.0);
        if self.total > 1 {
            let text = format!("deployment {} deleted", one.1);
            self.unprinted.push_back(ResultLine { after_output_of: None, text, is_success: is_fine });
        }
        if !is_fine {
            self.ended.deleted.push(one.1.clone());
        }
    }

    /// Prints the steps of workers, unless a terminal shows their rows.
    fn print_steps(&mut self, found: &[Deployment]) {
        if !self.display.is_visible() {
            for line in self.log.instance_lines(found, &self.old) {
                print_note(&line);
            }
        }
    }

    /// Shows the open deployments on a terminal. Elsewhere, prints the changes of their status.
    fn update_display(&mut self, found: Vec<Deployment>) {
        self.last = found.into_iter().filter(|one| self.open.iter().any(|(id, _)| *id == one.id)).collect();
        self.redraw();
        if !self.display.is_visible() && !self.is_rejected() {
            for line in self.log.status_lines(&self.last, &self.old) {
                print_note(&line);
            }
        }
    }

    fn redraw(&mut self) {
        let width = self.open.iter().map(|(_, name)| name.chars().count()).max().unwrap_or(0);
        for deployment in &self.last {
            if !self.output.is_attached() || deployment.status != DeploymentStatus::Running {
                let old = self.old.get(&deployment.id).map_or(0, |left| left.count);
                self.display.add_row(text::row(deployment, old, width));
            }
            if let Some(canary) = self.canaries.of(deployment) {
                for text in [format!("canary {}", canary_step(canary))].into_iter().chain(error_rates(canary)) {
                    self.display.add_row(format!("  {text}"));
                }
            }
        }
        self.display.redraw();
    }

    /// Whether no node can run the job of `ring run`. Its user expects an immediate start.
    fn is_rejected(&self) -> bool {
        self.output.is_attached() && self.last.iter().any(|job| job.placement_blocked)
    }
}
