//! Repeats the indexes of a parallel job that did not complete.

use ring_types::DeploymentStatus;

use super::update::rollouts::check_not_scheduled;
use super::{CommandResult, Tx};
use crate::ReplaceDeployment;
use crate::commands::refusal::{name_of, reason};

impl Tx<'_> {
    pub(super) fn rerun_failed(&mut self, request: &ReplaceDeployment) -> CommandResult {
        let job = self.find_replaceable(request)?;
        let deployment = name_of(&job.spec);
        check_not_scheduled(&job)?;
        let progress = self.state.index_progress(job.id).ok_or_else(|| reason!(NotParallel, deployment))?;
        if job.status == DeploymentStatus::Completed {
            return Err(reason!(NoFailedIndex, deployment));
        }
        // A process can return 0 after the stop signal, without having done its work.
        if job.is_replaced_run() {
            return Err(reason!(RunWasReplaced, deployment));
        }
        let completed = progress.completed_bits();
        let reply = self.restart_deployment(request)?;
        if let Some(successor) = self.state.deployment(request.successor).cloned() {
            self.edit_deployment(&successor, |d| d.completed_before = completed);
        }
        // The completed indexes have run this build.
        if let Some(digest) = &job.image_digest {
            self.pin_digest(request.successor, digest);
        }
        Ok(reply)
    }
}
