//! Private directories in memory, for data that must not reach a disk.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::fs::{FsWord, statfs};

/// The type of a tmpfs in the result of `statfs`.
const TMPFS: FsWord = 0x0102_1994;

/// A directory with this name on an in-memory file system. Only the current user can access it. It is created if it is missing,
/// survives the agent, and disappears when the host restarts. None when the host has no such file system.
///
/// Its content can still reach an unencrypted swap device.
pub fn private_tmpfs(name: &str) -> Option<PathBuf> {
    candidates(name).into_iter().find(|dir| usable(dir).is_ok())
}

fn candidates(name: &str) -> Vec<PathBuf> {
    let user = rustix::process::geteuid();
    let mut all = Vec::new();
    if user.is_root() {
        all.push(Path::new("/run").join(name));
    }
    all.extend(std::env::var_os("XDG_RUNTIME_DIR").map(|dir| Path::new(&dir).join(name)));
    all.push(PathBuf::from(format!("/dev/shm/{name}-{}", user.as_raw())));
    all
}

/// Creates the directory if it is missing. It must be on tmpfs and private to this user.
fn usable(dir: &Path) -> io::Result<()> {
    let refused = || io::Error::from(io::ErrorKind::PermissionDenied);
    if statfs(dir.parent().ok_or_else(refused)?)?.f_type != TMPFS {
        return Err(refused());
    }
    match DirBuilder::new().mode(0o700).create(dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    let found = fs::symlink_metadata(dir)?;
    let ours = found.is_dir() && found.uid() == rustix::process::geteuid().as_raw() && found.mode().trailing_zeros() >= 6;
    if ours { Ok(()) } else { Err(refused()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_others_can_read_is_not_used() {
        let dir = tempfile::tempdir_in("/dev/shm").unwrap();
        let open = dir.path().join("open");
        DirBuilder::new().mode(0o755).create(&open).unwrap();
        assert!(usable(&open).is_err());
        assert!(usable(&dir.path().join("own")).is_ok());
        assert!(usable(Path::new("/proc/ring-env")).is_err(), "/proc is not a tmpfs");
    }
}
