//! The client side of stored images: builds, and pushes from an engine, an archive or a folder.
//!
//! It runs the programs `docker` and `podman`, so the contexts, logins and builders of the user apply. It prints nothing,
//! and reports [`Progress`] through a callback.

mod archive;
mod config;
mod engine;
mod error;
mod hashing;
mod parts;
mod progress;
mod section;
mod target;
mod upload;

pub use archive::{Selection, push_archive};
pub use engine::{Build, BuildSecret, Engine, LocalImage, Origin, SecretSource, is_remote_context};
pub use error::{Error, Result};
pub use progress::{Progress, Reporter};
pub use target::{Pushed, Target};
pub use upload::Upload;
