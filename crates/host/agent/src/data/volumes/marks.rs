//! The marks beside the data of volumes, which say whether a copy is the current one of its name.

use std::path::Path;
use std::{fs, io};

use ring_proto::agent::v1::question::MarkVolume;
use ring_proto::agent::v1::{VolumeData, VolumeMarks};
use ring_runtime::{Runtime, RuntimeError, RuntimeErrorKind, Workload, mark_file};
use ring_types::{CopyMark, Name, VolumeId};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::{INCOMPLETE, Result, folder, key, stored};
use crate::context::Context;
use crate::data::file::replace;

fn read(folder: &Path) -> io::Result<Option<CopyMark>> {
    match fs::read(mark_file(folder)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => Ok(serde_json::from_slice(&read?).ok()),
    }
}

fn ids(texts: &[String]) -> Vec<VolumeId> {
    texts.iter().filter_map(|text| text.parse().ok()).collect()
}

/// A copy that was replaced must not enter a backup or a move.
pub(super) fn check_current(folder: &Path, volume: &VolumeData) -> Result<()> {
    if read(folder)?.is_none_or(|mark| mark.unknown_successor(&ids(&volume.known_successors)).is_none()) {
        return Ok(());
    }
    Err(format!("a later copy has replaced this one: run `ring volume adopt {}/{}`", volume.namespace, volume.name).into())
}

/// Fails if the workload would start on a copy that was replaced.
pub(crate) async fn check_workload(runtime: &dyn Runtime, workload: &Workload) -> Result<(), RuntimeError> {
    for mount in workload.used_volumes() {
        let Ok(name) = Name::new(&mount.source) else { continue };
        let path = match runtime.volume_folder(&workload.stored_volume(name)).await {
            Ok(Some(found)) => found.path,
            Err(error) if error.kind == RuntimeErrorKind::Unavailable => return Err(error),
            // The driver reports missing data. A folder that the agent cannot reach has never moved, and has no mark.
            Ok(None) | Err(_) => continue,
        };
        let mark = spawn_blocking(move || read(&path)).await.map_err(io::Error::other).flatten();
        let mark =
            mark.map_err(|error| RuntimeError::other(format!("cannot read the mark of volume '{}': {error}", mount.source)))?;
        if mark.is_some_and(|mark| mark.unknown_successor(&workload.data.known_successors).is_some()) {
            return Err(workload.outdated_volume(mount));
        }
    }
    Ok(())
}

pub(crate) async fn write(context: &Context, request: &MarkVolume) -> Result<VolumeMarks> {
    let data = request.volume.as_ref().ok_or(INCOMPLETE)?;
    let (volume, known, mut mark) =
        (stored(data)?, ids(&data.known_successors), serde_json::from_str::<CopyMark>(&request.mark)?);
    let only_writer = context.volumes.marks.get(key(&volume)).write_owned().await;
    let Some((_, found)) = folder::search(context, &volume).await? else { return Ok(VolumeMarks::default()) };
    let write = move || -> Result<_> {
        // The thread continues when the request is cancelled.
        let _only_writer = only_writer;
        match read(&found.path)?.filter(|old| old.unknown_successor(&known).is_some() || old.since > mark.since) {
            Some(proof) => mark = CopyMark { id: mark.id, ..proof },
            None => replace(&mark_file(&found.path), &mark)?,
        }
        Ok(VolumeMarks { marks: vec![serde_json::to_string(&mark)?] })
    };
    spawn_blocking(write).await?
}

pub(crate) async fn list(context: &Context) -> Result<VolumeMarks> {
    let mut folders = Vec::new();
    for (kind, runtime) in &context.runtimes {
        let listed = timeout(folder::RUNTIME_TIMEOUT, runtime.volume_folders()).await;
        folders.extend(listed.map_err(|_| format!("the {kind} runtime does not answer"))??);
    }
    let read_all = move || folders.iter().filter_map(|path| serde_json::to_string(&read(path).ok()??).ok()).collect();
    Ok(VolumeMarks { marks: spawn_blocking(read_all).await? })
}
