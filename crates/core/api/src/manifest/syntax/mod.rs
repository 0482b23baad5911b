//! Converts YAML and JSON texts to a tree with line numbers, and back. This layer knows no field of a deployment.

pub(crate) mod documents;
mod error;
mod explain;
pub(crate) mod foreign;
mod json;
mod limits;
mod parse;
pub(crate) mod tagged;
mod tree;
mod yaml;

pub use error::ManifestError;
pub(crate) use error::syntax_error;
pub(crate) use explain::truncate;
pub use limits::{MAX_DEPLOYMENTS, MAX_MISTAKES};
pub use tree::{Entry, Node, Value};
