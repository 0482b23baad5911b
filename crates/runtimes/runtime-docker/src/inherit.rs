//! Gives a new container the files that an ended one has added, changed or deleted.
//!
//! The engine lists the changed paths, and exports the old container without its mounts, so without secrets. The driver passes
//! the changed entries on to the new container. It uses only the API, so the storage of the engine does not matter.

mod entries;
pub(crate) mod links;
pub(crate) mod whole;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::{ChangeType, ContainerInspectResponse};
use bollard::query_parameters::{ContainerArchiveInfoOptions, UploadToContainerOptions};
use bollard::{Docker, body_full, body_try_stream};
use futures::TryStreamExt;
use ring_runtime::RuntimeError;
use ring_types::InstanceId;
use tokio_util::io::{ReaderStream, StreamReader};

use crate::client::status;
use crate::config::Engine;
use crate::containers::{Containers, absent};

/// The time grows with the image and the files, so this limit only ends the requests to a hanging engine.
const COPY_TIMEOUT: Duration = Duration::from_hours(1);
const BUFFER_BYTES: usize = 256 << 10;
/// The engines provide these paths for each container, but do not list them as mounts.
const ENGINE_PATHS: [&str; 8] =
    ["/dev", "/proc", "/sys", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf", "/.dockerenv", "/run/.containerenv"];
/// The bit of a symbolic link in the file modes of Go.
const SYMLINK: u32 = 1 << 27;

/// The paths whose content does not belong to the container. An engine would write to them in an upload.
struct Mounts(Vec<PathBuf>);

impl Mounts {
    fn cover(&self, path: &Path) -> bool {
        self.0.iter().any(|mount| path.starts_with(mount))
    }

    /// The removal of such a path would empty a volume.
    fn are_below(&self, path: &Path) -> bool {
        self.0.iter().any(|mount| mount.starts_with(path))
    }
}

pub(crate) async fn inherit_files(containers: &Containers, from: InstanceId, to: InstanceId) -> Result<(), RuntimeError> {
    let old = containers.inspect(from).await?.ok_or_else(|| absent(from))?;
    let new = containers.inspect(to).await?.ok_or_else(|| absent(to))?;
    let is_read_only = new.host_config.as_ref().is_some_and(|host| host.readonly_rootfs == Some(true));
    if is_read_only || whole::base_image(&new).is_some() {
        return Ok(());
    }
    let (source, client) = (old.id.as_deref().unwrap_or_default(), &containers.client);
    let failed = |error| containers.failed("the engine cannot copy", &error);
    // The changes of a container from a whole copy lack the files that it has inherited.
    if whole::base_image(&old).is_none() {
        let new = &new;
        match client.request_within(COPY_TIMEOUT, |docker| async move { copy(&docker, source, new).await }).await? {
            Ok(()) => return Ok(()),
            Err(error) if containers.config.engine == Engine::Podman => return Err(failed(error)),
            Err(error) => tracing::debug!(%error, "the engine refuses the changed files, copying the whole container"),
        }
    }
    let request = client.request_within(COPY_TIMEOUT, |docker| async move { whole::recreate(&docker, source, new, to).await });
    let created = Box::pin(request).await?.map_err(failed);
    containers.forget(to);
    if created.is_err() {
        containers.remove_reference(&whole::image_name(to)).await?;
    }
    created.map(|id| containers.remember_new(to, id))
}

async fn copy(docker: &Docker, old: &str, new: &ContainerInspectResponse) -> Result<(), Error> {
    let id = new.id.as_deref().unwrap_or_default();
    let mut changes = docker.container_changes(old).await?.unwrap_or_default();
    if changes.is_empty() {
        return Ok(());
    }
    let mounts = mounts(docker, id, new).await?;
    changes.retain(|change| !mounts.cover(Path::new(&change.path)));
    let deleted = changes.iter().filter(|change| change.kind == ChangeType::_2).map(|change| Path::new(&change.path));
    let deleted: BTreeSet<_> = deleted.filter(|path| !mounts.are_below(path)).collect();
    for path in deleted.iter().filter(|path| !path.ancestors().skip(1).any(|parent| deleted.contains(parent))) {
        delete(docker, id, path).await?;
    }
    // Podman lists a folder as deleted if the program has created it again, so the export decides about these paths too.
    let wanted: BTreeSet<_> = changes.iter().map(|change| PathBuf::from(&change.path)).collect();
    if wanted.is_empty() {
        return Ok(());
    }
    let export = StreamReader::new(Box::pin(docker.export_container(old).map_err(io::Error::other)));
    let (writer, reader) = tokio::io::duplex(BUFFER_BYTES);
    let body = body_try_stream(ReaderStream::with_capacity(reader, BUFFER_BYTES));
    let selection = entries::select(export, writer, wanted, |path, is_folder| is_folder || !mounts.are_below(path));
    let (uploaded, selected) = tokio::join!(docker.upload_to_container(id, Some(upload_options()), body), selection);
    // An upload that the engine refuses also ends the selection, and only its error has the cause.
    uploaded?;
    selected.map_err(|error| failure(format!("the export has failed: {error}")))
}

/// Includes the real places of destinations that lead through a link, such as `/var/run`.
async fn mounts(docker: &Docker, id: &str, container: &ContainerInspectResponse) -> Result<Mounts, Error> {
    let mut all: Vec<_> = ENGINE_PATHS.iter().map(PathBuf::from).collect();
    for destination in container.mounts.iter().flatten().filter_map(|mount| mount.destination.as_deref()) {
        all.extend([destination.into(), real_path(docker, id, destination).await?]);
    }
    Ok(Mounts(all))
}

async fn real_path(docker: &Docker, id: &str, path: &str) -> Result<PathBuf, Error> {
    let mut real = PathBuf::from("/");
    for name in Path::new(path).iter().skip(1) {
        real.push(name);
        if let Some(link) = stat(docker, id, &real).await?.filter(|found| found.file_mode & SYMLINK != 0) {
            real.pop();
            real.push(link.link_target);
        }
    }
    Ok(real)
}

/// No request deletes a file of a container that does not run. But the engines remove a path before they replace it, and a hard
/// link to itself then cannot be created. So the upload fails, and only the next request shows its effect.
async fn delete(docker: &Docker, id: &str, path: &Path) -> Result<(), Error> {
    let archive = entries::link_to_itself(path).map_err(|error| failure(error.to_string()))?;
    let answer = docker.upload_to_container(id, Some(upload_options()), body_full(archive.into())).await;
    if stat(docker, id, path).await?.is_none() {
        return Ok(());
    }
    answer.and_then(|()| Err(failure(format!("'{}' is not deleted", path.display()))))
}

async fn stat(docker: &Docker, id: &str, path: &Path) -> Result<Option<bollard::container::PathStatResponse>, Error> {
    let options = ContainerArchiveInfoOptions { path: path.display().to_string() };
    match docker.get_container_archive_info(id, Some(options)).await {
        Err(error) if status(&error) == Some(404) => Ok(None),
        // The answer to this request has no text.
        Err(error) if status(&error).is_some() => {
            Err(failure(format!("it cannot read '{}', and its log has the cause", path.display())))
        }
        found => found.map(Some),
    }
}

fn upload_options() -> UploadToContainerOptions {
    // By default, Podman gives all files to the user of the container.
    UploadToContainerOptions { path: "/".to_owned(), copy_uidgid: Some("false".to_owned()), no_overwrite_dir_non_dir: None }
}

const fn failure(error: String) -> Error {
    Error::DockerStreamError { error }
}
