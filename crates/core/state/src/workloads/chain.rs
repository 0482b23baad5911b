//! The jobs that one time of a schedule has created: one for the scheduled job, and one for each step of its chain.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::{DeploymentStatus, Name, Reason, Timestamp};

use crate::{Deployment, State};

/// The jobs of one run. They have the same [`Deployment::order`], and there is at least one.
#[derive(Clone, Debug)]
pub struct WholeRun<'s>(Vec<&'s Arc<Deployment>>);

impl Deployment {
    /// The job has not run, because an earlier step of its run has failed.
    pub fn is_skipped_step(&self) -> bool {
        self.status == DeploymentStatus::Failed && self.reason == Some(Reason::DependencyFailed)
    }

    fn depends_on(&self, other: &Self) -> bool {
        self.spec.depends_on.iter().any(|one| one.deployment == other.spec.name.as_str())
    }
}

impl<'s> WholeRun<'s> {
    /// Each job follows its dependencies.
    fn sorted(mut open: Vec<&'s Arc<Deployment>>) -> Self {
        open.sort_by_key(|job| &job.spec.name);
        let mut jobs = Vec::with_capacity(open.len());
        while !open.is_empty() {
            let is_next = |job: &&Arc<Deployment>| !open.iter().any(|other| job.depends_on(other));
            let next = open.iter().position(is_next).unwrap_or(0);
            jobs.push(open.remove(next));
        }
        Self(jobs)
    }

    /// Each job follows its dependencies.
    pub fn jobs(&self) -> &[&'s Arc<Deployment>] {
        &self.0
    }

    /// The job of the schedule itself. Its name is that of the run.
    pub fn first(&self) -> &'s Arc<Deployment> {
        self.0[0]
    }

    pub fn is_chain(&self) -> bool {
        self.0.len() > 1
    }

    /// None until all jobs have ended.
    pub fn finished_at(&self) -> Option<Timestamp> {
        self.0.iter().map(|job| job.is_finished_job().then_some(job.updated_at)).collect::<Option<Vec<_>>>()?.into_iter().max()
    }

    /// A user or a later run has ended it.
    pub fn is_cancelled(&self) -> bool {
        self.0.iter().any(|job| job.stopped || job.is_replaced_run())
    }

    /// The job that explains the status: the first unfinished one, else the first failed one, else the last one.
    pub fn deciding_job(&self) -> &'s Arc<Deployment> {
        let open = self.0.iter().find(|job| !job.is_finished_job());
        let failed = || self.0.iter().find(|job| job.status != DeploymentStatus::Completed);
        open.or_else(failed).unwrap_or(&self.0[self.0.len() - 1])
    }

    /// A chain is `running` from the start of its first job to the end of its last one.
    pub fn status(&self) -> DeploymentStatus {
        let has_begun = self.first().is_finished_job();
        if has_begun && self.finished_at().is_none() { DeploymentStatus::Running } else { self.deciding_job().status }
    }

    /// This job, and those that depend on it directly or indirectly.
    pub(crate) fn starting_with(&self, start: &Deployment) -> Vec<&'s Arc<Deployment>> {
        let mut found = Vec::<&Arc<Deployment>>::new();
        for job in &self.0 {
            if job.id == start.id || found.iter().any(|earlier| job.depends_on(earlier)) {
                found.push(job);
            }
        }
        found
    }
}

impl State {
    /// The runs of a scheduled job that are not being deleted, oldest first.
    pub fn whole_runs<'s>(&'s self, namespace: &Name, name: &Name) -> Vec<WholeRun<'s>> {
        let jobs: Vec<_> = self.runs_of(namespace, name).filter(|job| !job.deleting).collect();
        jobs.chunk_by(|a, b| a.order == b.order).map(|run| WholeRun::sorted(run.to_vec())).collect()
    }

    /// None if no schedule has created the job, or if it is being deleted.
    pub fn whole_run_of<'s>(&'s self, job: &Deployment) -> Option<WholeRun<'s>> {
        let run = job.run.as_ref().filter(|_| !job.deleting)?;
        let jobs = self.runs_in(&job.spec.namespace, &run.schedule, job.order..=job.order).filter(|job| !job.deleting);
        Some(jobs.collect::<Vec<_>>()).filter(|jobs| !jobs.is_empty()).map(WholeRun::sorted)
    }

    /// The current versions of the jobs that run after each run of a scheduled job.
    pub fn steps_of<'s>(&'s self, scheduled: &'s Deployment) -> Vec<&'s Arc<Deployment>> {
        let (namespace, chain) = (&scheduled.spec.namespace, Some(&scheduled.spec.name));
        let (mut open, mut seen, mut steps) = (vec![&scheduled.spec.name], BTreeSet::new(), Vec::new());
        while let Some(name) = open.pop() {
            let dependents = self.dependents_of(namespace, name).filter_map(|id| self.deployment(id));
            for step in dependents.filter(|step| !step.deleting && step.spec.chain.as_ref() == chain && seen.insert(step.id)) {
                open.push(&step.spec.name);
                steps.push(step);
            }
        }
        steps
    }

    /// The dependency in the same run that has ended without success.
    pub fn failed_step_before<'s>(&'s self, job: &Deployment) -> Option<&'s Arc<Deployment>> {
        job.run.as_ref()?.step.as_ref()?;
        let named = |name: &String| self.deployment_named(&job.spec.namespace, &Name::new(name).ok()?);
        let mut steps = job.spec.depends_on.iter().filter_map(|one| named(&one.deployment)).filter(|one| one.run.is_some());
        steps.find(|one| one.order == job.order && one.is_finished_job() && one.status != DeploymentStatus::Completed)
    }
}
