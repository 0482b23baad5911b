//! Checks that each scheduled time has one run. The expected times are multiples of a period, so they need no calendar.

use std::collections::{BTreeMap, BTreeSet};

use ring_state::{Deployment, EventKind, RowKey, State};
use ring_types::{DeploymentId, ExitOutcome, Overlap, Span, Timestamp};

use super::limits::{is_open, open_runs};
use crate::sim::check::{Checked, ensure};
use crate::sim::run::{Event, Sim};

/// A longer delay of a run is an outage.
const PUNCTUAL: Span = Span::seconds(10);

/// The expected and observed runs of one schedule.
pub(super) struct ExpectedTimes {
    period: Span,
    overlap: Overlap,
    catch_up: Span,
    /// The first time that is neither started nor skipped.
    next: Timestamp,
    suspended: bool,
    /// Times that a leader saw as punctual, or as the latest missed time within `catch_up`.
    may_start: BTreeSet<Timestamp>,
    /// Times that a leader had to skip after an outage.
    may_miss: BTreeSet<Timestamp>,
    runs: BTreeMap<Timestamp, DeploymentId>,
    /// Times with a real process.
    executed: BTreeSet<Timestamp>,
}

impl ExpectedTimes {
    pub(super) fn new(created: Timestamp, period: Span, overlap: Overlap, catch_up: Span) -> Self {
        Self {
            period,
            overlap,
            catch_up,
            next: Timestamp(created.0 - created.0 % period.0 as i64) + period,
            suspended: false,
            may_start: BTreeSet::new(),
            may_miss: BTreeSet::new(),
            runs: BTreeMap::new(),
            executed: BTreeSet::new(),
        }
    }

    fn due_until(&self, end: Timestamp) -> Vec<Timestamp> {
        (self.next.0..=end.0).step_by(self.period.0 as usize).map(Timestamp).filter(|_| !self.suspended).collect()
    }

    /// Records the correct decisions of a leader at this time. Its plan can reach the log much later.
    fn allow_decisions(&mut self, now: Timestamp) {
        let outage = now.since(self.next) > PUNCTUAL;
        for time in self.due_until(now) {
            let age = now.since(time);
            if outage && (age >= self.period || age > self.catch_up.max(PUNCTUAL)) {
                self.may_miss.insert(time);
            } else {
                self.may_start.insert(time);
            }
        }
    }
}

/// Returns the problem of a scheduled job at the end of a history.
pub(crate) fn wrong_schedule(state: &State, job: &Deployment) -> Option<&'static str> {
    if state.instances_of(job.id).next().is_some() {
        return Some("a scheduled job has an instance");
    }
    let finished = state.deployments().filter(|run| run.is_finished_job() && *run.manifest_name() == job.spec.name).count();
    (finished > job.spec.schedule.as_ref()?.keep as usize).then_some("a schedule keeps too many runs")
}

impl Sim {
    /// Lets the leader read its timers again, because they expire late while its clock is behind the log.
    pub(crate) fn check_timers(&mut self) -> Checked {
        self.after(250, Event::Timers);
        self.plan_and_check(self.control.term)
    }

    /// Runs the planner, and checks that the leader is never idle while a scheduled time is due.
    pub(crate) fn plan_and_check(&mut self, term: u64) -> Checked {
        self.run_planner(term);
        if self.control.term != term || self.control.leader.is_none() {
            return Ok(());
        }
        let now = Timestamp(self.now + self.control.skew).max(self.control.tip().clock());
        for (name, expected) in &mut self.jobs.schedules {
            expected.allow_decisions(now);
            let ignored = self.control.is_idle() && !expected.due_until(now).is_empty();
            ensure(!ignored, || format!("{} of {name} is due, but the leader is idle", expected.next))?;
        }
        Ok(())
    }

    /// Checks the runs and scheduled jobs that one log entry has changed.
    pub(crate) fn check_schedules(&mut self, before: &State, after: &State, keys: &[RowKey]) -> Checked {
        let changed =
            || keys.iter().filter_map(|key| if let RowKey::Deployment(id) = key { after.deployment(*id) } else { None });
        changed().try_for_each(|job| self.check_run(before, after, job))?;
        changed().filter(|job| !job.deleting).try_for_each(|job| self.check_handled_times(before, after, job))
    }

