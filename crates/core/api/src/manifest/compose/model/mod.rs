//! The values that the loader and the translation share.

mod item;
mod merge;
pub(super) mod paths;
mod report;
pub(super) mod scalars;
mod text;

pub(super) use item::{Data, File, Item, Origin, Tag};
pub(super) use report::{Rank, Report};
pub(super) use text::{Text, mentions};
