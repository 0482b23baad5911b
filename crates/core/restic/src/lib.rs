//! Stores folders and streams in restic repositories. All functions block.
//!
//! `rustic_core` provides the types of the format, creates repositories and prunes them. This crate reads and writes the packs
//! itself, because rustic skips unreadable files, records the size of a file before it reads the file, and panics in a restore.
#![cfg(target_os = "linux")]

mod archive;
mod bucket;
mod check;
mod chunker;
mod control;
mod destination;
mod error;
mod folder;
mod index;
mod indexer;
mod key;
mod lock;
mod maintenance;
mod metadata;
mod mount;
mod objects;
mod packer;
mod repository;
mod restore;
mod retention;
mod snapshot;
mod source;
mod storage;
mod stream;
mod target;

pub use control::Progress;
pub use error::Error;
pub use mount::{Access, KnownFolders};
pub use repository::Repository;
pub use retention::Keep;
pub use snapshot::{Backup, Draft};
pub use target::Target;
