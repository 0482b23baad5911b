//! Merges the files of a project into one tree with the long forms of all keys.

mod discover;
mod document;
mod keys;
mod merged;
mod normalize;
mod references;

pub use discover::FILE_NAMES;
pub use document::is_compose;
pub(super) use merged::{Merged, load};
