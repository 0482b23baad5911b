//! Replaces variables in a tree, with values from the environment and from env files.

pub(crate) mod dotenv;
mod env_file;
mod expand;
mod interpolate;
mod values;

pub use env_file::EnvFileError;
pub(crate) use expand::Expander;
#[allow(deprecated)]
pub use expand::NotReplaced;
pub use expand::{ExpandError, TooLong, Unset, expand, interpolate_text};
pub use interpolate::{Interpolated, interpolate};
pub use values::Variables;
