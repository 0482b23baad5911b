//! Removes the fields that only the command line understands, because they refer to its files.

pub(super) mod edit;
mod env_files;
mod take;

pub use env_files::replace_variables;
pub use take::{ClientFields, Position, WrittenBuild, WrittenUpload, placeholder, take_client_fields};

pub use super::fields::{BuildFields, BuildSecretFields, SecretEntry, SecretOrigin};
pub use super::local_mounts::{LOCAL_FILES_SUFFIX, Listing, convert_relative_mounts};
pub use super::origins::mark_private_files;
