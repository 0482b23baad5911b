//! Reads and writes the folder of a volume, as a tar archive or as a stream of changes, and merges uploads into it. The
//! layers of an image pass the same unpacker.
//!
//! All functions block. A workload may change the folder meanwhile, so they reach each file through descriptors and follow
//! no link inside the folder. They trust the path of the folder itself, and need a mounted `/proc`.
#![cfg(target_os = "linux")]

mod archive;
pub mod artifacts;
mod attributes;
mod contents;
mod destination;
mod error;
mod inode;
mod size;
mod stream;
mod tree;
pub mod upload;

pub use archive::export::{Exported, export};
pub use archive::import::import;
pub use archive::layers::Layers;
pub use error::Error;
pub use size::{Size, measure};
pub use stream::receiver::Receiver;
pub use stream::sender::{Pass, Sender};
