//! Stores the artifacts of a job before the report of its exit. So the cluster knows both when it decides about the job.

use std::sync::Arc;

use ring_runtime::RuntimeError;
use ring_state::InstanceReport;
use ring_types::{ExitOutcome, Goal};

use super::InstanceTask;
use crate::data::artifacts::upload::{Stored, store};
use crate::instance::desired::Desired;

impl InstanceTask {
    pub(super) async fn report_exit_of_job(&mut self, report: InstanceReport) -> Result<(), RuntimeError> {
        let has_run =
            report.exit.as_ref().is_some_and(|exit| matches!(exit.outcome, ExitOutcome::Code(_) | ExitOutcome::Signal { .. }));
        let context = Arc::clone(&self.context);
        if let Some(dir) = context.artifacts.written_by(self.instance).filter(|_| has_run && !self.is_being_removed()) {
            if self.record.as_ref().is_some_and(|record| record.host_boot != context.host_boot) {
                self.lost_artifacts = Some("its host has restarted, so the files can be incomplete".to_owned());
            } else {
                let mut storing = Box::pin(store(&context.blobs, self.instance, dir));
                let stored = loop {
                    tokio::select! {
                        stored = &mut storing => break stored?,
                        news = self.mailbox.next() => self.apply_update(news),
                    }
                    if self.is_being_removed() {
                        return Ok(());
                    }
                };
                self.lost_artifacts = if let Stored::Never(cause) = stored { Some(cause) } else { None };
            }
        }
        // A folder that stays is stored again or deleted later, and neither does harm.
        let _ = context.artifacts.release(self.instance);
        self.report(InstanceReport { lost_artifacts: self.lost_artifacts.clone(), ..report });
        Ok(())
    }

    fn is_being_removed(&self) -> bool {
        match &self.desired {
            Desired::Assigned(assignment) => assignment.goal == Goal::Remove,
            Desired::Unassigned => true,
            Desired::Unknown => false,
        }
    }
}
