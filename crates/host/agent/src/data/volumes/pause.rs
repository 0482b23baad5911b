//! Keeps the writers of a volume frozen for one pass. A task holds the freeze, so that a thread on a hanging disk cannot extend it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use futures::future::try_join_all;
use ring_runtime::{Observed, Runtime, StoredVolume};
use ring_types::{InstanceId, Span};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Result;
use super::job::{CANCELLED, Job, POLL_INTERVAL};
use crate::data::freezer::Freezer;
use crate::instance::instances::Instances;
use crate::short_id::short_id;

/// Returns the result of `pass` only if all writers were frozen from its start to its end.
pub(super) fn while_frozen<T>(
    job: &Job,
    volume: &StoredVolume,
    runtime: &Arc<dyn Runtime>,
    limit: Span,
    pass: impl FnOnce() -> T,
) -> Result<T> {
    let writers = job.settle(async || running_writers(job, volume, &**runtime).await)?;
    if writers.is_empty() {
        // No instance waits, so no limit applies. The pass itself fails if a new writer changes a file.
        return Ok(pass());
    }
    let (freezer, instances) = (Arc::clone(&job.context.freezer), Arc::clone(&job.instances));
    let pause = Pause { freezer, instances, runtime: Arc::clone(runtime), volume: volume.clone(), writers };
    let ((frozen, is_frozen), (passing, has_passed)) = (oneshot::channel(), oneshot::channel());
    let (cancelled, progress) = (job.cancelled.clone(), Arc::clone(&job.progress));
    let task = job.tokio.spawn(async move {
        let held = cancelled.run_until_cancelled(timeout(limit.duration(), pause.hold(limit, frozen, has_passed))).await;
        let too_long = |_| {
            Err(format!("the pause reached its limit of {limit}: check the target, raise max_pause, or use mode: dump").into())
        };
        held.ok_or(CANCELLED)?.unwrap_or_else(too_long).inspect_err(|_| progress.cancelled.store(true, Relaxed))
    });
    let result = job.wait(is_frozen)?.map(|()| pass());
    drop(passing);
    let held = job.wait(task)??;
    held.and_then(|()| Ok(result?))
}

async fn running_writers(job: &Job, volume: &StoredVolume, runtime: &dyn Runtime) -> Result<BTreeSet<InstanceId>> {
    let writers = job.instances.writers_of(volume, runtime.kind())?;
    for writer in &writers {
        if !matches!(runtime.inspect(*writer).await?, Observed::Running { .. }) {
            return Err(format!("instance {} is starting or ending, so it cannot pause: try again", short_id(*writer)).into());
        }
    }
    Ok(writers)
}

struct Pause {
    freezer: Arc<Freezer>,
    instances: Arc<Instances>,
    runtime: Arc<dyn Runtime>,
    volume: StoredVolume,
    writers: BTreeSet<InstanceId>,
}

impl Pause {
    /// The writers thaw when this future ends or is dropped.
    async fn hold(&self, limit: Span, frozen: oneshot::Sender<()>, mut has_passed: oneshot::Receiver<()>) -> Result<()> {
        let freeze = |id: &InstanceId| {
            self.freezer.freeze(Arc::clone(&self.runtime), *id, self.instances.freeze_state(*id), limit.duration())
        };
        let _guards = try_join_all(self.writers.iter().map(freeze)).await?;
        frozen.send(()).map_err(|()| CANCELLED)?;
        loop {
            let is_done = timeout(POLL_INTERVAL, &mut has_passed).await.is_ok();
            if self.instances.writers_of(&self.volume, self.runtime.kind())? != self.writers {
                return Err("an instance started or stopped during the pause: start the backup again".into());
            }
            if is_done {
                return Ok(());
            }
        }
    }
}
