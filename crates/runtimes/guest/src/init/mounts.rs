//! Mounts virtiofs shares and tmpfs file systems.

use std::ffi::CString;
use std::os::fd::AsRawFd;
use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use ring_guest::{Mount, Tmpfs, WorkloadSpec};
use rustix::fs::{StatVfsMountFlags, statvfs};
use rustix::mount::{MountFlags, UnmountFlags, mount, mount_bind, mount_remount, unmount};

use super::root::InitContext;
use super::setup::{check_destination, create_mount_point};

/// Directory for temporary mounts that the workload cannot see.
pub(super) const HIDDEN_DIR: &str = "/.ring-aside";

enum MountRequest<'a> {
    Share(&'a Mount),
    Memory(&'a Tmpfs),
}

impl MountRequest<'_> {
    fn destination(&self) -> &str {
        match self {
            Self::Share(mount) => &mount.destination,
            Self::Memory(tmpfs) => &tmpfs.destination,
        }
    }
}

/// Mounts parent directories first, so that no mount covers another one.
pub(super) fn apply(world: &InitContext, start: &WorkloadSpec, volumes: &[String]) -> Result<(), String> {
    let shares = start.mounts.iter().map(MountRequest::Share);
    let mut all: Vec<MountRequest<'_>> = shares.chain(start.tmpfs.iter().map(MountRequest::Memory)).collect();
    all.sort_by_key(|request| Path::new(request.destination()).components().count());
    all.iter().try_for_each(|request| {
        let at = check_destination(request.destination())?;
        match request {
            MountRequest::Share(mount) => {
                let is_volume = volumes.contains(&mount.destination);
                let mounted = if is_volume { mount_filled(world, mount, at) } else { mount_share(world, mount, at) };
                mounted.map_err(|error| format!("cannot mount share '{}' at '{}': {error}", mount.tag, at.display()))
            }
            MountRequest::Memory(tmpfs) => {
                mount_tmpfs(tmpfs, at).map_err(|error| format!("cannot mount a tmpfs at '{}': {error}", at.display()))
            }
        }
    })
}

fn mount_filled(world: &InitContext, request: &Mount, at: &Path) -> io::Result<()> {
    with_hidden_dir(|share| {
        mount_share(world, request, share)?;
        super::fill::fill_empty(share, at)?;
        bind_mount(share, at, false)
    })
}

pub(super) fn mount_share(world: &InitContext, request: &Mount, at: &Path) -> io::Result<()> {
    let path = Path::new(&request.path);
    if !path.components().all(|part| matches!(part, Component::Normal(_))) {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "the path in the share must be relative, without . or .."));
    }
    if let Some(test) = &world.test {
        let dir = test.shares.get(&request.tag).ok_or(io::ErrorKind::NotFound)?;
        let source = PathBuf::from(format!("/proc/self/fd/{}", dir.as_raw_fd()));
        return bind_mount(&join(source, path), at, request.read_only);
    }
    if request.path.is_empty() {
        create_mount_point(at, true)?;
        let flags = if request.read_only { MountFlags::RDONLY } else { MountFlags::empty() };
        return Ok(mount(request.tag.as_str(), at, "virtiofs", flags, None)?);
    }
    with_hidden_dir(|hidden_dir| {
        mount(request.tag.as_str(), hidden_dir, "virtiofs", MountFlags::empty(), None)?;
        bind_mount(&join(hidden_dir.to_owned(), path), at, request.read_only)
    })
}

/// Runs a function with a hidden directory. A file system that is mounted there survives only through its bind mounts.
pub(super) fn with_hidden_dir<T>(work: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
    let hidden_dir = Path::new(HIDDEN_DIR);
    fs::create_dir_all(hidden_dir)?;
    let done = work(hidden_dir);
    let _ = unmount(hidden_dir, UnmountFlags::DETACH);
    let _ = fs::remove_dir(hidden_dir);
    done
}

/// Joining an empty path would add a slash, which is invalid after a file name.
fn join(dir: PathBuf, path: &Path) -> PathBuf {
    if path.as_os_str().is_empty() { dir } else { dir.join(path) }
}

/// Bind-mounts a directory or file at another path.
pub(super) fn bind_mount(source: &Path, at: &Path, read_only: bool) -> io::Result<()> {
    create_mount_point(at, fs::metadata(source)?.is_dir())?;
    mount_bind(source, at)?;
    if read_only {
        // A remount replaces all flags, so the existing restrictions are added again.
        let found = statvfs(at)?.f_flag;
        let preserved = [
            (StatVfsMountFlags::NOSUID, MountFlags::NOSUID),
            (StatVfsMountFlags::NODEV, MountFlags::NODEV),
            (StatVfsMountFlags::NOEXEC, MountFlags::NOEXEC),
        ];
        let preserved = preserved.into_iter().filter(|(flag, _)| found.contains(*flag)).map(|(_, flag)| flag);
        let flags = preserved.fold(MountFlags::BIND | MountFlags::RDONLY, |all, flag| all | flag);
        mount_remount(at, flags, c"")?;
    }
    Ok(())
}

fn mount_tmpfs(request: &Tmpfs, at: &Path) -> io::Result<()> {
    create_mount_point(at, true)?;
    let size = request.size.map_or_else(String::new, |size| format!(",size={size}"));
    let options = CString::new(format!("mode={:04o}{size}", request.mode & 0o7777))?;
    Ok(mount("tmpfs", at, "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, Some(options.as_c_str()))?)
}
