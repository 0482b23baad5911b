//! The container engine of the workstation.

mod build;
mod build_options;
mod export;
mod inspect;
mod known_digests;
mod origin;
mod program;
mod receiver;
mod socket;

pub use build_options::{Build, BuildSecret, SecretSource, is_remote_context};
pub use inspect::LocalImage;
pub use origin::Origin;
pub use program::Engine;