    fn check_run(&mut self, before: &State, after: &State, job: &Deployment) -> Checked {
        let Some(run) = &job.run else { return Ok(()) };
        let (name, time) = (&run.schedule, run.scheduled_at);
        let expected = self.jobs.schedules.get_mut(name).ok_or("a run has no schedule")?;
        let Some(old) = before.deployment(job.id) else {
            ensure(expected.runs.insert(time, job.id).is_none(), || format!("{time} of {name} runs twice"))?;
            let is_due = expected.may_start.contains(&time) && (expected.next..=after.clock()).contains(&time);
            ensure(is_due, || format!("{time} of {name} has a run, but is not due"))?;
            let mut others = open_runs(after, name).into_iter().filter(|other| other.id != job.id);
            let allowed = match expected.overlap {
                Overlap::Skip => others.next().is_none(),
                Overlap::Replace => others.all(Deployment::is_replaced_run),
                Overlap::Allow | Overlap::Queue => !others.any(Deployment::is_replaced_run),
            };
            return ensure(allowed, || format!("{time} of {name} ignores the field overlap"));
        };
        if is_open(before, old) && !is_open(after, job) {
            self.jobs.history.replaced += u64::from(run.replaced);
            let unknown = job.exit.as_ref().is_some_and(|exit| matches!(exit.outcome, ExitOutcome::Unknown(_)));
            let explained = expected.executed.contains(&time) || run.replaced || unknown;
            ensure(explained, || format!("{time} of {name} is lost: its run ended without a process"))?;
        }
        Ok(())
    }

    /// Checks that each handled time has a run, or a reason and an event.
    fn check_handled_times(&mut self, before: &State, after: &State, job: &Deployment) -> Checked {
        let name = &job.spec.name;
        let (Some(progress), Some(expected)) = (job.schedule, self.jobs.schedules.get_mut(name)) else { return Ok(()) };
        expected.suspended = progress.suspended;
        for time in expected.due_until(progress.handled_until) {
            expected.next = time + expected.period;
            if expected.runs.contains_key(&time) {
                continue;
            }
            if expected.may_miss.contains(&time) {
                self.jobs.history.missed += 1;
            } else if expected.overlap == Overlap::Skip && !open_runs(before, name).is_empty() {
                self.jobs.history.overlapped += 1;
            } else {
                return Err(format!("{time} of {name} is lost"));
            }
            let last = before.events(job.id).next_back().map(|event| event.id);
            let reported = after.events(job.id).any(|event| Some(event.id) > last && event.kind == EventKind::RunSkipped);
            ensure(reported, || format!("{time} of {name} is skipped without an event"))?;
        }
        Ok(())
    }

    /// Checks that a scheduled time starts one real process. The simulated schedules have no retries.
    pub(crate) fn check_scheduled_process(&mut self, job: DeploymentId) -> Checked {
        for (name, expected) in &mut self.jobs.schedules {
            if let Some((time, _)) = expected.runs.iter().find(|(_, run)| **run == job) {
                self.jobs.history.processes.push(*time);
                ensure(expected.executed.insert(*time), || format!("the process for {time} of {name} runs twice"))?;
            }
        }
        Ok(())
    }

    /// Checks that a run gets an instance only after all earlier runs have ended, unless `overlap` is `allow`.
    pub(super) fn check_run_order(&self, state: &State, job: &Deployment) -> Checked {
        let Some(run) = &job.run else { return Ok(()) };
        let earlier = |other: &Deployment| other.run.as_ref().is_some_and(|other| other.scheduled_at < run.scheduled_at);
        let overlaps = open_runs(state, &run.schedule).into_iter().any(earlier);
        let allowed = self.jobs.schedules[&run.schedule].overlap == Overlap::Allow;
        ensure(allowed || !overlaps, || format!("{} starts before an earlier run has ended", job.spec.name))
    }
}
