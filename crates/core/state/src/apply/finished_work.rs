//! Records the completion of a job or a worker, for the rollbacks and applies that follow.

use std::sync::Arc;

use ring_types::{DeploymentId, DeploymentStatus};

use super::Tx;
use crate::{Deployment, Transfer, TransferWork, VolumeCopy};

/// The number of replaced volumes for which a result still counts.
const EARLIER_DATA: usize = 16;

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
        self.edit_membership(id, |membership| {
            let (former, earlier) = (std::mem::replace(&mut membership.data, data), &mut membership.earlier_data);
            for identity in former.into_values().filter(|one| membership.data.values().all(|present| present != one)) {
                earlier.retain(|one| *one != identity);
                earlier.push(identity);
            }
            earlier.drain(..earlier.len().saturating_sub(EARLIER_DATA));
        });
    }

    /// A backup has the results of the work that had completed before it. Another run could overwrite the restored data.
    pub(super) fn keep_restored_results(&mut self, transfer: &Transfer, copy: &VolumeCopy) {
        let TransferWork::Restore { origin, origin_namespace: None, content: Some(content), taken_at, .. } = &transfer.work
        else {
            return;
        };
        let is_included = |job: &&Arc<Deployment>| {
            let has_seen = *origin == copy.name && job.membership.data.values().any(|seen| seen == content);
            has_seen && job.exit.as_ref().is_some_and(|exit| Some(exit.finished_at) < *taken_at)
        };
        for id in self.state.deployments_in(&transfer.namespace).filter(is_included).map(|job| job.id).collect::<Vec<_>>() {
            self.edit_membership(id, |membership| {
                membership.data.values_mut().filter(|seen| *seen == content).for_each(|seen| *seen = copy.new);
            });
        }
    }
}
