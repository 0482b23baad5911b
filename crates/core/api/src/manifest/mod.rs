//! The manifest format. The command line and the server use the same code.
//!
//! The parser converts the text to a tree with line numbers. Then variables are replaced in the tree, so that a value cannot
//! change the structure. Finally, the tree is converted to specifications. All errors are collected and reported.
//!
//! Each field is one row of a table. The parser, the JSON schema, the reference and `to_manifest` follow from these rows.

#[doc(hidden)]
pub mod client_fields;
pub mod compose;
mod defaults;
mod entries;
pub(crate) mod fields;
mod files;
pub(crate) mod list_json;
mod local_mounts;
mod origins;
mod read;
mod request;
mod schema;
mod schema_forms;
mod spellings;
mod syntax;
pub(crate) mod table;
#[cfg(test)]
mod tests;
mod variables;
mod write;

pub use defaults::{Defaults, set_defaults};
pub use entries::{ConfigEntry, DeploymentEntry, Manifest, NamespaceEntry, SecretValueEntry};
pub use fields::SECTIONS;
pub use files::{take_in_files, take_in_files_as_bytes};
pub use local_mounts::convert_local_mounts;
pub use schema::{request_schemas, schema};
pub use syntax::{Entry, MAX_DEPLOYMENTS, MAX_MISTAKES, ManifestError, Node, Value};
pub use table::{Field, Section};
pub use variables::{
    EnvFileError, EnvReader, ExpandError, Interpolated, Needed, TooLong, Variables, expand, interpolate, interpolate_text,
};
pub use write::{release_to_manifest, to_manifest};

/// Among the fields that lack a value, this one stands for an optional env file that does not exist.
pub const ENV_FILE: &str = "env_file";
