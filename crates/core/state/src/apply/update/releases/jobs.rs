//! Lets a started job run to its end, and interrupts it for a user.

use ring_types::{DeploymentId, Kind, Name};

use crate::apply::{EventSubject, Tx};
use crate::{Deployment, EventKind, EventLevel};

impl Tx<'_> {
    /// Protects the started attempts of a job that this entry deletes. `job` is its record before the deletion.
    pub(in crate::apply) fn let_job_finish(&mut self, job: &Deployment) {
        if job.spec.kind == Kind::Job && !job.deleting && !job.stopped && self.state.startable_count(job.id) > 0 {
            self.edit_membership(job.id, |membership| membership.runs_to_end = true);
            let message =
                format!("started attempts run to their end; to interrupt them, run `ring deployment delete {}`", job.id);
            self.event(job.id, EventLevel::Info, EventKind::Deleting, EventSubject::NONE, message);
        }
    }

    /// Interrupts the jobs of this name that run to their end.
    pub(in crate::apply) fn interrupt_jobs(&mut self, namespace: &Name, name: &Name) {
        for id in self.state.deployments_named(namespace, name).map(|d| d.id).collect::<Vec<_>>() {
            self.interrupt_job(id);
        }
    }

    /// Changes nothing unless the deployment is a job that runs to its end.
    pub(in crate::apply) fn interrupt_job(&mut self, id: DeploymentId) {
        let Some(job) = self.state.deployment(id).filter(|job| job.membership.runs_to_end).cloned() else { return };
        self.edit_membership(id, |membership| membership.runs_to_end = false);
        self.event(id, EventLevel::Warning, EventKind::Deleting, EventSubject::NONE, "a user interrupts the job".to_owned());
        self.end_wait_for(&job);
    }

    /// Starts the deadlines of the deployment that has waited for this job.
    pub(super) fn end_wait_for(&mut self, job: &Deployment) {
        let successor = self.state.deployment_named(&job.spec.namespace, &job.spec.name);
        if let Some(id) = successor.filter(|d| job.membership.runs_to_end && !d.is_finished_job()).map(|d| d.id) {
            let at = self.at;
            self.edit_membership(id, |membership| membership.waited_until = Some(at));
        }
    }
}
