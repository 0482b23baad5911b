//! The state of a running wait, and its output.

use std::collections::{BTreeSet, VecDeque};
use std::mem::take;

use ring_api::model::{Canary, Cause, Deployment, Phase};
use ring_types::{DeploymentId, DeploymentStatus};
use tokio::time::Instant;

use super::canaries::Canaries;
use super::goal::{Until, has_own_cause, has_start_problem, waits_for_problem};
use super::old_instances::{OldByWorker, StopTimer};
use super::request::WaitTarget;
use super::result::{Causes, WaitResult};
use super::stall::StallDetector;
use crate::commands::explain::deployment::{row, summary};
use crate::commands::explain::progress::ProgressLog;
use crate::commands::job_output::JobOutput;
use crate::error::CliError;
use crate::output::{ProgressDisplay, print_note, print_warning};
use crate::resolve::Named;
use crate::rows::{canary_step, error_rates};
use crate::time;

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

pub(crate) struct WaitState {
    /// Total number of deployments.
    total: usize,
    pub(crate) open: Vec<WaitTarget>,
    /// All versions that were watched.
    seen: BTreeSet<DeploymentId>,
    /// The last known state of the open deployments.
    pub(crate) last: Vec<Deployment>,
    pub(crate) old: OldByWorker,
    stop_timer: StopTimer,
    pub(crate) canaries: Canaries,
    pub(crate) ended: WaitResult,
    pub(crate) display: ProgressDisplay,
    pub(crate) stall: StallDetector,
    pub(crate) output: JobOutput,
    /// The status of a job can arrive before its last output. Later results wait too, so that a dependent follows its dependency.
    unprinted: VecDeque<ResultLine>,
    log: ProgressLog,
    /// Workers whose output after a crash is already shown.
    pub(crate) crashed: BTreeSet<DeploymentId>,
    /// The wait has ended before the output of some jobs, so the error has to show it.
    pub(crate) is_stopped: bool,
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
    pub(crate) fn new(watched: Vec<WaitTarget>, output: JobOutput, until: Until) -> Self {
        Self {
            total: watched.len(),
            log: ProgressLog::new(watched.len(), until == Until::Done),
            seen: watched.iter().map(|(id, _)| *id).collect(),
            open: watched,
            last: Vec::new(),
            old: OldByWorker::new(),
            stop_timer: StopTimer::default(),
            canaries: Canaries::default(),
            ended: WaitResult::default(),
            display: if output.hides_progress { ProgressDisplay::hidden() } else { ProgressDisplay::start() },
            stall: StallDetector::start(Instant::now()),
            output,
            unprinted: VecDeque::new(),
            crashed: BTreeSet::new(),
            is_stopped: false,
        }
    }

    /// Prints the remaining output of the jobs that have ended or were deleted.
    pub(crate) async fn finish_output(&mut self) -> Result<(), CliError> {
        let waiting = self.ended.failed.iter().filter(|job| !has_ended(job)).map(|job| job.id);
        let ongoing = self.open.iter().map(|(id, _)| *id).chain(waiting).collect();
        self.output.finish(&ongoing, &self.display).await
    }

