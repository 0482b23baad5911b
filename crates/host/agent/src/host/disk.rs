//! Keeps the disks of the host from filling: measures free space, records the images that the agent pulls, and deletes them later.
//!
//! `docs/design/runtimes.md#image-clean-up` explains the rules.

mod candidates;
pub(crate) mod care;
mod cleaner;
mod locks;
pub(crate) mod measurements;
mod prepare;
mod prune;
mod records;
pub(crate) mod request;
mod rules;
mod space;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_proto::agent::v1 as wire;
use ring_runtime::Runtime;
use ring_types::{NodeInfo, RuntimeKind};
use tokio::sync::{mpsc, watch};

use self::locks::ImageLocks;
use self::measurements::Measurements;
use self::records::RecordFile;
pub(crate) use self::request::Assigned;
use self::request::Request;
pub use self::rules::DiskRules;
use crate::observation::archive::{Archive, Limits};
use ring_support::lock;

/// Maximum number of waiting requests for a clean-up. A preparation that finds the queue full continues without waiting.
const MAX_REQUESTS: usize = 256;

/// The id and the progress of a clean-up.
type LatestPrune = (u32, watch::Receiver<wire::PruneProgress>);

/// The disks of this host, and the images and the archived output on them.
pub(crate) struct Disks {
    pub(crate) archive: Arc<Archive>,
    data_dir: PathBuf,
    rules: DiskRules,
    runtimes: Vec<Arc<dyn Runtime>>,
    records: Arc<RecordFile>,
    locks: ImageLocks,
    /// Held while a pull is recorded. Each engine has its own lock, so that a silent one delays no other.
    recording: BTreeMap<RuntimeKind, tokio::sync::Mutex<()>>,
    measurements: Mutex<Measurements>,
    pressure: watch::Sender<bool>,
    requests: mpsc::Sender<Request>,
    /// Only [`Disks::clean_periodically`] reads it, so one clean-up runs at a time.
    queue: tokio::sync::Mutex<mpsc::Receiver<Request>>,
    latest_prune: Mutex<Option<LatestPrune>>,
    /// Returns the size and free space of the file system of a directory.
    gauge: measurements::Gauge,
}

impl Disks {
    /// Reads the records of earlier runs of the agent.
    pub(crate) fn open(data_dir: &Path, rules: DiskRules, runtimes: Vec<Arc<dyn Runtime>>) -> Self {
        let records = Arc::new(RecordFile::open(data_dir));
        let pressure = watch::Sender::new(records.lock().pressure);
        let (requests, queue) = mpsc::channel(MAX_REQUESTS);
        Self {
            archive: Arc::new(Archive::open(data_dir, Limits::new(rules.keep_logs, rules.max_log_size))),
            data_dir: data_dir.to_owned(),
            rules,
            runtimes,
            records,
            locks: ImageLocks::default(),
            recording: RuntimeKind::ALL.iter().map(|kind| (*kind, tokio::sync::Mutex::default())).collect(),
            measurements: Mutex::default(),
            pressure,
            requests,
            queue: queue.into(),
            latest_prune: Mutex::default(),
            gauge: measurements::gauge(measurements::of_directory),
        }
    }

    /// Sets the path under which the free space of the data directory is measured and shown.
    pub(crate) fn shown_at(self, path: &Path) -> Self {
        Self { data_dir: path.to_owned(), ..self }
    }

    /// The latest measurement of each file system.
    pub(crate) fn to_wire(&self) -> Vec<wire::Disk> {
        lock(&self.measurements).to_wire()
    }

    /// The time for which unused files may stay on the disks now.
    pub(crate) fn keep_unused(&self) -> Duration {
        if *self.pressure.borrow() { Duration::ZERO } else { self.rules.keep_unused.duration() }
    }

    /// Measures the disks, and returns whether one of them is nearly full.
    pub(crate) async fn has_pressure(&self) -> bool {
        self.measure().await;
        *self.pressure.borrow()
    }

    /// Copies each change of the disk pressure to the description of the node. Never returns.
    pub(crate) async fn publish_pressure(&self, info: watch::Sender<NodeInfo>) -> String {
        let mut changes = self.pressure.subscribe();
        loop {
            let pressure = *changes.borrow_and_update();
            info.send_if_modified(|info| std::mem::replace(&mut info.disk_pressure, pressure) != pressure);
            // `self` has the sender, so the channel stays open.
            let _ = changes.changed().await;
        }
    }
}
