//! Simulates histories with schedules, parallel jobs and concurrency groups.

mod elections;
mod limits;
mod schedules;

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_state::{ApplyDeployment, Command};
use ring_types::{
    Concurrency, DeploymentId, Kind, Name, OnNodeLoss, Overlap, Parallel, RequestId, RestartPolicy, RuntimeKind, Schedule, Span,
    Specification, Timestamp,
};

use super::check::Checked;
use super::control::{Origin, Proposal};
use super::run::{Event, Options, Sim, Summary, Violation, simulate};
pub use elections::Delivery;
pub(super) use schedules::wrong_schedule;

/// The jobs and faults of a history. Each history begins at second 1000.
#[derive(Clone, Copy, Debug)]
pub enum Scenario {
    /// A job is due every five seconds until second 1013. The leader crashes during the first run.
    Election {
        /// The number of steps before the crash.
        step: usize,
        /// The fault of the messages that are in transit during the crash.
        delivery: Delivery,
    },
    /// A job is due every 30 seconds until second 1145. The leader crashes at second 1025.
    Outage {
        /// The time without a leader.
        duration: Span,
        /// The clock of the next leader is ahead by this number of milliseconds.
        jump: i64,
        /// The field of the schedule.
        catch_up: Span,
    },
    /// One schedule for each value of `overlap`, with updates and random faults.
    Schedules,
    /// Parallel jobs with random faults.
    Parallel,
    /// Single and parallel jobs in two concurrency groups, with deletions and random faults.
    Groups,
}

/// The observations of a history with jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobHistory {
    /// The numbers of events.
    pub summary: Summary,
    /// The scheduled time of each process that a run has started.
    pub processes: Vec<Timestamp>,
    /// Scheduled times that were skipped after an outage.
    pub missed: u64,
    /// Scheduled times that were skipped because of an earlier run.
    pub overlapped: u64,
    /// Runs that ended for a later run.
    pub replaced: u64,
    /// New instances that reached the parallelism of their job or the limit of their group.
    pub at_limit: u64,
}

/// The settings and observations of a scenario. The default does not change other histories.
#[derive(Default)]
pub(crate) struct Jobs {
    /// The sum of all clock jumps in milliseconds.
    pub(super) clock_offset: i64,
    /// The longest running time of a job in milliseconds.
    pub(super) longest_process: Option<u64>,
    schedules: BTreeMap<Name, schedules::ExpectedTimes>,
    /// The jobs of all concurrency groups in the order of their creation, and whether they have had an instance.
    grouped: Vec<(DeploymentId, bool)>,
    history: JobHistory,
}

/// Simulates one history of a scenario.
///
/// # Errors
/// [`Violation`] if an invariant is broken.
pub fn run_jobs(options: Options, scenario: Scenario) -> Result<JobHistory, Box<Violation>> {
    simulate(options, |sim| sim.run_scenario(scenario)).map(|sim| JobHistory { summary: sim.summary, ..sim.jobs.history })
}

pub(super) fn name(text: &str) -> Result<Name, String> {
    Name::new(text).map_err(|error| error.to_string())
}

pub(super) fn job_spec(text: &str) -> Result<Specification, String> {
    let mut spec = Specification::new(name("ns")?, name(text)?, Kind::Job, RuntimeKind::Docker, "image");
    spec.restart = RestartPolicy { max: RestartPolicy::UNLIMITED, backoff: Span(200), max_backoff: Span(5000) };
    Ok(spec)
}

impl Sim {
    fn run_scenario(&mut self, scenario: Scenario) -> Checked {
        self.queue.retain(|_, event| !matches!(**event, Event::Client));
        self.chaos = !matches!(scenario, Scenario::Election { .. } | Scenario::Outage { .. });
        self.jobs.longest_process = Some(if self.chaos { 6000 } else { 200 });
        self.after(0, Event::Timers);
        self.wait_for_leader()?;
        match scenario {
            Scenario::Election { step, delivery } => {
                // The clock of the leader can be one second behind, and second 1000 must have passed.
                self.advance(1_001_200)?;
                self.add_schedule(5, Overlap::Allow, Span::ZERO)?;
                // The clock of the leader can be one second ahead.
                self.advance(1_003_900)?;
                self.elect_before(|state| state.deployments().any(|job| job.is_finished_job()), 9000, step, delivery)?;
                self.advance(1_013_000)?;
            }
            Scenario::Outage { duration, jump, catch_up } => {
                self.add_schedule(30, Overlap::Allow, catch_up)?;
                self.advance(1_025_000)?;
                self.replace_leader(duration.0, jump);
                self.advance(1_145_000 - jump)?;
            }
            Scenario::Schedules => {
                for overlap in [Overlap::Skip, Overlap::Allow, Overlap::Replace, Overlap::Queue] {
                    let period = [4, 5, 10, 20][self.rng.range(0, 4) as usize];
                    let catch_up = Span::seconds([0, 15, 3600][self.rng.range(0, 3) as usize]);
                    self.add_schedule(period, overlap, catch_up)?;
                }
                self.with_faults(Self::update_schedule)?;
            }
            Scenario::Parallel => self.with_faults(Self::add_parallel_job)?,
            Scenario::Groups => self.with_faults(Self::change_group)?,
        }
        for (id, _) in self.scheduled_jobs() {
            self.submit(Command::SuspendSchedule { id, suspended: true })?;
        }
        self.advance(self.now + 3000)?;
        self.wait_recovered()?;
        limits::check_snapshot(self.control.tip())
    }

