//! Prepares an instance, and reports a slow preparation with the progress of its pull.

use std::sync::Arc;
use std::time::Duration;

use ring_runtime::{AnonymousVolumes, Prepared, RuntimeError, RuntimeErrorKind};
use ring_state::InstanceReport;
use ring_types::{InstanceState, PullProgress, StartFailure};

use super::{InstanceTask, StepError, data};
use crate::data::Folders;
use crate::instance::desired::Desired;
use crate::instance::step::{Durability, Step};

/// Each report is a log entry.
const PULL_REPORT_INTERVAL: Duration = Duration::from_secs(3);

/// A longer preparation is reported to the cluster, so that users see the progress.
const SLOW_PREPARE: Duration = Duration::from_secs(2);
/// Number of consecutive unexplained errors after which the preparation fails.
const PREPARE_TRIES: u32 = 5;

impl InstanceTask {
    /// Prepares the instance. An update that requires another step cancels the preparation.
    pub(super) async fn prepare(&mut self) -> Result<(), StepError> {
        let Desired::Assigned(assignment) = self.desired.clone() else { return Ok(()) };
        let workload = self.workload(&assignment);
        let Ok(runtime) = self.runtime() else {
            let message = format!("the {} runtime is not configured on this node", workload.spec.runtime);
            self.run_state.failure = Some((StartFailure::Create, message));
            return Ok(());
        };
        let (context, mailbox) = (Arc::clone(&self.context), Arc::clone(&self.mailbox));
        let (images, current) = (self.grant.images.clone(), self.current_uploads(&assignment));
        (self.volumes_updated, self.run_state.has_files) = (false, false);
        // A host path can be on an unresponsive file system. So an update also cancels its check.
        let mut preparing = Box::pin(async {
            let prepared = data::prepare(&context, &*runtime, &workload, &assignment, (&images, &current)).await;
            prepared.map_err(|error| Folders::explain(&workload, error))
        });
        let mut slow = Box::pin(tokio::time::sleep(SLOW_PREPARE));
        let mut shown = None;
        let result = loop {
            tokio::select! {
                result = &mut preparing => break result,
                () = &mut slow => {
                    slow.as_mut().reset(tokio::time::Instant::now() + PULL_REPORT_INTERVAL);
                    let stored = workload.stored_image.as_ref().and_then(|image| image.blobs.progress());
                    self.report_preparing(stored.or_else(|| runtime.pull_progress(&workload)), &mut shown);
                }
                news = mailbox.next() => {
                    self.apply_update(news);
                    if !self.still_preparing().await {
                        return Ok(());
                    }
                }
            }
        };
        if shown.is_some() {
            self.report_preparing(None, &mut shown);
        }
        self.observed = None;
        self.prepared(result)
    }

    fn prepared(&mut self, result: Result<(Prepared, AnonymousVolumes), RuntimeError>) -> Result<(), StepError> {
        match result {
            Ok((prepared, volumes)) => {
                self.run_state.prepared = Some(prepared);
                self.set_volumes(volumes);
            }
            Err(RuntimeError { kind: RuntimeErrorKind::Start(cause), message, obstacle, .. }) => {
                (self.run_state.failure, self.run_state.obstacle) = (Some((cause, message)), obstacle);
            }
            Err(error) => {
                let tries = self.failing.map_or(0, |(_, times)| times) + 1;
                if error.kind != RuntimeErrorKind::Other || tries < PREPARE_TRIES {
                    return Err(error.into());
                }
                self.run_state.failure = Some((StartFailure::Other, error.message));
            }
        }
        Ok(())
    }

    async fn still_preparing(&mut self) -> bool {
        loop {
            match self.next() {
                Step::Prepare => return true,
                Step::Write(record, Durability::Lazy) => {
                    if self.write(*record, Durability::Lazy).await.is_err() {
                        // The write is retried after the preparation.
                        return true;
                    }
                }
                _ => return false,
            }
        }
    }

    /// `shown` is the progress in the last report.
    fn report_preparing(&mut self, pull: Option<PullProgress>, shown: &mut Option<PullProgress>) {
        let has_changed = std::mem::replace(shown, pull) != pull;
        if self.run_state.queued_state.is_none_or(|state| has_changed && state == InstanceState::Preparing) {
            self.report(InstanceReport { pull, ..InstanceReport::new(self.instance, InstanceState::Preparing) });
        }
    }
}
