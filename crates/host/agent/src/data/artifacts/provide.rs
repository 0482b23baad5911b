//! Turns the artifacts of a job into mounts that each runtime knows.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use ring_runtime::{RuntimeError, Workload};
use ring_support::files::missing_ok;
use ring_types::{Artifacts, MountSpec, Permission, StartFailure};

use super::{READ, WRITTEN};
use crate::context::Context;
use crate::data::blobs::StoredImages;
use crate::data::uploads::cache::Transfer;

/// Downloads the artifacts of the dependencies, and adds the mounts. It must follow the host rules, as for uploads.
pub(crate) async fn provide(context: &Context, workload: &mut Workload, images: &StoredImages) -> Result<(), RuntimeError> {
    let (folders, mut mounts) = (&context.artifacts, Vec::new());
    let (written, read) = (folders.of(workload.instance).join(WRITTEN), folders.of(workload.instance).join(READ));
    if let Some(path) = &workload.spec.artifacts {
        folders.create(&written, 0o777).map_err(|error| failed(path, error))?;
        mounts.push(MountSpec::bind(&written.display().to_string(), path, Permission::ReadWrite));
    }
    let mut sources = BTreeSet::new();
    for path in images.keys() {
        let Ok(relative) = Path::new(path).strip_prefix(Artifacts::INPUT) else { continue };
        let Some(image) = context.blobs.image(&workload.spec.namespace, path, images) else { continue };
        let dir = read.join(relative);
        // The thread of a cancelled preparation can still write there.
        let lock = context.uploads.locks.get(read.clone()).write_owned().await;
        missing_ok(tokio::fs::remove_dir_all(&dir).await)
            .and_then(|()| folders.create(&dir, 0o755))
            .map_err(|error| failed(path, error))?;
        let path = path.clone();
        Transfer::run(image, move |transfer| {
            let _lock = lock;
            let unpack = |layer| ring_folder_copy::artifacts::unpack(&dir, transfer.open(layer));
            transfer.layers().iter().try_for_each(unpack).map_err(|error| failed(&path, error))
        })
        .await?;
        sources.extend(relative.iter().next());
    }
    for name in sources {
        let (source, destination) = (read.join(name), Path::new(Artifacts::INPUT).join(name));
        mounts.push(MountSpec::bind(&source.display().to_string(), &destination.display().to_string(), Permission::ReadOnly));
    }
    if !mounts.is_empty() {
        Arc::make_mut(&mut workload.spec).volumes.extend(mounts);
    }
    Ok(())
}

fn failed(path: &str, cause: impl std::fmt::Display) -> RuntimeError {
    RuntimeError::start(StartFailure::FileSystem, format!("artifacts at '{path}': {cause}")).explain_full_disk()
}
