//! The known sizes of volumes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard};
use std::time::Instant;

use tokio::sync::watch;

#[derive(Default)]
pub(super) struct Sizes {
    pub(super) entries: Mutex<Entries>,
    /// Allows one measurement at a time.
    pub(super) turn: tokio::sync::Mutex<()>,
}

type Entries = BTreeMap<PathBuf, watch::Sender<Entry>>;

#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) bytes: Option<u64>,
    /// None while a measurement waits or runs.
    pub(super) valid_until: Option<Instant>,
}

impl Sizes {
    pub(super) fn entries(&self) -> MutexGuard<'_, Entries> {
        ring_support::lock(&self.entries)
    }
}
