//! The progress of parallel jobs. It is derived from the instances and not stored. With it, a plan reads only the indexes that
//! can change.

use std::sync::Arc;

use imbl::OrdSet;
use ring_types::{DeploymentId, Goal, IndexStatus, InstanceState, Parallel, Specification};

use crate::{AttemptOutcome, Deployment, Instance, State};

/// The status of all indexes of one job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexProgress {
    options: Parallel,
    statuses: Vec<IndexStatus>,
    counts: [u32; 4],
    open: OrdSet<u32>,
}

impl IndexProgress {
    pub(crate) fn new(options: Parallel, completed_before: &[u8]) -> Self {
        let count = options.completions.min(Parallel::MAX_COMPLETIONS);
        let statuses = vec![IndexStatus::Pending; count as usize];
        let mut progress = Self { options, statuses, counts: [count, 0, 0, 0], open: OrdSet::new() };
        let completed =
            |index: &u32| completed_before.get(*index as usize / 8).is_some_and(|byte| byte & (1 << (index % 8)) != 0);
        for index in (0..count).filter(completed) {
            progress.set(index, IndexStatus::Completed, false);
        }
        progress
    }

    pub(crate) const fn parallelism(&self) -> u32 {
        self.options.parallelism
    }

    pub(crate) const fn set_parallelism(&mut self, parallelism: u32) {
        self.options.parallelism = parallelism;
    }

    /// The status of each index.
    pub fn statuses(&self) -> &[IndexStatus] {
        &self.statuses
    }

    /// Number of indexes with a status.
    pub fn count(&self, status: IndexStatus) -> u32 {
        self.counts[status as usize]
    }

    /// The indexes with a status, in ascending order.
    pub fn indexes(&self, status: IndexStatus) -> impl Iterator<Item = u32> + '_ {
        let matching = (0..).zip(&self.statuses).filter(move |(_, found)| **found == status);
        matching.map(|(index, _)| index).take(self.count(status) as usize)
    }

    /// The active indexes, and ended ones with an instance that the planner may still stop or remove.
    pub fn open(&self) -> impl Iterator<Item = u32> + '_ {
        self.open.iter().copied()
    }

    /// More indexes have failed than `max_failed` allows.
    pub fn exceeds_max_failed(&self) -> bool {
        self.options.max_failed.is_some_and(|limit| self.count(IndexStatus::Failed) > limit)
    }

    /// Number of pending indexes that may start now.
    pub fn startable(&self) -> u32 {
        let free = self.options.parallelism.saturating_sub(self.count(IndexStatus::Active));
        if self.exceeds_max_failed() { 0 } else { free.min(self.count(IndexStatus::Pending)) }
    }

    /// The value of [`Deployment::completed_before`] for a job that repeats the other indexes.
    pub(crate) fn completed_bits(&self) -> Vec<u8> {
        let mut bits = vec![0; self.statuses.len().div_ceil(8)];
        for index in self.indexes(IndexStatus::Completed) {
            bits[index as usize / 8] |= 1 << (index % 8);
        }
        bits
    }

    fn set(&mut self, index: u32, status: IndexStatus, open: bool) {
        let Some(current) = self.statuses.get_mut(index as usize) else { return };
        self.counts[*current as usize] -= 1;
        self.counts[status as usize] += 1;
        *current = status;
        if open {
            self.open.insert(index);
        } else {
            self.open.remove(&index);
        }
    }
}

impl State {
    /// The progress of a parallel job. None for other deployments, including scheduled jobs.
    pub fn index_progress(&self, job: DeploymentId) -> Option<&IndexProgress> {
        self.index_progress.get(&job).map(AsRef::as_ref)
    }

    /// The live instances of a deployment. It reads no ended index of a parallel job.
    pub fn live_instances_of(&self, id: DeploymentId) -> impl Iterator<Item = &Arc<Instance>> {
        let progress = self.index_progress(id);
        let open = progress.into_iter().flat_map(IndexProgress::open).flat_map(move |index| self.instances_of_slot(id, index));
        let all = progress.is_none().then(|| self.instances_of(id)).into_iter().flatten();
        open.chain(all).filter(|instance| instance.state.is_live())
    }

    /// The instance with the result of an index: the attempt that completed, or else the latest one.
    pub fn deciding_instance(&self, job: &Deployment, index: u32) -> Option<&Arc<Instance>> {
        let completed = |i: &Instance| i.attempt_outcome(&job.spec) == Some(AttemptOutcome::Completed);
        self.instances_of_slot(job.id, index).max_by_key(|i| (completed(i), !never_started(i), i.attempt, i.created_at, i.id))
    }

    /// Whether an index of a parallel job may get another instance.
    pub(crate) fn index_may_start(&self, job: DeploymentId, progress: &IndexProgress, index: u32) -> bool {
        let allowed = match progress.statuses.get(index as usize) {
            Some(IndexStatus::Pending) => progress.startable() > 0,
            Some(IndexStatus::Active) => true,
            _ => false,
        };
        allowed && self.startable_count(job) < progress.options.parallelism
    }

    /// Derives the status of an index again after one of its instances has changed.
    pub(crate) fn update_index_progress(&mut self, id: DeploymentId, index: u32) {
        let Some(progress) = self.index_progress.get(&id) else { return };
        let Some(job) = self.deployments.get(&id) else { return };
        let instances = || self.instances_of_slot(id, index);
        let status = match self.deciding_instance(job, index) {
            None => IndexStatus::Pending,
            Some(_) if instances().any(|i| i.state.is_live()) => IndexStatus::Active,
            Some(deciding) => status_after(deciding, &job.spec),
        };
        let needs_plan = |i: &Arc<Instance>| never_started(i) || (i.state == InstanceState::Lost && i.goal == Goal::Run);
        let open = status == IndexStatus::Active || instances().any(needs_plan);
        let changed = progress.statuses.get(index as usize) != Some(&status) || progress.open.contains(&index) != open;
        if changed && let Some(progress) = self.index_progress.get_mut(&id) {
            Arc::make_mut(progress).set(index, status, open);
        }
    }
}

/// The status of an index without a live instance.
fn status_after(deciding: &Instance, spec: &Specification) -> IndexStatus {
    match deciding.attempt_outcome(spec) {
        Some(AttemptOutcome::Completed) => IndexStatus::Completed,
        Some(outcome) if outcome.allows_another(deciding, spec) && deciding.attempt < spec.attempts() => IndexStatus::Active,
        None if never_started(deciding) => IndexStatus::Active,
        _ => IndexStatus::Failed,
    }
}

/// Includes instances that their node removed without a claim and without an exit status.
fn never_started(instance: &Instance) -> bool {
    instance.never_ran() || (instance.state >= InstanceState::Exited && instance.claim.is_none() && instance.exit.is_none())
}
