//! A disk that fails on demand, for the data of one node. It is a FUSE file system in memory.
//!
//! The disk can lose all data that was not synced, like a power loss. It can also reject or delay each sync. SIGKILL cannot test
//! fsync, because the data of a killed process stays in the kernel cache.

mod fs;
mod tree;

use std::fs::create_dir;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use fuser::{BackgroundSession, Config, MountOption, spawn_mount};
use rand::rngs::StdRng;

pub use self::tree::PowerLoss;
use self::tree::Tree;
use super::Lab;

/// A disk that fails on demand. Dropping it unmounts it.
#[derive(Debug)]
pub struct FaultyDisk {
    path: PathBuf,
    shared: Arc<Shared>,
    _session: BackgroundSession,
}

/// The shared state of the test and the file system.
#[derive(Debug)]
struct Shared {
    tree: Mutex<Tree>,
    failing: AtomicBool,
    /// The additional duration of each sync in milliseconds.
    delay: AtomicU64,
    syncs: AtomicU64,
    failed: AtomicU64,
    delayed: AtomicU64,
}

impl Shared {
    fn tree(&self) -> MutexGuard<'_, Tree> {
        self.tree.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Lab {
    /// Mounts an empty disk at `<directory of the host>/<name>`.
    pub fn faulty_disk(&self, host: &str, name: &str) -> Result<FaultyDisk> {
        FaultyDisk::at(&self.host(host).dir().join(name))
    }
}

impl FaultyDisk {
    /// Mounts an empty disk at a new directory. Needs root.
    pub fn at(path: &Path) -> Result<Self> {
        create_dir(path).with_context(|| format!("cannot create {}", path.display()))?;
        let shared = Arc::new(Shared {
            tree: Mutex::new(Tree::new()),
            failing: AtomicBool::new(false),
            delay: AtomicU64::new(0),
            syncs: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            delayed: AtomicU64::new(0),
        });
        let mut config = Config::default();
        config.mount_options = vec![MountOption::FSName("ring-ailing-disk".to_owned())];
        let session = spawn_mount(fs::Files(Arc::clone(&shared)), path, &config);
        let session = session.with_context(|| format!("cannot mount {}", path.display()))?;
        Ok(Self { path: path.to_owned(), shared, _session: session })
    }

    /// Returns the mount point.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Loses all data that was not synced. All processes that wrote to the disk must have ended. With `torn`, a random part of
    /// this data is kept, in the order of the writes.
    pub fn lose_power(&self, torn: Option<&mut StdRng>) -> PowerLoss {
        self.shared.tree().lose_power(torn)
    }

    /// Enables or disables the error EIO for each sync.
    pub fn fail_syncs(&self, failing: bool) {
        self.shared.failing.store(failing, Ordering::SeqCst);
    }

    /// Sets the additional duration of each sync. All other requests wait for it.
    pub fn slow_syncs(&self, delay: Duration) {
        self.shared.delay.store(u64::try_from(delay.as_millis()).unwrap_or(u64::MAX), Ordering::SeqCst);
    }

    /// Returns the number of syncs.
    pub fn syncs(&self) -> u64 {
        self.shared.syncs.load(Ordering::SeqCst)
    }

    /// Returns the number of failed syncs.
    pub fn failed(&self) -> u64 {
        self.shared.failed.load(Ordering::SeqCst)
    }

    /// Returns the number of delayed syncs.
    pub fn delayed(&self) -> u64 {
        self.shared.delayed.load(Ordering::SeqCst)
    }
}

impl Drop for FaultyDisk {
    /// Detaches the mount immediately. A process that another thread has just forked may still have its files open.
    fn drop(&mut self) {
        // If this fails, the session tries again and reports the error.
        let _ = rustix::mount::unmount(&self.path, rustix::mount::UnmountFlags::DETACH);
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::io::{ErrorKind, Write};

    use super::*;

    #[test]
    fn the_file_system_loses_unsynced_data_and_fails_on_demand() {
        if !ring_guard::has(&[ring_guard::Need::Mounts, ring_guard::Need::Device("/dev/fuse")]) {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        let disk = FaultyDisk::at(&dir.path().join("disk")).unwrap();
        let path = |name: &str| disk.path().join(name);
        fs::create_dir(path("sub")).unwrap();
        let mut file = File::create(path("sub/file")).unwrap();
        file.write_all(&vec![7; 300_000]).unwrap();
        file.sync_all().unwrap();
        for folder in ["sub", "."] {
            File::open(path(folder)).unwrap().sync_all().unwrap();
        }
        file.write_all(b"more").unwrap();
        fs::write(path("sub/other"), "x").unwrap();
        fs::rename(path("sub/other"), path("sub/renamed")).unwrap();
        assert_eq!(fs::read(path("sub/file")).unwrap().len(), 300_004);
        let names: Vec<_> = fs::read_dir(path("sub")).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(names, ["file", "renamed"]);
        drop(file);

        let lost = disk.lose_power(None);
        assert!(lost.bytes == 4 && lost.names == 1, "{lost:?}");
        assert_eq!(fs::read(path("sub/file")).unwrap(), vec![7; 300_000]);
        assert_eq!(fs::read(path("sub/renamed")).unwrap_err().kind(), ErrorKind::NotFound);

        disk.fail_syncs(true);
        let mut file = File::options().append(true).open(path("sub/file")).unwrap();
        file.write_all(b"more").unwrap();
        assert_eq!(file.sync_all().unwrap_err().raw_os_error(), Some(5));
        disk.fail_syncs(false);
        disk.slow_syncs(Duration::from_millis(50));
        file.sync_all().unwrap();
        fs::remove_file(path("sub/file")).unwrap();
        assert_eq!((disk.failed(), disk.delayed()), (1, 1));
        drop(file);
        drop(disk);
        assert_eq!(fs::read_dir(dir.path().join("disk")).unwrap().count(), 0, "unmounted");
    }
}
