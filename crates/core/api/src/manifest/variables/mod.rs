//! Replaces variables in a tree, with values from the environment and from env files.

pub(crate) mod dotenv;
mod env_file;
mod expand;
mod interpolate;
mod statements;
mod values;

pub(crate) use expand::Expander;
pub use expand::{ExpandError, TooLong, Unset, expand, interpolate_text};
pub use interpolate::{Interpolated, interpolate};
pub use statements::EnvFileError;
pub use values::Variables;
