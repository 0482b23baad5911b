//! Checks parallel jobs and concurrency groups without the counters and queues of the state.

use ring_state::{AttemptOutcome, Deployment, RowKey, State};
use ring_types::{DeploymentStatus, Goal, InstanceState, Name, Parallel};

use crate::sim::check::{Checked, ensure};
use crate::sim::run::Sim;

/// Returns the number of instances that run or can start. Lost instances do not count, although their processes can still run.
fn active_instances(state: &State, job: &Deployment) -> usize {
    let live = state.instances_of(job.id).filter(|i| i.state.is_live());
    live.filter(|i| i.state > InstanceState::Assigned || i.goal == Goal::Run).count()
}

/// Returns true if the job has an active instance or can still get one.
pub(super) fn is_open(state: &State, job: &Deployment) -> bool {
    let ended = job.deleting || matches!(job.status, DeploymentStatus::Completed | DeploymentStatus::Failed);
    !ended || active_instances(state, job) > 0
}

pub(super) fn open_runs<'s>(state: &'s State, schedule: &Name) -> Vec<&'s Deployment> {
    let runs = state.deployments().filter(|job| job.run.as_ref().is_some_and(|run| run.schedule == *schedule));
    runs.map(|job| &**job).filter(|job| is_open(state, job)).collect()
}

/// Checks that a control node derives the same status of all indexes from a snapshot as from the log.
pub(super) fn check_snapshot(state: &State) -> Checked {
    let loaded = State::from_rows(state.revision(), state.rows()).map_err(|error| format!("{error:?}"))?;
    state.deployments().try_for_each(|job| {
        let same = loaded.index_progress(job.id) == state.index_progress(job.id);
        ensure(same, || format!("a snapshot changes the indexes of job {}", job.id))
    })
}

impl Sim {
    /// Checks the new instances of one log entry.
    pub(crate) fn check_limits(&mut self, before: &State, after: &State, keys: &[RowKey]) -> Checked {
        for key in keys {
            match key {
                RowKey::Deployment(id) if before.deployment(*id).is_none() => {
                    let grouped = after.deployment(*id).filter(|job| job.spec.concurrency.is_some());
                    self.jobs.grouped.extend(grouped.map(|job| (job.id, false)));
                }
                RowKey::Instance(id) if before.instance(*id).is_none() => {
                    let Some(job) = after.instance(*id).and_then(|i| after.deployment(i.deployment)) else { continue };
                    self.check_parallelism(after, job)?;
                    self.check_group(after, job)?;
                    self.check_run_order(after, job)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn check_parallelism(&mut self, state: &State, job: &Deployment) -> Checked {
        let Some(parallel) = job.spec.parallel else { return Ok(()) };
        let (active, limit) = (active_instances(state, job), parallel.parallelism as usize);
        self.jobs.history.at_limit += u64::from(active == limit);
        let exist = state.instances_of(job.id).all(|i| i.slot < parallel.completions);
        ensure(exist, || format!("job {} has too many indexes", job.id))?;
        ensure(active <= limit, || format!("job {} has {active} active instances, but its parallelism is {limit}", job.id))
    }

    /// Checks the limit and the order. A job may start before an earlier one only if the limit allows both.
    fn check_group(&mut self, state: &State, job: &Deployment) -> Checked {
        let Some(concurrency) = &job.spec.concurrency else { return Ok(()) };
        let (group, limit) = (&concurrency.group, concurrency.limit as usize);
        let mut open = Vec::new();
        for (id, started) in &mut self.jobs.grouped {
            *started |= *id == job.id;
            if state.deployment(*id).is_some_and(|other| other.spec.concurrency == job.spec.concurrency && is_open(state, other))
            {
                open.push((*id, *started));
            }
        }
        let started = open.iter().filter(|(_, started)| *started).count();
        self.jobs.history.at_limit += u64::from(started == limit);
        ensure(started <= limit, || format!("{started} jobs of group {group} have started, but its limit is {limit}"))?;
        let earlier = open.iter().take_while(|(id, _)| *id != job.id).count();
        ensure(earlier < limit, || format!("job {} starts before {earlier} earlier jobs of group {group} have ended", job.id))
    }

    /// Returns the problem of a finished parallel job.
    pub(crate) fn wrong_indexes(&self, state: &State, job: &Deployment, parallel: Parallel) -> Option<&'static str> {
        if active_instances(state, job) > 0 {
            return Some("a finished job has an active index");
        }
        let created = |index: u32| self.checks.slots.values().any(|slot| *slot == (job.id, index));
        if parallel.max_failed.is_none() && !(0..parallel.completions).all(created) {
            return Some("an index never got an instance");
        }
        let completed = |index: u32| {
            state.instances_of(job.id).any(|i| i.slot == index && i.attempt_outcome(&job.spec) == Some(AttemptOutcome::Completed))
        };
        let wrong = (0..parallel.completions).all(completed) != (job.status == DeploymentStatus::Completed);
        wrong.then_some("the status of a job does not match its indexes")
    }
}
