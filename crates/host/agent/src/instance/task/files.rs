//! Gives a prepared instance the files that its predecessor has written outside volumes. The copy can be repeated, and ends before
//! the phase `Starting`, so a killed agent starts no instance with a part of them.

use std::pin::pin;
use std::sync::Arc;

use ring_runtime::{Observed, Runtime, RuntimeError};
use ring_types::InstanceId;

use super::InstanceTask;
use crate::instance::desired::Desired;
use crate::instance::record::Phase;
use crate::instance::step::Step;
use crate::short_id::short_id;

/// After this number of failed copies with a working runtime, the instance starts without the files.
const COPY_TRIES: u32 = 3;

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
            Ok(false) => self.give_up_files("its container was deleted, for example by a prune".to_owned()),
            Err(error) => {
                runtime.ping().await?;
                // A part of the files can be worse than none, so the instance is prepared again.
                (self.observed, self.run_state.prepared) = (None, None);
                self.remove().await?;
                self.failed_copies += 1;
                if self.failed_copies < COPY_TRIES {
                    return Err(error);
                }
                self.give_up_files(error.message);
            }
        }
        Ok(())
    }

    fn give_up_files(&mut self, cause: String) {
        tracing::warn!(instance = short_id(self.instance), cause, "starting without the files of the last instance");
        self.run_state.lost_files = Some(cause);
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
