//! Watches the disk with the logs of the engine. An engine drops the output that it cannot store, and tells no client.

mod guard;

use std::ffi::OsString;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Once};
use std::time::Duration;

use ring_runtime::now;
use ring_support::{lock, threads};
use ring_types::Timestamp;

use guard::Guard;
pub use guard::disk_guard_main;

/// A file system refuses writes shortly before it has no free block.
const FULL_BYTES: u64 = 1 << 20;
/// The next look comes before writes of this speed can fill the disk.
const BYTES_PER_MILLISECOND: u64 = 2 << 20;
const SHORTEST_PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct DiskWatch {
    disk: Arc<Disk>,
    thread: Once,
    created_at: Timestamp,
    guard: Mutex<Guard>,
}

struct Disk {
    /// Shares `last_full` with the guard and with the next run of the agent, in memory.
    file: Option<PathBuf>,
    /// The data directory of the engine.
    folder: Mutex<Option<PathBuf>>,
    last_full: Mutex<Option<Timestamp>>,
}

impl DiskWatch {
    pub(crate) fn new(file: Option<PathBuf>, guard_command: Vec<OsString>) -> Self {
        let guard = Mutex::new(Guard::new(guard_command));
        Self { disk: Arc::new(Disk::new(file, None)), thread: Once::new(), created_at: now(), guard }
    }

    /// Lets the watch outlast this agent until the process has ended.
    pub(crate) fn guard(&self, process: &str) {
        let Some((folder, file)) = lock(&self.disk.folder).clone().zip(self.disk.file.as_ref()) else { return };
        if let Err(error) = lock(&self.guard).add(process, &folder, file) {
            tracing::warn!(%error, "cannot start the process that watches the disk of the engine while the agent is down");
        }
    }

    /// False if the agent has restarted since.
    pub(crate) fn has_watched_since(&self, since: Timestamp) -> bool {
        self.created_at <= since
    }

    /// Watches this folder from now on, until the value is dropped.
    pub(crate) fn follow(&self, folder: PathBuf) {
        *lock(&self.disk.folder) = Some(folder);
        self.thread.call_once(|| {
            let disk = Arc::downgrade(&self.disk);
            let watch = move || {
                while let Some(pause) = disk.upgrade().map(|disk| disk.look()) {
                    std::thread::sleep(pause);
                }
            };
            if let Err(error) = threads::start("log-disk", watch) {
                tracing::warn!(%error, "cannot watch the disk of the engine, so output that a full disk drops may be unnoticed");
            }
        });
    }

    pub(crate) async fn was_full_since(&self, since: Timestamp) -> bool {
        let disk = Arc::clone(&self.disk);
        let last_full = tokio::task::spawn_blocking(move || {
            disk.look();
            let stored = disk.file.as_ref().and_then(|file| fs::read_to_string(file).ok()?.parse().ok()).map(Timestamp);
            stored.max(*lock(&disk.last_full))
        });
        last_full.await.ok().flatten() >= Some(since)
    }
}

impl Disk {
    fn new(file: Option<PathBuf>, folder: Option<PathBuf>) -> Self {
        Self { file, folder: Mutex::new(folder), last_full: Mutex::default() }
    }

    /// Returns the time until the next look.
    fn look(&self) -> Duration {
        let folder = lock(&self.folder).clone();
        let Some(free) = folder.as_deref().and_then(free_bytes) else { return LONGEST_PAUSE };
        if free < FULL_BYTES {
            let now = now();
            *lock(&self.last_full) = Some(now);
            if let Some((file, dir)) = self.file.as_ref().and_then(|file| Some((file, file.parent()?))) {
                let created = DirBuilder::new().mode(0o700).recursive(true).create(dir);
                // Without the file, this run of the agent still knows the time.
                let _ = created.and_then(|()| ring_support::files::replace(file, now.0.to_string().as_bytes()));
            }
        }
        Duration::from_millis(free / BYTES_PER_MILLISECOND).clamp(SHORTEST_PAUSE, LONGEST_PAUSE)
    }
}

/// Without a free inode, the engine cannot begin the next log file. Some file systems do not count inodes.
fn free_bytes(folder: &Path) -> Option<u64> {
    let found = rustix::fs::statvfs(folder).ok()?;
    Some(if found.f_files > 0 && found.f_favail == 0 { 0 } else { found.f_bavail.saturating_mul(found.f_frsize) })
}
