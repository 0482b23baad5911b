//! Mounts of an instance, in its own mount namespace.
//!
//! [`plan`] determines the mounts during the preparation. The shim creates them with [`enter`] before it executes the instance.
//! The namespace and its mounts disappear with the last process in it. Configs and secrets are on a tmpfs that only this
//! namespace has.

use std::fs::{self, DirBuilder, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt, chown};
use std::path::{Component, Path, PathBuf};

use ring_runtime::{AnonymousVolumes, DEFAULT_FILE_MODE, RuntimeError, Workload};
use ring_runtime_host::storage::Storage;
use ring_types::{InstanceId, MountSpec, Name, Permission, StartFailure, VolumeDriver, VolumeKind};
use rustix::fs::{StatVfsMountFlags, statvfs};
use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_bind_recursive, mount_change, mount_remount};
use rustix::thread::{CapabilitySet, LinkNameSpaceType, UnshareFlags, capabilities, move_into_link_name_space};

use crate::env::StartOrder;
use crate::layout::InstanceDir;
use crate::record::{self, Mount, Record, Source};
use ring_runtime_host::proc::ProcessId;

/// The next step after an [`obstacle`].
pub(crate) const REMEDY: &str = "run the agent as root with CAP_SYS_ADMIN";

/// The reason why this agent cannot create mount namespaces.
pub(crate) fn obstacle() -> Option<&'static str> {
    if !rustix::process::geteuid().is_root() {
        return Some("the agent does not run as root");
    }
    // Root lacks it in an ordinary container.
    let is_missing = capabilities(None).is_ok_and(|sets| !sets.effective.contains(CapabilitySet::SYS_ADMIN));
    is_missing.then_some("the agent lacks CAP_SYS_ADMIN")
}

/// The mounts of a workload. `volumes` is the directory of named volumes.
pub(crate) fn plan(workload: &Workload, dir: &InstanceDir, volumes: &Path) -> Result<Vec<Mount>, RuntimeError> {
    let all = workload.spec.volumes.iter().enumerate();
    let planned = all.map(|(number, volume)| plan_mount(workload, volume, number, dir, volumes));
    let mut mounts: Vec<Mount> = planned.filter_map(Result::transpose).collect::<Result<_, _>>()?;
    // Parent directories are mounted first, so that they do not cover other mounts.
    mounts.sort_by_key(|mount| mount.destination.components().count());
    check_rights(workload)?;
    Ok(mounts)
}

/// Fails if the workload needs a mount namespace, and this agent cannot create one.
pub(crate) fn check_rights(workload: &Workload) -> Result<(), RuntimeError> {
    let first = workload.spec.volumes.iter().find(|volume| !is_visible(volume));
    let Some((first, reason)) = first.zip(obstacle()) else { return Ok(()) };
    let message = format!("the mount at '{}' needs a mount namespace, but {reason}; {REMEDY}", first.destination);
    Err(RuntimeError::start(StartFailure::FileSystem, message))
}

/// Whether the instance has this path without a mount.
fn is_visible(volume: &MountSpec) -> bool {
    volume.kind == VolumeKind::Bind
        && volume.permission != Permission::ReadOnly
        && Path::new(&volume.source) == Path::new(&volume.destination)
}

/// None when the path is visible without a mount.
fn plan_mount(
    workload: &Workload,
    volume: &MountSpec,
    number: usize,
    dir: &InstanceDir,
    volumes: &Path,
) -> Result<Option<Mount>, RuntimeError> {
    let read_only = volume.permission == Permission::ReadOnly;
    let source = match volume.kind {
        VolumeKind::Bind => {
            let source = PathBuf::from(&volume.source);
            if !source.exists() {
                return Err(RuntimeError::start(StartFailure::FileSystem, missing(volume)).with_missing_path(&volume.source));
            }
            if is_visible(volume) {
                return Ok(None);
            }
            Source::Path(source)
        }
        VolumeKind::Volume => Source::Path(volume_path(workload, volume, number, dir, volumes)?),
        VolumeKind::Config | VolumeKind::Secret => Source::File(file(workload, volume)?),
    };
    let read_only = read_only || matches!(source, Source::File(_));
    Ok(Some(Mount { source, destination: destination(volume, dir)?, read_only }))
}

fn missing(volume: &MountSpec) -> String {
    let host = rustix::system::uname();
    format!(
        "bind mount of '{}' at '{}': there is no such path on node '{}'; create it, or list the nodes that have it in placement.nodes",
        volume.source,
        volume.destination,
        host.nodename().to_string_lossy()
    )
}

/// Checks the destination. It must not cover directories that the shim needs.
fn destination(volume: &MountSpec, dir: &InstanceDir) -> Result<PathBuf, RuntimeError> {
    let path = PathBuf::from(&volume.destination);
    let plain = path.is_absolute() && !path.components().any(|part| part == Component::ParentDir);
    if !plain || dir.path().starts_with(&path) || path.starts_with("/proc") {
        let message = format!("the process runtime cannot mount '{}' over '{}' of the host", volume.source, volume.destination);
        return Err(RuntimeError::start(StartFailure::FileSystem, message));
    }
    Ok(path)
}

