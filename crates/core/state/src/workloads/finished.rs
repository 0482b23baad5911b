//! Rules for ended deployments: which status is final, and which deployments a prune deletes.

use std::sync::Arc;

use ring_types::{DeploymentStatus, Goal, InstanceState, Kind, Name, Reason};

use crate::{Deployment, KeptFor, State};

impl Deployment {
    /// The job has ended. Its status never changes again, because clients may already have read it. Outdated plans are skipped.
    pub fn is_finished_job(&self) -> bool {
        self.spec.kind == Kind::Job && is_final_for_jobs(self.status)
    }
}

/// Whether a status ends a job. Only migrated jobs have `InsufficientResources`: the planner keeps such a job pending.
pub(crate) const fn is_final_for_jobs(status: DeploymentStatus) -> bool {
    status.is_final() || matches!(status, DeploymentStatus::InsufficientResources)
}

impl State {
    /// The status does not change without a request. A worker without a suitable node is placed when nodes change.
    pub fn is_final(&self, deployment: &Deployment) -> bool {
        let too_large = deployment.status == DeploymentStatus::InsufficientResources;
        deployment.status.is_final() || (too_large && deployment.spec.kind == Kind::Job)
    }

    /// An instance of the job runs, or can still be created.
    pub fn is_unfinished(&self, job: &Deployment) -> bool {
        !(job.deleting || job.is_finished_job()) || self.startable_count(job.id) > 0
    }

    /// The deployment has a running instance that was not stopped.
    pub fn has_running_instance(&self, deployment: &Deployment) -> bool {
        let runs = |i: &Arc<crate::Instance>| i.goal == Goal::Run && i.state == InstanceState::Running;
        self.instances_of(deployment.id).any(runs)
    }

    /// The deployments that a prune of a namespace deletes, by name.
    pub fn prunable<'a>(&'a self, namespace: &Name, all: bool) -> impl Iterator<Item = &'a Arc<Deployment>> {
        self.deployments_in(namespace).filter(move |d| !d.deleting && (all || self.is_prunable(d)))
    }

    /// The deployment has ended and no instance can run. A worker that was scaled to zero does not count, because its owner may
    /// scale it again. Finished work stays while an apply or a dependent needs its result.
    fn is_prunable(&self, deployment: &Deployment) -> bool {
        let stopped_by_check = deployment.status == DeploymentStatus::Error && deployment.reason == Some(Reason::StoppedByCheck);
        let ended = (self.is_final(deployment) || stopped_by_check)
            && self.whole_run_of(deployment).is_none_or(|run| run.finished_at().is_some());
        let is_needed =
            || deployment.is_finished_work() && matches!(self.kept_for(deployment), Some(KeptFor::Release | KeptFor::Dependent));
        ended && !is_needed() && !self.instances_of(deployment.id).any(|instance| instance.state.is_live())
    }
}
