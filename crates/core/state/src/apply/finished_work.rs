//! Records the completion of a job or a worker, for the rollbacks and applies that follow.

use std::sync::Arc;

use ring_types::{DeploymentId, DeploymentStatus};

use super::Tx;
use crate::Deployment;

impl Tx<'_> {
    pub(super) fn record_completion(&mut self, id: DeploymentId) {
        self.record_data_of(id, &[]);
        if let Some(worker) = self.state.deployment(id).filter(|one| one.is_completed_worker()).cloned() {
            self.edit_members_with(&worker, |_, member| member.completed = true);
        }
    }

    /// Lets the result of completed work count for the present data. In an apply, other data makes this a loss.
    pub(super) fn record_data_of(&mut self, id: DeploymentId, manifest: &[Arc<Deployment>]) {
        let Some(job) = self.state.deployment(id).filter(|one| one.status == DeploymentStatus::Completed) else { return };
        let data = self.state.data_of(job, manifest);
        self.edit_membership(id, |membership| membership.data = data);
    }
}
