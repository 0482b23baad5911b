//! Workers that end by themselves, because `restart.on` allows no restart. The ended instance is the record of the result, so
//! it stays in its slot, also after its node has left the cluster.

use ring_types::{DeploymentStatus, ExitOutcome, Goal, InstanceState, Kind, RestartOn, Specification};

use crate::{Deployment, Instance, State};

impl Instance {
    /// The program of a worker has ended by itself, and no instance follows. Many programs exit with 0 on SIGTERM, so an exit
    /// after a stop never counts.
    pub fn finishes_slot(&self, spec: &Specification) -> bool {
        let was_stopped = self.goal > Goal::Run || self.stop_cause.is_some() || self.was_stopped_by_host();
        let is_own = self.state >= InstanceState::Exited && !was_stopped;
        match self.exit.as_deref().filter(|_| is_own && spec.kind == Kind::Worker).map(|exit| &exit.outcome) {
            None | Some(ExitOutcome::NotStarted { .. } | ExitOutcome::Unknown(_)) => false,
            Some(ExitOutcome::Code(0)) => spec.restart_on != RestartOn::Always,
            Some(_) => spec.restart_on == RestartOn::Never,
        }
    }

    /// The instance has finished its slot with the exit code 0, and is no server.
    pub fn completes_slot(&self, spec: &Specification) -> bool {
        !spec.is_server() && self.finishes_slot(spec) && self.exit.as_deref().is_some_and(ring_types::ExitStatus::success)
    }
}

impl Deployment {
    /// The status is the result of finished slots. Unlike other final ones, it changes when the worker gets another slot.
    pub fn is_finished_worker(&self) -> bool {
        let has_result = matches!(self.status, DeploymentStatus::Completed | DeploymentStatus::Failed) && self.exit.is_some();
        self.spec.kind == Kind::Worker && has_result && !self.has_failed_rollout()
    }

    /// A worker that has done its work and has ended.
    pub fn is_completed_worker(&self) -> bool {
        self.is_finished_worker() && self.status == DeploymentStatus::Completed
    }

    /// A finished job or a completed worker. Only a change of it, or a user who asks for that, runs it again.
    pub fn is_finished_work(&self) -> bool {
        self.is_finished_job() || self.is_completed_worker()
    }
}

impl State {
    /// Number of completed slots. Those of an abandoned version replace no instance of another one, so they do not count.
    pub fn completed_count(&self, worker: &Deployment) -> u32 {
        if worker.spec.restart_on == RestartOn::Always || worker.deleting || worker.has_failed_rollout() {
            return 0;
        }
        self.instances_of(worker.id).filter(|i| i.completes_slot(&worker.spec) && self.is_replica(worker, i.slot)).count() as u32
    }

    /// All slots of a worker have completed.
    pub fn has_completed(&self, worker: &Deployment) -> bool {
        self.completed_count(worker) >= worker.desired_replicas().max(1)
    }
}
