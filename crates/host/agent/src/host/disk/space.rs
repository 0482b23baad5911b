//! Measures the free space of the file systems that the agent and the engines write to.

use std::path::{Path, PathBuf};
use std::time::Duration;

use ring_types::RuntimeKind;
use tokio::time::sleep;

use super::measurements::{Measured, Space};
use super::request::Request;
use super::{Disks, lock};

const INTERVAL: Duration = Duration::from_secs(5);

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
            let Some(space) = self.space_of(&path).await else { continue };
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
        self.space_of(&path).await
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

    pub(super) async fn space_of(&self, path: &Path) -> Option<Space> {
        self.gauge.resolve(path).await.ok()?
    }
}
