//! Removes the ended instance of a job from its runtime, although the job still exists. The archive holds its output.
//!
//! The steps of the instance do not change, because after its exit they accept a runtime that no longer has it.

use std::sync::Arc;
use std::time::Duration;

use ring_runtime::{Observed, RuntimeError};
use ring_support::jitter;
use ring_types::{Backoff, InstanceState};
use tokio::time::{Instant, sleep_until};

use super::{Clearing, InstanceTask};
use crate::instance::desired::Desired;
use crate::instance::record::Phase;
use crate::observation::archive::Copied;
use crate::short_id::short_id;

const MAX_RETRY_DELAY: Duration = Duration::from_hours(1);

impl InstanceTask {
    /// None until the exit status is committed, because the runtime has its only copy after a loss of the ledger.
    pub(super) fn clearing_time(&mut self) -> Option<Instant> {
        let record = self.record.as_ref().filter(|record| record.phase == Phase::Exited && self.is_job())?;
        let Desired::Assigned(assignment) = &self.desired else { return None };
        let is_committed = record.reported.max(Some(assignment.state)) >= Some(InstanceState::Exited);
        if is_committed && self.clearing == Clearing::Unplanned {
            self.clearing = Clearing::Due { at: Instant::now() + self.context.timing.clearing_delay, failures: 0 };
        }
        if let Clearing::Due { at, .. } = self.clearing { Some(at) } else { None }
    }

    /// An update ends the wait, so that no deletion waits for the turn.
    pub(super) async fn clear_at(&mut self, at: Instant) {
        let archive = Arc::clone(&self.context.disks.archive);
        let turn = async {
            sleep_until(at).await;
            archive.clearing.lock().await
        };
        let _turn = tokio::select! {
            news = self.mailbox.next() => return self.apply_update(news),
            turn = turn => turn,
        };
        self.observed = None;
        self.clearing = Box::pin(self.clear()).await.unwrap_or_else(|error| {
            let failures = if let Clearing::Due { failures, .. } = self.clearing { failures + 1 } else { 1 };
            if failures == 1 {
                tracing::info!(instance = short_id(self.instance), %error, "an ended job stays in its runtime for now");
            }
            let delay = jitter(Backoff::new(self.context.timing.clearing_delay, MAX_RETRY_DELAY).after(failures));
            Clearing::Due { at: Instant::now() + delay, failures }
        });
    }

    async fn clear(&mut self) -> Result<Clearing, RuntimeError> {
        let runtime = self.runtime()?;
        match self.inspect().await? {
            Observed::Absent => return Ok(Clearing::Done),
            // A user has started the container again.
            Observed::Running { .. } => return Ok(Clearing::Refused),
            Observed::Created | Observed::Exited { .. } => {}
        }
        // Without its container, a user could not find an anonymous volume, and a prune of the engine would delete it.
        let has_volumes = !runtime.anonymous_volumes(self.instance).await?.is_empty();
        if has_volumes || !self.context.disks.archive.hold(&*runtime, self.instance).await? {
            return Ok(Clearing::Refused);
        }
        if let Some(export) = &self.context.export {
            export.release(self.instance, Copied::All).await;
        }
        runtime.remove(self.instance).await?;
        tracing::info!(instance = short_id(self.instance), "removed from its runtime; the archive holds its output");
        Ok(Clearing::Done)
    }
}
