//! Determines the shares of a specification, and creates the directories of its volumes.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt, chown};
use std::path::{Component, Path, PathBuf};

use ring_runtime::StoredVolume;
use ring_types::{MountSpec, Name, Permission, Specification, VolumeDriver, VolumeId, VolumeKind};

use super::{PlannedShare, ShareDirs, SharesConfig};

/// Returns the shared mounts of a specification with their numbers.
pub(super) fn shared(spec: &Specification) -> impl Iterator<Item = (usize, &MountSpec)> {
    let is_shared = |volume: &MountSpec| matches!(volume.kind, VolumeKind::Bind | VolumeKind::Volume);
    spec.volumes.iter().enumerate().filter(move |(_, volume)| is_shared(volume))
}

/// Returns the shares of a specification. Creates missing volume directories, which then belong to the user of the workload.
pub(super) fn plan(
    config: &SharesConfig,
    places: ShareDirs<'_>,
    spec: &Specification,
    ids: &BTreeMap<String, VolumeId>,
) -> Result<Vec<PlannedShare>, String> {
    shared(spec).map(|(number, volume)| plan_share(config, places, spec, ids, (number, volume))).collect()
}

/// Checks whether all shares are possible. Creates nothing.
pub(super) fn check(config: &SharesConfig, places: ShareDirs<'_>, spec: &Specification) -> Result<(), String> {
    let ids = BTreeMap::new();
    shared(spec).try_for_each(|(number, volume)| match volume.kind {
        VolumeKind::Bind => bind_source(volume).map(drop),
        _ => volume_path(config, places, spec, &ids, (number, volume)).map(drop),
    })
}

fn plan_share(
    config: &SharesConfig,
    places: ShareDirs<'_>,
    spec: &Specification,
    ids: &BTreeMap<String, VolumeId>,
    (number, volume): (usize, &MountSpec),
) -> Result<PlannedShare, String> {
    let source = if volume.kind == VolumeKind::Bind {
        bind_source(volume)?
    } else {
        let path = volume_path(config, places, spec, ids, (number, volume))?;
        create_volume_dir(&path, spec).map_err(|error| {
            format!("volume '{}' at '{}': cannot create {}: {error}", volume.source, volume.destination, path.display())
        })?;
        // Such a folder is new, and no guest can have put a link into it.
        if volume.source.is_empty() && volume.permission == Permission::ReadOnly && !path.is_symlink() {
            create_mount_points(&path, volume, spec)
                .map_err(|error| format!("volume at '{}': cannot create a mount point in it: {error}", volume.destination))?;
        }
        // A kept anonymous volume is a link, which the sandbox of virtiofsd cannot follow.
        if path.is_symlink() { path.canonicalize().unwrap_or(path) } else { path }
    };
    let read_only = volume.permission == Permission::ReadOnly;
    Ok(PlannedShare { tag: format!("ring{number}"), source, destination: volume.destination.clone(), read_only })
}

/// A guest cannot create them in a read-only share.
fn create_mount_points(dir: &Path, outer: &MountSpec, spec: &Specification) -> io::Result<()> {
    for mount in &spec.volumes {
        let Ok(inner) = Path::new(&mount.destination).strip_prefix(&outer.destination) else { continue };
        let is_file = match mount.kind {
            VolumeKind::Bind => Path::new(&mount.source).is_file(),
            kind => kind != VolumeKind::Volume,
        };
        let mut path = dir.to_owned();
        let mut names = inner.components().take_while(|part| matches!(part, Component::Normal(_))).peekable();
        while let Some(name) = names.next() {
            path.push(name);
            if !path.exists() {
                if is_file && names.peek().is_none() { fs::write(&path, "") } else { fs::create_dir(&path) }?;
                fs::set_permissions(&path, Permissions::from_mode(0o755))?;
            }
        }
    }
    Ok(())
}

/// Resolves symbolic links, so that a later change of a link has no effect.
fn bind_source(volume: &MountSpec) -> Result<PathBuf, String> {
    let refuse = |reason: &str| format!("bind mount of '{}' at '{}': {reason}", volume.source, volume.destination);
    match Path::new(&volume.source).canonicalize() {
        Ok(path) if path.is_dir() || path.is_file() => Ok(path),
        Ok(_) => Err(refuse("the path is neither a directory nor a file; micro-VMs support nothing else")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let host = rustix::system::uname();
            let node = host.nodename().to_string_lossy();
            Err(refuse(&format!(
                "the path does not exist on node '{node}'; create it, or list the nodes that have it in placement.nodes"
            )))
        }
        Err(error) => Err(refuse(&error.to_string())),
    }
}

fn volume_path(
    config: &SharesConfig,
    places: ShareDirs<'_>,
    spec: &Specification,
    ids: &BTreeMap<String, VolumeId>,
    (number, volume): (usize, &MountSpec),
) -> Result<PathBuf, String> {
    let refuse = |reason: String| format!("volume '{}' at '{}': {reason}", volume.source, volume.destination);
    if volume.driver == VolumeDriver::Nfs {
        return Err(refuse(
            "the cloud-hypervisor runtime cannot mount nfs; mount it on the host and bind it, or mount it in the guest"
                .to_owned(),
        ));
    }
    if volume.source.is_empty() {
        return Ok(places.instance.join("volumes").join(number.to_string()));
    }
    let name = Name::new(&volume.source).map_err(|error| refuse(format!("the name {error}")))?;
    let stored = StoredVolume { id: ids.get(name.as_str()).copied(), namespace: spec.namespace.clone(), name };
    Ok(stored.dir(&config.volumes))
}

/// Creates the directory of a volume if it is missing.
pub(crate) fn create_volume_dir(path: &Path, spec: &Specification) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    if let Some(parent) = path.parent() {
        DirBuilder::new().mode(0o711).recursive(true).create(parent)?;
    }
    DirBuilder::new().mode(0o755).create(path)?;
    let mut user = spec.config.user;
    if let Some(text) = &spec.process.user {
        (user.id, user.group) = (spec.process.user_id(), text.split_once(':').and_then(|(_, group)| group.parse().ok()));
    }
    if user.id.is_none() && user.group.is_some() {
        // The user of the image is unknown on the host, so the group gets write access.
        fs::set_permissions(path, Permissions::from_mode(0o775))?;
    }
    if user.id.is_some() || user.group.is_some() { chown(path, user.id, user.group) } else { Ok(()) }
}
