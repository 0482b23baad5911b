//! Converts the mounts of a specification to those of a container, and creates the named volumes that they need.
//!
//! | mount | in the container | after removal of the instance |
//! |---|---|---|
//! | `bind` | path of the host | kept |
//! | `volume` with a name | engine volume `ring_<id>`, or `ring_<namespace>_<name>` without an id | kept |
//! | `volume` in `external_volumes` of the configuration | existing engine volume of the same name | kept |
//! | `volume` with driver `nfs`, source `server:/path` | `ring_<namespace>_nfs_<digest>`, mounted by the engine | kept |
//! | `volume` without a source | anonymous volume, or the one of the slot | kept or deleted, as the agent decides |
//! | `config`, `secret` | one file on an in-memory file system, read-only | deleted |

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use bollard::models::{HostConfig, Mount, MountType, MountVolumeOptions, VolumeCreateRequest};
use ring_runtime::{RuntimeError, Workload, file_mode};
use ring_types::{MountSpec, Name, Permission, Specification, StartFailure, VolumeDriver, VolumeKind};
use sha2::{Digest, Sha256};

use crate::anonymous;
use crate::client::{Client, error_message};
use crate::config::DockerConfig;
use crate::create::non_empty;
use crate::volumes::{self, NAMESPACE, VOLUME};

/// Length in bytes of the digest that identifies the path of a file server.
const DIGEST_BYTES: usize = 8;

/// The mounts of a workload. `files` are the paths of its files, in the same order.
pub(crate) fn mounts(config: &DockerConfig, workload: &Workload, files: &[PathBuf]) -> Result<Vec<Mount>, RuntimeError> {
    let of_spec = workload.spec.volumes.iter().map(|volume| mount(config, workload, volume, files));
    of_spec.chain(anonymous::image_mounts(workload).map(Ok)).collect()
}

fn mount(config: &DockerConfig, workload: &Workload, volume: &MountSpec, files: &[PathBuf]) -> Result<Mount, RuntimeError> {
    let (typ, source, read_only) = match volume.kind {
        VolumeKind::Bind => (MountType::BIND, Some(volume.source.clone()), volume.permission == Permission::ReadOnly),
        VolumeKind::Volume if is_external(config, workload, volume) => {
            (MountType::VOLUME, Some(volume.source.clone()), volume.permission == Permission::ReadOnly)
        }
        VolumeKind::Volume => {
            let name = request(workload, volume)?.and_then(|request| request.name);
            let name = name.or_else(|| workload.slot_volume(&volume.destination).map(str::to_owned));
            (MountType::VOLUME, name, volume.permission == Permission::ReadOnly)
        }
        VolumeKind::Config | VolumeKind::Secret => (MountType::BIND, Some(file(workload, volume, files)?), true),
    };
    // Engines copy the image's content at the destination into a new volume. This must not happen on a file server, and
    // an upload hides this content like a folder of the host.
    let no_copy = volume.kind == VolumeKind::Volume && (volume.driver == VolumeDriver::Nfs || volume.upload.is_some());
    Ok(Mount {
        typ: Some(typ),
        source,
        target: Some(volume.destination.clone()),
        read_only: Some(read_only),
        volume_options: no_copy.then(|| MountVolumeOptions { no_copy: Some(true), ..MountVolumeOptions::default() }),
        ..Mount::default()
    })
}

/// The mount of a file that the driver adds.
pub(crate) fn read_only_file(source: &Path, destination: String) -> Mount {
    let source = Some(source.display().to_string());
    Mount { typ: Some(MountType::BIND), source, target: Some(destination), read_only: Some(true), ..Mount::default() }
}

/// Podman accepts some options only in the text form of a mount. `files` are the paths of configs and secrets.
pub(crate) fn adapt_to_podman(host: &mut HostConfig, spec: &Specification, files: &[PathBuf]) {
    let mut texts = Vec::new();
    host.mounts.get_or_insert_default().retain(|mount| text_form(mount, spec, files).map(|text| texts.push(text)).is_none());
    host.binds = non_empty(texts);
}

