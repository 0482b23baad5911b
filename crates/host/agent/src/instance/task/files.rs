//! Gives a prepared instance the files that its predecessor has written outside volumes. The copy can be repeated, and ends before
//! the phase `Starting`, so a killed agent starts no instance with a part of them.

use std::pin::pin;
use std::sync::Arc;

use ring_runtime::{Observed, Runtime, RuntimeError};
use ring_types::{InstanceId, StartFailure};

use super::InstanceTask;
use crate::instance::desired::Desired;
use crate::instance::record::Phase;
use crate::instance::step::Step;
use crate::short_id::short_id;

impl InstanceTask {
    pub(super) fn needs_files(&self) -> bool {
        let has_sources = matches!(&self.desired, Desired::Assigned(assignment) if !assignment.file_sources.is_empty());
        let is_prepared = self.record.as_ref().is_some_and(|record| record.phase == Phase::Claimed);
        has_sources && is_prepared && !self.run_state.has_files && self.run_state.lost_files.is_none()
    }

    /// An update that prevents the start cancels the copy.
    pub(super) async fn inherit_files(&mut self) -> Result<(), RuntimeError> {
        let Desired::Assigned(assignment) = &self.desired else { return Ok(()) };
        let (runtime, sources, mailbox) = (self.runtime()?, assignment.file_sources.clone(), Arc::clone(&self.mailbox));
        let name = assignment.spec.name.clone();
        let mut copying = pin!(copy(&*runtime, &sources, self.instance));
        let result = loop {
            tokio::select! {
                result = &mut copying => break result,
                update = mailbox.next() => {
                    self.apply_update(update);
                    if !matches!(self.next(), Step::Write(record, _) if record.phase == Phase::Starting) {
                        return Ok(());
                    }
                }
            }
        };
        match result {
            Ok(true) => self.run_state.has_files = true,
            Ok(false) => {
                let cause = "its container was deleted, for example by a prune";
                tracing::warn!(instance = short_id(self.instance), cause, "starting without the files of the last instance");
                self.run_state.lost_files = Some(cause.to_owned());
            }
            // The old container stays, so the next instance tries again.
            Err(error) => {
                runtime.ping().await?;
                let message = format!(
                    "cannot keep the files that the last instance had outside of volumes: {}; \
                     `ring apply --force {name}` starts without them",
                    error.message
                );
                self.run_state.failure = Some((StartFailure::FileSystem, message));
            }
        }
        Ok(())
    }
}

/// Copies from the first source that has run. False if the runtime has none.
async fn copy(runtime: &dyn Runtime, sources: &[InstanceId], to: InstanceId) -> Result<bool, RuntimeError> {
    for source in sources {
        if let Observed::Running { .. } | Observed::Exited { started_at: Some(_), .. } = runtime.inspect(*source).await? {
            return runtime.inherit_files(*source, to).await.map(|()| true);
        }
    }
    Ok(false)
}
