//! Replaces variables in a tree, with values from the environment and from env files.

mod commands;
pub(crate) mod dotenv;
mod expand;
mod interpolate;
mod shell;
mod statements;
mod values;

pub use dotenv::EnvReader;
pub(crate) use expand::Expander;
pub use expand::{ExpandError, TooLong, expand, interpolate_text};
pub(crate) use interpolate::Interpolator;
pub use interpolate::{Interpolated, Needed, interpolate};
pub use statements::EnvFileError;
pub use values::Variables;
pub(crate) use values::incomplete_value;
