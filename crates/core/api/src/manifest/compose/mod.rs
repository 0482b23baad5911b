//! Reads Compose projects as manifests.
//!
//! The loader merges the files of a project into one tree, as `docker compose config` does. Then each service is translated to a
//! deployment. Each text keeps both its value and its variables, so `ring apply` and `ring convert` differ only in the last step.

mod convert;
mod loader;
mod model;
mod project;
mod render;
mod translate;

pub use super::variables::dotenv::read_env_file;
pub use convert::{convert, load};
pub use loader::{FILE_NAMES, is_compose};
pub use project::{Conversion, Finding, Loaded, NameOrigin, NestedVolume, Note, Options, Project, Source, reduced_name};
pub use translate::local_volume_name;