    /// Repeats a request of a client. Adds long outages and clock jumps to the usual faults.
    pub(super) fn with_faults(&mut self, request: fn(&mut Self) -> Checked) -> Checked {
        let end = self.now + self.options.chaos.0 as i64;
        while self.now < end {
            request(self)?;
            let (pause, length) = (self.rng.range(4000, 20_000), self.rng.range(5000, 30_000));
            match self.rng.range(0, 10) {
                0 => self.replace_leader(length, 0),
                1 => self.replace_leader(100, length as i64),
                2 => self.replace_leader(100, -(length as i64) / 2),
                _ => {}
            }
            self.advance(self.now + pause as i64)?;
        }
        self.end_chaos();
        // All late messages arrive during this time.
        self.advance(self.now + 16_000)
    }

    /// Commits a command as soon as there is a leader.
    pub(super) fn submit(&mut self, command: Command) -> Checked {
        let request = RequestId(self.rng.uuid());
        self.commit(Proposal { origin: Origin::Client, request, command })
    }

    fn apply_job(&mut self, spec: Specification) -> Checked {
        let deployments = vec![ApplyDeployment::new(DeploymentId(self.rng.uuid()), Arc::new(spec))];
        self.submit(Command::apply_deployments(deployments))
    }

    fn scheduled_jobs(&self) -> Vec<(DeploymentId, Arc<Specification>)> {
        let scheduled = self.control.tip().deployments().filter(|job| job.schedule.is_some() && !job.deleting);
        scheduled.map(|job| (job.id, job.spec.clone())).collect()
    }

    /// Adds a job without retries that is due every `period` seconds. The period must divide a minute.
    fn add_schedule(&mut self, period: u64, overlap: Overlap, catch_up: Span) -> Checked {
        let mut spec = job_spec(&format!("overlap-{overlap}"))?;
        let schedule = Schedule { overlap, catch_up, keep: 3, ..Schedule::new(&format!("*/{period} * * * * *")) };
        spec.schedule = Some(schedule);
        spec.on_node_loss = if self.rng.chance(50) { OnNodeLoss::Wait } else { OnNodeLoss::Fail };
        self.apply_job(spec.clone())?;
        let created = self.control.tip().deployment_named(&spec.namespace, &spec.name).ok_or("the schedule was rejected")?;
        let expected = schedules::ExpectedTimes::new(created.created_at, Span::seconds(period), overlap, catch_up);
        self.jobs.schedules.insert(spec.name, expected);
        Ok(())
    }

    /// Changes the image of a scheduled job. The scheduled times stay the same.
    fn update_schedule(&mut self) -> Checked {
        let all = self.scheduled_jobs();
        let Some((_, spec)) = self.rng.pick(&all) else { return Ok(()) };
        self.apply_job(Specification { image: format!("image:{}", self.now), ..Specification::clone(spec) })
    }

    fn some_job(&mut self) -> Result<Specification, String> {
        let mut spec = job_spec(&format!("job-{}", self.rng.next()))?;
        spec.retries = self.rng.range(0, 3) as u32;
        spec.timeout = self.rng.chance(20).then_some(Span(4000));
        spec.on_node_loss = [OnNodeLoss::Wait, OnNodeLoss::Fail, OnNodeLoss::Reschedule][self.rng.range(0, 3) as usize];
        Ok(spec)
    }

    fn add_parallel_job(&mut self) -> Checked {
        let (completions, parallelism) = (self.rng.range(2, 10) as u32, self.rng.range(1, 5) as u32);
        let max_failed = self.rng.chance(30).then(|| self.rng.range(0, 2) as u32);
        let spec = Specification { parallel: Some(Parallel { completions, parallelism, max_failed }), ..self.some_job()? };
        self.apply_job(spec)
    }

    /// Adds three jobs to a group. Sometimes deletes a job with a live instance first.
    fn change_group(&mut self) -> Checked {
        let live: Vec<_> = self.control.tip().instances().filter(|i| i.state.is_live()).map(|i| i.deployment).collect();
        if self.rng.chance(40)
            && let Some(id) = self.rng.pick(&live).copied()
        {
            self.submit(Command::DeleteDeployments { ids: vec![id] })?;
        }
        let limit = self.rng.range(1, 3) as u32;
        for _ in 0..3 {
            let mut spec = self.some_job()?;
            spec.concurrency = Some(Concurrency { group: name(&format!("limit-{limit}"))?, limit });
            spec.parallel = self.rng.chance(20).then_some(Parallel { completions: 3, parallelism: 2, max_failed: None });
            self.apply_job(spec)?;
        }
        Ok(())
    }
}
