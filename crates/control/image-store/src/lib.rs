//! The blobs of stored images: files on each control node, outside Raft.
//!
//! [`Disk`] has the files of one control node. [`Blobs`] adds the other control nodes and the state. See
//! `docs/design/runtimes.md#stored-images`.

mod artifacts;
mod backup;
mod blobs;
mod config;
mod copy;
mod disk;
mod error;
mod key;
mod maintenance;
mod options;
mod part;
mod peers;
mod push;
mod read;
mod service;

pub use backup::{BACKUP_FILE, restore};
pub use blobs::{Blobs, Usage};
pub use disk::{Disk, Origin, Progress};
pub use error::{Error, Result};
pub use key::BlobKey;
pub use options::BlobOptions;
pub use part::Part;
pub use peers::Copies;
pub use push::{Hold, Prepared};
pub use service::BlobApi;
