//! Provides disks and directories for guests.

pub mod config_disk;
pub(crate) mod disk;
pub(crate) mod image_volumes;
pub mod shares;