fn volume_path(
    workload: &Workload,
    volume: &MountSpec,
    number: usize,
    dir: &InstanceDir,
    volumes: &Path,
) -> Result<PathBuf, RuntimeError> {
    if volume.driver == VolumeDriver::Nfs {
        let message = format!("volume '{}' at '{}': the process runtime cannot mount nfs", volume.source, volume.destination);
        return Err(RuntimeError::start(StartFailure::FileSystem, message));
    }
    if volume.source.is_empty() {
        return Ok(dir.volume(number));
    }
    let name = Name::new(&volume.source).map_err(|error| {
        RuntimeError::start(
            StartFailure::FileSystem,
            format!("volume '{}' at '{}': the name {error}", volume.source, volume.destination),
        )
    })?;
    Ok(workload.stored_volume(name).dir(volumes))
}

fn file(workload: &Workload, volume: &MountSpec) -> Result<usize, RuntimeError> {
    workload.files.iter().position(|file| file.destination == volume.destination).ok_or_else(|| {
        let message = format!("{} '{}' for '{}' is missing in the claim", volume.kind, volume.source, volume.destination);
        RuntimeError::start(StartFailure::Config, message)
    })
}

/// Creates missing directories of volumes, with the user of the instance as owner. Paths of bind mounts already exist.
pub(crate) fn make_volumes(record: &Record) -> io::Result<()> {
    let paths = record.mounts.iter().filter_map(|mount| match &mount.source {
        Source::Path(path) if !path.exists() => Some(path),
        _ => None,
    });
    for path in paths {
        DirBuilder::new().mode(0o755).recursive(true).create(path)?;
        chown(path, record.user, record.group)?;
    }
    Ok(())
}

/// Moves the writable anonymous volumes of an instance to the storage, and returns their names.
pub(crate) fn keep_volumes(storage: &Storage, instance: InstanceId, dir: &InstanceDir) -> io::Result<AnonymousVolumes> {
    let mounts = record::read::<Record>(&dir.record())?.map_or_default(|record| record.mounts);
    let mut volumes = AnonymousVolumes::new();
    for mount in mounts.iter().filter(|mount| !mount.read_only) {
        if let Source::Path(path) = &mount.source
            && let Some(number) = dir.volume_number(path)
        {
            let name = storage.keep(instance, number, |path| fs::create_dir_all(path))?;
            volumes.insert(mount.destination.display().to_string(), name);
        }
    }
    Ok(volumes)
}

/// Moves the calling process to a new mount namespace and creates the mounts of its order. The process must have one thread.
pub(crate) fn enter(order: &StartOrder, dir: &InstanceDir) -> io::Result<()> {
    if !order.record.has_mount_namespace() {
        return Ok(());
    }
    unshare_mounts()?;
    // Later mounts of the host stay visible here, but mounts of this namespace are not visible on the host.
    mount_change("/", MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC)?;
    let files = write_files(order, dir)?;
    order.record.mounts.iter().try_for_each(|mount| {
        let source = match &mount.source {
            Source::Path(path) => path.clone(),
            Source::File(number) => files.join(number.to_string()),
        };
        bind_mount(&source, mount).map_err(|error| {
            let message = format!("cannot mount '{}' at '{}': {error}", source.display(), mount.destination.display());
            io::Error::new(error.kind(), message)
        })
    })
}

#[expect(deprecated, reason = "the replacement is unsafe because of a flag that is not used here")]
fn unshare_mounts() -> io::Result<()> {
    Ok(rustix::thread::unshare(UnshareFlags::NEWNS)?)
}

/// Moves the calling process to the mount namespace of `process`. The calling process must have one thread.
pub(crate) fn join(process: ProcessId) -> io::Result<()> {
    let namespace = fs::File::open(format!("/proc/{}/ns/mnt", process.pid))?;
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Mount))?;
    Ok(())
}

/// Writes the files to a tmpfs of this namespace.
fn write_files(order: &StartOrder, dir: &InstanceDir) -> io::Result<PathBuf> {
    let files = dir.files();
    if order.files.is_empty() {
        return Ok(files);
    }
    crate::prepare::make_dir(&files, 0o700)?;
    let flags = MountFlags::NOSUID | MountFlags::NODEV;
    mount("ring-files", &files, "tmpfs", flags, Some(c"mode=0700"))?;
    for (number, content) in order.files.iter().enumerate() {
        let path = files.join(number.to_string());
        OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?.write_all(&content.0)?;
        let mode = order.record.file_modes.get(number).copied().unwrap_or(DEFAULT_FILE_MODE);
        fs::set_permissions(&path, Permissions::from_mode(mode))?;
    }
    Ok(files)
}

pub(crate) fn bind_mount(source: &Path, requested: &Mount) -> io::Result<()> {
    create_mount_point(&requested.destination, source.is_dir())?;
    mount_bind_recursive(source, &requested.destination)?;
    if requested.read_only {
        // A remount replaces all flags, so restrictions of the file system must be repeated.
        let found = statvfs(&requested.destination)?.f_flag;
        let preserved = [
            (StatVfsMountFlags::NOSUID, MountFlags::NOSUID),
            (StatVfsMountFlags::NODEV, MountFlags::NODEV),
            (StatVfsMountFlags::NOEXEC, MountFlags::NOEXEC),
        ];
        let preserved = preserved.into_iter().filter(|(flag, _)| found.contains(*flag)).map(|(_, flag)| flag);
        let flags = preserved.fold(MountFlags::BIND | MountFlags::RDONLY, |all, flag| all | flag);
        mount_remount(&requested.destination, flags, c"")?;
    }
    Ok(())
}

/// Creates the mount point if it is missing.
fn create_mount_point(path: &Path, is_dir: bool) -> io::Result<()> {
    if path.exists() {
        return Ok(());
    }
    if is_dir {
        return fs::create_dir_all(path);
    }
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    OpenOptions::new().write(true).create(true).truncate(false).open(path).map(drop)
}
