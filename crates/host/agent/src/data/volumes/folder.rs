//! Finds and creates the folders of volumes.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ring_proto::agent::v1::NewData;
use ring_runtime::{Runtime, RuntimeError, StoredVolume, VolumeFolder, Workload};
use ring_types::{Name, Obstacle, RuntimeKind};
use tokio::time::timeout;

use super::job::Job;
use super::{INCOMPLETE, Result};
use crate::context::Context;

pub(super) const RUNTIME_TIMEOUT: Duration = Duration::from_secs(8);
const MIB: u64 = 1 << 20;

/// All runtimes have to answer, because each of them can have data.
pub(super) async fn find(context: &Context, volume: &StoredVolume) -> Result<(Arc<dyn Runtime>, VolumeFolder)> {
    Ok(search(context, volume).await?.ok_or("the data is missing: check that its disk is mounted, or restore a backup")?)
}

/// None if all runtimes have answered, and none has data.
pub(super) async fn search(context: &Context, volume: &StoredVolume) -> Result<Option<(Arc<dyn Runtime>, VolumeFolder)>> {
    let mut found = None;
    for (kind, runtime) in &context.runtimes {
        let answer = timeout(RUNTIME_TIMEOUT, runtime.volume_folder(volume)).await;
        let answer = answer.map_err(|_| format!("the {kind} runtime does not answer: check it, and try again"))?;
        let Some(folder) = answer.map_err(|error| format!("{kind}: {error}"))? else { continue };
        if let Some((other, first)) = found.replace((Arc::clone(runtime), folder.clone())) {
            let places = format!("{} in {}, and {kind} in {}", other.kind(), first.path.display(), folder.path.display());
            return Err(format!("two runtimes have data, {places}: remove the outdated one").into());
        }
    }
    Ok(found)
}

/// A runtime takes a volume for deleted if another runtime has it.
pub(crate) async fn explain_missing(context: &Context, workload: &Workload, error: RuntimeError) -> RuntimeError {
    let names = workload.used_volumes().filter_map(|mount| Name::new(&mount.source).ok());
    for name in names.filter(|_| error.obstacle == Obstacle::DataMissing).collect::<Vec<_>>() {
        if let Ok(Some((holder, _))) = search(context, &workload.stored_volume(name.clone())).await
            && holder.kind() != workload.spec.runtime
        {
            let (holder, own, node) = (holder.kind(), workload.spec.runtime, &workload.data.node);
            let message = format!(
                "the data of volume '{name}' on node '{node}' is in the storage of {holder}, which {own} cannot mount: set \
                 `runtime: {holder}`, or restore a backup with `ring volume restore`"
            );
            return RuntimeError { message, ..error };
        }
    }
    error
}

/// A runtime that accepts new instances.
pub(super) fn usable_runtime(context: &Context, kind: RuntimeKind) -> Result<Arc<dyn Runtime>> {
    if let Some(reason) = context.rules.disabled_runtimes.get(&kind) {
        return Err(reason.as_str().into());
    }
    Ok(context.runtime(kind).ok_or_else(|| format!("the {kind} runtime is not configured: choose another node or runtime"))?)
}

pub(super) fn create(job: &Job, volume: &StoredVolume, data: &NewData) -> Result<PathBuf> {
    let runtime = usable_runtime(&job.context, data.runtime.parse().map_err(|_| INCOMPLETE)?)?;
    // A cancelled call could create the storage after its deletion, so this one always completes.
    let dir = job.tokio.block_on(runtime.create_volume(volume))?;
    let space = rustix::fs::statvfs(&dir)
        .map_err(|error| format!("cannot measure {}: {}: check its disk", dir.display(), error.kind()))?;
    let free = space.f_bavail.saturating_mul(space.f_frsize);
    if free < data.disk_bytes {
        let (needed, free) = (data.disk_bytes.div_ceil(MIB), free / MIB);
        return Err(
            format!("the data needs {needed} MiB, but the disk has {free} MiB free: free space, or choose another node").into()
        );
    }
    Ok(dir)
}