    /// Shows the canaries. An observation counts as progress, so the default time limit does not end it.
    pub(crate) fn record_canaries(&mut self, found: Vec<Canary>) {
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
    pub(crate) fn check_old_instances(&mut self, now: Instant) {
        for warning in self.stop_timer.record(&self.last, &self.old, now) {
            self.display.suspend(|| print_warning(&warning));
        }
        if self.stop_timer.is_in_time() {
            self.stall.reset(now);
        }
    }

    pub(crate) fn print_due_results(&mut self) {
        let is_due = |line: &&ResultLine| line.after_output_of.is_none_or(|job| !self.output.expects_more(job));
        let due = self.unprinted.iter().take_while(is_due).count();
        self.unprinted.drain(..due).for_each(|line| self.display.print_result(&line.text, line.is_success));
    }

    pub(crate) fn into_result(mut self) -> WaitResult {
        let ended = self.ended.reached.iter().chain(&self.ended.failed);
        for job in ended.filter(|job| has_ended(job) && self.output.expects_more(job.id)) {
            let warning = format!("the output may be incomplete; show all with: ring logs {}", job.full_name());
            self.display.suspend(|| print_warning(&warning));
        }
        self.ended.has_all_output = self.output.is_complete();
        let (open, last, old) = (take(&mut self.open), take(&mut self.last), take(&mut self.old));
        let followed =
            self.output.jobs().iter().copied().filter(|job| !self.is_stopped || !self.output.expects_more(*job)).collect();
        let canaries = take(&mut self.canaries);
        WaitResult { total: self.total, open, last, old, canaries, followed, ..take(&mut self.ended) }
    }

    pub(crate) fn record_result(&mut self, deployment: &Deployment, well: bool, until: Until) {
        self.open.retain(|(id, _)| *id != deployment.id);
        // Without --wait, a start is reported on a terminal only; a failed start is always explained.
        let is_running = !has_start_problem(deployment) && !deployment.is_scheduled();
        let should_print = if until == Until::Started { self.display.is_visible() && is_running } else { self.total > 1 };
        if should_print {
            let omits_cause = self.ended.causes == Causes::InError && has_own_cause(deployment);
            let result = if omits_cause { deployment.status.to_string() } else { summary(deployment) };
            let result = self.ended.other_request(deployment).filter(|_| !well).unwrap_or(result);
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

    pub(crate) fn has_failure(&self) -> bool {
        !self.ended.failed.is_empty() || !self.ended.deleted.is_empty()
    }

    /// Whether another request has scaled a worker to zero during this wait. Nothing has then tested its version.
    pub(crate) fn has_lost_its_replicas(&self, worker: &Deployment, until: Until) -> bool {
        let had_replicas = self.last.iter().any(|before| before.id == worker.id && before.desired_replicas > 0);
        until == Until::Done && worker.verdict.phase == Phase::Done && worker.desired_replicas == 0 && had_replicas
    }

    /// Ends the wait for dependents that cannot start. A wait for the end does so only after a failure, because another request
    /// can still add or repair a dependency.
    pub(crate) fn record_blocked_dependents(&mut self, found: &[Deployment], until: Until) {
        let is_blocked = |state: &Self, one: &Deployment| {
            let is_blocked = match until {
                Until::Started => waits_for_problem(one, &state.ended.reached),
                Until::Done => {
                    state.has_failure() && matches!(one.verdict.cause, Some(Cause::DependencyMissing | Cause::DependencyFailed))
                }
                Until::Status(_) => false,
            };
            is_blocked && state.open.iter().any(|(id, _)| *id == one.id)
        };
        while let Some(blocked) = found.iter().find(|one| is_blocked(self, one)) {
            self.record_result(blocked, until == Until::Started, until);
        }
    }

    pub(crate) fn record_deletion(&mut self, one: &WaitTarget, is_fine: bool) {
        self.open.retain(|(id, _)| *id != one.0);
        if self.total > 1 {
            let text = format!("deployment {} {}", one.1, self.ended.superseded(&one.1).as_deref().unwrap_or("deleted"));
            self.unprinted.push_back(ResultLine { after_output_of: None, text, is_success: is_fine });
        }
        if !is_fine {
            self.ended.deleted.push(one.1.clone());
        }
    }

    /// Replaces members that have failed or were deleted by their successors. Returns whether there were any. A release that has
    /// ended can name a version that is older than the failed one.
    pub(crate) fn follow_successors(&mut self, members: Vec<WaitTarget>, is_progressing: bool) -> bool {
        let before = self.open.len();
        for (id, name) in members {
            let ended = &mut self.ended;
            let is_replaceable = |one: &Deployment| is_progressing || one.status == DeploymentStatus::Deleted;
            let is_lost =
                ended.deleted.contains(&name) || ended.failed.iter().any(|one| one.full_name() == name && is_replaceable(one));
            if is_lost && self.seen.insert(id) {
                ended.deleted.retain(|other| *other != name);
                ended.failed.retain(|one| one.full_name() != name);
                ended.successors.remove(&name);
                self.open.push((id, name));
            }
        }
        self.open.len() > before
    }

    /// Prints the progress of pulls, unless a terminal shows it in the rows.
    pub(crate) fn print_pulls(&mut self, found: &[Deployment]) {
        let pulling = found.iter().filter(|one| one.verdict.cause == Some(Cause::Pulling) && !self.display.is_visible());
        pulling.filter_map(|one| self.log.pull_line(one)).for_each(|line| print_note(&line));
    }

    /// Prints the steps of workers, unless a terminal shows their rows.
    pub(crate) fn print_steps(&mut self, found: &[Deployment]) {
        if !self.display.is_visible() {
            for line in self.log.instance_lines(found, &self.old) {
                print_note(&line);
            }
        }
    }

    /// Shows the open deployments on a terminal. Elsewhere, prints the changes of their status.
    pub(crate) fn update_display(&mut self, found: Vec<Deployment>) {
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
                self.display.add_row(row(deployment, old, width));
            }
            if let Some(canary) = self.canaries.of(deployment) {
                for text in [format!("canary {}", canary_step(canary))].into_iter().chain(error_rates(canary)) {
                    self.display.add_row(crate::output::with_options(&format!("  {text}")));
                }
            }
        }
        self.display.redraw();
    }

    /// Whether no node can run the job of `ring run`. Its user expects an immediate start.
    pub(crate) fn is_rejected(&self) -> bool {
        self.output.is_attached() && self.last.iter().any(|job| job.placement_blocked)
    }
}
