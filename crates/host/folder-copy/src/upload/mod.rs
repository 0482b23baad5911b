//! Unpacks uploaded files, and merges them into volumes. `docs/design/data.md#uploads` explains the rules.
//!
//! The caller runs one operation at a time for each volume.

mod base;
mod entry;
mod journal;
mod merge;
mod mounts;
mod plan;
mod stored;
mod unpacked;

pub use base::Version;
pub use journal::{is_interrupted, recover};
pub use merge::{Merge, MergeError};
pub use mounts::{MountPoint, create_mount_points, link_file};
pub use plan::Policy;
pub use unpacked::{SINGLE_FILE, Unpacked};
