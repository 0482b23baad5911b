//! The free space of file systems, and its last measurements.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ring_proto::agent::v1 as wire;
use ring_types::RuntimeKind;

use crate::host::path_resolver::PathResolver;

/// The size of a file system in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Space {
    pub(super) device: u64,
    /// Used and free bytes. As in `df`, blocks that are reserved for root count as neither.
    pub(super) total: u64,
    pub(super) free: u64,
}

/// Timeout of one measurement. A file system on a file server can hang.
const TIMEOUT: Duration = Duration::from_secs(3);

pub(super) type Gauge = PathResolver<Option<Space>>;

pub(super) fn gauge(measure: impl Fn(&Path) -> Option<Space> + Send + Sync + 'static) -> Gauge {
    PathResolver::new(move |path| Ok(measure(path)), TIMEOUT)
}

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
    pub(super) directories: BTreeMap<RuntimeKind, Vec<PathBuf>>,
    pub(super) disks: Vec<Measured>,
}

pub(super) struct Measured {
    pub(super) path: PathBuf,
    pub(super) space: Space,
    pub(super) pressure: bool,
    /// The free space is so low that images are deleted.
    pub(super) low: bool,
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
