//! A wall clock for nodes that a measurement can set, through libfaketime.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};

const LIBRARY: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1";
/// A running node reads the file once in a second, so it has a new value after this time.
pub(crate) const DELAY: Duration = Duration::from_secs(2);

pub(crate) struct Clock(PathBuf);

impl Clock {
    pub(crate) fn new(dir: &Path, days_behind: usize) -> Result<Self> {
        ensure!(Path::new(LIBRARY).exists(), "libfaketime is not installed: run scripts/setup --tests");
        let clock = Self(dir.join("clock"));
        clock.set(days_behind)?;
        Ok(clock)
    }

    pub(crate) fn set(&self, days_behind: usize) -> Result<()> {
        // A node must never read an empty file.
        let next = self.0.with_extension("next");
        std::fs::write(&next, format!("-{days_behind}d\n"))?;
        Ok(std::fs::rename(next, &self.0)?)
    }

    /// The environment of a node that uses this clock.
    pub(crate) fn variables(&self) -> [(&'static str, String); 5] {
        [
            ("LD_PRELOAD", LIBRARY.to_owned()),
            ("DONT_FAKE_MONOTONIC", "1".to_owned()),
            ("FAKETIME_FORCE_MONOTONIC_FIX", "0".to_owned()),
            ("FAKETIME_CACHE_DURATION", "1".to_owned()),
            ("FAKETIME_TIMESTAMP_FILE", self.0.display().to_string()),
        ]
    }
}
