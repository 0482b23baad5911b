//! The file that exists while forwarding is enabled because of ring.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ring_support::files::{NewFile, missing_ok, with_path};
use serde::{Deserialize, Serialize};

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
const LOCK_INTERVAL: Duration = Duration::from_millis(10);

/// A part of ring that needs forwarding. Each runs in its own process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum User {
    /// The network process, while its node is in the cluster network.
    ClusterNetwork,
    /// The agent, while a guest has a tap.
    MicroVms,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Record {
    /// A reboot resets the setting, and so ends the validity of the record.
    boot: String,
    /// The host must not forward packets between these interfaces.
    pub(super) interfaces: BTreeSet<String>,
    #[serde(default)]
    pub(super) users: BTreeSet<User>,
}

impl Record {
    pub(super) fn new(interfaces: BTreeSet<String>, users: BTreeSet<User>) -> io::Result<Self> {
        Ok(Self { boot: fs::read_to_string(BOOT_ID)?, interfaces, users })
    }
}

#[derive(Debug)]
pub(super) struct RecordFile {
    dir: PathBuf,
    path: PathBuf,
}

impl RecordFile {
    pub(super) fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), path: dir.join("forwarding.json") }
    }

    /// Excludes the other user until the result is dropped. The directory has the lock, because the file is replaced.
    pub(super) async fn lock(&self) -> io::Result<File> {
        DirBuilder::new().mode(0o700).recursive(true).create(&self.dir).map_err(|error| with_path(&self.path, &error))?;
        let dir = File::open(&self.dir)?;
        loop {
            match dir.try_lock() {
                Ok(()) => return Ok(dir),
                Err(TryLockError::WouldBlock) => tokio::time::sleep(LOCK_INTERVAL).await,
                Err(TryLockError::Error(error)) => return Err(with_path(&self.path, &error)),
            }
        }
    }

    pub(super) fn exists(&self) -> bool {
        self.path.exists()
    }

    /// None also for a record of an earlier boot. Only a crash of the host leaves a damaged one, so it is from an earlier boot too.
    pub(super) fn read(&self) -> io::Result<Option<Record>> {
        let bytes = match fs::read(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other.map_err(|error| with_path(&self.path, &error))?,
        };
        let boot = fs::read_to_string(BOOT_ID)?;
        Ok(serde_json::from_slice::<Record>(&bytes).ok().filter(|record| record.boot == boot))
    }

    pub(super) fn write(&self, record: &Record) -> io::Result<()> {
        let write = || NewFile::create(&self.path)?.fill(&serde_json::to_vec(record)?)?.with_mode(0o644)?.commit_volatile();
        write().map_err(|error| with_path(&self.path, &error))
    }

    pub(super) fn delete(&self) -> io::Result<()> {
        missing_ok(fs::remove_file(&self.path)).map_err(|error| with_path(&self.path, &error))
    }
}