/// None if the mount needs no such option, or has a colon, which that form cannot express.
fn text_form(mount: &Mount, spec: &Specification, files: &[PathBuf]) -> Option<String> {
    let (source, target) = mount.source.as_ref().zip(mount.target.as_ref())?;
    let options = if files.iter().any(|file| file == Path::new(source)) {
        // With SELinux, `Z` lets this container read the file. Without `exec`, the file inherits `noexec` from `/run`.
        if file_mode(spec, target) & 0o111 == 0 { "Z" } else { "Z,exec" }
    } else {
        mount.volume_options.as_ref()?.no_copy?.then_some("nocopy")?
    };
    let permission = if mount.read_only == Some(true) { "ro" } else { "rw" };
    (!source.contains(':') && !target.contains(':')).then(|| format!("{source}:{target}:{permission},{options}"))
}

fn file(workload: &Workload, volume: &MountSpec, files: &[PathBuf]) -> Result<String, RuntimeError> {
    let mut pairs = workload.files.iter().zip(files);
    let found = pairs.find(|(file, _)| file.destination == volume.destination);
    found.map(|(_, path)| path.display().to_string()).ok_or_else(|| {
        let message = format!("{} '{}' for '{}' is missing in the claim", volume.kind, volume.source, volume.destination);
        RuntimeError::start(StartFailure::Config, message)
    })
}

/// Creates the named volumes of a workload that were never used. Existing data stays unchanged.
pub(crate) async fn ensure_volumes(client: &Client, config: &DockerConfig, workload: &Workload) -> Result<(), RuntimeError> {
    check_existing_data(client, config, workload).await?;
    for volume in &workload.spec.volumes {
        if is_external(config, workload, volume) {
            check_exists(client, volume).await?;
        } else if let Some(request) = request(workload, volume)? {
            ensure(client, &workload.spec.namespace, volume, request).await?;
        }
    }
    Ok(())
}

/// The engine creates each missing volume of a container, so the driver has to check them first.
async fn check_existing_data(client: &Client, config: &DockerConfig, workload: &Workload) -> Result<(), RuntimeError> {
    let engine = config.engine.kind();
    let cause = format!(
        "`{engine} volume prune` or `{engine} system prune` deleted it, the host is new, or the disk of {engine} is not mounted"
    );
    for (destination, name) in &workload.data.slot_volumes {
        if !(anonymous::is_anonymous(config, name) && volumes::exists(client, name).await?) {
            return Err(workload.missing_slot_volume(destination, name, &cause));
        }
    }
    for volume in workload.used_volumes().filter(|volume| !is_external(config, workload, volume)) {
        if let Some(name) = request(workload, volume)?.and_then(|request| request.name)
            && !volumes::exists(client, &name).await?
        {
            return Err(workload.missing_volume(volume, &cause));
        }
    }
    Ok(())
}

fn is_external(config: &DockerConfig, workload: &Workload, volume: &MountSpec) -> bool {
    (volume.kind, volume.driver) == (VolumeKind::Volume, VolumeDriver::Local)
        && config.is_external_volume(&workload.spec.namespace, &volume.source)
}

/// The engine would create a missing volume, and the instance would start without its data.
async fn check_exists(client: &Client, volume: &MountSpec) -> Result<(), RuntimeError> {
    if volumes::exists(client, &volume.source).await? {
        return Ok(());
    }
    Err(volume_error(volume, "the engine has no such volume; create it, or remove it from external_volumes of the node"))
}

/// Creates a volume, or checks the owner of an existing one. Two namespaces can produce the same volume name (`a_b` and `c`, `a`
/// and `b_c`). The second one is rejected.
async fn ensure(client: &Client, namespace: &Name, volume: &MountSpec, request: VolumeCreateRequest) -> Result<(), RuntimeError> {
    let failed = |reason: &str| volume_error(volume, reason);
    let created = client.request(|docker| async move { docker.create_volume(request).await }).await?;
    let created = created.map_err(|error| failed(&error_message(&error)))?;
    match created.labels.get(NAMESPACE) {
        Some(owner) if owner != namespace.as_str() => {
            Err(failed(&format!("the engine's volume '{}' belongs to namespace '{owner}'", created.name)))
        }
        _ => Ok(()),
    }
}

