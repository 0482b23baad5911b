//! Repeats the indexes of a parallel job that did not complete.

use ring_types::DeploymentStatus;

use super::rollouts::check_not_scheduled;
use super::{CommandResult, Tx};
use crate::{Refusal, RefusalCode, ReplaceDeployment};

impl Tx<'_> {
    pub(super) fn rerun_failed(&mut self, request: &ReplaceDeployment) -> CommandResult {
        let job = self.find_replaceable(request)?;
        let name = format!("{}/{}", job.spec.namespace, job.spec.name);
        let invalid = |problem: &str| Refusal::new(RefusalCode::Invalid, format!("deployment '{name}' {problem}"));
        check_not_scheduled(&job)?;
        let progress = self.state.index_progress(job.id).ok_or_else(|| invalid("is not a parallel job: omit --failed"))?;
        if job.status == DeploymentStatus::Completed {
            return Err(invalid("has no failed index: omit --failed to repeat all indexes"));
        }
        // A process can return 0 after the stop signal, without having done its work.
        if job.is_replaced_run() {
            return Err(invalid("was stopped for a later run: omit --failed to repeat all indexes"));
        }
        let completed = progress.completed_bits();
        let reply = self.restart_deployment(request)?;
        if let Some(successor) = self.state.deployment(request.successor).cloned() {
            self.edit_deployment(&successor, |d| d.completed_before = completed);
        }
        Ok(reply)
    }
}
