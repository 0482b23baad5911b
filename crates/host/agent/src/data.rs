//! Protects the data of instances on this host: anonymous volumes that slots keep, and host folders.

pub(crate) mod artifacts;
pub(crate) mod blobs;
pub(crate) mod file;
pub(crate) mod folders;
pub(crate) mod freezer;
mod mount_points;
mod new_folders;
pub(crate) mod storage;
pub(crate) mod uploads;
pub(crate) mod volumes;

pub(crate) use folders::Folders;
pub(crate) use new_folders::{create_folders, find_folders};
pub(crate) use storage::Storage;