/// The request that creates the engine's volume for a mount. None for other mounts.
fn request(workload: &Workload, volume: &MountSpec) -> Result<Option<VolumeCreateRequest>, RuntimeError> {
    if volume.kind != VolumeKind::Volume || volume.source.is_empty() && volume.driver == VolumeDriver::Local {
        return Ok(None);
    }
    let namespace = &workload.spec.namespace;
    let (name, labels, options) = match volume.driver {
        VolumeDriver::Local => {
            let name = Name::new(&volume.source).map_err(|error| volume_error(volume, &format!("the name {error}")))?;
            let stored = workload.stored_volume(name);
            (volumes::name(&stored), volumes::labels(&stored), HashMap::new())
        }
        VolumeDriver::Nfs => {
            let options = nfs(volume)?;
            let digest = hex::encode(&Sha256::digest(nfs_key(&options))[..DIGEST_BYTES]);
            let labels = [(NAMESPACE, namespace.as_str()), (VOLUME, &volume.source)];
            let labels = labels.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            (format!("ring_{namespace}_nfs_{digest}"), labels, options)
        }
    };
    Ok(Some(VolumeCreateRequest {
        name: Some(name),
        driver: Some("local".to_owned()),
        driver_opts: Some(options),
        labels: Some(labels),
        ..VolumeCreateRequest::default()
    }))
}

fn volume_error(volume: &MountSpec, reason: &str) -> RuntimeError {
    let message = format!("volume '{}' at '{}': {reason}", volume.source, volume.destination);
    RuntimeError::start(StartFailure::FileSystem, message)
}

/// Key for the name of an NFS volume. An engine never changes the options of an existing volume, so other options need another
/// one.
fn nfs_key(options: &HashMap<String, String>) -> String {
    let of = |name: &str| options.get(name).map_or("", String::as_str);
    format!("{} {}", of("device"), of("o"))
}

/// Mount options for the engine's `local` driver. Docker reads the server address from `addr`, Podman from the device.
fn nfs(volume: &MountSpec) -> Result<HashMap<String, String>, RuntimeError> {
    let parts = volume.source.split_once(":/").filter(|(server, _)| !server.is_empty());
    let (server, path) = parts.ok_or_else(|| volume_error(volume, "driver nfs needs a source in the form 'server:/path'"))?;
    // An IPv6 address has brackets only in the device.
    let address = server.trim_start_matches('[').trim_end_matches(']');
    let options = [
        ("type", "nfs".to_owned()),
        ("o", format!("addr={address},{},nfsvers=4", volume.permission)),
        ("device", format!("{server}:/{path}")),
    ];
    Ok(options.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

/// The error message when the engine cannot find the path of a bind mount.
pub(crate) fn missing_path(workload: &Workload, message: &str, host: &str) -> Option<RuntimeError> {
    let absent = ["bind source path does not exist", "no such file or directory"];
    let missing = absent.iter().any(|words| message.contains(words));
    let named = |volume: &&MountSpec| missing && message.contains(&volume.source);
    // The message for `/data/db` also contains `/data`, so the longest path is the missing one.
    binds(workload).filter(named).max_by_key(|volume| volume.source.len()).map(|volume| no_such_path(volume, host))
}

/// The same check before the start, for an engine on this host that would detect the missing path only at the start.
pub(crate) fn missing_local_path(workload: &Workload, host: &str) -> Option<RuntimeError> {
    binds(workload).find(|volume| !Path::new(&volume.source).exists()).map(|volume| no_such_path(volume, host))
}

fn binds(workload: &Workload) -> impl Iterator<Item = &MountSpec> {
    workload.spec.volumes.iter().filter(|volume| volume.kind == VolumeKind::Bind)
}

fn no_such_path(volume: &MountSpec, host: &str) -> RuntimeError {
    let message = format!(
        "bind mount of '{}' at '{}': there is no such path on node '{host}'; create it, or list the nodes that have it in placement.nodes",
        volume.source, volume.destination
    );
    RuntimeError::start(StartFailure::FileSystem, message).with_missing_path(&volume.source)
}

#[cfg(test)]
mod tests;
