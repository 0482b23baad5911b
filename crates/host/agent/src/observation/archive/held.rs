//! Holds the output of a job whose container is removed before the job is deleted.

use ring_runtime::{Runtime, RuntimeError, now};
use ring_types::InstanceId;
use tokio::time::timeout;

use super::copy::Output;
use super::{Archive, MAX_DELAY};

impl Archive {
    /// Returns true when the runtime may delete the output, and false if the archive can never take all of it.
    pub(crate) async fn hold(&self, runtime: &dyn Runtime, instance: InstanceId) -> Result<bool, RuntimeError> {
        let failed = RuntimeError::other;
        if !self.entry(instance).await.is_some_and(|entry| entry.header.held) {
            // The origin arrives with the assignment.
            let origin = self.origin(instance).ok_or_else(|| failed("the owner of the output is unknown".to_owned()))?;
            if !self.is_enabled() || origin.no_archive {
                return Ok(false);
            }
            let mut output = Output::new(self.limits.bytes);
            output.read(runtime, instance).await.map_err(failed)?;
            // A job without output gets a file too, because readers would otherwise report deleted output.
            let (header, blocks) = output.finish(instance, origin, None);
            if header.truncated {
                return Ok(false);
            }
            self.with_store(move |store| store.hold(header, &blocks)).await.map_err(|error| failed(error.to_string()))?;
        }
        // Later readers find the file. The removal would end the stream of an earlier one without an error.
        let is_unread = self.readers.get(instance).try_write_owned().is_ok();
        if is_unread { Ok(true) } else { Err(failed("a client reads the output".to_owned())) }
    }

    /// Applies the limits of the archive to the output of a deleted job.
    pub(crate) async fn release(&self, instance: InstanceId) {
        // After the timeout, `release_orphans` finds the file.
        let _ = timeout(MAX_DELAY, self.with_store(move |store| store.release(instance, now()))).await;
    }

    /// Releases the files that no task will release, for example after the loss of the ledger.
    pub(crate) async fn release_orphans(&self, is_gone: impl Fn(InstanceId) -> bool) {
        let mut held: Vec<_> = self.with_store(|store| store.held().map(|entry| entry.header.instance).collect()).await;
        held.retain(|instance| is_gone(*instance));
        for instance in held {
            self.release(instance).await;
        }
    }
}
