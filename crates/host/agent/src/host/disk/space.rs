//! Measures the free space of the file systems that the agent and the engines write to.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ring_proto::agent::v1 as wire;
use ring_types::RuntimeKind;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::cleaner::Request;
use super::{Disks, lock};

const INTERVAL: Duration = Duration::from_secs(5);
/// Timeout of one measurement. A file system on a file server can hang.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The size of a file system in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Space {
    pub(super) device: u64,
    /// Used and free bytes. As in `df`, blocks that are reserved for root count as neither.
    pub(super) total: u64,
    pub(super) free: u64,
}

pub(super) type Gauge = Arc<dyn Fn(&Path) -> Option<Space> + Send + Sync>;

pub(super) fn of_directory(path: &Path) -> Option<Space> {
    let (device, found) = (std::fs::metadata(path).ok()?.dev(), rustix::fs::statvfs(path).ok()?);
    let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
    let (used, free) = (bytes(found.f_blocks.saturating_sub(found.f_bfree)), bytes(found.f_bavail));
    // Some file systems have no size.
    (found.f_blocks > 0).then_some(Space { device, total: used.saturating_add(free), free })
}

#[derive(Default)]
pub(super) struct Measurements {
    /// The last known directories of each engine. Its disk is also measured while it does not answer.
    directories: BTreeMap<RuntimeKind, Vec<PathBuf>>,
    disks: Vec<Measured>,
}

struct Measured {
    path: PathBuf,
    space: Space,
    pressure: bool,
    /// The free space is so low that images are deleted.
    low: bool,
}

impl Measurements {
    pub(super) fn to_wire(&self) -> Vec<wire::Disk> {
        let disk = |disk: &Measured| wire::Disk {
            path: disk.path.display().to_string(),
            total_bytes: disk.space.total,
            free_bytes: disk.space.free,
            pressure: disk.pressure,
        };
        self.disks.iter().map(disk).collect()
    }
}

impl Disks {
    /// Measures the disks and saves the records periodically. Never returns.
    pub(super) async fn measure_periodically(&self) -> String {
        loop {
            sleep(INTERVAL).await;
            self.measure().await;
            self.records.save().await;
        }
    }

    /// Updates the measurements and the disk pressure. Starts a clean-up if a disk has crossed a threshold.
    pub(super) async fn measure(&self) {
        let had_pressure = *self.pressure.borrow();
        let mut disks: Vec<Measured> = Vec::new();
        for path in self.directories() {
            let Some(space) = self.space_of(path.clone()).await else { continue };
            if disks.iter().all(|known| known.space.device != space.device) {
                let limits = self.rules.thresholds(space.total);
                let (pressure, low) = (limits.has_pressure(space.free, had_pressure), space.free < limits.clean_below);
                disks.push(Measured { path, space, pressure, low });
            }
        }
        let full = disks.iter().find(|disk| disk.pressure);
        match (full, had_pressure) {
            (Some(disk), false) => tracing::warn!(path = %disk.path.display(), free = disk.space.free, "the disk is nearly full"),
            (None, true) => tracing::info!("the disks have enough free space again"),
            _ => {}
        }
        let pressure = full.is_some();
        self.records.lock().pressure = pressure;
        self.pressure.send_if_modified(|current| std::mem::replace(current, pressure) != pressure);
        let count_low = |disks: &[Measured]| disks.iter().filter(|disk| disk.low).count();
        let mut measurements = lock(&self.measurements);
        if (pressure && !had_pressure) || count_low(&disks) > count_low(&measurements.disks) {
            // A full queue already has such a request.
            let _ = self.requests.try_send(Request::routine());
        }
        measurements.disks = disks;
    }

    /// The file system with the images of an engine. None for a remote engine.
    pub(super) async fn image_space(&self, runtime: RuntimeKind) -> Option<Space> {
        self.update_directories();
        let path = lock(&self.measurements).directories.get(&runtime)?.first()?.clone();
        self.space_of(path).await
    }

    fn directories(&self) -> Vec<PathBuf> {
        self.update_directories();
        let mut paths = vec![self.data_dir.clone()];
        paths.extend(lock(&self.measurements).directories.values().flatten().cloned());
        paths
    }

    fn update_directories(&self) {
        let found = self.runtimes.iter().filter_map(|runtime| Some((runtime.kind(), runtime.images()?.directories())));
        lock(&self.measurements).directories.extend(found.filter(|(_, paths)| !paths.is_empty()));
    }

    pub(super) async fn space_of(&self, path: PathBuf) -> Option<Space> {
        let gauge = Arc::clone(&self.gauge);
        timeout(TIMEOUT, spawn_blocking(move || gauge(&path))).await.ok()?.ok()?
    }
}
